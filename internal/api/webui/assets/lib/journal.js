// The steps of a durable function, the wait that has suspended it, and its published state.
import {html} from './html.js';
import {send} from './api.js';
import {Card, Empty, Pending, State, Table, TaskLink} from './components.js';
import {bytes, count, dateTime, excerpt, plural, short, textOf} from './format.js';
import {fieldText, prettyJSON} from './json.js';
import {useGet, usePoll} from './poll.js';

const maxEntries = 200;

/** @param {wire.JournalEntry} entry @param {wire.OpsDetails} task */
function stateOf(entry, task) {
  if (entry.failed) return html`<${State} state="failed" />`;
  if (entry.cancelled) return html`<${State} state="cancelled" />`;
  if (entry.done) return entry.timed_out ? html`<${State} state="timed_out" tone="warning" />` : html`<${State} state="done" />`;
  // Changed code can leave a wait behind.
  const isAwaited = !task.ended && (task.current || task.last?.awaits === `${entry.kind}:${entry.name}#${entry.n}`);
  return html`<${State} state=${isAwaited ? 'waiting' : 'unfinished'} />`;
}

/** @param {wire.JournalCase} event */
const caseText = event => event.topic ? `a message on ${event.topic}` : event.task ? `the end of task ${short(event.task)}` : 'a timer';

/** @param {wire.JournalEntry} entry */
function pendingText(entry) {
  if (entry.kind === 'continue') return 'starting a new run';
  if (entry.attempts && entry.until) return `try ${entry.attempts} failed; the next try is at ${dateTime(entry.until)}`;
  if (entry.attempts) return `running try ${entry.attempts + 1}`;
  if (entry.kind === 'step') return '';
  const deadline = entry.until ? 'until ' + dateTime(entry.until) : 'no timeout';
  return entry.cases ? `for ${excerpt(entry.cases.map(caseText).join(' or '))}; ${deadline}` : deadline;
}

/** @param {wire.JournalEntry} entry */
function nameOf(entry) {
  if (entry.kind === 'result' && entry.task) return html`<${TaskLink} id=${entry.task} />`;
  return entry.name + (entry.n > 1 ? ` #${entry.n}` : '');
}

/** @param {wire.JournalEntry} entry */
function detailOf(entry) {
  if (entry.failed) {
    const outlook = entry.rerun ? 'the next attempt or a resume runs it again' : 'the task continued';
    const error = entry.error && html`; error: <span class="mono">${excerpt(entry.error)}</span>`;
    return html`<span title=${entry.error}>${outlook}${error}</span>`;
  }
  if (!entry.done) return pendingText(entry);
  const winner = entry.winner === undefined ? undefined : entry.cases?.[entry.winner];
  const value = [winner && caseText(winner), textOf(entry.value).trim()].filter(Boolean).join(': ');
  return value ? html`<span class="mono" title=${value}>${value}</span>` : entry.bytes ? bytes(entry.bytes) : '';
}

// Journal lists a task's steps, waits, children and messages. It is empty for a plain task.
/** @param {{task: wire.OpsDetails}} props */
export function Journal({task}) {
  const poll = useGet(`tasks/${task.id}/journal`, {}, task.ended ? 0 : 2000);
  if (poll.error && poll.error.status !== 404) return html`<${Card} title="Steps"><${Pending} poll=${poll} /><//>`;
  const entries = poll.data?.entries ?? [], unread = poll.data?.unread ?? 0;
  if (poll.stale || entries.length + unread === 0) return null;
  /** @type {[string, (entry: wire.JournalEntry) => unknown, string?][]} */
  const columns = [
    ['Name', nameOf],
    ['Kind', entry => entry.kind, 'muted'],
    ['State', entry => stateOf(entry, task)],
    ['Value', detailOf, 'grow'],
    ['Time', entry => dateTime(entry.at), 'muted spacious'],
  ];
  return html`<${Card} title="Steps" id="journal" tools=${unread > 0 && plural(unread, 'unread message')}>
    <${Table} label="Steps" rows=${entries.slice(-maxEntries)} columns=${columns} empty="No steps yet." />
    ${entries.length > maxEntries && html`<${Empty}>Only the last ${maxEntries} of ${count(entries.length)} steps are listed.<//>`}
  <//>`;
}

/** @param {string} id @param {AbortSignal} signal */
async function readState(id, signal) {
  const text = await (await send('GET', `tasks/${id}/published-state`, {signal})).text();
  return {value: fieldText(text, 'value'), at: JSON.parse(text).at};
}

// PublishedState shows the latest state that a function has published. It is empty if there is none.
/** @param {{task: wire.OpsDetails}} props */
export function PublishedState({task}) {
  const poll = usePoll(task.id, (/** @type {AbortSignal} */ signal) => readState(task.id, signal), task.ended ? 0 : 2000);
  if (poll.error && poll.error.status !== 404) return html`<${Card} title="Published state"><${Pending} poll=${poll} /><//>`;
  if (poll.stale || !poll.data?.value) return null;
  return html`<${Card} title="Published state" id="published-state" tools=${dateTime(poll.data.at)}>
    <div class="padded"><pre class="command" tabindex="0">${prettyJSON(poll.data.value)}</pre></div>
  <//>`;
}
