// The page for queues and cluster-wide limits.
import {button, el, empty, table} from './dom.js';
import {change, confirm, get} from './api.js';
import {count, taskLink} from './format.js';

export const load = (params, signal) => get('queues', {}, signal);

export function draw({queues, limits, counted, limitsCounted}) {
  const known = n => counted ? count(n) : '–';
  return [el('h1', null, 'Queues'),
    table([['Queue', 'text'], ['State', 'text'], ['Waiting', 'number'], ['Assigned', 'number'], ['Limit', 'number wide'], ['Weight', 'number wide'], ['', 'act']], queues.map(q => ({cells: [
      el('a', {href: '#/tasks?queue=' + encodeURIComponent(q.name), 'data-key': 'queue ' + q.name}, q.name),
      el('span', {class: 'state quiet'}, el('i', {'aria-hidden': 'true'}, q.paused ? '‖' : '○'), ' ', q.state),
      known(q.waiting), known(q.assigned), q.most || 'none', q.effective_weight,
      [q.paused ? button('Resume', 'pause ' + q.name, () => change({do: 'resume queue', name: q.name})) : button('Pause', 'pause ' + q.name, () => change({do: 'pause queue', name: q.name})),
        ' ', button('Change', 'change ' + q.name, () => changeQueue(q))]],
    }))),
    el('h1', null, 'Limits'),
    limits.length === 0 ? empty('No limits. For example, let at most two tasks use a license at a time:', 'mw limit set license 2', 'mw submit --need license=1 ./render.sh')
      : table([['Limit', 'text'], ['Allows', 'text'], ['In use', 'number'], ['By', 'text wide'], ['', 'act']], limits.map(l => ({cells: [
        l.name, l.text, limitsCounted ? count(l.used) : '–', (l.by ?? []).slice(0, 10).map((id, i) => [i > 0 && ' ', taskLink(id)]),
        button('Change', 'limit ' + l.name, () => changeLimit(l))],
      })))];
}

async function changeQueue(q) {
  const set = await confirm('Queue ' + q.name, '', 'Change', [
    {name: 'most', label: 'Concurrency limit (0 for none)', value: q.most ?? 0, type: 'number'},
    {name: 'weight', label: 'Weight (share relative to other queues)', value: q.effective_weight, type: 'number'}]);
  if (set) change({do: 'set queue', name: q.name, ...set});
}

async function changeLimit(l) {
  const set = await confirm('Limit ' + l.name, 'Enter a concurrency limit such as 4, or a rate limit such as 10/m.', 'Change', [{name: 'limit', label: 'Allows', value: l.text}]);
  if (set) change({do: 'set limit', name: l.name, ...set});
}
