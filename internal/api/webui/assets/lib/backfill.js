// The dialogs of a backfill: the first asks for the period, and the second shows the master's preview.
import {html} from './html.js';
import {collect, get} from './api.js';
import {ask, Field} from './dialogs.js';
import {count, plural, short} from './format.js';
import {recordedTime} from './schedule_time.js';

/** @typedef {{from?: string, to?: string, all?: string}} Period The values of the first dialog's fields. */

/** @param {wire.OpsBackfillRun[]} times */
const runsOf = times => times.filter(time => !time.exists).length;

/** @param {wire.OpsBackfillRun} time */
const planOf = ({exists, task}) => !exists ? 'runs' : task ? `omitted: run ${short(task)}` : 'omitted';

/** @param {{times: wire.OpsBackfillRun[], unmatched?: wire.OpsUnmatchedRun, zone: string}} props */
function Preview({times, unmatched, zone}) {
  const omitted = times.length - runsOf(times);
  return html`<>
    <p>
      ${`The period has ${plural(times.length, 'scheduled time')} in ${zone}.`}
      ${omitted > 0 && ` The backfill omits ${count(omitted)} with a successful or unfinished run.`}
    </p>
    <ul class="backfill-plan" tabindex="0" aria-label="Scheduled times">${times.map(time => html`<li class=${time.exists ? 'muted' : ''}>
      <time datetime=${time.at}>${recordedTime(time.at)}</time> <span>${planOf(time)}</span>
    </li>`)}</ul>
    ${unmatched && html`<p class="error">
      Run ${short(unmatched.task)} has succeeded for ${recordedTime(unmatched.at)}, which is not one of these times.${' '}
      The backfill may repeat its work.
    </p>`}
  <//>`;
}

/** @param {wire.OpsSchedule} schedule @param {Period} period */
async function previewDialog(schedule, period) {
  const path = `schedules/${encodeURIComponent(schedule.name)}/backfill`, all = Boolean(period.all);
  /** @type {wire.OpsBackfillPreview} */
  const preview = await get(path, {from: period.from, to: period.to?.trim(), all: all || undefined});
  const times = preview.times ?? [], runs = runsOf(times);
  const submit = async () => {
    const body = {from: times[0].at, to: times[times.length - 1].at, all}; // An open period could have grown since the preview.
    return `Submitted ${plural(runsOf(await collect('POST', path, {body})), 'run')} of ${schedule.name}.`;
  };
  return {
    title: runs > 0 ? `Backfill ${schedule.name}?` : 'Nothing to backfill',
    body: html`<${Preview} times=${times} unmatched=${preview.unmatched} zone=${schedule.zone || 'UTC'} />`,
    verb: runs > 0 ? `Submit ${plural(runs, 'run')}` : 'Close',
    run: runs > 0 ? submit : undefined,
    back: periodDialog(schedule, period),
  };
}

/** @param {wire.OpsSchedule} schedule @param {Period} period @returns {import('./dialogs.js').DialogOptions} */
function periodDialog(schedule, period) {
  return {
    title: `Backfill ${schedule.name}`,
    body: html`<>
      <p>Enter dates, or dates with times, in the time zone <strong>${schedule.zone || 'UTC'}</strong>.</p>
      <${Field} label="From" name="from" value=${period.from} required hint="For example, 2027-01-05 or 2027-01-05 03:00." />
      <${Field} label="To" name="to" value=${period.to} placeholder="now" hint="Inclusive. A date means the end of that day." />
      <label>
        <input type="checkbox" name="all" defaultChecked=${Boolean(period.all)} /> <span>Also run successful times (--all)</span>
      </label>
    <//>`,
    verb: 'Preview',
    run: fields => previewDialog(schedule, fields),
  };
}

/** @param {wire.OpsSchedule} schedule */
export const askBackfill = schedule => ask(periodDialog(schedule, {}));
