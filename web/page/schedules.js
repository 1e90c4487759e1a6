// The page for recurring tasks.
import {button, el, empty, table} from './dom.js';
import {change, get} from './api.js';
import {since, state, taskLink} from './format.js';

export const load = (params, signal) => get('schedules', {}, signal);

function nextRun(s) {
  if (s.state === 'active') return since(s.next);
  if (s.state === 'paused') return ['‖ paused', !s.paused && [', ', since(s.next)]];
  return s.state;
}

export function draw(all) {
  if (all.length === 0) return empty('No schedules. For example, run a backup every night at 02:00:', "mw cron add nightly '0 2 * * *' 'backup /srv'");
  return [el('h1', {class: 'unseen'}, 'Schedules'),
    table([['Schedule', 'text'], ['When', 'text'], ['Next', 'text'], ['Last task', 'text wide'], ['Command', 'command wide'], ['', 'act']], all.map(s => ({kind: s.error ? 'bad' : null, cells: [
      s.name, [el('code', null, s.cron), ' ', el('small', null, s.zone || 'UTC')],
      s.error ? el('span', {class: 'state bad'}, el('i', {'aria-hidden': 'true'}, '✕'), ' ', s.error) : nextRun(s),
      s.last ? [taskLink(s.last.id), ' ', state(s.last)] : '–', s.command,
      s.state === 'paused' || s.paused ? button('Resume', 'pause ' + s.name, () => change({do: 'resume schedule', name: s.name})) : button('Pause', 'pause ' + s.name, () => change({do: 'pause schedule', name: s.name}))],
    })))];
}
