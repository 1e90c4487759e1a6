// The page of one task. Arrays and workflows have views of their own.
import {html} from '../lib/html.js';
import {owns, reads, send} from '../lib/api.js';
import {Card, Header, Meter, Notice, Pending, State, Table, WorkerLink} from '../lib/components.js';
import {download} from '../lib/download.js';
import {Files} from '../lib/files.js';
import {bytes, dateTime, elapsed, percent, plural, short, textOf} from '../lib/format.js';
import {Journal, PublishedState} from '../lib/journal.js';
import {prettyJSON} from '../lib/json.js';
import {Icon} from '../lib/icons.js';
import {Output} from '../lib/output.js';
import {useGet, usePoll} from '../lib/poll.js';
import {href, withParams} from '../lib/router.js';
import {Stream} from '../lib/stream.js';
import {kindOf} from '../lib/task_actions.js';
import {exitOf, Failure, MaskedResult, Private, Related, Settings, TaskHeader, usageFacts} from '../lib/task_parts.js';
import {JobArray} from './array.js';
import {Workflow} from './workflow.js';

const maxResult = 64 << 10, maxAttempts = 50;

async function readResult(id, signal) {
  const reader = (await send('GET', `tasks/${id}/result`, {params: {partial: true}, signal})).body.pipeThrough(new TextDecoderStream()).getReader();
  let text = '';
  for (let chunk; text.length <= maxResult && !(chunk = await reader.read()).done;) text += chunk.value;
  reader.cancel();
  return text;
}

/** @param {{task: wire.OpsDetails}} props */
function Result({task}) {
  const poll = usePoll(task.id, signal => readResult(task.id, signal), 0), stored = textOf(task.last.result);
  const text = poll.data ?? (poll.error && stored ? stored : undefined);
  return html`<${Card} title="Result" id="result" tools=${poll.data && html`<button onClick=${() => download(`tasks/${task.id}/result`, {partial: true}, `${short(task.id)}.result`)}><${Icon} name="download" />Download</button>`}>
    ${text === undefined ? html`<${Pending} poll=${poll} />` : html`<div class="padded">
      <pre class="command" tabindex="0">${prettyJSON(text.slice(0, maxResult))}</pre>
      ${task.last.result_masked && html`<${MaskedResult} />`}
      ${text.length > maxResult && html`<p class="muted">Only the first ${bytes(maxResult)} are shown.</p>`}
    </div>`}
  <//>`;
}

/** @param {{task: wire.OpsDetails}} props */
function Attempts({task}) {
  const current = task.current && {...task.current, started: task.current.assigned, outcome: task.phase};
  const attempts = [...task.runs, current].filter(Boolean).slice(-maxAttempts).reverse();
  const exit = a => !a.awaits && (a.signal ?? exitOf(task, a));
  return attempts.length > 0 && html`<${Card} title="Attempts" id="attempts"><${Table} label="Attempts" rows=${attempts} rowKey=${a => a.attempt} columns=${[
    ['Attempt', a => a.attempt, 'number'],
    ['Outcome', a => html`<${State} state=${a.awaits ? 'suspended' : a.outcome} />`],
    ['Worker', a => html`<${WorkerLink} instance=${a.worker} />`, 'grow'],
    (!task.spec.handler || attempts.some(exit)) && ['Exit', exit, 'number optional'],
    ['Started', a => a.started && dateTime(a.started), 'muted spacious'],
    ['Duration', a => elapsed(a.started, a.ended), 'number'],
    attempts.length > 1 && reads(task.owner) && ['', a => html`<a href=${withParams({attempt: a === attempts[0] ? '' : a.attempt})} aria-label=${'Output of attempt ' + a.attempt}>Output</a>`],
  ]} /><//>`;
}

/** @param {{task: wire.OpsDetails, params: any}} props */
function PlainTask({task, params}) {
  const last = task.last ?? /** @type {wire.TaskAttempt} */ ({});
  const mayRead = reads(task.owner), attempt = Number(params.attempt) || undefined, {progress, current} = task;
  const isMoving = !task.ended && ['lost', 'interrupted'].includes(last.outcome); // The task has only lost its worker.
  const exit = exitOf(task, {exit: task.exit, error: last.error});
  const facts = current
    ? [['Worker', html`<${WorkerLink} instance=${current.worker} />`], ['Running for', elapsed(current.assigned)],
      ['Progress', progress?.at && html`<><${Meter} used=${progress.part} total=${1} format=${percent} /> ${progress.text}<//>`]]
    : last.awaits ? [] : [['Exit code', exit !== undefined && String(exit)], ...usageFacts(last, task.spec.needs), ['Next attempt', task.next && dateTime(task.next)]];
  return html`<>
    ${!current && !isMoving && html`<${Failure} attempt=${last} task=${task} />`}
    ${last.warning && html`<${Notice}>${last.warning}<//>`}
    ${task.unread_messages > 0 && html`<${Notice}>This task ended with ${plural(task.unread_messages, 'unread message')}.<//>`}
    <div class="columns">
      <div>
        ${mayRead && html`<${Journal} task=${task} />`}
        ${mayRead && (task.spec.handler || task.spec_gone) && html`<${Stream} id=${task.id} />`}
        ${mayRead ? html`<${Output} key=${attempt} id=${task.id} attempt=${attempt} live=${!attempt && !task.ended} />` : html`<${Private} owner=${task.owner} />`}
        <${Attempts} task=${task} />
        <${Related} task=${task} />
      </div>
      <div>
        ${mayRead && (task.spec.handler || task.spec_gone) && html`<${PublishedState} task=${task} />`}
        <${Settings} task=${task} facts=${facts} />
        ${mayRead && task.ended && (last.result || last.result_bytes > 0) && html`<${Result} task=${task} />`}
        ${owns(task.owner) && task.ended && (last.files > 0 || last.artifacts) && html`<${Files} id=${task.id} />`}
      </div>
    </div>
  <//>`;
}

export function Task({id, params}) {
  const poll = useGet('tasks/' + encodeURIComponent(id), {retries: true, pending: true}, 1500), task = poll.data;
  if (!task) return html`<><${Header} title=${'Task ' + id} parents=${[['Tasks', href('tasks')]]} /><${Pending} poll=${poll} /><//>`;
  const Body = {task: PlainTask, array: JobArray, workflow: Workflow}[kindOf(task)];
  return html`<><${TaskHeader} task=${task} /><${Body} task=${task} params=${params} /><//>`;
}
