// The list of schedules.
import {html} from '../lib/html.js';
import {call, owns} from '../lib/api.js';
import {Card, Filter, Header, Pager, Pending, scheduleHref, State, Table, taskHref, Time} from '../lib/components.js';
import {ask, Field, perform} from '../lib/dialogs.js';
import {short} from '../lib/format.js';
import {useGet} from '../lib/poll.js';

const pageSize = 50;

export const ScheduleState = ({state}) => html`<${State} state=${state} tone=${state === 'active' ? 'done' : undefined} />`;

/** @param {{schedule: wire.OpsSchedule}} props */
export function ScheduleActions({schedule: {name, owner, state, spec}}) {
  const post = (action, body) => call('POST', `schedules/${encodeURIComponent(name)}/${action}`, {body});
  const params = Object.entries(spec.workflow?.params ?? {});
  const run = () => ask({
    title: `Run ${name} now?`, verb: 'Run now',
    body: html`<>
      <p>The scheduled runs are not affected.</p>
      ${params.map(([param, value]) => html`<${Field} label=${param} name=${'param-' + param} value=${value} multiline=${value.includes('\n')} />`)}
    <//>`,
    run: async fields => {
      const changed = params.filter(([param, value]) => fields['param-' + param] !== value).map(([param]) => [param, fields['param-' + param]]);
      return `Submitted ${name} as ${short((await post('run', {params: Object.fromEntries(changed)})).id)}.`;
    },
  });
  const pause = () => ask({title: `Pause ${name}?`, body: 'A paused schedule creates no runs. Current runs continue.', verb: 'Pause', run: () => post('pause', {}).then(() => `Paused ${name}.`)});
  const resume = () => perform(() => post('resume').then(() => `Unpaused ${name}.`));
  return owns(owner) && html`<>
    <button onClick=${run}>Run now</button>
    ${state === 'paused' ? html`<button onClick=${resume}>Unpause</button>` : html`<button onClick=${pause}>Pause</button>`}
  <//>`;
}

export function Schedules({params}) {
  const poll = useGet('cluster/schedules', {q: params.q, offset: params.offset}, 3000), {data} = poll;
  return html`<>
    <${Header} title="Schedules"><${Filter} name="q" label="Name or owner" /><//>
    <${Card}>${!data ? html`<${Pending} poll=${poll} />` : html`<>
      <${Table} label="Schedules" rows=${data.schedules} rowKey=${s => s.name} empty=${params.q ? 'No schedules match.' : html`<>No schedules yet. Create one with <code>mw cron add</code>.<//>`} columns=${[
        ['Schedule', s => html`<div class="title"><a class="row-link" href=${scheduleHref(s.name)}>${s.name}</a><span class="mono muted">${s.cron} ${s.zone}</span></div>`, 'grow'],
        ['State', s => html`<${ScheduleState} state=${s.state} />`, 'optional'],
        ['Last run', s => s.task && html`<a class="quiet" href=${taskHref(s.task.id)}><${State} state=${s.task.display_state} /> <span class="muted"><${Time} at=${s.task.submitted} /></span></a>`],
        ['Next run', s => !s.paused && !s.paused_by_restore && html`<${Time} at=${s.next[0]} />`, 'optional'],
        ['Owner', s => s.owner, 'optional clip'],
        data.schedules.some(s => owns(s.owner)) && ['', s => html`<span class="actions"><${ScheduleActions} schedule=${s} /></span>`, 'optional'],
      ]} />
      <${Pager} shown=${data.schedules.length} total=${data.total} size=${pageSize} />
    <//>`}<//>
  <//>`;
}
