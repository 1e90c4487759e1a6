// The parts that the pages of tasks, arrays and workflows share.
import {html} from './html.js';
import {reads} from './api.js';
import {Card, Chips, Coverage, Empty, Facts, Header, Notice, scheduleHref, State, taskHref, TaskLink, WorkerLink} from './components.js';
import {amount, bytes, callText, capitalize, count, dateTime, duration, elapsed, excerpt, isKnown, lastLine, pairs, short, textOf, words} from './format.js';
import {argumentsText} from './json.js';
import {useGet} from './poll.js';
import {href} from './router.js';
import {recordedTime} from './schedule_time.js';
import {kindOf, TaskActions} from './task_actions.js';
import {TaskTable} from './task_table.js';

/** @param {{task: wire.OpsDetails}} props */
export function TaskHeader({task}) {
  const kind = kindOf(task), {spec} = task, id = short(task.id), name = spec.name || spec.handler;
  const parents = spec.step_of ? [['Workflows', href('workflows')], ['Workflow ' + short(spec.step_of), taskHref(spec.step_of)]] : [[capitalize(kind) + 's', href(kind + 's')]];
  const scheduled = spec.schedule && spec.scheduled_at && 'scheduled for ' + recordedTime(spec.scheduled_at);
  const submitted = isKnown(task.submitted) && 'submitted ' + dateTime(task.submitted);
  const about = [name && `${capitalize(kind)} ${id}`, scheduled, submitted, task.owner && 'by ' + task.owner].filter(Boolean);
  return html`<>
    <${Header} title=${name || `${capitalize(kind)} ${id}`} parents=${parents} badge=${html`<${State} state=${task.display_state} />`} about=${capitalize(about.join(' · ').replace(' · by', ' by'))}>
      <${TaskActions} task=${task} />
    <//>
    ${task.retried_as && html`<${Notice} tone="retried">This ${kind} was submitted again as <a href=${taskHref(task.retried_as)}>${kind} ${short(task.retried_as)}</a>.<//>`}
    ${(task.reasons?.length > 0 || task.before > 0) && html`<${Notice} tone="waiting" title=${`Why this ${kind} is waiting`}><ul>
      ${task.reasons?.map(reason => html`<li>${capitalize(reason.text)}.${' '}
        ${reason.task && reason.task !== task.id ? html`<a href=${taskHref(reason.task)}>Show task ${short(reason.task)}</a>` : reason.topic && html`<a href=${href(reason.topic)}>Show ${reason.topic}</a>`}
      </li>`)}
      ${task.before > 0 && html`<li>Tasks ahead in the queue: ${count(task.before)}.</li>`}
    </ul><//>`}
  <//>`;
}

// exitOf returns the exit code to display, or undefined. A function has none: its record has 0, 1, or a code
// that accompanies an error. The other codes come from a handler that is a program.
/** @param {wire.OpsDetails} task @param {{exit?: number, error?: string}} attempt */
export const exitOf = (task, {exit, error}) => task.spec.handler && (exit <= 1 || error) ? undefined : exit;

const howOf = (attempt, exit) => words(attempt.outcome) + (attempt.signal ? ' by ' + attempt.signal : exit ? ' with exit code ' + exit : '');

// Failure explains an attempt that did not succeed.
/** @param {{attempt: wire.TaskAttempt, task: wire.OpsDetails}} props */
export function Failure({attempt, task}) {
  if (!attempt?.outcome || attempt.awaits || ['done', 'cancelled'].includes(attempt.outcome)) return null;
  return html`<${Notice} tone=${attempt.outcome === 'skipped' ? 'closed' : 'failed'} title=${capitalize(howOf(attempt, exitOf(task, attempt)))}>
    <span class="mono">${excerpt(attempt.error ?? '') || lastLine(textOf(attempt.stderr))}</span>
    ${attempt.skipped_for && attempt.skipped_for !== task.id && html`<> (see task <${TaskLink} id=${attempt.skipped_for} />)<//>`}
  <//>`;
}

export const Private = ({owner}) => html`<${Card}><${Empty}>Only ${owner ? `${owner}, administrators and viewers for ${owner}` : 'administrators'} can read the command line, output, values and results.<//><//>`;

// usageFacts describes the duration and the resource usage of an attempt.
/** @param {wire.TaskAttempt} attempt */
export function usageFacts(attempt, needs = {}) {
  const seconds = (+new Date(attempt.ended) - +new Date(attempt.started)) / 1000;
  const memory = attempt.allocation ? (attempt.allocation.mem ?? 0) / (attempt.allocation.nodes || 1) : needs.mem;
  return [
    ['Worker', attempt.worker && html`<${WorkerLink} instance=${attempt.worker} />`],
    ['Duration', elapsed(attempt.started, attempt.ended)],
    ['CPU time', attempt.peak_memory && duration((attempt.cpu_ms ?? 0) / 1000) + (seconds >= 1 ? ` (${((attempt.cpu_ms ?? 0) / 1000 / seconds).toFixed(1)} of ${needs.cpus ?? 1} CPUs)` : '')],
    ['Peak memory', attempt.peak_memory && bytes(attempt.peak_memory) + (memory ? ' of ' + bytes(memory) : '')],
  ];
}

// callOf formats the call of a spec's handler. It returns only the handler if the arguments are private or vary by element.
export function callOf(spec, owner) {
  if (spec.payload) return callText(spec.handler, argumentsText(spec.payload));
  if (spec.array || !reads(owner)) return spec.handler;
  return callText(spec.handler, spec.inputs?.arguments ? '…' : '');
}

/** @param {{task: wire.OpsDetails, facts?: any[]}} props */
export function Settings({task, facts = []}) {
  const {spec} = task, chips = items => items.length > 0 && html`<${Chips} items=${items} />`, link = id => id && html`<${TaskLink} id=${id} />`;
  const command = spec.handler ? callOf(spec, task.owner) : spec.name ? task.command.replace(spec.name + ': ', '') : task.command;
  const labels = pairs(spec.labels).filter(label => !label.startsWith('trace/'));
  return html`<${Card} title="Details" padded>
    ${!spec.workflow && html`<pre class="command" tabindex="0">${command}</pre>`}
    <${Facts} items=${[
      ...facts,
      ['Ended', task.ended && dateTime(task.ended)],
      ['Handler', spec.handler && html`<a href=${href('tasks', {handler: spec.handler})}>${spec.handler}</a>`],
      ['Queue', !spec.workflow && html`<a href=${href('tasks', {queue: spec.queue || 'default'})}>${spec.queue || 'default'}</a>`],
      ['Schedule', spec.schedule && html`<a href=${scheduleHref(spec.schedule)}>${spec.schedule}</a>`],
      ['Scheduled for', spec.scheduled_at && recordedTime(spec.scheduled_at)],
      ['Labels', chips(labels.map(label => html`<a href=${href('tasks', {label})}>${label}</a>`))],
      ['Priority', spec.priority],
      ['Order key', spec.order_key],
      ['Resources', chips(Object.entries(spec.needs ?? {}).map(([name, n]) => `${name} ${amount(name, n)}`))],
      ['Worker labels', chips(pairs(spec.on))],
      ['Timeout', spec.timeout],
      ['Automatic retries', spec.retries],
      ['Directory', spec.dir],
      ['Image', spec.image],
      ['Constraint', spec.constraint],
      ['Parent', link(spec.parent)],
      ['Parameters', chips(pairs(spec.workflow?.params))],
      ['Variables', chips(Object.keys(spec.env ?? {}))],
      ['Secrets', chips(Object.values(spec.secrets ?? {}))],
      ['Retry of', link(spec.retry_of || spec.retry_root)],
      ['Hook', link(task.hook)],
      ['Hook of', link(spec.hook_of)],
    ]} />
  <//>`;
}

const maxRelated = 10;

function RelatedTable({title, tasks, total, more}) {
  return total > 0 && html`<${Card} title=${title} tools=${total > tasks.length && (more ? html`<a href=${more}>Show all ${count(total)}</a>` : `${tasks.length} of ${count(total)}`)}>
    <${TaskTable} label=${title} tasks=${tasks} brief empty="These tasks have left the history." />
  <//>`;
}

// Related links to a task's dependencies, dependents and retries.
/** @param {{task: wire.OpsDetails}} props */
export function Related({task}) {
  const id = short(task.id), hasDependencies = Boolean(task.spec.after?.length || task.spec.behind), root = short(task.spec.retry_root || task.spec.retry_of || task.id);
  const search = params => useGet('tasks/search', {...params, limit: maxRelated}, 5000).data;
  const dependencies = useGet(hasDependencies ? 'tasks/search' : null, {dependencies_of: id, limit: maxRelated}, 5000).data;
  const dependents = search({dependents_of: id}), retries = search({retry_root: root});
  return html`<>
    ${dependents?.loading && html`<${Coverage} data=${dependents} subject="The list of related tasks" />`}
    ${dependencies && html`<${RelatedTable} title="Dependencies" ...${dependencies} more=${href('tasks', {dependencies_of: id})} />`}
    ${dependents && html`<${RelatedTable} title="Dependents" ...${dependents} more=${href('tasks', {dependents_of: id})} />`}
    ${retries?.total > 1 && html`<${RelatedTable} title="Original and retries" ...${retries} more=${href('tasks', {retry_root: root})} />`}
  <//>`;
}

export const MaskedResult = () => html`<p class="error">The value of a secret was replaced with *** in this result.</p>`;
