// Formatting of numbers, times and states.
import {el} from './dom.js';

// Each state has a symbol, so the UI does not rely on color.
const symbols = {
  waiting: '○', held: '‖', assigned: '◔', running: '●', cancelling: '◍', done: '✓', cancelled: '–', skipped: '–', retried: '↻',
  failed: '✕', timed_out: '✕', dead: '✕', lost: '✕', expired: '✕',
};

export const states = Object.keys(symbols);

const colors = {failed: 'bad', done: 'good', active: 'busy'};

export const hasEnded = t => !!t.ended;

// state renders a task's state. The server derives the label and the group.
export function state(t) {
  const symbol = symbols[t.group === 'retried' ? t.group : t.state] ?? '·';
  return el('span', {class: 'state ' + (colors[t.group] ?? 'quiet')}, el('i', {'aria-hidden': 'true'}, symbol), ' ', t.label,
    t.next && [' ', since(t.next)]);
}

export const short = id => String(id).replace(/^task-(-?\d+)/, (_, n) => Number(n) >>> 0);

export const taskLink = id => el('a', {href: '#/task?id=' + short(id).split('.')[0], 'data-key': 'task ' + id, 'data-task': id}, short(id));

const format = new Intl.NumberFormat('en');
export const count = n => format.format(n).replaceAll(',', '\u202f');

export function took(ms) {
  const s = Math.max(0, ms) / 1000;
  if (s < 1) return Math.round(ms) + 'ms';
  if (s < 10) return s.toFixed(1) + 's';
  if (s < 60) return Math.floor(s) + 's';
  if (s < 3600) return Math.floor(s / 60) + 'm' + String(Math.floor(s % 60)).padStart(2, '0') + 's';
  if (s < 86400) return Math.floor(s / 3600) + 'h' + String(Math.floor(s / 60 % 60)).padStart(2, '0') + 'm';
  return Math.floor(s / 86400) + 'd' + String(Math.floor(s / 3600 % 24)).padStart(2, '0') + 'h';
}

function relative(at) {
  const ms = Date.now() - at;
  const text = took(Math.floor(Math.abs(ms) / 1000) * 1000).replace('.0s', 's').replace('0ms', '0s');
  return ms < -500 ? 'in ' + text : text;
}

// since renders a relative time, past or future, that updates every second.
export function since(time) {
  const at = new Date(time);
  return el('time', {datetime: time, title: at.toLocaleString(), 'data-since': at.getTime()}, relative(at));
}

setInterval(() => {
  for (const node of document.querySelectorAll('[data-since]')) {
    const text = relative(+node.dataset.since);
    if (node.textContent !== text) node.textContent = text;
  }
}, 1000);

// command renders a task's command, with the task's name set apart.
export function command(t) {
  const before = t.name + ': ';
  return t.name && t.command.startsWith(before) ? [el('em', null, t.name), ' ', t.command.slice(before.length)] : t.command;
}

export const tasks = n => count(n) + (n === 1 ? ' task' : ' tasks');

export const bytes = n => n < 1000 ? n + ' B' : n < 1e6 ? (n / 1e3).toFixed(1) + ' kB' : n < 1e9 ? (n / 1e6).toFixed(1) + ' MB' : (n / 1e9).toFixed(1) + ' GB';

// slots renders a worker's slot usage: one symbol per slot, or a count for large workers.
export function slots(load, all) {
  const busy = Math.min(load, all);
  const text = `${busy} of ${all} slots`;
  if (all > 16) return el('span', {class: 'slots'}, text);
  return el('span', {class: 'slots', title: text, role: 'img', 'aria-label': text},
    el('b', null, '■'.repeat(busy)), '□'.repeat(all - busy));
}
