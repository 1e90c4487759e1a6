// The overview page: task counts, the last hour's throughput, and warnings.
import {code, el, empty, svg, table} from './dom.js';
import {get} from './api.js';
import {count, since, slots, taskLink} from './format.js';

// The pushed overview does not report which workers are draining, so worker states come from the
// worker list. The list is fetched in the background, at most every two seconds.
let labels = {}, nextFetch = 0;
async function fetchLabels() {
  nextFetch = Infinity;
  const began = Date.now();
  const all = await get('workers').catch(() => []);
  labels = Object.fromEntries(all.filter(w => w.label !== 'alive').map(w => [w.instance, w.label]));
  nextFetch = Date.now() + Math.max(2000, 5 * (Date.now() - began));
  dispatchEvent(new Event('changed'));
}

export async function load(params, signal, live) {
  if (live?.some.length > 0 && Date.now() >= nextFetch) fetchLabels();
  return live ? {...live, labels} : null;
}

export function draw(live) {
  if (!live) return el('p', {class: 'wait'}, 'Loading …');
  const t = live.tasks;
  const sum = name => live.minutes.reduce((n, m) => n + m[name], 0);
  const waiting = t.waiting + t.delayed + t.behind;
  const isNew = waiting + t.assigned + t.held + t.final === 0;
  return [
    el('h1', {class: 'unseen'}, 'Overview'),
    el('div', {class: 'figures'},
      figure('Waiting', waiting, t.delayed + t.behind > 0 ? `${count(t.delayed)} scheduled, ${count(t.behind)} blocked by dependencies` : waiting > 0 ? 'open a task to see why' : '', '#/tasks?state=waiting'),
      figure('Running', live.running, `of ${count(live.slots)} slots`, '#/tasks?state=running'),
      figure('Failed', sum('failed'), 'in the last hour', '#/tasks?state=failed', sum('failed') > 0),
      figure('Done', sum('done'), 'in the last hour', '#/tasks?state=done')),
    notes(live),
    isNew ? empty('No tasks yet. Submit one from a terminal:', "mw submit 'echo hello from $MW_WORKER'") : chart(live.minutes),
    el('section', null, el('h2', null, 'Workers'), live.some.length ? workers(live) : empty('No workers are registered. Start one:', 'mw worker')),
    live.deaths.length > 0 && el('section', null, el('h2', null, 'Lost workers and their tasks'), deaths(live.deaths)),
  ];
}

function figure(name, n, about, href, bad) {
  return el('a', {class: 'figure' + (bad ? ' bad' : ''), href, 'data-key': 'figure ' + name},
    el('span', null, name), el('strong', null, count(n)), el('small', null, about || '\u00a0'));
}

const wait = n => n === 1 ? '1 task is waiting' : `${count(n)} tasks are waiting`;

// notes lists the obstacles that the master's counts reveal.
function notes(live) {
  const all = [];
  const waiting = live.tasks.waiting;
  if (live.workers === 0 && waiting > 0) all.push([`${wait(waiting)}, and no workers are registered. Start one with `, code('mw worker'), '.']);
  for (const q of live.queues) {
    const queue = el('a', {href: '#/queues', 'data-key': 'note ' + q.name}, q.name);
    if (q.paused) all.push(['Queue ', queue, ` is paused, and ${wait(q.waiting)} in it.`]);
    else all.push(['Queue ', queue, ` has reached its concurrency limit of ${count(q.most)}, and ${wait(q.waiting)}.`]);
  }
  if (live.tasks.held > 0) all.push([el('a', {href: '#/tasks?state=held', 'data-key': 'note held'}, `${count(live.tasks.held)} held`), ' until released.']);
  if (live.tasks.parked > 0) all.push([`${count(live.tasks.parked)} stuck: the coordination service rejects the master's updates. See the master's log.`]);
  return all.length > 0 && el('ul', {class: 'notes'}, all.map(parts => el('li', null, parts)));
}

// chart plots the last hour by minute: done tasks above the axis, failed tasks below it, and waiting
// tasks as a background area.
function chart(minutes) {
  const width = 600, up = 84, down = 36, step = width / minutes.length;
  const top = Math.max(1, ...minutes.map(m => m.done));
  const deep = Math.max(1, ...minutes.map(m => m.failed));
  const most = Math.max(1, ...minutes.map(m => m.waiting));
  const size = (n, of, room) => n === 0 ? 0 : Math.max(2, n / of * room);
  const line = minutes.map((m, i) => `${i * step},${up - m.waiting / most * up} ${(i + 1) * step},${up - m.waiting / most * up}`).join(' ');
  const legend = (what, n) => `${what}, up to ${count(n)} per minute`;
  return el('figure', {class: 'chart'},
    svg('svg', {viewBox: `0 0 ${width} ${up + down + 1}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': 'The last hour, minute by minute'},
      svg('polygon', {class: 'waited', points: `0,${up} ${line} ${width},${up}`}),
      minutes.map((m, i) => [
        svg('rect', {class: 'done', x: i * step + 1, width: step - 2, y: up - size(m.done, top, up), height: size(m.done, top, up)}),
        svg('rect', {class: 'failed', x: i * step + 1, width: step - 2, y: up + 1, height: size(m.failed, deep, down)})]),
      svg('line', {x1: 0, x2: width, y1: up + .5, y2: up + .5})),
    el('figcaption', null, el('span', null, 'an hour ago'),
      el('span', {class: 'key'}, el('i', {class: 'done'}), legend('above: done', Math.max(...minutes.map(m => m.done))), ' ',
        el('i', {class: 'failed'}), legend('below: failed', Math.max(...minutes.map(m => m.failed))), ' ',
        el('i', {class: 'waited'}), `background: waiting, up to ${count(Math.max(...minutes.map(m => m.waiting)))}`),
      el('span', null, 'now')));
}

function workers(live) {
  const more = live.workers - live.some.filter(w => w.alive).length;
  return [el('ul', {class: 'workers'}, live.some.map(w => el('li', {class: w.alive ? null : 'gone'},
    el('span', null, w.name || w.worker, w.alive && live.labels[w.worker] && el('small', null, ' ', live.labels[w.worker])), w.alive ? slots(w.load, w.slots) : el('span', null, `gone, ${count(w.load)} to be reassigned`)))),
  more > 0 && el('p', null, el('a', {href: '#/workers', 'data-key': 'more workers'}, `${count(more)} more`))];
}

const recoveries = {reassign: 'reassigned', 'queue again': 'requeued', dead: 'dead: too many of its workers died', lost: 'lost: at-most-once task', cancel: 'cancelled', deregister: 'died'};

function deaths(all) {
  return table([['Ago', 'number'], ['Worker', 'text'], ['Task', 'number'], ['', 'rest']], all.slice(0, 12).map(m => ({cells: [
    since(m.at), m.from ?? '', m.task ? taskLink(m.task) : '', [recoveries[m.kind] ?? m.kind, m.to && ' to ' + m.to]],
  })));
}
