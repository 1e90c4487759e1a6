// The table of task summaries from /v1/tasks/search.
import {html} from './html.js';
import {Bar, elementParts, State, Table, taskHref, Time, WorkerLink} from './components.js';
import {callText, count, elapsed, relative, short, sum, excerpt} from './format.js';
import {Icon} from './icons.js';

// detailOf returns the line below a task's name: its command, or its handler's arguments.
/** @param {wire.DashboardTaskRow} task */
function detailOf({name, command, handler, arguments: args}) {
  if (!handler) return name && command;
  if (name && name !== handler) return args ? callText(handler, args) : handler;
  return args !== '{}' && args;
}

/** @param {{task: wire.DashboardTaskRow}} props */
function Title({task}) {
  const parts = task.elements && elementParts(task.elements), name = task.name || task.handler, detail = detailOf(task);
  return html`<div class="title">
    <a class="row-link" href=${taskHref(task.id)}>
      ${task.kind !== 'task' && html`<${Icon} name=${task.kind + 's'} /><span class="offscreen">${task.kind} </span>`}
      <span class=${name ? '' : 'mono'}>${name || task.command || task.kind}</span>
    </a>
    ${parts ? html`<span class="meter"><${Bar} parts=${parts} /><span>${count(task.elements.done)} / ${count(sum(parts.map(([, n]) => n)))}</span></span>`
      : task.part > 0 ? html`<span class="meter"><${Bar} parts=${[['active', task.part]]} total=${1} /><span>${Math.floor(task.part * 100)}%</span></span>`
      : detail && html`<span class=${task.handler ? 'mono muted' : 'mono muted optional'} title=${detail}>${detail}</span>`}
    ${task.error && html`<span class="error phone-only">${excerpt(task.error)}</span>`}
  </div>`;
}

// TaskTable shows check boxes if it gets a selection, which is a set of IDs.
export function TaskTable({label, tasks, empty, stale, selection, onSelect, brief}) {
  const toggle = (ids, checked) => onSelect(new Set(checked ? [...selection, ...ids] : [...selection].filter(id => !ids.includes(id))));
  const box = (text, ids) => html`<input type="checkbox" aria-label=${text} checked=${ids.every(id => selection.has(id))} onChange=${event => toggle(ids, event.target.checked)} />`;
  return html`<${Table} label=${label} rows=${tasks} rowKey=${task => task.id} empty=${empty} stale=${stale} columns=${[
    selection && [box('Select all tasks on this page', tasks.map(task => task.id)), task => box('Select task ' + short(task.id), [task.id]), 'check'],
    ['ID', task => short(task.id), 'number muted'],
    ['Task', task => html`<${Title} task=${task} />`, 'grow'],
    ['State', task => html`<${State} state=${task.display_state} />`],
    tasks.some(task => task.error) && ['Error', task => task.error && html`<span class=${task.group === 'failed' ? 'error' : 'muted'} title=${excerpt(task.error)}>${excerpt(task.error)}</span>`, 'grow optional'],
    ['Duration', task => task.display_state === 'scheduled' ? relative(task.next) : elapsed(task.started, task.ended), 'number optional'],
    !brief && ['Owner', task => task.owner, 'optional clip'],
    !brief && ['Queue', task => task.kind !== 'workflow' && task.queue, 'spacious clip'],
    !brief && tasks.some(task => task.worker) && ['Worker', task => html`<${WorkerLink} instance=${task.worker} />`, 'spacious clip'],
    ['Submitted', task => html`<${Time} at=${task.submitted} />`, 'number muted optional'],
  ]} />`;
}
