// The page of one element of an array.
import {html} from '../lib/html.js';
import {call, collect, owns, reads} from '../lib/api.js';
import {Card, Facts, Header, Notice, Pending, State, taskHref} from '../lib/components.js';
import {ask} from '../lib/dialogs.js';
import {Files} from '../lib/files.js';
import {dateTime, short} from '../lib/format.js';
import {Interruptions} from '../lib/interruptions.js';
import {prettyJSON} from '../lib/json.js';
import {Output} from '../lib/output.js';
import {useGet, usePoll} from '../lib/poll.js';
import {continuing, planDialog, questionCodes, requestFor} from '../lib/retry_dialog.js';
import {href, navigate} from '../lib/router.js';
import {exitOf, Failure, MaskedResult, Private, usageFacts} from '../lib/task_parts.js';
import {loadElements, runOf} from './array.js';

/** @param {{id: string, number: string, element: wire.OpsElement, shape: wire.TaskArray, isFinished: boolean}} props */
function Action({id, number, element, shape, isFinished}) {
  const name = `element ${id}.${number}`, body = {select: [number]}, isDone = element.state === 'done', verb = isDone ? 'Rerun' : 'Retry';
  // A selection by state keeps a second browser from retrying the element again.
  const position = (Number(number) - (shape?.first ?? 0)) / (shape?.step || 1);
  const selection = isDone || !shape ? body : {positions: [[position, position]], by_state: true};
  const effect = `The element runs again, as a new array.${isDone ? '' : ' If all other elements have succeeded, the array’s dependents run too.'}`;
  const retry = () => ask({title: `${verb} ${name}?`, body: effect, verb: `${verb} ${name}`, run: async () => {
    try {
      const created = await call('POST', `tasks/${id}/elements/retry`, {body: selection});
      navigate(taskHref(short(created.id) + '.' + number));
      return `${isDone ? 'Reran' : 'Retried'} ${name}.`;
    } catch (error) {
      if (isDone || !questionCodes.includes(error.code)) throw error;
      return planDialog(requestFor(id, 'array', continuing));
    }
  }});
  const cancel = () => ask({title: `Cancel ${name}?`, body: 'The other elements continue.', verb: 'Cancel ' + name, danger: true, run: async () => {
    const failed = (await collect('POST', `tasks/${id}/elements/cancel`, {body})).find(report => report.error);
    if (failed) throw new Error(failed.error.detail);
    return `Cancelled ${name}.`;
  }});
  return isFinished ? html`<button data-key="r" onClick=${retry}>${verb}</button>` : html`<button data-key="c" onClick=${cancel}>Cancel</button>`;
}

export function Element({id, element: number}) {
  const array = useGet('tasks/' + encodeURIComponent(id), {}, 0), task = array.data, mayRead = task && reads(task.owner);
  const poll = usePoll(mayRead ? id + '.' + number : null, signal => loadElements(task.id, {select: number, limit: 1}, signal));
  const element = poll.data?.elements[0], isFinished = element && !['waiting', 'running'].includes(element.state), record = element?.record;
  const repaired = useGet(isFinished && element.state !== 'done' ? `tasks/${task.id}/elements` : null, {select: number, retries: true}, 0).data?.elements?.[0];
  const header = html`<${Header} title=${`Element ${short(id)}.${number}`} parents=${[['Arrays', href('arrays')], [task?.spec.name || 'Array ' + short(id), taskHref(id)]]} badge=${element && html`<${State} state=${element.state} />`}>
    ${element && owns(task.owner) && html`<${Action} id=${runOf(element)} number=${number} element=${element} shape=${task.spec.array} isFinished=${isFinished} />`}
  <//>`;
  if (!element) {
    return html`<>${header}${task && !mayRead ? html`<${Private} owner=${task.owner} />` : poll.data ? html`<${Notice} tone="failed">The array has no element ${number}.<//>` : html`<${Pending} poll=${task ? poll : array} />`}<//>`;
  }
  const exit = exitOf(task, {exit: element.exit, error: record?.error});
  return html`<>
    ${header}
    ${repaired && repaired.id !== element.id && html`<${Notice} tone="retried">Another run has this element’s current state: <a href=${taskHref(repaired.id)}>element ${repaired.id}</a>.<//>`}
    ${runOf(element) !== String(short(task.id)) && html`<${Notice} tone="retried">This run reuses <a href=${taskHref(element.id)}>element ${element.id}</a>.<//>`}
    ${poll.data.warning && html`<${Notice}>${poll.data.warning}<//>`}
    ${record?.warning && html`<${Notice}>${record.warning}<//>`}
    <${Failure} attempt=${record} task=${task} />
    <div class="columns">
      <div>
        ${record ? html`<${Output} id=${runOf(element)} element=${number} version=${record.ended} />` : html`<${Notice} tone="waiting">${isFinished ? 'No worker has output of this element.' : 'The output appears when the element has finished.'}<//>`}
        <${Interruptions} list=${element.interruptions} />
      </div>
      <div>
        <${Card} title="Details" padded><${Facts} items=${[
          ['Value', element.value && html`<span class="mono">${element.arguments ?? element.value}</span>`], ['Exit code', exit !== undefined && String(exit)],
          ...usageFacts(record ?? {worker: element.worker, started: element.progress?.started}, task.spec.needs),
          ['Progress', element.progress?.text], ['Ended', record?.ended && dateTime(record.ended)],
        ]} /><//>
        ${(element.result || element.missing) && html`<${Card} title="Result" padded>
          <pre class="command" tabindex="0">${element.missing ? 'The result is unavailable.' : prettyJSON(element.result)}</pre>
          ${element.masked && html`<${MaskedResult} />`}
        <//>`}
        ${owns(task.owner) && isFinished && record?.files > 0 && html`<${Files} id=${runOf(element)} element=${number} />`}
      </div>
    </div>
  <//>`;
}
