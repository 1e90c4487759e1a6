// The application shell: routing, live updates and keyboard shortcuts.
import {el} from './dom.js';
import {cancelTask, retryTask, notify, showKeys} from './api.js';
import {short} from './format.js';
import * as overview from './overview.js';
import * as tasks from './tasks.js';
import * as task from './task.js';
import * as workers from './workers.js';
import * as queues from './queues.js';
import * as schedules from './schedules.js';
import * as service from './service.js';
import * as tree from './tree.js';

// Each page module exports load(params, signal, live), which fetches its data, and draw(data, params).
// An optional frame(params, place, signal) creates static content around the element that draw fills.
// An optional isSettled(data) stops reloads on pushed overviews. The periodic reload continues.
const pages = {'': overview, tasks, task, workers, queues, schedules, service, tree};

const view = document.getElementById('view');
let now; // The current page: {name, page, params, place, leave, text, settled}
let live; // The last overview that the master pushed.

function route() {
  const [, name, query] = location.hash.match(/^#?\/?([a-z]*)\??(.*)$/) ?? [];
  const params = Object.fromEntries(new URLSearchParams(query));
  now?.leave.abort();
  const page = pages[name] ?? overview;
  now = {name, page, params, place: el('div', {class: 'place'}), leave: new AbortController()};
  const frame = page.frame?.(params, now.place, now.leave.signal) ?? now.place;
  view.replaceChildren(...[frame].flat());
  document.title = 'mw ' + (page === overview ? '' : name);
  for (const a of document.querySelectorAll('#nav a')) {
    const here = a.getAttribute('href') === '#/' + (name === 'task' ? 'tasks' : name);
    if (here) {
      a.setAttribute('aria-current', 'page');
      a.scrollIntoView({block: 'nearest', inline: 'center'});
    } else {
      a.removeAttribute('aria-current');
    }
  }
  again = true;
  if (cooldown || !busy) endCooldown();
}

// refresh reloads the current page's data. Calls during a reload are coalesced into one more reload.
// The cooldown between reloads grows with the response time, so slow searches are repeated less often.
let busy = false, again = false, cooldown;
async function refresh() {
  if (busy) { again = true; return; }
  busy = true;
  again = false;
  const at = now, began = performance.now();
  try {
    const data = await at.page.load(at.params, at.leave.signal, live);
    if (at === now) show(at, data);
  } catch (e) {
    if (at === now && e.name !== 'AbortError') at.place.replaceChildren(el('p', {class: 'problem'}, e.message));
    at.text = undefined;
  }
  const took = performance.now() - began;
  cooldown = setTimeout(endCooldown, at === now ? Math.min(10000, took < 600 ? took / 2 : took * 5) : 0);
}

function endCooldown() {
  clearTimeout(cooldown);
  cooldown = undefined;
  busy = false;
  if (again) refresh();
}

// show redraws the page if its data has changed, unless the user has selected text in it.
function show(at, data) {
  at.settled = at.page.isSettled?.(data);
  const text = JSON.stringify(data);
  const marked = getSelection();
  if (text === at.text || !marked.isCollapsed && at.place.contains(marked.anchorNode)) return;
  at.text = text;
  const key = document.activeElement?.dataset?.key;
  at.place.replaceChildren(...[at.page.draw(data, at.params)].flat(Infinity).filter(Boolean));
  if (key && at.place.querySelector) [...at.place.querySelectorAll('[data-key]')].find(n => n.dataset.key === key)?.focus({preventScroll: true});
}

// listen subscribes to the master's overview while the tab is visible.
let source;
function listen() {
  source?.close();
  source = undefined;
  if (document.hidden) return;
  source = new EventSource('/page/live');
  source.onmessage = e => {
    live = JSON.parse(e.data);
    showWarning(live.role === 'connecting' ? 'This master is not connected to the coordination service. Reconnecting.' : '');
    const role = document.getElementById('role');
    role.textContent = live.role === 'leading' ? 'leader' : live.role;
    role.title = 'the master at ' + live.addr;
    if (!now.settled) refresh();
  };
  source.onerror = () => {
    showWarning('The master at ' + location.host + ' is not responding. Retrying.');
    if (source.readyState === EventSource.CLOSED) setTimeout(listen, 2000);
  };
}

function showWarning(text) {
  const place = document.getElementById('trouble');
  place.textContent = text;
  place.hidden = !text;
}

function move(by) {
  const rows = [...view.querySelectorAll('tbody tr')].map(row => row.querySelector('a[data-key], button')).filter(Boolean);
  const at = rows.findIndex(link => link.closest('tr').contains(document.activeElement));
  const next = rows[at < 0 ? (by > 0 ? 0 : rows.length - 1) : Math.min(rows.length - 1, Math.max(0, at + by))];
  next?.focus();
  next?.scrollIntoView({block: 'nearest'});
}

// selectedTask returns the ID of the open task, or of the task in the focused row.
function selectedTask() {
  return now.name === 'task' ? now.params.id : document.activeElement?.closest('tr')?.querySelector('[data-task]')?.dataset.task;
}

function withTask(act) {
  const id = selectedTask();
  if (id) act(id, short(id));
  else notify('Select a task first with j and k');
}

const keys = {
  '/': () => {
    if (now.name !== 'tasks') location.hash = '#/tasks';
    setTimeout(() => document.getElementById('search')?.select());
  },
  j: () => move(1),
  k: () => move(-1),
  c: () => withTask(cancelTask),
  r: () => withTask(retryTask),
  '?': showKeys,
};

addEventListener('keydown', e => {
  if (e.ctrlKey || e.metaKey || e.altKey || document.querySelector('dialog[open]')) return;
  if (e.target.matches?.('input, select, textarea')) {
    if (e.key === 'Escape') e.target.blur();
    return;
  }
  const page = document.querySelectorAll('#nav a')[e.key - 1];
  const act = page ? () => page.click() : Object.hasOwn(keys, e.key) && keys[e.key];
  if (act) {
    e.preventDefault();
    act();
  }
});
// A click anywhere in a row follows the link in its first cell, unless the user is selecting text.
view.addEventListener('click', e => {
  if (!e.target.closest('a, button') && getSelection().isCollapsed) e.target.closest('tr')?.querySelector('td:first-child a')?.click();
});
addEventListener('changed', refresh);
addEventListener('hashchange', route);
setInterval(() => { if (!document.hidden) refresh(); }, 3000); // Picks up changes that the overview omits, such as progress.
document.addEventListener('visibilitychange', listen);
route();
listen();
