// The output of a task or an element, with colors and search.
import {classes, html, useEffect, useLayoutEffect, useMemo, useRef, useState} from './html.js';
import {parse} from './ansi.js';
import {send, stream} from './api.js';
import {download} from './download.js';
import {Card, Empty, Filter, Notice, Tabs} from './components.js';
import {bytes, count, fromBase64, plural, short, workerName} from './format.js';
import {Icon} from './icons.js';
import {usePoll} from './poll.js';
import {route} from './router.js';

const maxBytes = 512 << 10; // The page holds only the end of a longer stream.
const maxLines = 2000;
const maxLineLength = 10000;

// readTail returns the end of one stream of a finished attempt.
async function readTail(id, params, signal) {
  try {
    const response = await send('GET', `tasks/${id}/output`, {params, signal, headers: {Range: `bytes=-${maxBytes}`}});
    const total = Number(response.headers.get('Content-Range')?.split('/')[1] ?? 0);
    return {stream: params.stream, text: await response.text(), note: total > maxBytes && `Only the last ${bytes(maxBytes)} of ${params.stream} are shown and searched. Download it to see all ${bytes(total)}.`};
  } catch (error) {
    if (error.name === 'AbortError' || error.isOutage) throw error;
    const isEmpty = ['bad_range', 'no_attempt'].includes(error.code);
    return {stream: params.stream, text: '', note: !isEmpty && `Cannot read ${params.stream}: ${error.message}`};
  }
}

/** @param {wire.SubmitOutputGap} gap */
function gapText({first, last, partial, stream, reason}) {
  const attempts = first === last ? `attempt ${first}` : `attempts ${first} to ${last}`;
  return `the ${stream ?? 'output'} of ${attempts} ${partial ? 'may be incomplete' : 'is missing'}: ${reason}`;
}

// useFollow returns the pieces of a running task's output. It reconnects after an outage, and frees its
// connection while the tab is hidden, because a browser opens only six connections per server.
function useFollow(id, enabled) {
  const [pieces, setPieces] = useState();
  useEffect(() => {
    if (!enabled) return;
    let request, retry, redraw;
    const connect = async () => {
      request?.abort();
      clearTimeout(retry);
      if (document.hidden && request) return;
      const {signal} = request = new AbortController(), decoders = {stdout: new TextDecoder(), stderr: new TextDecoder()}, all = [];
      let size = 0, dropped = false;
      const add = piece => {
        const last = all.at(-1);
        if (piece.stream && last?.stream === piece.stream && (last.text.length < 1 << 16 || !last.text.endsWith('\n'))) last.text += piece.text;
        else all.push(piece);
        for (size += piece.text.length; size > maxBytes; dropped = true) {
          const cut = Math.min(all[0].text.length, size - maxBytes);
          size -= cut;
          all[0].text = all[0].text.slice(cut);
          if (all[0].text === '') all.shift();
        }
        redraw ??= setTimeout(() => {
          redraw = null;
          setPieces([...dropped ? [{text: '', note: `Only the last ${bytes(maxBytes)} are shown and searched.`}] : [], ...all]);
        }, 100);
      };
      try {
        add({text: ''});
        const end = await stream('GET', `tasks/${id}/log`, {params: {follow: true}, signal}, item => {
          if (item.data) add({stream: item.stream, text: decoders[item.stream].decode(fromBase64(item.data), {stream: true})});
          else if (item.unreachable) add({text: `${workerName(item.worker)} does not respond, so its output is delayed`});
          else if (item.gap) add({text: gapText(item.gap)});
          else if (item.attempt > 1) add({text: `attempt ${item.attempt} on ${workerName(item.worker)}`});
        });
        if (end.lost) add({text: '', note: end.lost.detail});
      } catch (error) {
        if (signal.aborted) return;
        if (!error.isOutage) add({text: '', note: error.message});
        retry = setTimeout(connect, 2000);
      }
    };
    connect();
    document.addEventListener('visibilitychange', connect);
    return () => {
      document.removeEventListener('visibilitychange', connect);
      request.abort();
      clearTimeout(retry);
      clearTimeout(redraw);
    };
  }, [id, enabled]);
  return enabled ? pieces : undefined;
}

function Line({line, search}) {
  const found = search ? line.text.toLowerCase().indexOf(search) : -1;
  let at = 0;
  return html`<div class=${classes('line', line.stream ?? 'marker')} data-number=${line.number}>${line.spans.map(span => {
    const text = span.text.slice(0, Math.max(0, maxLineLength - at)), from = Math.max(0, found - at), to = found < 0 ? 0 : Math.max(0, found + search.length - at);
    at += span.text.length;
    return html`<span class=${classes(span.color !== undefined && 'ansi-' + span.color, span.bold && 'bold')}>
      ${from < Math.min(to, text.length) ? [text.slice(0, from), html`<mark>${text.slice(from, to)}</mark>`, text.slice(to)] : text}
    </span>`;
  })}${at > maxLineLength && ' … (truncated)'}</div>`;
}

// Output follows the task if "live" is set. Otherwise it shows a finished attempt or element.
export function Output({id, live, attempt, element, version}) {
  const {params} = route(), search = (params.find ?? '').toLowerCase(), box = useRef(), atEnd = useRef(true);
  const followed = useFollow(id, live);
  const stored = usePoll(live ? null : [id, attempt, element, version].join(), signal => Promise.all(['stdout', 'stderr'].map(stream => readTail(id, {stream, attempt, element}, signal))), 0);
  const pieces = followed ?? stored.data;
  const lines = useMemo(() => {
    let number = 0;
    return (pieces ?? []).filter(piece => piece.text && (!params.stream || (piece.stream ?? params.stream) === params.stream))
      .flatMap(piece => parse(piece.text).map(line => ({...line, stream: piece.stream, number: piece.stream && ++number})));
  }, [pieces, params.stream]);
  const matching = useMemo(() => search ? lines.filter(line => line.text.toLowerCase().includes(search)) : lines, [lines, search]);
  const rendered = useMemo(() => matching.slice(-maxLines).map(line => html`<${Line} line=${line} search=${search} />`), [matching]);
  useLayoutEffect(() => {
    if (box.current && atEnd.current) box.current.scrollTop = box.current.scrollHeight;
  }, [matching]);
  const scrolled = ({target}) => {
    atEnd.current = target.scrollHeight - target.scrollTop - target.clientHeight < 30;
  };
  const save = stream => html`<button aria-label=${'Download ' + stream} onClick=${() => download(`tasks/${id}/output`, {stream, attempt, element}, `${short(id)}${element === undefined ? '' : '.' + element}.${stream}.txt`)}><${Icon} name="download" />${stream}</button>`;
  return html`<${Card} title=${attempt ? `Output of attempt ${attempt}` : 'Output'} id="output" tools=${html`<>
      <${Tabs} label="Stream" name="stream" value=${params.stream} options=${[['', 'All'], ['stdout', 'stdout'], ['stderr', 'stderr']]} />
      <${Filter} name="find" label="Search output" />
    <//>`}>
    ${pieces?.filter(piece => piece.note).map(piece => html`<${Notice}>${piece.note}<//>`)}
    ${lines.length === 0
      ? html`<${Empty}>${!pieces ? 'Loading…' : live ? 'No output yet.' : pieces.some(piece => piece.note) ? 'The output is unavailable.' : 'No output.'}<//>`
      : html`<>
        <div ref=${box} class="terminal" role="group" aria-label="Output" tabindex="0" onScroll=${scrolled}>${rendered}</div>
        <div class="pager">
          <span class="muted">${search ? `${count(matching.length)} of ${plural(lines.length, 'line')} match` : plural(lines.length, 'line')}${matching.length > maxLines && `; the last ${count(maxLines)} are shown`}</span>
          <span class="actions">${save('stdout')}${save('stderr')}</span>
        </div>
      <//>`}
  <//>`;
}
