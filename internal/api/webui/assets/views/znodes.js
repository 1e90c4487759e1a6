// A read-only znode browser. Only administrators can use it, and the master masks secrets.
import {html} from '../lib/html.js';
import {get} from '../lib/api.js';
import {Card, Header, Pending, Table} from '../lib/components.js';
import {bytes, count, relative} from '../lib/format.js';
import {prettyJSON} from '../lib/json.js';
import {usePoll} from '../lib/poll.js';
import {href} from '../lib/router.js';

export function Znodes({params: {path = '/'}}) {
  const poll = usePoll(path, signal => get('znodes', {path}, signal)), z = poll.data;
  const names = path.split('/').filter(Boolean), link = parts => href('tree', {path: '/' + parts.join('/')});
  return html`<>
    <${Header} title=${names.at(-1) ?? 'Znodes'} parents=${names.map((_, i) => [names[i - 1] ?? 'Znodes', link(names.slice(0, i))])}
      about=${z && `${z.masked ? '' : bytes(z.bytes) + ' · '}version ${z.version} · changed ${relative(z.changed)}${z.ephemeral ? ' · owned by session ' + z.ephemeral : ''}`} />
    ${!z ? html`<${Pending} poll=${poll} />` : html`<>
      ${z.masked && html`<${Card} title="Data" padded><p class="muted">Masked, because this znode can contain secrets.</p><//>`}
      ${z.text && html`<${Card} title="Data" padded><pre class="command" tabindex="0">${prettyJSON(z.text)}</pre><//>`}
      ${z.total > 0 && html`<${Card} title=${`Children: ${count(z.total)}`}>
        <${Table} label="Children" rows=${z.children} empty=${z.masked ? 'The names are masked.' : 'There are too many children to list.'} columns=${[['Name', name => html`<a class="row-link" href=${link([...names, name])}>${name}</a>`, 'grow']]} />
      <//>`}
    <//>`}
  <//>`;
}
