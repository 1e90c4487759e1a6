// The form that submits a task, submits a changed copy of a task, or edits a waiting task.
import {html, useRef, useState} from '../lib/html.js';
import {call, canSubmit} from '../lib/api.js';
import {Card, Header, Notice, Pending, taskHref} from '../lib/components.js';
import {Field, notify} from '../lib/dialogs.js';
import {gpusOf, pairs, short} from '../lib/format.js';
import {RawJSON} from '../lib/json.js';
import {copiedOptions} from '../lib/options.js';
import {useGet} from '../lib/poll.js';
import {href, navigate} from '../lib/router.js';

const sizeUnits = ['', 'K', 'M', 'G', 'T'];
const sizeText = (n, power = 0) => n > 0 && n % 1024 === 0 && power < 4 ? sizeText(n / 1024, power + 1) : n ? n + sizeUnits[power] : '';
const linesOf = text => text.split(/\r?\n/).filter(line => line.trim());
const withoutEmpty = object => Object.fromEntries(Object.entries(object).filter(([, value]) => value !== '' && value !== undefined));

function parseSize(text) {
  const [, number, unit] = text.match(/^(\d+(?:\.\d+)?)\s*([KMGT]?)i?B?$/i) ?? [];
  if (text && !number) throw new Error(`Memory is “${text}”, but must be a size such as 512M or 8G.`);
  return text ? Math.round(number * 1024 ** sizeUnits.indexOf(unit.toUpperCase())) : 0;
}

function parsePairs(text, what) {
  const entries = linesOf(text).map(line => line.match(/^\s*([^=\s]+)=(.*)$/)?.slice(1));
  if (entries.includes(undefined)) throw new Error(`Each line of the ${what} must have the form NAME=VALUE.`);
  return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}

const quote = word => /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
const commandLine = spec => spec.shell ?? spec.argv?.map(quote).join(' ') ?? '';

// fieldsOf returns the form's initial texts for a spec.
function fieldsOf(spec = {}) {
  const text = value => String(value ?? '');
  return {
    run: spec.handler ? text(spec.payload) : commandLine(spec), handler: text(spec.handler), name: text(spec.name),
    queue: text(spec.queue), priority: text(spec.priority), timeout: text(spec.timeout), retries: text(spec.retries), in: '', dir: text(spec.dir),
    cpus: text(spec.needs?.cpus), mem: sizeText(spec.needs?.mem), gpus: text(gpusOf(spec.needs) || ''), env: pairs(spec.env).join('\n'), labels: pairs(spec.labels).join('\n'),
  };
}

// optionTexts converts the fields whose stored form differs from the option's syntax.
const optionTexts = {
  'max-mem': sizeText,
  signal: ({to, name, before = 0}) => `${to ? to + ':' : ''}${name}@${before}`,
  backoff: ({first = 1, most = Math.max(first, 600)}) => `${first}..${most}`,
  'on-failure': commandLine,
  'on-success': commandLine,
};

// inherited returns the options of a copied spec. The form's fields override them.
function inherited(spec = {}) {
  const {cpus, mem, gpus, milligpus, ...need} = spec.needs ?? {};
  const options = {need, 'on-failure-handler': spec.on_failure?.handler};
  for (const [name, field] of Object.entries(copiedOptions)) {
    options[name] = spec[field] && name in optionTexts ? optionTexts[name](spec[field]) : spec[field];
  }
  return options;
}

function requestOf(form, original) {
  let {run} = form;
  try {
    if (form.handler) run = run.trim() ? new RawJSON(run) : undefined;
  } catch {
    throw new Error('The argument of a handler must be JSON, such as {"id": 7} or "text".');
  }
  const values = linesOf(form.values), unchanged = (name, value) => original && form[name] === fieldsOf(original)[name] ? value : undefined;
  return withoutEmpty({
    ...inherited(original), ...form, labels: undefined, run: unchanged('run', original?.argv) ?? (typeof run === 'string' && !form.handler ? run.replaceAll('\r\n', '\n') : run),
    priority: Number(form.priority) || undefined, retries: Number(form.retries) || undefined, hold: form.hold && true,
    env: unchanged('env', original?.env) ?? parsePairs(form.env, 'environment variables'), label: parsePairs(form.labels, 'labels'),
    after: form.after.trim() && form.after.trim().split(/[\s,]+/), values: values.length > 0 ? values : undefined,
  });
}

// editOf returns the fields that the user has changed.
function editOf(form, spec) {
  const before = fieldsOf(spec), changed = (name, value) => form[name] === before[name] ? undefined : value;
  const needs = withoutEmpty({cpus: changed('cpus', Number(form.cpus)), mem: changed('mem', parseSize(form.mem)), gpus: changed('gpus', Math.floor(form.gpus)), milligpus: changed('gpus', Math.round(form.gpus % 1 * 1000))});
  return withoutEmpty({
    queue: changed('queue', form.queue || 'default'), priority: changed('priority', Number(form.priority)), timeout: changed('timeout', form.timeout || '0s'),
    delay: form.in, needs: Object.keys(needs).length > 0 ? needs : undefined,
  });
}

function Form({task, isEdit}) {
  const initial = fieldsOf(task?.spec), [{busy, error}, setState] = useState({});
  // The idempotency key stays the same until the form changes, so a second try cannot submit twice.
  const key = useRef(), newKey = () => {
    key.current = 'ui-' + crypto.getRandomValues(new Uint32Array(4)).join('-');
  };
  if (!key.current) newKey();
  const submit = async event => {
    event.preventDefault();
    if (busy) return;
    setState({busy: true});
    try {
      const form = Object.fromEntries(new FormData(event.target));
      const {id} = isEdit
        ? await call('POST', `tasks/${task.id}/edit`, {body: editOf(form, task.spec)}) ?? task
        : await call('POST', 'tasks', {body: requestOf(form, task?.spec), headers: {'Idempotency-Key': key.current}});
      notify(`${isEdit ? 'Updated' : 'Submitted'} task ${short(id)}.`);
      navigate(taskHref(id));
    } catch (error) {
      setState({error});
    }
  };
  const field = (name, label, more) => html`<${Field} name=${name} label=${label} value=${initial[name]} ...${more} />`;
  return html`<form class="task-form" onSubmit=${submit} onInput=${newKey}>
    ${task && !isEdit && html`<${Notice} tone="waiting">The copy has no dependencies, input files, keys or start time.<//>`}
    ${!isEdit && html`<${Card} title="Command" padded>
      ${field('run', 'Command line', {multiline: true, placeholder: 'echo hello', hint: 'With a handler, this is the handler’s argument in JSON.'})}
      <div class="fields">${field('name', 'Name')}${field('handler', 'Handler')}${field('dir', 'Working directory', {placeholder: 'a scratch directory'})}</div>
      ${field('values', 'Values of a job array', {multiline: true, rows: 2, hint: 'One element per line. Each value replaces {} in the command.'})}
      <div class="fields">${field('env', 'Environment variables', {multiline: true, rows: 2, placeholder: 'NAME=VALUE'})}${field('labels', 'Labels', {multiline: true, rows: 2, placeholder: 'NAME=VALUE'})}</div>
    <//>`}
    <${Card} title="Scheduling" padded><div class="fields">
      ${field('queue', 'Queue', {placeholder: 'default'})}${field('priority', 'Priority', {type: 'number', min: -100, max: 100, placeholder: '0'})}
      ${field('in', 'Start in', {placeholder: isEdit ? 'unchanged' : 'such as 10m'})}
      ${field('cpus', 'CPUs', {type: 'number', min: 1, placeholder: '1'})}${field('mem', 'Memory', {placeholder: 'such as 8G'})}${field('gpus', 'GPUs', {type: 'number', min: 0, step: 'any', placeholder: '0'})}
      ${field('timeout', 'Timeout', {placeholder: 'such as 1h'})}
      ${!isEdit && html`<>${field('retries', 'Retries', {type: 'number', min: 0, placeholder: '0'})}${field('after', 'After these tasks', {placeholder: 'IDs'})}<//>`}
    </div>
    ${!isEdit && html`<label class="checkbox"><input type="checkbox" name="hold" /> Hold the task until it is released</label>`}<//>
    <div role="alert">${error && html`<${Notice} tone="failed">${error.message}<//>`}</div>
    <div class="actions"><button class="primary" aria-busy=${busy}>${busy ? 'Working…' : isEdit ? 'Save' : 'Submit'}</button></div>
  </form>`;
}

export function Submit({params: {edit, copy}}) {
  const id = edit ?? copy, poll = useGet(id ? 'tasks/' + encodeURIComponent(id) : null, {}, 0);
  return html`<>
    <${Header} title=${edit ? 'Edit task ' + edit : copy ? 'Copy of task ' + copy : 'New task'} parents=${[['Tasks', href('tasks')], ...id ? [['Task ' + id, taskHref(id)]] : []]} />
    ${!canSubmit() ? html`<${Notice}>Submitting and editing tasks requires a user or admin token.<//>`
      : id && (!poll.data || poll.stale) ? html`<${Pending} poll=${poll} />` : html`<${Form} key=${edit + '/' + copy} task=${poll.data} isEdit=${Boolean(edit)} />`}
  <//>`;
}
