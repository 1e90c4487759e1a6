// The timeline: the attempts of each worker, and the tasks that moved between workers.
import {html} from '../lib/html.js';
import {get} from '../lib/api.js';
import {Card, Coverage, Filter, Header, Pager, PartialArrays, Pending, State, Table, TaskLink, WorkerLink} from '../lib/components.js';
import {dateTime} from '../lib/format.js';
import {LaneLegend, Lanes, movesOf} from '../lib/lanes.js';
import {PeriodTabs} from '../lib/period.js';
import {useGet, usePoll} from '../lib/poll.js';

const lanesPerPage = 20, maxEvents = 30;
const searchedRanges = ['5m', '1h', '24h'];
const idleGap = 60000; // A longer pause separates the recent work from earlier work.

// recentWork returns the times of the newest attempts that no idle gap separates. It includes later deaths.
/** @param {wire.DashboardTimeline} data */
function recentWork({lanes}) {
  const bars = lanes.flatMap(lane => lane.bars).sort((a, b) => b.end - a.end);
  if (bars.length === 0) return undefined;
  const start = bars.reduce((start, bar) => bar.end >= start - idleGap ? Math.min(start, bar.start) : start, bars[0].start);
  const deaths = lanes.flatMap(lane => lane.marks).filter(mark => mark.kind === 'died');
  return {start, end: Math.max(bars[0].end, ...deaths.map(mark => Date.parse(mark.at)))};
}

// fitPeriod returns the shortest period that shows the recent work. The period extends to the present until that work is
// followed by an idle gap. A cluster that is always busy or always idle gets the first of the searched ranges.
async function fitPeriod(filter, signal) {
  for (const range of searchedRanges) {
    const data = await get('cluster/timeline', {...filter, from: range}, signal), work = recentWork(data);
    if (!work) continue;
    const isLive = Date.parse(data.to) - work.end < idleGap, isCut = work.start <= Date.parse(data.from);
    if (isCut && isLive) break;
    if (isCut && range !== searchedRanges.at(-1)) continue;
    const margin = Math.max(2000, (work.end - work.start) / 20), text = time => new Date(time).toISOString();
    return {from: text(Math.max(work.start, Date.parse(data.from)) - margin), to: isLive ? undefined : text(work.end + margin), loading: data.loading};
  }
  return {from: searchedRanges[0]};
}

// WorkerEvents lists the marks and the moves of a timeline, newest first.
/** @param {{data: wire.DashboardTimeline}} props */
export function WorkerEvents({data}) {
  const moves = movesOf(data.lanes.flatMap(lane => lane.bars.map(bar => ({...bar, worker: lane.worker}))));
  const events = [
    ...data.lanes.flatMap(lane => lane.marks.map(mark => ({at: Date.parse(mark.at), worker: lane.worker, kind: mark.kind, text: mark.text}))),
    ...moves.map(([from, to]) => ({at: to.start, worker: to.worker, kind: 'took over', text: html`<>${from.elements ? 'element' : 'task'} <${TaskLink} id=${to.id} /> ${to.name} from ${from.worker}<//>`})),
  ].sort((a, b) => b.at - a.at).slice(0, maxEvents);
  return events.length > 0 && html`<${Card} title="Events"><${Table} label="Events" rows=${events} columns=${[
    ['Time', event => dateTime(event.at), 'muted'], ['Worker', event => html`<${WorkerLink} instance=${event.worker} />`],
    ['Event', event => html`<${State} state=${event.kind} tone=${event.kind === 'took over' ? 'retried' : undefined} />`], ['Details', event => event.text, 'grow optional'],
  ]} /><//>`;
}

export function Timeline({params}) {
  const {from = '', to, worker, queue, offset} = params, filter = {worker, queue, offset};
  const fit = usePoll(from ? null : JSON.stringify(filter), signal => fitPeriod(filter, signal), 3000), period = from ? {from, to} : fit.data;
  const poll = useGet(period ? 'cluster/timeline' : null, {from: period?.from, to: period?.to, ...filter}, 1000), {data} = poll;
  return html`<>
    <${Header} title="Timeline" about="Each bar is an attempt. Drag to zoom in.">
      <${Filter} name="worker" label="Worker" /><${Filter} name="queue" label="Queue" />
      <${PeriodTabs} from=${from} fitted=${fit.data} options=${['', '1m', '5m', '15m', '1h', '6h', '24h']} />
    <//>
    ${!data ? html`<${Pending} poll=${period ? poll : fit} />` : html`<>
      <${Coverage} data=${data} />
      <${Card} id="timeline" title="Workers" tools=${html`<${LaneLegend} />`}>
        <${Lanes} data=${data} />
        <${Pager} shown=${data.lanes.length} total=${data.workers} size=${lanesPerPage} />
      <//>
      <${PartialArrays} ids=${data.partial} missing="not shown" />
      <${WorkerEvents} data=${data} />
    <//>`}
  <//>`;
}
