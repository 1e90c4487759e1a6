// The masters, the coordination servers, the blob store and single sign-on.
import {html} from '../lib/html.js';
import {isAdmin} from '../lib/api.js';
import {Card, Header, Notice, Pending, State, Table, Time, WorkerLink} from '../lib/components.js';
import {bytes, count} from '../lib/format.js';
import {useGet} from '../lib/poll.js';
import {href} from '../lib/router.js';

const sentence = text => text[0].toUpperCase() + text.slice(1);
const storeTone = state => ({ok: 'done', unknown: 'waiting'})[state] ?? 'failed';

function BlobStore() {
  const poll = useGet('store/health', {}, 3000), {data} = poll;
  if (!data) return poll.error && html`<${Pending} poll=${poll} />`;
  return data.url && html`<>
    ${data.problems?.map(p => html`<${Notice} tone=${p.kind === 'outage' ? 'failed' : 'warning'} title=${sentence(p.title)}>
      <div>${p.detail}</div><div>${sentence(p.remedy)}.</div>
    <//>`)}
    <${Card} id="store" title="Blob store"><${Table} label="Blob store" rows=${[data]} columns=${[
      ['Location', s => s.url, 'grow mono'], ['State', s => html`<${State} state=${s.state} tone=${storeTone(s.state)} />`],
      ['Used', s => bytes(s.used), 'number'], ['Budget', s => s.budget > 0 ? bytes(s.budget) : 'none', 'number optional'],
    ]} /><//>
    ${data.pending && html`<${Card} id="uploads" title="Pending uploads"><${Table} label="Pending uploads" rows=${data.pending} columns=${[
      ['Worker', w => html`<div class="title"><${WorkerLink} instance=${w.worker} /><span class="error">${w.error}</span></div>`, 'grow'],
      ['Blobs', w => count(w.blobs), 'number'], ['Size', w => bytes(w.bytes), 'number'],
    ]} /><//>`}
  <//>`;
}

function SingleSignOn() {
  const {data} = useGet('sso', {}, 10000);
  const scopeText = ({queues, handlers, owners} = /** @type {wire.AuthScope} */ ({})) =>
    Object.entries({queues, handlers, for: owners}).filter(([, names]) => names).map(([kind, names]) => `${kind}: ${names.join(', ')}`).join('; ');
  return data?.issuer && html`<${Card} id="sso" title="Single sign-on" tools=${html`<span class="muted">${data.issuer}</span>`}>
    <${Table} label="Sign-in rules" rows=${data.rules} columns=${[
      ['Rule', r => data.rules.indexOf(r) + 1], ['Group', r => r.group], ['Email domain', r => r.domain], ['Role', r => r.role],
      ['Owner', r => r.owner ?? html`<span class="muted">each person</span>`], ['Scope', r => scopeText(r.scope), 'grow'],
    ]} />
  <//>`;
}

/**
 * Reports whether several masters run on one host, so that only their addresses distinguish them.
 * @param {{addr: string, host?: string}[]} masters
 */
const shareHost = masters => new Set(masters.map(m => m.host ?? m.addr)).size < masters.length;

export function Cluster() {
  const masters = useGet('cluster/masters'), servers = useGet('cluster/servers', {}, 3000), number = text => text && count(Number(text));
  const has = field => servers.data.servers.some(server => server[field] !== undefined);
  return html`<>
    <${Header} title="Cluster">${isAdmin() && html`<a class="button" href=${href('tree')}>Browse znodes</a>`}<//>
    <${Card} id="masters" title="Masters" tools=${masters.data?.term && html`<span class="muted">Term ${masters.data.term}</span>`}>
      ${!masters.data ? html`<${Pending} poll=${masters} />` : masters.data.error ? html`<${Notice} tone="failed">The masters are unknown, because ${masters.data.error}.<//>` : html`<${Table} label="Masters" rows=${masters.data.masters} columns=${[
        ['Master', m => m.host ?? m.addr, 'grow mono'], shareHost(masters.data.masters) && ['Address', m => m.addr, 'mono'],
        ['Role', m => html`<${State} state=${m.role} tone=${m.role === 'active' ? 'done' : 'waiting'} />`],
        masters.data.masters.some(m => m.api) && ['API', m => m.api, 'mono optional'], ['Version', m => m.version, 'optional'], ['Started', m => html`<${Time} at=${m.since} />`, 'number muted'],
      ]} />`}
    <//>
    <${Card} id="servers" title="Coordination servers">${!servers.data ? html`<${Pending} poll=${servers} />` : html`<${Table} label="Servers" rows=${servers.data.servers} columns=${[
      ['Server', s => html`<div class="title"><span class="mono">${s.server}</span><span class="error">${s.error}</span></div>`, 'grow'], ['Role', s => html`<${State} state=${s.state} />`],
      has('behind') && ['Lag', s => s.behind, 'number'], has('sessions') && ['Sessions', s => number(s.sessions), 'number optional'], ['Znodes', s => number(s.znodes), 'number'],
      has('bytes') && ['Data', s => s.bytes && bytes(Number(s.bytes)), 'number optional'], ['Version', s => s.version?.split(',')[0], 'optional clip'],
    ]} />`}<//>
    <${BlobStore} />
    ${isAdmin() && html`<${SingleSignOn} />`}
  <//>`;
}
