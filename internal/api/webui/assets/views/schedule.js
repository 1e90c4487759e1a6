// The page of one schedule: a grid of steps by runs, the list of runs, and the stored definition.
import {html, useLayoutEffect, useRef} from '../lib/html.js';
import {owns} from '../lib/api.js';
import {askBackfill} from '../lib/backfill.js';
import {Card, Chips, Coverage, Empty, Facts, Header, Notice, Pager, Pending, State, Table, taskHref, TaskLink, toneOf} from '../lib/components.js';
import {duration, elapsed, relative, short, excerpt, words} from '../lib/format.js';
import {Icon} from '../lib/icons.js';
import {useGet} from '../lib/poll.js';
import {confirmRetry, continuing} from '../lib/retry_dialog.js';
import {href} from '../lib/router.js';
import {zoneClock} from '../lib/schedule_time.js';
import {confirmAction} from '../lib/task_actions.js';
import {callOf} from '../lib/task_parts.js';
import {ScheduleActions, ScheduleState} from './schedules.js';

const stepsPerPage = 50, maxOpenSteps = 20;
const timeOf = run => run.scheduled_at ?? run.submitted;

function Cell({id, state, label, reused, repairedBy}) {
  const isRepaired = repairedBy && toneOf(state) !== 'done', tone = isRepaired ? 'closed' : toneOf(state);
  const text = `${label}: ${words(state)}${reused ? ' in an earlier run' : ''}${isRepaired ? `, repaired by run ${short(repairedBy)}` : ''}`;
  return html`<a class="cell ${tone} ${reused ? 'reused' : ''}" href=${taskHref(id)} title=${text} aria-label=${text}><${Icon} name=${tone} /></a>`;
}

// Headings names the columns of the grid. It omits the seconds if all are zero, and the UTC offsets if all are equal.
function Headings({times}) {
  const hasSeconds = times.some(time => !time.clock.endsWith(':00')), hasOffsets = times.some(time => time.offset !== times[0].offset);
  return times.map(({date, day, clock, offset}) => html`<th scope="col" title=${`${date} ${clock} ${offset}`}>
    ${day}<br />${hasSeconds ? clock : clock.slice(0, -':00'.length)}${hasOffsets && html`<><br />${offset}<//>`}
  </th>`);
}

/** @param {{runs: wire.DashboardScheduleRun[], steps: string[], zone: ReturnType<typeof zoneClock>}} props */
function Grid({runs, steps, zone}) {
  const box = useRef();
  runs = [...runs].reverse();
  useLayoutEffect(() => box.current.scrollTo(box.current.scrollWidth, 0), [runs.at(-1).id]);
  return html`<div ref=${box} class="scroll"><table class="run-grid">
    <thead><tr><th scope="col">Step</th><${Headings} times=${runs.map(run => zone.parts(timeOf(run)))} /><td></td></tr></thead>
    <tbody>
      <tr><th scope="row"><strong>Whole run</strong></th>${runs.map(run => html`<td key=${run.id}><${Cell} id=${run.id} state=${run.display_state} label=${'Run ' + short(run.id)} repairedBy=${run.repaired_by} /></td>`)}<td></td></tr>
      ${steps.map(name => html`<tr key=${name}><th scope="row">${name}</th>${runs.map(run => {
        const step = Object.hasOwn(run.steps ?? {}, name) && run.steps[name];
        return html`<td key=${run.id}>${step && html`<${Cell} ...${step} state=${step.display_state} repairedBy=${run.repaired_by} label=${`${name} of run ${short(run.id)}${step.seconds ? ', ' + duration(step.seconds) : ''}`} />`}</td>`;
      })}<td></td></tr>`)}
    </tbody>
  </table></div>`;
}

/** @param {{run: wire.DashboardScheduleRun}} props */
function RunAction({run}) {
  if (!owns(run.owner) || run.repaired_by) return null;
  if (!run.ended) return html`<button onClick=${() => confirmAction('cancel', [run.id], `${run.kind} ${short(run.id)}`)}>Cancel</button>`;
  return ['failed', 'closed'].includes(run.group) && html`<button onClick=${() => confirmRetry(run.id, run.kind, continuing)}>Retry</button>`;
}

const hasFailed = run => run.group === 'failed' && !run.repaired_by;

// RunError describes why a run did not succeed, or which run has repaired its time.
/** @param {{run: wire.DashboardScheduleRun}} props */
const RunError = ({run}) => html`<span class=${hasFailed(run) ? 'error' : 'muted'}>
  ${run.repaired_by ? `Run ${short(run.repaired_by)} has succeeded for this time.` : excerpt(run.error ?? '')}
</span>`;

// PendingRun names what holds up the schedule. An unfinished run that is not blocked is named only if the page omits it.
/** @param {{grid: wire.DashboardRunGrid, schedule: wire.OpsSchedule, zone: ReturnType<typeof zoneClock>}} props */
function PendingRun({grid: {pending, runs}, schedule, zone}) {
  if (!pending) return null;
  const {id, blocked, scheduled_at: at} = pending, run = html`<>Run <${TaskLink} id=${id} />${at && ` for ${zone.text(at)}`}<//>`;
  if (blocked) {
    return html`<${Notice} tone="failed" title="The schedule is blocked">
      <p>${run} cannot continue: ${blocked.text}.${blocked.task && blocked.task !== id && html`<> See task <${TaskLink} id=${blocked.task} />.<//>`}</p>
      ${blocked.remedy && html`<p><code>${blocked.remedy}</code></p>`}
    <//>`;
  }
  const isOffPage = !runs.some(shown => shown.id === id);
  return schedule.overlap && isOffPage && html`<${Notice} tone="waiting">${run} has not finished, and the schedule allows no overlap.<//>`;
}

const hiddenSettings = ['shell', 'argv', 'handler', 'payload', 'name', 'owner', 'seal', 'requires', 'stdin', 'encrypted_env', 'dir_id', 'workflow'];

// settingsOf lists the fields of a spec other than its command. It omits the values of environment variables.
function settingsOf(spec) {
  return Object.entries(spec).filter(([name]) => !hiddenSettings.includes(name)).map(([name, value]) => {
    if (name === 'env') value = Object.keys(value).join(', ');
    if (name === 'on_failure' || name === 'on_success') value = value.shell ?? value.handler ?? value.argv.join(' ');
    return [words(name), typeof value === 'object' ? JSON.stringify(value) : String(value)];
  });
}

/** @param {{schedule: wire.OpsSchedule}} props */
function Definition({schedule: {spec, steps, command}}) {
  const params = Object.entries(spec.workflow?.params ?? {}).map(pair => pair.join('='));
  return html`<${Card} id="definition" title=${spec.workflow ? 'Stored workflow' : 'Stored task'} padded>
    ${!spec.workflow && html`<pre class="command" tabindex="0">${spec.handler ? callOf(spec, spec.owner) : command}</pre>`}
    ${spec.workflow && !steps && html`<p class="muted">Only the owner, administrators and viewers for the owner can see the steps.</p>`}
    <${Facts} items=${[['parameters', params.length > 0 && html`<${Chips} items=${params} />`], ...settingsOf(spec)]} />
    ${steps?.map(step => html`<details key=${step.name} class="stored-step" open=${steps.length <= maxOpenSteps}>
      <summary>${step.name}</summary>
      <pre class="command" tabindex="0">${step.spec.handler ? callOf(step.spec, spec.owner) : step.command}</pre>
      <${Facts} items=${[
        ...Object.entries(step.after ?? {}).map(([field, names]) => [field, names.join(', ')]),
        ['each', step.items && excerpt(JSON.stringify(step.items))],
        ...settingsOf(step.spec),
      ]} />
    </details>`)}
  <//>`;
}

export function Schedule({name, params}) {
  const path = 'schedules/' + encodeURIComponent(name), poll = useGet(path, {}, 3000), schedule = poll.data;
  const grid = useGet(path + '/runs', {by_time: true, cursor: params.cursor, offset: params.offset}), {data} = grid;
  const zone = zoneClock(schedule?.zone);
  const about = schedule && [`${schedule.cron} ${schedule.zone ?? ''}`, schedule.owner && 'owned by ' + schedule.owner, !schedule.paused && !schedule.paused_by_restore && schedule.next[0] && `next run ${relative(schedule.next[0])} (${zone.text(schedule.next[0])})`];
  return html`<>
    <${Header} title=${name} parents=${[['Schedules', href('schedules')]]} badge=${schedule && html`<${ScheduleState} state=${schedule.state} />`} about=${about?.filter(Boolean).join(' · ')}>
      ${schedule && owns(schedule.owner) && html`<button onClick=${() => askBackfill(schedule)}>Backfill</button>`}
      ${schedule && html`<${ScheduleActions} schedule=${schedule} />`}
    <//>
    ${poll.error && html`<${Pending} poll=${poll} />`}
    ${(schedule?.broken || schedule?.error) && html`<${Notice} tone="failed" title="The schedule cannot create tasks">${schedule.broken || schedule.error}<//>`}
    ${data && schedule && html`<${PendingRun} grid=${data} schedule=${schedule} zone=${zone} />`}
    <${Coverage} data=${data} />
    ${!data || !schedule && !poll.error ? html`<${Pending} poll=${grid} />` : data.runs.length === 0 ? html`<${Card}><${Empty}>${data.loading ? 'No runs so far.' : 'No runs yet.'}<//><//>` : html`<>
      <${Card} id="grid" title="Steps by run" tools=${html`<span class="muted">Scheduled times in ${zone.name}</span>`}>
        <${Grid} runs=${data.runs} steps=${data.steps} zone=${zone} />
        <${Pager} shown=${data.steps.length} total=${data.total} size=${stepsPerPage} />
      <//>
      <${Card} id="runs" title="Runs">
        <${Table} label="Runs" rows=${data.runs} rowKey=${run => run.id} columns=${[
          ['ID', run => short(run.id), 'number muted optional'],
          ['Scheduled for', run => html`<>
            <a class="row-link" href=${taskHref(run.id)}>${zone.text(timeOf(run))}</a>
            ${hasFailed(run) && html`<span class="error wrap phone-only">${excerpt(run.error ?? '')}</span>`}
          <//>`],
          ['State', run => html`<${State} state=${run.repaired_by ? 'repaired' : run.display_state} />`],
          ['Error', run => html`<${RunError} run=${run} />`, 'grow optional'],
          ['Duration', run => elapsed(run.started, run.ended), 'number optional'],
          ['', run => html`<${RunAction} run=${run} />`],
        ]} />
        <${Pager} shown=${data.runs.length} next=${data.next} />
      <//>
    <//>`}
    ${schedule && !schedule.broken && html`<${Definition} schedule=${schedule} />`}
  <//>`;
}
