// Actions on tasks, arrays and workflows.
import {html} from './html.js';
import {call, canSubmit, collect, get, owns} from './api.js';
import {Notice, taskHref} from './components.js';
import {ask, Field, notify, perform} from './dialogs.js';
import {capitalize, count, dateTime, distinct, excerpt, plural, short, sum, words} from './format.js';
import {isJSON} from './json.js';
import {href, navigate} from './router.js';

const actions = {
  cancel: {verb: 'Cancel', past: 'Cancelled', danger: true, effect: 'Running commands are stopped. Tasks that depend on a cancelled task are skipped.'},
  hold: {verb: 'Hold', past: 'Held', effect: 'A held task does not start until it is released.'},
  release: {verb: 'Release', past: 'Released', effect: 'A released task can start. Approval gates stay closed; open each gate on the page of its workflow.'},
  remove: {verb: 'Delete', past: 'Deleted', danger: true, effect: 'The record and the output are deleted. This cannot be undone.'},
  retry: {verb: 'Retry', past: 'Retried', effect: 'A copy is submitted, and runs from the start. Successful steps and elements run again too; Resume reuses them.'},
};

// apply performs an action on tasks. It throws an error unless every task reports success. If "matched" is true, the
// tasks count as the matches of a filter, which opens no gate and omits finished tasks.
async function apply(action, ids, what, matched = false) {
  const reports = action === 'retry'
    ? await collect('POST', 'tasks/retry', {body: {ids}})
    : await collect('POST', 'tasks/control', {body: {action, ids, matched, wait: '50s'}});
  const failed = reports.filter(report => report.error);
  if (failed.length > 0) {
    const first = failed[0].error.detail.replace(/^submit: /, '');
    throw new Error(ids.length === 1 ? first : `${actions[action].past} ${count(reports.length - failed.length)} of ${plural(ids.length, 'task')}. First error: ${first}`);
  }
  return {text: `${actions[action].past} ${reports.length < ids.length && matched ? `${count(reports.length)} of ${what}` : what}.`, reports};
}

// cancelTrees cancels tasks with their descendants.
async function cancelTrees(ids, what) {
  await collect('POST', 'tasks/cancel-tree', {body: {ids}});
  return {text: `Cancelled ${what} and all descendants.`, reports: []};
}

const TreeChoice = () => html`<label class="checkbox"><input type="checkbox" name="tree" /> Also cancel all descendants (child tasks and their children)</label>`;

// confirmAction asks before it applies an action. It passes the reports to the function "after".
export function confirmAction(action, ids, what, after) {
  const {verb, danger, effect} = actions[action];
  const body = action === 'cancel' ? html`<><p>${effect}</p><${TreeChoice} /><//>` : effect;
  ask({title: `${verb} ${what}?`, body, verb: `${verb} ${what}`, danger, run: async ({tree}) => {
    const {text, reports} = await (tree ? cancelTrees(ids, what) : apply(action, ids, what, action === 'release'));
    after?.(reports);
    return text;
  }});
}

// confirmStepRelease asks before it releases one step, which may be an approval gate.
/** @param {wire.DashboardStepRow} step */
export function confirmStepRelease(step) {
  const what = `step ${step.name}`;
  ask({title: `Release ${what}?`, body: 'The step starts once its dependencies are met. Other held steps stay held.', verb: `Release ${what}`,
    run: async () => (await apply('release', [step.id], what)).text});
}

const maxPlanRows = 200;
const planWords = {run: 'runs', complete: 'runs in part', reuse: 'is reused', drop: 'is dropped'};
const detailOf = report => excerpt(report.error.detail.replace(/^submit: /, ''));

// planSummary counts the work that runs and the work that is reused. An array that runs in part counts as its elements.
/** @param {wire.RerunDecision[]} rows */
function planSummary(rows) {
  const inPart = rows.filter(row => row.reused_elements), reusedTasks = rows.filter(row => row.action === 'reuse').length;
  const amount = (tasks, elements) => [tasks > 0 && plural(tasks, 'task'), elements > 0 && plural(elements, 'element')].filter(Boolean).join(' and ') || 'nothing';
  const running = amount(rows.length - reusedTasks - inPart.length, sum(inPart.map(row => row.elements)));
  return capitalize(`${running} to run, ${amount(reusedTasks, sum(inPart.map(row => row.reused_elements)))} reused.`);
}

// TeardownNotices names the reused steps whose work a teardown may have removed, and the remedies.
/** @param {{report: wire.ResumeReport}} props */
function TeardownNotices({report}) {
  const rows = (report.plan ?? []).filter(row => row.setup);
  const scopeOf = row => `${row.setup} and its teardown ${row.teardown}`;
  const label = row => row.reused_elements ? `${row.name} (${count(row.reused_elements)} of ${count(row.reused_elements + row.elements)} elements)` : row.name;
  return [...new Set(rows.map(scopeOf))].map(scope => {
    const steps = rows.filter(row => scopeOf(row) === scope);
    return html`<${Notice} title=${`Reusing work that ran between ${scope}`}>
      <p>${steps.map(label).join(', ')}</p>
      <p>If ${steps[0].teardown} removes that work, use <code>mw resume --from STEP ${short(report.of)}</code>, or list the step under <code>undoes</code>.</p>
    <//>`;
  });
}

// ResumePlan lists what a resume would run and reuse, and what it would refuse.
function ResumePlan({reports}) {
  const accepted = reports.filter(report => !report.error), refused = reports.filter(report => report.error);
  const rows = accepted.flatMap(({of, plan}) => (plan ?? []).map(row => ({...row, name: accepted.length > 1 && row.task !== of ? `${short(of)}/${row.name}` : row.name})));
  const running = rows.filter(row => row.action !== 'reuse'), reused = rows.filter(row => row.action === 'reuse');
  const notes = row => [words(row.reason), row.conditional && 'a condition may skip it',
    row.repeats && 'repeats successful work', row.held && 'held until released', row.at && `waits until ${dateTime(row.at)}`];
  return html`<>
    <p>${planSummary(rows)}${rows.length > maxPlanRows && ` The first ${maxPlanRows} are listed.`}</p>
    <ul class="resume-plan" tabindex="0" aria-label="Plan">${[...running, ...reused].slice(0, maxPlanRows).map(row => html`<li>
      <strong>${row.name}</strong>${` ${planWords[row.action]} `}<span class="muted">(${notes(row).filter(Boolean).join('; ')})</span>
    </li>`)}</ul>
    ${accepted.map(report => html`<${TeardownNotices} report=${report} />`)}
    ${refused.length > 0 && html`<p class="muted">${count(refused.length)} left out. First reason: ${detailOf(refused[0])}</p>`}
  <//>`;
}

// DefinitionChoice offers the present definition of the schedules that have changed since the resumed runs.
/** @param {{reports: wire.ResumeReport[], current: boolean, choose: (current: boolean) => void}} props */
function DefinitionChoice({reports, current, choose}) {
  const changed = distinct(reports.map(report => report.changed_schedule ?? []));
  const kept = distinct(reports.map(report => report.kept_params ?? []));
  if (!current && !changed) return null;
  return html`<${Notice} tone=${current ? 'waiting' : 'warning'} title=${current ? 'Using the present definition' : `The schedule ${changed} has changed`}>
    <p>${current ? 'Changed steps run again, even if they have succeeded.' : 'This plan keeps the old definition.'}${kept && ` These parameters keep the value of the resumed run: ${kept}.`}</p>
    <p><button type="button" onClick=${() => choose(!current)}>${current ? 'Keep the old definition' : 'Use the present definition'}</button></p>
  <//>`;
}

// confirmResumeAll shows the plan for resuming tasks, and asks. It passes the reports to the function "after".
export async function confirmResumeAll(ids, what, after, current = false) {
  const request = {ids, current: current || undefined};
  let plan;
  try {
    plan = await collect('POST', 'tasks/resume', {body: {...request, dry_run: true}});
    if (plan.every(report => report.error)) throw new Error(detailOf(plan[0]));
  } catch (error) {
    notify(error.message, 'failed');
    return;
  }
  const leftOut = new Set(plan.filter(report => report.error).map(report => report.of));
  const body = html`<>
    <${DefinitionChoice} reports=${plan} current=${current} choose=${choice => confirmResumeAll(ids, what, after, choice)} />
    <${ResumePlan} reports=${plan} />
  <//>`;
  ask({title: `Resume ${what}?`, body, verb: 'Resume', run: async () => {
    const reports = await collect('POST', 'tasks/resume', {body: request});
    const created = reports.filter(report => !report.error), failed = reports.find(report => report.error && !leftOut.has(report.of));
    if (failed) throw new Error(`Submitted ${plural(created.length, 'new run')}. First error: ${detailOf(failed)}`);
    if (created.length === 0) throw new Error('Nothing was submitted, because a retry is already running or has succeeded.');
    after(created);
    return ids.length === 1 ? `Resumed ${what} as ${short(created[0].as.id)}.` : `Submitted ${plural(created.length, 'new run')}.`;
  }});
}

export const confirmResume = (id, kind) => confirmResumeAll([id], `${kind} ${short(id)}`, ([first]) => navigate(taskHref(first.as.id)));

// awaitedTopics returns the topics on which a suspended task waits for a message.
/** @param {wire.OpsDetails} task @returns {Promise<string[]>} */
async function awaitedTopics(task) {
  /** @type {wire.JournalListing} */
  const journal = await get(`tasks/${task.id}/journal`).catch(() => ({})); // The user can type the topic.
  const wait = journal.entries?.find(entry => !entry.done && task.last?.awaits === `${entry.kind}:${entry.name}#${entry.n}`);
  return wait?.kind === 'receive' ? [wait.name] : (wait?.cases ?? []).map(event => event.topic).filter(Boolean);
}

// askForMessage opens a dialog that sends a message to a task.
/** @param {wire.OpsDetails} task */
async function askForMessage(task) {
  const topics = await awaitedTopics(task);
  const key = 'web-' + crypto.getRandomValues(new Uint32Array(4)).join('-'); // A second click must not send twice.
  const body = html`<>
    <${Field} label="Topic" name="topic" value=${topics[0]} required hint=${topics.length > 0 && `The task is waiting for a message on "${excerpt(topics.join('" or "'))}".`} />
    <${Field} label="Value" name="value" multiline hint=${'Functions expect JSON, such as "alice" or {"cents": 500}. A script receives the text.'} />
    ${task.spec.handler && html`<label class="checkbox"><input type="checkbox" name="raw" /> Send the value even if it is not JSON</label>`}
  <//>`;
  ask({title: `Send a message to task ${short(task.id)}`, body, verb: 'Send', run: async fields => {
    const value = fields.value.replaceAll('\r\n', '\n');
    if (task.spec.handler && value && !fields.raw && !isJSON(value)) throw new Error('The value is not JSON, so the function would fail. Put a text in double quotes.');
    await call('POST', `tasks/${task.id}/messages`, {body: {topic: fields.topic, value, key}});
    return `Sent a message to task ${short(task.id)}.`;
  }});
}

/** @param {wire.OpsTask} task */
export const kindOf = task => task.spec.workflow ? 'workflow' : task.spec.array || task.elements ? 'array' : 'task';

// TaskActions shows the buttons that apply to a task in its present state.
/** @param {{task: wire.OpsDetails}} props */
export function TaskActions({task}) {
  if (!owns(task.owner)) return null;
  const kind = kindOf(task), what = `${kind} ${short(task.id)}`, ids = [task.id];
  const immediately = action => () => perform(async () => (await apply(action, ids, what)).text);
  if (!task.ended) {
    const mayReceive = kind === 'task' && (task.spec.handler || task.runs?.some(run => run.awaits));
    const isReceiving = task.group === 'waiting' && task.last?.awaits?.startsWith('receive:');
    return html`<>
      ${mayReceive && html`<button class=${isReceiving ? 'primary' : ''} onClick=${() => askForMessage(task)}>Send message</button>`}
      ${task.group === 'waiting' && kind !== 'workflow' && canSubmit() && html`<a class="button" href=${href('submit', {edit: short(task.id)})}>Edit</a>`}
      ${task.state === 'held' ? html`<button class="primary" onClick=${immediately('release')}>Release</button>` : task.group === 'waiting' && html`<button onClick=${immediately('hold')}>Hold</button>`}
      <button data-key="c" onClick=${() => confirmAction('cancel', ids, what)}>Cancel</button>
    <//>`;
  }
  const resumable = task.group !== 'done' && !task.retried_as, step = task.spec.step_of;
  return html`<>
    ${resumable && (step
      ? html`<button class="primary" onClick=${() => confirmResume(step, 'workflow')}>Resume workflow</button>`
      : html`<button class="primary" onClick=${() => confirmResume(task.id, kind)}>Resume</button>`)}
    ${task.can_retry && html`<button data-key="r" onClick=${() => confirmAction('retry', ids, what, ([report]) => navigate(taskHref(report.retry.id)))}>${kind === 'task' ? 'Retry' : 'Rerun all'}</button>`}
    ${kind === 'task' && !task.spec_gone && !task.spec?.version && canSubmit() && html`<a class="button" href=${href('submit', {copy: short(task.id)})}>Edit a copy</a>`}
    <button onClick=${() => confirmAction('remove', ids, what, () => navigate(href('tasks')))}>Delete</button>
  <//>`;
}
