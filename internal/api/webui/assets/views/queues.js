// Queues, cluster-wide limits and owners.
import {html} from '../lib/html.js';
import {call, isAdmin} from '../lib/api.js';
import {Card, Header, Meter, Pending, State, Table} from '../lib/components.js';
import {ask, Field, perform} from '../lib/dialogs.js';
import {count} from '../lib/format.js';
import {useGet} from '../lib/poll.js';
import {href} from '../lib/router.js';

/** @param {{queue: wire.OpsQueueInfo}} props */
function QueueActions({queue: {name, paused, most, effective_weight}}) {
  const update = (body, text) => call('PATCH', 'queues/' + encodeURIComponent(name), {body}).then(() => `${text} the queue ${name}.`);
  const pause = () => ask({title: `Pause the queue ${name}?`, body: 'No new tasks start. Running tasks continue.', verb: 'Pause', run: () => update({paused: true}, 'Paused')});
  const edit = () => ask({title: `Edit the queue ${name}`, verb: 'Save', run: form => update({weight: Number(form.weight), limit: Number(form.limit)}, 'Updated'), body: html`<>
    <${Field} label="Weight" name="weight" type="number" min="1" required value=${effective_weight} hint="The queue's share of the workers, relative to other queues." />
    <${Field} label="Concurrency limit" name="limit" type="number" min="0" value=${most} hint="Leave it empty for no limit." />
  <//>`});
  return html`<span class="actions">
    ${paused ? html`<button onClick=${() => perform(() => update({paused: false}, 'Resumed'))}>Resume</button>` : html`<button onClick=${pause}>Pause</button>`}
    <button onClick=${edit}>Edit</button>
  </span>`;
}

function editLimit(limit) {
  const run = async ({name = limit.name, amount, per}) => {
    await call('PUT', 'limits/' + encodeURIComponent(name), {body: per ? {starts: Number(amount), per} : {most: Number(amount)}});
    return `Set the limit ${name}.`;
  };
  ask({title: limit ? `Edit the limit ${limit.name}` : 'Add a limit', verb: 'Save', run, body: html`<>
    ${!limit && html`<${Field} label="Name" name="name" required hint="Tasks use the limit with --need NAME." />`}
    <${Field} label="Amount" name="amount" type="number" min="0" required value=${limit && (limit.starts ?? limit.most ?? 0)} />
    <${Field} label="Per" name="per" value=${limit?.per} hint="A duration such as 1m for a rate limit. Leave it empty for a concurrency limit." />
  <//>`});
}

function removeLimit({name}) {
  ask({title: `Remove the limit ${name}?`, body: 'Tasks that need it then wait for a worker that offers it.', verb: 'Remove', danger: true,
    run: () => call('DELETE', 'limits/' + encodeURIComponent(name)).then(() => `Removed the limit ${name}.`)});
}

export function Queues() {
  const queues = useGet('queues'), limits = useGet('limits'), owners = useGet('owners', {}, 5000);
  const counted = (poll, n) => poll.data.counted ? count(n) : 'unknown', limit = n => n ? count(n) : html`<span class="muted">none</span>`;
  return html`<>
    <${Header} title="Queues" />
    <${Card} id="queues">${!queues.data ? html`<${Pending} poll=${queues} />` : html`<${Table} label="Queues" rows=${queues.data.queues} rowKey=${q => q.name} empty="No queues yet." columns=${[
      ['Queue', q => html`<a class="row-link" href=${href('tasks', {queue: q.name})}>${q.name}</a>`, 'grow'],
      ['State', q => html`<${State} state=${q.state} />`],
      ['Waiting', q => counted(queues, q.waiting), 'number'], ['Assigned', q => counted(queues, q.assigned), 'number optional'],
      ['Limit', q => limit(q.most), 'number optional'], ['Weight', q => q.effective_weight, 'number optional'],
      isAdmin() && ['', q => html`<${QueueActions} queue=${q} />`],
    ]} />`}<//>
    <${Card} id="limits" title="Concurrency and rate limits" tools=${isAdmin() && html`<button onClick=${() => editLimit()}>Add a limit</button>`}>
      ${!limits.data ? html`<${Pending} poll=${limits} />` : html`<${Table} label="Limits" rows=${limits.data.limits} rowKey=${l => l.name} empty="No limits." columns=${[
        ['Name', l => l.name, 'grow'], ['Limit', l => l.text], ['In use', l => limits.data.counted ? html`<${Meter} used=${l.used} total=${l.most ?? l.starts} />` : 'unknown', 'optional'],
        isAdmin() && ['', l => html`<span class="actions"><button onClick=${() => editLimit(l)}>Edit</button><button onClick=${() => removeLimit(l)}>Remove</button></span>`],
      ]} />`}
    <//>
    <${Card} id="owners" title="Owners">${!owners.data ? html`<${Pending} poll=${owners} />` : html`<${Table} label="Owners" rows=${owners.data.owners ?? []} rowKey=${o => o.name} empty="No owner has unfinished tasks or limits." columns=${[
      ['Owner', o => o.name === '*' ? 'Default limits' : o.name ? html`<a class="row-link" href=${href('tasks', {owner: o.name})}>${o.name}</a>` : 'No owner', 'grow'],
      ['Waiting', o => counted(owners, o.waiting), 'number'], ['Assigned', o => counted(owners, o.assigned), 'number'], ['Average slots', o => o.usage.toFixed(1), 'number optional'],
      ['Max running', o => limit(o.max_running), 'number optional'], ['Max waiting', o => limit(o.max_waiting), 'number optional'],
    ]} />`}<//>
  <//>`;
}
