// Actions on tasks, arrays and workflows.
import {html} from './html.js';
import {call, canSubmit, collect, get, owns} from './api.js';
import {ask, Field, perform} from './dialogs.js';
import {count, excerpt, plural, short} from './format.js';
import {isJSON} from './json.js';
import {useGet} from './poll.js';
import {confirmRetry, continuing, startingOver} from './retry_dialog.js';
import {href, navigate} from './router.js';

const actions = {
  cancel: {verb: 'Cancel', past: 'Cancelled', danger: true, effect: 'Running commands are stopped. Tasks that depend on a cancelled task are skipped.'},
  hold: {verb: 'Hold', past: 'Held', effect: 'A held task does not start until it is released.'},
  release: {verb: 'Release', past: 'Released', effect: 'A released task can start. Approval gates stay closed; open each gate on the page of its workflow.'},
  remove: {verb: 'Delete', past: 'Deleted', danger: true, effect: 'The record and the output are deleted. This cannot be undone.'},
};

// apply performs an action on tasks. It throws an error unless every task reports success. If "matched" is true, the
// tasks count as the matches of a filter, which opens no gate and omits finished tasks.
async function apply(action, ids, what, matched = false) {
  const reports = await collect('POST', 'tasks/control', {body: {action, ids, matched, wait: '50s'}});
  const failed = reports.filter(report => report.error);
  if (failed.length > 0) {
    const first = failed[0].error.detail.replace(/^submit: /, '');
    throw new Error(ids.length === 1 ? first : `${actions[action].past} ${count(reports.length - failed.length)} of ${plural(ids.length, 'task')}. First error: ${first}`);
  }
  return `${actions[action].past} ${reports.length < ids.length && matched ? `${count(reports.length)} of ${what}` : what}.`;
}

// cancelTrees cancels tasks with their descendants.
async function cancelTrees(ids, what) {
  await collect('POST', 'tasks/cancel-tree', {body: {ids}});
  return `Cancelled ${what} and all descendants.`;
}

const TreeChoice = () => html`<label class="checkbox"><input type="checkbox" name="tree" /> Also cancel all descendants (child tasks and their children)</label>`;

// confirmAction asks before it applies an action. It then calls the function "after".
export function confirmAction(action, ids, what, after) {
  const {verb, danger, effect} = actions[action];
  const body = action === 'cancel' ? html`<><p>${effect}</p><${TreeChoice} /><//>` : effect;
  ask({title: `${verb} ${what}?`, body, verb: `${verb} ${what}`, danger, run: async ({tree}) => {
    const text = await (tree ? cancelTrees(ids, what) : apply(action, ids, what, action === 'release'));
    after?.();
    return text;
  }});
}

// confirmStepRelease asks before it releases one step, which may be an approval gate.
/** @param {wire.DashboardStepRow} step */
export function confirmStepRelease(step) {
  const what = `step ${step.name}`;
  ask({title: `Release ${what}?`, body: 'The step starts once its dependencies are met. Other held steps stay held.', verb: `Release ${what}`,
    run: () => apply('release', [step.id], what)});
}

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

// RetryButtons offers to continue a finished task, and to start it over if that makes a difference.
/** @param {{task: wire.OpsDetails}} props */
function RetryButtons({task}) {
  const kind = kindOf(task), isTolerated = task.group === 'failed' && task.spec.allow_failure;
  const canContinue = task.group !== 'done' && !task.retried_as && !isTolerated;
  const journal = useGet(canContinue && kind === 'task' ? `tasks/${task.id}/journal` : null, {}, 0);
  const hasParts = kind !== 'task' || canContinue && !journal.stale && journal.data?.entries?.length > 0;
  const rerun = () => confirmRetry(task.id, kind, startingOver);
  return html`<>
    ${canContinue && html`<button class="primary" data-key="r" onClick=${() => confirmRetry(task.id, kind, continuing)}>Retry</button>`}
    ${task.can_retry && (hasParts || !canContinue) && html`<button data-key=${canContinue ? undefined : 'r'} onClick=${rerun}>${hasParts ? 'Rerun all' : 'Rerun'}</button>`}
  <//>`;
}

// TaskActions shows the buttons that apply to a task in its present state.
/** @param {{task: wire.OpsDetails}} props */
export function TaskActions({task}) {
  if (!owns(task.owner)) return null;
  const kind = kindOf(task), what = `${kind} ${short(task.id)}`, ids = [task.id];
  const immediately = action => () => perform(() => apply(action, ids, what));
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
  return html`<>
    <${RetryButtons} task=${task} />
    ${kind === 'task' && !task.spec_gone && !task.spec?.version && canSubmit() && html`<a class="button" href=${href('submit', {copy: short(task.id)})}>Edit a copy</a>`}
    <button onClick=${() => confirmAction('remove', ids, what, () => navigate(href('tasks')))}>Delete</button>
  <//>`;
}
