// The live stream of a task: the values that its handler emits, grouped by the step and attempt that emitted them.
import {html, useEffect, useLayoutEffect, useRef, useState} from './html.js';
import {APIError, send} from './api.js';
import {Card, Notice} from './components.js';
import {plural} from './format.js';
import {fieldText} from './json.js';

const maxLength = 128 << 10, maxParts = 500; // The page holds only the end of a longer stream.
const redrawDelay = 100, retryDelay = 1000;
const maxSilence = 25000; // An idle stream has a comment every 10 seconds.

/**
 * @typedef {{cursor: string, attempt?: number, step?: string, try?: number, element?: number, value?: unknown,
 *   gap?: boolean, cause?: string, restart?: boolean}} Item
 */
/** @typedef {{isJSON: boolean, text: string}} Part Consecutive strings, or other values with one line each. */
/** @typedef {{id: string, title: string, parts: Part[], isGap?: boolean}} Group */

/** @param {Item} item */
function titleOf({element, step, attempt, try: number = 1}) {
  const names = [element !== undefined && `element ${element}`, step, `attempt ${attempt}`, number > 1 && `try ${number}`];
  return names.filter(Boolean).join(' · ');
}

// valueText returns the JSON of an item's value, without needless escapes such as \u003c.
/** @param {string} data */
const valueText = data => fieldText(data, 'value').replace(/"(?:[^"\\]|\\.)*"/g, text => JSON.stringify(JSON.parse(text)));

// A Transcript holds the end of a stream.
class Transcript {
  /** @type {Group[]} */
  groups = [];
  cursor = '';
  values = 0;
  isTrimmed = false;
  /** @type {Map<string, Group>} The groups that later items can join. Concurrent steps and elements emit in turn. */
  #open = new Map();

  /** @param {string} data */
  add(data) {
    /** @type {Item} */
    const item = JSON.parse(data);
    this.cursor = item.cursor;
    if (item.gap) {
      this.#open.clear();
      const missing = `Items may be missing here${item.cause === 'memory' ? ', because the servers lacked memory' : ''}.`;
      const title = item.restart ? 'The task has run again, and has not repeated the items above.' : missing;
      if (this.groups.at(-1)?.title !== title) this.groups.push({id: `gap ${item.cursor} ${title}`, title, parts: [], isGap: true});
      return;
    }
    this.values++;
    const {parts} = this.#groupOf(item), last = parts.at(-1), isJSON = typeof item.value !== 'string';
    const text = isJSON ? valueText(data) + '\n' : String(item.value);
    if (last?.isJSON === isJSON) last.text += text;
    else parts.push({isJSON, text});
  }

  /** @param {Item} item */
  #groupOf(item) {
    const outside = [item.element, item.attempt].join(), key = item.step ? [outside, item.try, item.step].join() : outside;
    let group = this.#open.get(key);
    if (!group) {
      group = {id: item.cursor, title: titleOf(item), parts: []};
      this.groups.push(group);
      this.#open.delete(outside); // The items after a step do not join the items before it.
      this.#open.set(key, group);
    }
    return group;
  }

  // trim drops the oldest text beyond the limits.
  trim() {
    let room = maxLength, count = 0;
    const isFull = () => room <= 0 || count >= maxParts;
    /** @type {Set<Group>} */
    const kept = new Set();
    for (const group of this.groups.toReversed()) {
      if (isFull()) break;
      kept.add(group);
      let first = group.parts.length;
      for (; first > 0 && !isFull(); first--, count++) {
        const part = group.parts[first - 1], excess = part.text.length - room;
        room -= part.text.length;
        if (excess > 0) part.text = part.text.slice(part.isJSON ? part.text.indexOf('\n', excess - 1) + 1 : excess);
      }
      group.parts.splice(0, first);
      this.isTrimmed ||= first > 0;
    }
    this.isTrimmed ||= room < 0 || kept.size < this.groups.length;
    this.groups = [...kept].reverse();
    for (const [key, group] of this.#open) if (!kept.has(group)) this.#open.delete(key);
  }
}

// readEvents adds the items of one response to a transcript. It returns true if the task has finished.
/** @param {string} id @param {Transcript} transcript @param {AbortSignal} signal @param {() => void} onChunk */
async function readEvents(id, transcript, signal, onChunk) {
  const {body} = await send('GET', `tasks/${id}/stream`, {params: {after: transcript.cursor}, signal});
  const reader = /** @type {ReadableStream} */ (body).pipeThrough(new TextDecoderStream()).getReader();
  for (let pending = '', event = '', chunk; !(chunk = await reader.read()).done;) {
    signal.throwIfAborted(); // Another request may have continued the transcript.
    onChunk();
    const lines = (pending + chunk.value).split('\n');
    pending = lines.pop() ?? '';
    try {
      for (const line of lines) {
        if (line.startsWith('event: ')) event = line.slice('event: '.length);
        if (!line.startsWith('data: ')) continue;
        const data = line.slice('data: '.length);
        if (event === 'end') return true;
        if (event === 'problem') throw new APIError(JSON.parse(data));
        if (event === '') transcript.add(data);
        event = '';
      }
    } finally {
      transcript.trim();
    }
  }
  return false;
}

// useStream follows a task's stream. It continues at its cursor after an outage, and frees its connection while the
// tab is hidden, because a browser opens only six connections per server.
/** @param {string} id @returns {{transcript?: Transcript, error?: APIError}} */
function useStream(id) {
  const [state, setState] = useState({});
  useEffect(() => {
    const transcript = new Transcript();
    /** @type {AbortController | undefined} */
    let request;
    let isOver = false, reconnect = 0, redraw = 0;
    /** @param {APIError} [error] */
    const draw = error => {
      clearTimeout(redraw);
      redraw = 0;
      setState({transcript, error});
    };
    /** @param {number} delay */
    const connectAfter = delay => {
      clearTimeout(reconnect);
      reconnect = setTimeout(connect, delay);
    };
    const connect = async () => {
      request?.abort();
      if (isOver || document.hidden && request) return;
      const {signal} = request = new AbortController();
      connectAfter(maxSilence);
      try {
        isOver = await readEvents(id, transcript, signal, () => {
          connectAfter(maxSilence);
          redraw ||= setTimeout(draw, redrawDelay);
        });
      } catch (error) {
        if (signal.aborted) return;
        isOver = error instanceof APIError && !error.isOutage;
        if (isOver) draw(/** @type {APIError} */ (error));
      }
      if (!isOver && !signal.aborted) connectAfter(retryDelay);
    };
    connect();
    document.addEventListener('visibilitychange', connect);
    return () => {
      document.removeEventListener('visibilitychange', connect);
      request?.abort();
      clearTimeout(reconnect);
      clearTimeout(redraw);
    };
  }, [id]);
  return state;
}

/** @param {Group} group */
const groupView = ({id, title, parts, isGap}) => isGap
  ? html`<p key=${id} class="stream-gap">${title}</p>`
  : html`<div key=${id} class="stream-group">
    <h3>${title}</h3>${parts.map(({isJSON, text}) => isJSON ? html`<pre>${text}</pre>` : html`<p>${text}</p>`)}
  </div>`;

// Stream is empty until the task has emitted a value.
/** @param {{id: string}} props */
export function Stream({id}) {
  const {transcript, error} = useStream(id), box = useRef(), atEnd = useRef(true);
  useLayoutEffect(() => {
    if (box.current && atEnd.current) box.current.scrollTop = box.current.scrollHeight;
  }, [transcript?.cursor]);
  /** @param {{target: HTMLElement}} event */
  const scrolled = ({target}) => {
    atEnd.current = target.scrollHeight - target.scrollTop - target.clientHeight < 30;
  };
  if (!transcript?.values) return null;
  const summary = plural(transcript.values, 'item') + (transcript.isTrimmed ? '; only the latest are shown' : '');
  return html`<${Card} title="Stream" id="stream" tools=${html`<span class="muted">${summary}</span>`}>
    ${error && html`<${Notice} tone="failed">Cannot read the rest of the stream: ${error.message}<//>`}
    <div ref=${box} class="stream" role="group" aria-label="Stream" tabindex="0" onScroll=${scrolled}>
      ${transcript.groups.map(groupView)}
    </div>
  <//>`;
}
