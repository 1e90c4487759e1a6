// The overview: problems first, then totals, charts and queues.
import {html} from '../lib/html.js';
import {Chart} from '../lib/chart.js';
import {Bar, Card, Choice, Coverage, Header, Notice, Pending, State, Table, Time} from '../lib/components.js';
import {amount, compact, count, duration, percent, usedOf, excerpt} from '../lib/format.js';
import {Icon} from '../lib/icons.js';
import {PeriodTabs, zoom} from '../lib/period.js';
import {useGet} from '../lib/poll.js';
import {href, withParams} from '../lib/router.js';

const fewProblems = 8;

/** @param {wire.DashboardClusterProblem} problem */
function causeHref({subject, name, is_group, handler}) {
  if (is_group) return href('tasks', {state: 'failed', handler, failed_like: name});
  if (subject === 'cluster' || subject === 'queue') return href(subject === 'queue' ? 'queues' : 'cluster');
  return href(subject + 's' + (name ? '/' + encodeURIComponent(name) : ''));
}

function Problems({showAll}) {
  const poll = useGet('cluster/problems', {}, 3000), {data} = poll;
  if (!data) return html`<${Pending} poll=${poll} />`;
  if (data.total === 0) return !data.loading && html`<${Notice} tone="done">No problems in the cluster, and no unresolved failures in the last 24 hours.<//>`;
  const shown = showAll ? data.problems : data.problems.slice(0, fewProblems);
  return html`<${Card} id="problems" title=${html`Problems <span class="tally">${count(data.total)}</span>`} tools=${data.total > shown.length &&
      (showAll ? html`<a href=${href('tasks', {state: 'failed'})}>All failed tasks</a>` : html`<a href=${withParams({problems: 'all'})}>Show ${count(data.problems.length - shown.length)} more</a>`)}>
    <ul class="problems">${shown.map(problem => {
      const tone = problem.severity === 'error' ? 'failed' : 'warning';
      return html`<li key=${problem.title + problem.name}><a class=${tone} href=${causeHref(problem)}>
        <${Icon} name=${tone} /><span class="offscreen">${problem.severity}: </span>
        <span class="problem-text"><strong>${problem.title}</strong> <span class="muted">${excerpt(problem.detail ?? '')}</span></span>
        <span class="muted"><${Time} at=${problem.at} /></span>
      </a></li>`;
    })}</ul>
  <//>`;
}

const Figure = ({label, value, about, to, bar}) => html`<a class="card figure" href=${to}>
  <span class="muted">${label}</span><strong>${value}</strong>${bar}<small>${about}</small>
</a>`;

// Figures shows the totals. Done and Failed count the rows of the lists that they link to.
/** @param {{data: wire.DashboardMetrics, queue: string, from: string, to?: string}} props */
function Figures({data, queue, from, to}) {
  const period = to ? 'in this period' : 'in the last ' + from, finished = state => href('tasks', {state, queue, from, to, ended: 'true'});
  const t = data.totals, {done = 0, failed = 0, retried = 0} = data.groups, own = data.queues.find(q => q.name === queue);
  const others = Object.entries({scheduled: t.scheduled - (t.suspended ?? 0), suspended: t.suspended ?? 0, blocked: t.blocked, held: t.held}).filter(([, n]) => n > 0).map(([state, n]) => `${count(n)} ${state}`);
  const resource = (label, name) => t.capacity[name] > 0 && html`<${Figure} label=${label} value=${Math.round(100 * usedOf(t.used, name) / t.capacity[name]) + '%'} to=${href('workers')}
    bar=${html`<${Bar} parts=${[['active', usedOf(t.used, name)]]} total=${t.capacity[name]} />`} about=${`${amount(name, usedOf(t.used, name))} of ${amount(name, t.capacity[name])}`} />`;
  return html`<div class="figures">
    <${Figure} label="Waiting" value=${t.counted ? count(queue ? own?.waiting : t.waiting) : 'unknown'} about=${queue ? 'in this queue' : others.length > 0 ? '+ ' + others.join(', ') : 'ready to start'} to=${href('tasks', {state: 'waiting', queue})} />
    <${Figure} label=${queue ? 'Assigned' : 'Running'} value=${count(queue ? own?.assigned : t.running)} about=${queue ? 'in this queue' : 'tasks and elements'} to=${href('tasks', {state: 'active', queue})} />
    <${Figure} label="Done" value=${count(done)} about=${period} to=${finished('done')} />
    <${Figure} label="Failed" value=${count(failed)} about=${retried > 0 ? `${period}, + ${count(retried)} retried` : period} to=${finished('failed')} />
    ${resource('CPUs in use', 'cpus')}${resource('Memory reserved', 'mem')}${resource('GPUs in use', 'gpus')}
  </div>`;
}

/** @param {{data: wire.DashboardMetrics}} props */
function Charts({data}) {
  const {times, done, failed} = data, shared = {times, onZoom: zoom};
  return html`<div class="columns even">
    <${Chart} ...${shared} title="Backlog" format=${compact} least=${4} series=${[{label: 'Waiting', tone: 'active', values: data.backlog}]} />
    <${Chart} ...${shared} title=${`Throughput per ${duration(data.step)}, with array elements`} format=${compact} least=${4} series=${[
      {label: 'Done', tone: 'done', values: done.map((n, i) => n + failed[i]), shown: done, bars: true}, {label: 'Failed', tone: 'failed', values: failed, bars: true},
    ]} />
    <${Chart} ...${shared} title="Failure rate" format=${percent} least=${.04} series=${[{label: 'Failed', tone: 'failed', dots: true, values: failed.map((n, i) => n + done[i] > 0 ? n / (n + done[i]) : null)}]} />
    <${Chart} ...${shared} title="Waiting time" format=${seconds => seconds === 0 ? '0' : duration(seconds)} least=${.1} series=${[
      {label: 'p95', tone: 'warning', dots: true, values: data.wait_p95}, {label: 'p50', tone: 'active', dots: true, values: data.wait_p50},
    ]} />
  </div>`;
}

export function Overview({params}) {
  const {from = '1h', to, queue} = params, poll = useGet('cluster/metrics', {from, to, queue}), {data} = poll;
  return html`<>
    <${Header} title="Overview">
      <${Choice} name="queue" label="Queue" options=${[['', 'All queues'], ...(data?.queues ?? []).map(q => q.name).sort().map(name => [name, name])]} />
      <${PeriodTabs} from=${from} options=${['5m', '15m', '1h', '6h', '24h', '7d']} />
    <//>
    <${Problems} showAll=${params.problems === 'all'} />
    ${!data ? html`<${Pending} poll=${poll} />` : html`<>
      <${Coverage} data=${data} />
      <${Figures} data=${data} queue=${queue} from=${from} to=${to} />
      <${Charts} data=${data} />
      <${Card} title="Queues" tools=${html`<a href=${href('queues')}>Manage</a>`}>
        <${Table} label="Queues" rows=${data.queues} rowKey=${q => q.name} empty="No queues yet." columns=${[
          ['Queue', q => html`<a class="row-link" href=${withParams({queue: q.name})}>${q.name}</a>`, 'grow'],
          ['State', q => html`<${State} state=${q.state} />`],
          ['Waiting', q => count(q.waiting), 'number'], ['Assigned', q => count(q.assigned), 'number optional'],
          ['Done', q => count(q.groups?.done ?? 0), 'number optional'], ['Failed', q => count(q.groups?.failed ?? 0), 'number'],
        ]} />
      <//>
    <//>`}
  <//>`;
}
