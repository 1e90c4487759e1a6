// The page for the servers of the coordination service.
import {el, table} from './dom.js';
import {get} from './api.js';
import {bytes, count} from './format.js';

export const load = (params, signal) => get('service', {}, signal);

export function draw(all) {
  const number = n => n === undefined ? '–' : count(+n);
  return [el('h1', {class: 'unseen'}, 'Service'),
    table([['Server', 'text'], ['State', 'text'], ['Behind', 'number'], ['Sessions', 'number wide'], ['Clients', 'number wide'], ['Znodes', 'number wide'], ['Data', 'number wide'], ['Version', 'text wide']], all.map(s => ({cells: [
      s.server,
      el('span', {class: 'state ' + (s.state === 'down' ? 'bad' : 'quiet'), title: s.error}, el('i', {'aria-hidden': 'true'}, {down: '✕', leader: '★'}[s.state] ?? '○'), ' ', s.state, s.error && ': ' + s.error),
      s.state === 'standalone' ? '–' : number(s.behind), number(s.sessions), number(s.clients), number(s.znodes), s.bytes ? bytes(+s.bytes) : '–', (s.version ?? '').split(',')[0]],
    }))),
    all.some(s => s.state !== 'down' && !s.sessions) && el('p', {class: 'about'}, 'To see sessions and data size, start the servers with ', el('code', null, '--words srvr,mntr'), '.')];
}
