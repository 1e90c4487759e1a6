// The steps of a durable function, the wait that has suspended it, and its published state.
import {html, useLayoutEffect, useRef, useState} from './html.js';
import {send} from './api.js';
import {Card, Pending, State, Table, TaskLink} from './components.js';
import {bytes, count, dateTime, duration, excerpt, plural, short, textOf} from './format.js';
import {childrenIn, EntryDetails, keyOf, nameOf, TaskLinks} from './journal_entry.js';
import {fieldText, isJSON, prettyJSON, taggedStart} from './json.js';
import {useGet, usePoll} from './poll.js';

const pageSize = 200;

/** @param {wire.JournalEntry} entry @param {wire.OpsDetails} task */
function stateOf(entry, task) {
  if (entry.failed) return html`<${State} state="failed" />`;
  if (entry.cancelled) return html`<${State} state="cancelled" />`;
  if (entry.done) return entry.timed_out ? html`<${State} state="timed_out" tone="warning" />` : html`<${State} state="done" />`;
  // Changed code can leave a wait behind.
  const isAwaited = !task.ended && (task.current || task.last?.awaits === keyOf(entry));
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
  return entry.kind === 'select' && entry.cases ? `for ${excerpt(entry.cases.map(caseText).join(' or '))}; ${deadline}` : deadline;
}

/** @param {wire.JournalEntry} entry */
function nameCell(entry) {
  if (entry.kind === 'result') return html`<${TaskLink} id=${entry.task ?? entry.name} />`;
  return html`<span title=${entry.name}>${nameOf(entry)}</span>`;
}

/** @param {wire.JournalEntry} entry */
const hasDetails = entry => Boolean(entry.done ? entry.bytes : entry.error);

/** @param {wire.JournalEntry} entry */
const tookText = entry => entry.took && (entry.done || entry.failed) && !entry.cancelled ? duration(Number(entry.took)) : '';

/** @param {wire.JournalEntry} entry */
function summaryOf(entry) {
  if (entry.failed) {
    const rerun = entry.kind === 'result' ? 'a retry runs this child again' : 'the next attempt or a retry runs it again';
    const outlook = entry.rerun ? rerun : 'the task continued';
    const error = entry.error && html`; error: <span class="mono">${excerpt(entry.error)}</span>`;
    return html`<span title=${entry.error}>${outlook}${error}</span>`;
  }
  if (!entry.done) return pendingText(entry);
  const preview = textOf(entry.value), children = entry.kind === 'child' ? childrenIn(preview) : [];
  if (children.length > 0) return html`<><${TaskLinks} ids=${children} />${!isJSON(preview) && ', …'}<//>`;
  const winner = entry.winner === undefined ? undefined : entry.cases?.[entry.winner];
  if (winner?.task) return html`<>the end of task <${TaskLink} id=${winner.task} /><//>`;
  const plain = isJSON(preview) && taggedStart.test(preview) ? fieldText(preview, 'value') : preview.replace(taggedStart, '');
  const value = [winner && caseText(winner), plain.trim()].filter(Boolean).join(': ');
  return value ? html`<span class="mono" title=${value}>${value}</span>` : entry.bytes ? bytes(entry.bytes) : '';
}

// failedEntry returns the failure that a resume would run again, or else the last failure of a task that has failed.
/** @param {wire.JournalEntry[]} entries @param {wire.OpsDetails} task */
function failedEntry(entries, task) {
  const failures = task.state === 'done' ? [] : entries.filter(entry => entry.failed);
  return failures.findLast(entry => entry.rerun) ?? (task.state === 'failed' ? failures.at(-1) : undefined);
}

// Steps shows one page of the entries. At first, that is the page of the failed step, or else the last page.
/** @param {{task: wire.OpsDetails, entries: wire.JournalEntry[]}} props */
function Steps({task, entries}) {
  const failed = failedEntry(entries, task), box = useRef();
  const [chosenEnd, setEnd] = useState(), [chosenKey, setKey] = useState();
  const openKey = chosenKey ?? (failed && keyOf(failed));
  const firstEnd = failed ? entries.indexOf(failed) + pageSize / 2 : Infinity;
  const end = Math.min(entries.length, Math.max(pageSize, chosenEnd ?? firstEnd)), start = Math.max(0, end - pageSize);
  const laterEnd = end + pageSize < entries.length ? end + pageSize : Infinity;
  useLayoutEffect(() => {
    box.current.querySelector('tr.details')?.scrollIntoView({block: 'nearest'});
  }, []);
  /** @param {wire.JournalEntry} entry */
  const toggle = entry => {
    setKey(keyOf(entry) === openKey ? '' : keyOf(entry));
    if (entries.length > pageSize) setEnd(end); // New entries must not push the open entry off the page.
  };
  /** @param {wire.JournalEntry} entry */
  const toggleButton = entry => hasDetails(entry) && html`<button aria-expanded=${keyOf(entry) === openKey} onClick=${() => toggle(entry)}
    aria-label=${`${entry.done ? 'Value' : 'Error'} of ${nameOf(entry)}`}>${entry.done ? 'Value' : 'Error'}</button>`;
  /** @type {(false | [string, (entry: wire.JournalEntry) => unknown, string?])[]} */
  const columns = [
    ['Name', nameCell, 'clip'],
    ['Kind', entry => entry.kind, 'muted optional'],
    ['State', entry => stateOf(entry, task)],
    ['Value', summaryOf, 'grow'],
    entries.some(tookText) && ['Duration', tookText, 'number'],
    ['Time', entry => dateTime(entry.at), 'muted spacious'],
    ['', toggleButton],
  ];
  /** @param {wire.JournalEntry} entry */
  const details = entry => keyOf(entry) === openKey && hasDetails(entry) && html`<${EntryDetails} id=${task.id} entry=${entry} />`;
  return html`<div ref=${box}>
    <${Table} label="Steps" rows=${entries.slice(start, end)} rowKey=${keyOf} columns=${columns} details=${details} empty="No steps yet." />
    ${entries.length > pageSize && html`<div class="pager">
      <span class="muted">${count(start + 1)} to ${count(end)} of ${count(entries.length)} steps</span>
      <span class="actions">
        <button disabled=${start === 0} onClick=${() => setEnd(start)}>Earlier steps</button>
        <button disabled=${end === entries.length} onClick=${() => setEnd(laterEnd)}>Later steps</button>
      </span>
    </div>`}
  </div>`;
}

// Journal lists a task's steps, waits, children and messages. It is empty for a plain task.
/** @param {{task: wire.OpsDetails}} props */
export function Journal({task}) {
  const poll = useGet(`tasks/${task.id}/journal`, {}, task.ended ? 0 : 2000);
  if (poll.error && poll.error.status !== 404) return html`<${Card} title="Steps"><${Pending} poll=${poll} /><//>`;
  const entries = poll.data?.entries ?? [], unread = poll.data?.unread ?? 0;
  if (poll.stale || entries.length + unread === 0) return null;
  return html`<${Card} title="Steps" id="journal" tools=${unread > 0 && plural(unread, 'unread message')}>
    <${Steps} key=${task.id} task=${task} entries=${entries} />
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
