// Actions on tasks, arrays and workflows.
import {html} from './html.js';
import {canSubmit, collect, owns} from './api.js';
import {taskHref} from './components.js';
import {ask, perform} from './dialogs.js';
import {count, plural, short} from './format.js';
import {href, navigate} from './router.js';

const actions = {
  cancel: {verb: 'Cancel', past: 'Cancelled', danger: true, effect: 'Running commands are stopped. Tasks that depend on a cancelled task are skipped.'},
  hold: {verb: 'Hold', past: 'Held', effect: 'A held task does not start until it is released.'},
  release: {verb: 'Release', past: 'Released', effect: 'A released task can start.'},
  remove: {verb: 'Delete', past: 'Deleted', danger: true, effect: 'The record and the output are deleted. This cannot be undone.'},
  retry: {verb: 'Retry', past: 'Retried', effect: 'A copy is submitted, and runs from the start.'},
};

// apply performs an action on tasks. It throws an error unless every task reports success.
async function apply(action, ids, what) {
  const reports = action === 'retry'
    ? await collect('POST', 'tasks/retry', {body: {ids}})
    : await collect('POST', 'tasks/control', {body: {action, ids, wait: '50s'}});
  const failed = reports.filter(report => report.error);
  if (failed.length > 0) {
    const first = failed[0].error.detail.replace(/^submit: /, '');
    throw new Error(ids.length === 1 ? first : `${actions[action].past} ${count(ids.length - failed.length)} of ${plural(ids.length, 'task')}. First error: ${first}`);
  }
  return {text: `${actions[action].past} ${what}.`, reports};
}

// confirmAction asks before it applies an action. It passes the reports to the function "after".
export function confirmAction(action, ids, what, after) {
  const {verb, danger, effect} = actions[action];
  ask({title: `${verb} ${what}?`, body: effect, verb: `${verb} ${what}`, danger, run: async () => {
    const {text, reports} = await apply(action, ids, what);
    after?.(reports);
    return text;
  }});
}

export function confirmResume(id, kind) {
  const effect = {
    array: 'Only the elements that did not succeed run again.',
    workflow: 'Only the steps that did not succeed run again. The other steps keep their results.',
    task: 'The task runs again, together with the tasks that were skipped because of it.',
  }[kind];
  ask({title: `Resume ${kind} ${short(id)}?`, body: effect, verb: 'Resume', run: async () => {
    const [first] = await collect('POST', `tasks/${id}/resume`, {body: {}});
    if (!first) throw new Error('Nothing was submitted, because a retry is already running or has succeeded.');
    navigate(taskHref(first.as.id));
    return `Resumed ${kind} ${short(id)} as ${short(first.as.id)}.`;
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
    return html`<>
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
    ${kind === 'task' && !task.spec_gone && canSubmit() && html`<a class="button" href=${href('submit', {copy: short(task.id)})}>Edit a copy</a>`}
    <button onClick=${() => confirmAction('remove', ids, what, () => navigate(href('tasks')))}>Delete</button>
  <//>`;
}
