// The timeline: the attempts of each worker, and the tasks that moved between workers.
import {html} from '../lib/html.js';
import {Card, Coverage, Filter, Header, Pager, PartialArrays, Pending, State, Table, TaskLink, WorkerLink} from '../lib/components.js';
import {dateTime} from '../lib/format.js';
import {LaneLegend, Lanes, movesOf} from '../lib/lanes.js';
import {PeriodTabs} from '../lib/period.js';
import {useGet} from '../lib/poll.js';

const lanesPerPage = 20, maxEvents = 30;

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
  const {from = '5m', to, worker, queue, offset} = params, poll = useGet('cluster/timeline', {from, to, worker, queue, offset}, 1000), {data} = poll;
  return html`<>
    <${Header} title="Timeline" about="Each bar is an attempt. Drag to zoom in.">
      <${Filter} name="worker" label="Worker" /><${Filter} name="queue" label="Queue" />
      <${PeriodTabs} from=${from} options=${['1m', '5m', '15m', '1h', '6h', '24h']} />
    <//>
    ${!data ? html`<${Pending} poll=${poll} />` : html`<>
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
