// The building blocks of all views.
import {classes, html, useEffect, useLayoutEffect, useRef, useState, visible} from './html.js';
import {Icon} from './icons.js';
import {count, dateTime, isKnown, percent, relative, short, sum, words, workerName} from './format.js';
import {href, route, setFilter, setSection, withParams} from './router.js';

// A tone selects the color and the icon of a state.
const tones = {
  done: 'done alive open leader standalone up joined healthy',
  active: 'active running assigned cancelling follower observer standby',
  failed: 'failed timed_out dead lost expired unhealthy quarantined down broken died gone',
  warning: 'suspect paused held draining drained interrupted disconnected',
  waiting: 'waiting scheduled blocked suspended',
  retried: 'retried',
};
const toneByState = new Map(Object.entries(tones).flatMap(([tone, states]) => states.split(' ').map(state => [state, tone])));
export const toneOf = state => toneByState.get(state) ?? 'closed';

export const State = ({state, tone = toneOf(state)}) => html`<span class="state ${tone}"><${Icon} name=${tone} />${words(state)}</span>`;

export const taskHref = id => href('tasks/' + short(id));
export const workerHref = instance => href('workers/' + encodeURIComponent(workerName(instance)));
export const scheduleHref = name => href('schedules/' + encodeURIComponent(name));

export const TaskLink = ({id}) => html`<a href=${taskHref(id)}>${short(id)}</a>`;
export const WorkerLink = ({instance}) => instance && html`<a href=${workerHref(instance)}>${workerName(instance)}</a>`;
export const Time = ({at}) => isKnown(at) && html`<time datetime=${at} title=${dateTime(at)}>${relative(at)}</time>`;

export function Header({title, parents = [], badge, about, children}) {
  useEffect(() => {
    document.title = visible(title) + ' · mw';
  }, [title]);
  const root = parents[0]?.[1].slice('#/'.length);
  useEffect(() => {
    if (root) setSection(root);
  }, [root]);
  return html`<div class="page-header">
    <div class="page-title">
      ${parents.length > 0 && html`<nav class="crumbs" aria-label="Breadcrumb">${parents.map(([text, to]) => html`<a href=${to}>${text}</a><${Icon} name="next" />`)}</nav>`}
      <div class="heading"><h1>${title}</h1>${badge}</div>
      ${about && html`<p class="muted">${about}</p>`}
    </div>
    <div class="actions">${children}</div>
  </div>`;
}

export const Card = ({title, tools, padded, id, children}) => html`<section class="card" id=${id}>
  ${title && html`<div class="card-header"><h2>${title}</h2><div class="actions">${tools}</div></div>`}
  ${padded ? html`<div class="padded">${children}</div>` : children}
</section>`;

export const Empty = ({children}) => html`<p class="empty">${children}</p>`;

export const Notice = ({tone = 'warning', title, children}) => html`<div class="notice ${tone}">
  <${Icon} name=${tone} /><div>${title && html`<strong>${title}</strong>`}${children}</div>
</div>`;

// Pending is displayed while a poll has no data, and shows the poll's error.
export const Pending = ({poll}) => poll.error
  ? html`<${Notice} tone="failed">${poll.error.message}<//>`
  : html`<p class="empty loading">Loading…</p>`;

// Coverage warns that a response omits tasks.
export const Coverage = ({data, subject = 'This page'}) => data?.loading
  ? html`<${Notice} tone="waiting">The master is still reading tasks. ${subject} covers the newest ${count(data.indexed)} so far.<//>`
  : data?.truncated && html`<${Notice}>This page covers only the newest ${count(data.indexed)} tasks.<//>`;

// PartialArrays warns that a response omits some elements of the given arrays.
export const PartialArrays = ({ids, missing}) => ids && html`<${Notice} tone="waiting">
  Some elements of these arrays are ${missing}: ${ids.map((id, i) => [i > 0 && ', ', html`<${TaskLink} id=${id} />`])}.
<//>`;

// Table takes columns of the form [title, cell, class]. A column that is false is omitted. If the function details
// returns content for a row, that content gets a row of its own below.
export function Table({label, columns, rows, rowKey, empty, stale, details}) {
  if (rows.length === 0) return html`<${Empty}>${empty}<//>`;
  columns = columns.filter(Boolean);
  const rowsOf = (row, i) => {
    const key = rowKey?.(row) ?? i, content = details?.(row);
    const main = html`<tr key=${key}>${columns.map(([, cell, kind]) => html`<td class=${kind}>${cell(row)}</td>`)}</tr>`;
    return content ? [main, html`<tr key=${'details ' + key} class="details"><td colspan=${columns.length}>${content}</td></tr>`] : [main];
  };
  return html`<div class=${classes('scroll', stale && 'stale')} role="group" aria-label=${label} tabindex="0"><table>
    <thead><tr>${columns.map(([title, , kind]) => html`<th scope="col" class=${kind}>${title || html`<span class="offscreen">Actions</span>`}</th>`)}</tr></thead>
    <tbody>${rows.flatMap(rowsOf)}</tbody>
  </table></div>`;
}

// Facts lists pairs of a name and a value. It omits empty values.
export const Facts = ({items}) => html`<dl class="facts">
  ${items.filter(item => item?.[1] && item[1].length !== 0).map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}
</dl>`;

export const Chips = ({items}) => html`<span class="chips">${items.map(item => html`<span class="chip">${item}</span>`)}</span>`;

// Bar shows parts of a whole. Each part is [tone, number].
export const Bar = ({parts, total = sum(parts.map(([, n]) => n))}) => html`<span class="bar" aria-hidden="true">
  ${parts.filter(([, n]) => n > 0).map(([tone, n]) => html`<span class=${tone} style=${{width: percent(Math.min(1, n / total))}}></span>`)}
</span>`;

export const Meter = ({used = 0, total, format = count}) => total > 0 && html`<span class="meter">
  <${Bar} parts=${[['active', used]]} total=${total} /><span>${format(used)} / ${format(total)}</span>
</span>`;

export const failuresOf = c => sum(['failed', 'timed_out', 'dead', 'lost', 'expired'].map(state => c?.[state] ?? 0));
export const elementParts = c => [['done', c.done ?? 0], ['failed', failuresOf(c)], ['closed', (c.cancelled ?? 0) + (c.skipped ?? 0)], ['waiting', c.left ?? 0]];

// Tabs links to values of one parameter. Each option is [value, text, number].
export const Tabs = ({label, name, value = '', options, clear}) => html`<nav class="tabs" aria-label=${label}>
  ${options.filter(Boolean).map(([option, text, n]) => html`<a href=${withParams({cursor: '', offset: '', ...clear, [name]: option})} aria-current=${option === value ? 'true' : undefined}>
    ${text}${n !== undefined && html` <span class="tally">${count(n)}</span>`}
  </a>`)}
</nav>`;

// Filter is a text field for a parameter of the URL.
export function Filter({name, label, wide}) {
  const value = route().params[name] ?? '', input = useRef(), timer = useRef();
  useLayoutEffect(() => {
    if (!timer.current && input.current.value.trim() !== value) input.current.value = value;
  }, [value]);
  useEffect(() => () => clearTimeout(timer.current), []);
  const changed = () => {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      timer.current = 0;
      setFilter({[name]: input.current.value.trim()}, true);
    }, 200);
  };
  return html`<input ref=${input} type="search" name=${name} class=${wide ? 'wide' : 'narrow'} placeholder=${label} aria-label=${label} autocomplete="off" spellcheck=${false} onInput=${changed} />`;
}

// Choice is a menu for a parameter of the URL. Each option is [value, text].
export function Choice({name, label, options}) {
  const value = route().params[name] ?? '';
  if (!options.some(([option]) => option === value)) options = [...options, [value, value]];
  return html`<select name=${name} aria-label=${label} value=${value} onChange=${event => setFilter({[name]: event.target.value})}>
    ${options.map(([option, text]) => html`<option value=${option}>${text}</option>`)}
  </select>`;
}

// Pager links to the neighboring pages: by offset if size is set, and otherwise by cursor.
export function Pager({shown, total, size, next}) {
  const {params} = route(), offset = Number(params.offset) || 0;
  const links = size
    ? [offset > 0 && ['Previous', {offset: Math.max(0, offset - size) || ''}], offset + size < total && ['Next', {offset: offset + size}]]
    : [params.cursor && ['First page', {cursor: ''}], next && ['Next', {cursor: next}]];
  if (!links.some(Boolean)) return null;
  return html`<div class="pager">
    <span class="muted">${size ? `${count(offset + 1)}–${count(offset + shown)}` : count(shown)}${total !== undefined && ' of ' + count(total)}</span>
    <span class="actions">${links.filter(Boolean).map(([text, to]) => html`<a key=${text} class="button" href=${withParams(to)}>${text}</a>`)}</span>
  </div>`;
}

// useWidth returns a ref for an element, and that element's width.
export function useWidth() {
  const ref = useRef(), [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(() => setTimeout(() => setWidth(ref.current?.clientWidth ?? 0))); // Drawing changes the height.
    observer.observe(ref.current);
    return () => observer.disconnect();
  }, []);
  return [ref, width];
}

// Tooltip shows lines of text near a point of its parent, which has the given width.
export const Tooltip = ({tip, width}) => tip && html`<div class="tooltip" style=${{top: tip.y + 14 + 'px', [tip.x < width / 2 ? 'left' : 'right']: (tip.x < width / 2 ? tip.x : width - tip.x) + 12 + 'px'}}>
  ${tip.lines.map((line, i) => i === 0 ? html`<strong>${line}</strong>` : html`<div>${line}</div>`)}
</div>`;

// Legend explains colors. Each item is [tone, text].
export const Legend = ({items}) => html`<span class="legend">${items.filter(Boolean).map(([tone, text]) => html`<span><i class=${tone}></i>${text}</span>`)}</span>`;

// color returns the value of a color variable, for drawing on a canvas.
export const color = name => getComputedStyle(document.documentElement).getPropertyValue('--' + name).trim();

const darkMode = '(prefers-color-scheme: dark)';

// useScheme returns a value that changes when the system switches between light and dark mode.
export function useScheme() {
  const [, setEvent] = useState();
  useLayoutEffect(() => {
    const query = matchMedia(darkMode); // Chromium can omit the event if a script reads this object's value first.
    query.addEventListener('change', setEvent);
    return () => query.removeEventListener('change', setEvent);
  }, []);
  return matchMedia(darkMode).matches;
}
