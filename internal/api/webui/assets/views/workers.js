// The list of workers.
import {html} from '../lib/html.js';
import {call, isAdmin} from '../lib/api.js';
import {Card, Coverage, Filter, Header, Meter, Pager, PartialArrays, Pending, State, Table, Time, workerHref} from '../lib/components.js';
import {ask, perform} from '../lib/dialogs.js';
import {amount, count, pairs, usedOf, workerState} from '../lib/format.js';
import {useGet} from '../lib/poll.js';

const pageSize = 50;

/** @param {{instance: string}} props */
function DeclareDeadButton({instance}) {
  const body = 'Its tasks run elsewhere immediately. First make sure that the machine is off. Otherwise, its commands continue beside their next attempts until their tolerance ends.';
  const run = () => call('POST', `nodes/${encodeURIComponent(instance)}/dead`, {body: {}}).then(() => `Declared ${instance} dead.`);
  return html`<button onClick=${() => ask({title: `Declare ${instance} dead?`, body, verb: 'Declare dead', danger: true, run})}>Declare dead</button>`;
}

/** @param {{worker: wire.OpsWorker}} props */
export function DrainButton({worker: {name, instance, state, disconnected}}) {
  const set = draining => call('PUT', `workers/${encodeURIComponent(instance)}/drain`, {body: {draining}}).then(() => `${draining ? 'Drained' : 'Undrained'} ${name}.`);
  if (isAdmin() && disconnected) return html`<${DeclareDeadButton} instance=${instance} />`;
  if (!isAdmin() || ['gone', 'down', 'draining'].includes(state)) return null;
  return html`<>
    ${['drained', 'quarantined'].includes(state) && html`<button onClick=${() => perform(() => set(false))}>Undrain</button>`}
    ${state !== 'drained' && html`<button onClick=${() => ask({title: `Drain ${name}?`, body: 'The worker finishes its tasks and gets no new tasks.', verb: 'Drain', run: () => set(true)})}>Drain</button>`}
  <//>`;
}

/** @param {{worker: wire.DashboardWorkerRow, resource: string}} props */
export const Usage = ({worker, resource}) => html`<${Meter} used=${usedOf(worker.used, resource)} total=${worker.capacity?.[resource]} format=${n => amount(resource, n)} />`;

/** @param {wire.DashboardWorkerPage} page */
function stateCounts({states, disconnected = 0, stopped = 0}) {
  const counts = {...states, disconnected, gone: (states.gone ?? 0) - disconnected, stopped, down: (states.down ?? 0) - stopped};
  return Object.entries(counts).filter(([, n]) => n > 0).map(([state, n]) => `${count(n)} ${state}`).join(' · ');
}

export function Workers({params}) {
  const poll = useGet('cluster/workers', {q: params.q, offset: params.offset}), {data} = poll;
  const resource = (title, name, kind) => data.workers.some(w => w.capacity?.[name]) && [title, w => html`<${Usage} worker=${w} resource=${name} />`, kind];
  return html`<>
    <${Header} title="Workers" about=${data ? stateCounts(data) : ''}><${Filter} name="q" label="Name or label" /><//>
    <${Coverage} data=${data} />
    <${Card}>${!data ? html`<${Pending} poll=${poll} />` : html`<>
      <${Table} label="Workers" rows=${data.workers} rowKey=${w => w.instance} empty=${params.q ? 'No workers match.' : html`<>No workers are registered. Start one with <code>mw worker</code>.<//>`} columns=${[
        ['Worker', w => html`<div class="title"><a class="row-link" href=${workerHref(w.instance)}>${w.name}</a><span class=${w.reason ? 'error wrap' : 'muted'}>${w.reason ?? pairs(w.labels).join(' ')}</span></div>`, 'grow'],
        ['State', w => html`<${State} state=${workerState(w)} />`],
        resource('CPUs', 'cpus', 'optional'), resource('Memory', 'mem', 'spacious'), resource('GPUs', 'gpus', 'spacious'),
        ['Done (1h)', w => count(w.done), 'number optional'],
        ['Failed (1h)', w => html`<span class=${w.failed > 0 ? 'error' : ''}>${count(w.failed)}</span>`, 'number'],
        ['Joined', w => html`<${Time} at=${w.since} />`, 'number muted spacious'],
        isAdmin() && ['', w => html`<span class="actions"><${DrainButton} worker=${w} /></span>`, 'optional'],
      ]} />
      <${Pager} shown=${data.workers.length} total=${data.total} size=${pageSize} />
    <//>`}<//>
    <${PartialArrays} ids=${data?.partial} missing="not counted" />
  <//>`;
}
