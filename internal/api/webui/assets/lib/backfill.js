// The dialogs of a backfill: the first asks for the period, and the second shows the master's preview.
import {html} from './html.js';
import {collect, get} from './api.js';
import {Notice} from './components.js';
import {ask, Field} from './dialogs.js';
import {count, distinct, plural, short} from './format.js';
import {recordedTime} from './schedule_time.js';

/** @typedef {{from?: string, to?: string, all?: string, step?: string}} Period The values of the first dialog's fields. */

/** @param {wire.OpsBackfillRun} time */
const isOmitted = time => time.exists || Boolean(time.refused);

/** @param {wire.OpsBackfillRun[]} times */
const runsOf = times => times.filter(time => !isOmitted(time)).length;

/** @param {wire.OpsBackfillRun} time */
function planOf({exists, task, stopped, resumes, refused}) {
  if (refused) return `omitted: ${refused}`;
  if (resumes) return `resumes run ${short(resumes)}`;
  if (!exists) return 'runs';
  const text = task ? `omitted: run ${short(task)}` : 'omitted';
  return stopped ? `${text}; its rerun ${short(stopped)} was cancelled or never started` : text;
}

/** @param {{preview: wire.OpsBackfillPreview, step?: string, zone: string}} props */
function Preview({preview, step, zone}) {
  const {unmatched, outdated} = preview, times = preview.times ?? [];
  const omitted = times.length - runsOf(times), cause = step ? 'without a run that it can resume' : 'with a successful or unfinished run';
  const also = distinct(times.map(time => time.also ?? [])), kept = distinct(times.map(time => time.kept_params ?? []));
  return html`<>
    <p>
      ${`The period has ${plural(times.length, 'scheduled time')} in ${zone}.`}
      ${step && ` The step ${step} and its dependents run again, with the present definition.`}
      ${also && ` These steps run too: ${also}.`}
      ${kept && ` These parameters keep the value of the resumed run: ${kept}.`}
      ${omitted > 0 && ` The backfill omits ${count(omitted)} ${cause}.`}
    </p>
    <ul class="backfill-plan" tabindex="0" aria-label="Scheduled times">
      ${times.map(time => html`<li class=${isOmitted(time) ? 'muted' : ''}>
        <time datetime=${time.at}>${recordedTime(time.at)}</time> <span>${planOf(time)}</span>
      </li>`)}
    </ul>
    ${unmatched && html`<p class="error">
      Run ${short(unmatched.task)} has succeeded for ${recordedTime(unmatched.at)}, which is not one of these times.${' '}
      The backfill may repeat its work.
    </p>`}
    ${outdated?.map(({name, times, from, to}) => html`<${Notice} title=${`The dependent schedule ${name} becomes outdated`}>
      <p>This affects ${plural(times, 'time')}. Backfill it with --all from ${recordedTime(from)} to ${recordedTime(to)}.</p>
    <//>`)}
  <//>`;
}

/** @param {wire.OpsSchedule} schedule @param {Period} period */
async function previewDialog(schedule, period) {
  const path = `schedules/${encodeURIComponent(schedule.name)}/backfill`, all = Boolean(period.all), step = period.step || undefined;
  /** @type {wire.OpsBackfillPreview} */
  const preview = await get(path, {from: period.from, to: period.to?.trim(), all: all || undefined, step});
  const times = preview.times ?? [], runs = runsOf(times);
  const submit = async () => {
    // An open period could have grown since the preview.
    const body = {from: times[0].at, to: times[times.length - 1].at, all, steps: step && [step]};
    /** @type {wire.OpsBackfillRun[]} */
    const reports = await collect('POST', path, {body});
    const submitted = `Submitted ${plural(runsOf(reports), 'run')} of ${schedule.name}.`;
    const unexpected = reports.find((report, i) => report.refused && !times[i]?.refused);
    if (unexpected) throw new Error(`${submitted} First omitted time: ${recordedTime(unexpected.at)}: ${unexpected.refused}`);
    return submitted;
  };
  return {
    title: runs > 0 ? `Backfill ${schedule.name}?` : 'Nothing to backfill',
    body: html`<${Preview} preview=${preview} step=${step} zone=${schedule.zone || 'UTC'} />`,
    verb: runs > 0 ? `Submit ${plural(runs, 'run')}` : 'Close',
    run: runs > 0 ? submit : undefined,
    back: periodDialog(schedule, period),
  };
}

/** @param {wire.OpsSchedule} schedule @param {Period} period @returns {import('./dialogs.js').DialogOptions} */
function periodDialog(schedule, period) {
  const steps = schedule.steps ?? [];
  return {
    title: `Backfill ${schedule.name}`,
    body: html`<>
      <p>Enter dates, or dates with times, in the time zone <strong>${schedule.zone || 'UTC'}</strong>.</p>
      <${Field} label="From" name="from" value=${period.from} required hint="For example, 2027-01-05 or 2027-01-05 03:00." />
      <${Field} label="To" name="to" value=${period.to} placeholder="now" hint="Inclusive. A date means the end of that day." />
      <label>
        <input type="checkbox" name="all" defaultChecked=${Boolean(period.all)} /> <span>Also run successful times (--all)</span>
      </label>
      ${steps.length > 1 && html`<label class="field">
        <span>Steps</span>
        <select name="step">
          <option value="">All steps</option>
          ${steps.map(({name}) => html`<option value=${name} selected=${name === period.step}>
            ${name} and its dependents
          </option>`)}
        </select>
        <small>A chosen step runs again for every time that has a stored run, and the other steps are reused (--step).</small>
      </label>`}
    <//>`,
    verb: 'Preview',
    run: fields => previewDialog(schedule, fields),
  };
}

/** @param {wire.OpsSchedule} schedule */
export const askBackfill = schedule => ask(periodDialog(schedule, {}));
