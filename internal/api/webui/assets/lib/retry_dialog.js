// The dialog that shows the plan of a retry, asks the questions of its refusals, and submits it.
import {html, useRef} from './html.js';
import {collect} from './api.js';
import {Notice, taskHref} from './components.js';
import {ask, notify} from './dialogs.js';
import {capitalize, count, dateTime, distinct, plural, short, sum, words} from './format.js';
import {refresh} from './poll.js';
import {navigate} from './router.js';

/** @typedef {Omit<wire.Repair, 'ids'>} Options */

// A Request holds the body of the API's request, and the name of the selected work. The function "after" receives the
// reports of the new runs.
/** @typedef {{body: Options & {ids: string[]}, what: string, after: (created: wire.ResumeReport[]) => void}} Request */

// The tasks were shown as not yet retried, so "matched" keeps a second browser from retrying them again.
export const continuing = {matched: true};
export const startingOver = {from_start: true};

// These refusals need a choice by the user.
export const questionCodes = ['definition_changed', 'cleaned_work'];
const needlessCodes = ['succeeded', 'already_retried'];

const maxPlanRows = 200, maxReasons = 3;
/** @type {Record<string, string>} */
const planWords = {run: 'runs', complete: 'runs in part', reuse: 'is reused', drop: 'is dropped'};

/** @param {Request['body']} body @returns {Promise<wire.ResumeReport[]>} */
const send = body => collect('POST', 'tasks/resume', {body});

/** @param {wire.ResumeReport} report */
const codeOf = report => report.error?.code ?? '';

// reasonOf returns the text of a refusal. For a question, buttons replace the advice about the flags of the mw command.
/** @param {wire.ResumeReport} report */
function reasonOf(report) {
  const detail = report.error?.detail ?? '';
  const text = questionCodes.includes(codeOf(report)) ? detail.replace(/; [^;]*--.*/s, '') : detail;
  return text.replace(/\btask-\d{10}\b/g, id => `task ${short(id)}`);
}

/** @param {wire.ResumeReport} report */
const isRefusal = report => Boolean(report.error) && !needlessCodes.includes(codeOf(report));

// countSelected returns how many of the selected tasks the reports stand for. Several steps can share one report.
/** @param {string[]} ids @param {wire.ResumeReport[]} reports */
function countSelected(ids, reports) {
  const covered = new Set(reports.flatMap(report => [report.of, ...report.selected ?? []]).map(short));
  return ids.filter(id => covered.has(short(id))).length;
}

// needlessText counts the selected tasks that get neither a new run nor a refusal.
/** @param {string[]} ids @param {wire.ResumeReport[]} reports */
function needlessText(ids, reports) {
  const n = ids.length - countSelected(ids, reports.filter(report => !report.error || isRefusal(report)));
  return n === 0 ? '' : `${plural(n, 'task')} ${n === 1 ? 'has succeeded or was' : 'have succeeded or were'} already retried.`;
}

// nothingText explains why a request without refusals submits nothing.
/** @param {Request} request @param {wire.ResumeReport[]} reports */
function nothingText({body: {ids}, what}, reports) {
  const isSingle = ids.length === 1 && reports.length > 0;
  return `Nothing was submitted: ${isSingle ? reasonOf(reports[0]) : `all ${what} have succeeded or were already retried`}.`;
}

// ownRun returns the new run of one selected task, or else of its workflow or its parent.
/** @param {string} id @param {wire.ResumeReport[]} created */
const ownRun = (id, created) => created.find(report => short(report.of) === short(id)) ?? created.find(report => !report.dependent);

// planSummary counts the work that runs and the work that is reused. An array that runs in part counts as its elements.
/** @param {wire.RerunDecision[]} rows */
function planSummary(rows) {
  const inPart = rows.filter(row => row.reused_elements);
  const reusedTasks = rows.filter(row => row.action === 'reuse').length;
  const newTasks = rows.filter(row => row.action === 'run' || row.action === 'complete').length - inPart.length;
  const running = amount(newTasks, sum(inPart.map(row => row.elements)));
  const reused = amount(reusedTasks, sum(inPart.map(row => row.reused_elements)));
  return `${running || 'Nothing'} to run${reused && `, ${reused} reused`}.`;
}

/** @param {number} tasks @param {number} elements */
function amount(tasks, elements) {
  return [tasks > 0 && plural(tasks, 'task'), elements > 0 && plural(elements, 'element')].filter(Boolean).join(' and ');
}

// Plan lists what a retry would run and reuse.
/** @param {{reports: wire.ResumeReport[]}} props */
function Plan({reports}) {
  /** @param {string} of @param {wire.RerunDecision} row */
  const nameOf = (of, row) => {
    if (row.task && row.name === String(short(row.task))) return `task ${row.name}`;
    return reports.length > 1 && row.task !== of ? `${short(of)}/${row.name}` : row.name;
  };
  const rows = reports.flatMap(({of, plan}) => (plan ?? []).map(row => ({...row, name: nameOf(of, row)})));
  const running = rows.filter(row => row.action !== 'reuse'), reused = rows.filter(row => row.action === 'reuse');
  /** @param {wire.RerunDecision} row */
  const notes = row => [words(row.reason), row.conditional && 'a condition may skip it',
    row.repeats && 'repeats successful work', row.held && 'held until released', row.at && `waits until ${dateTime(row.at)}`];
  return html`<>
    <p>${planSummary(rows)}${rows.length > maxPlanRows && ` The first ${maxPlanRows} are listed.`}</p>
    <ul class="resume-plan" tabindex="0" aria-label="Plan">${[...running, ...reused].slice(0, maxPlanRows).map(row => html`<li>
      <strong>${row.name}</strong>${` ${planWords[row.action]} `}<span class="muted">(${notes(row).filter(Boolean).join('; ')})</span>
    </li>`)}</ul>
  <//>`;
}

/** @param {{reports: wire.ResumeReport[]}} props */
const Reasons = ({reports}) => html`<>
  ${reports.slice(0, maxReasons).map(report => html`<p>${capitalize(reasonOf(report))}.</p>`)}
  ${reports.length > maxReasons && html`<p>And ${count(reports.length - maxReasons)} more.</p>`}
<//>`;

/** @param {{reports: wire.ResumeReport[]}} props */
const Refusals = ({reports}) => reports.length > 0 && html`<${Notice} tone="failed" title=${`${count(reports.length)} refused`}>
  <${Reasons} reports=${reports} />
<//>`;

/** @typedef {(answer: Options) => unknown} Choose */

/** @param {{reports: wire.ResumeReport[], choose: Choose}} props */
const DefinitionQuestion = ({reports, choose}) => reports.length > 0 && html`<${Notice} title="The definition has changed">
  <${Reasons} reports=${reports} />
  <p class="answers">
    <button type="button" onClick=${() => choose({current: true})}>Use the present definition</button>
    <button type="button" onClick=${() => choose({original: true})}>Use the original definition</button>
  </p>
<//>`;

// CleanupQuestion offers to reuse the steps that a cleanup has followed, to run one of the given steps again, or to start over.
/** @param {{reports: wire.ResumeReport[], steps: string[], from?: string[], canStartOver: boolean, choose: Choose}} props */
function CleanupQuestion({reports, steps, from = [], canStartOver, choose}) {
  const menu = useRef();
  return reports.length > 0 && html`<${Notice} title="A cleanup may have removed earlier work">
    <${Reasons} reports=${reports} />
    ${steps.length > 0 && html`<p class="answers">
      <select ref=${menu} aria-label="Step">${steps.map(name => html`<option value=${name}>${name}</option>`)}</select>
      <button type="button" onClick=${() => choose({from: [...from, menu.current.value]})}>Run from this step</button>
    </p>`}
    <p class="answers">
      <button type="button" onClick=${() => choose({reuse: true})}>Reuse the work</button>
      ${canStartOver && html`<button type="button" onClick=${() => choose({...startingOver, from: undefined})}>Start over</button>`}
    </p>
  <//>`;
}

// reusedSteps returns the steps that the retry of one workflow would reuse. Step names do not apply to several runs.
/** @param {Request['body']} body @param {wire.ResumeReport[]} cleaned */
async function reusedSteps(body, cleaned) {
  if (body.ids.length > 1 || !cleaned.some(report => !report.dependent)) return [];
  const own = (await send({...body, reuse: true, dry_run: true})).find(report => !report.dependent);
  return (own?.plan ?? []).filter(row => row.action === 'reuse' || row.action === 'complete').map(row => row.name);
}

// Answers repeats the user's choices above the plan.
/** @param {{body: Options, reports: wire.ResumeReport[]}} props */
function Answers({body, reports}) {
  const kept = distinct(reports.map(report => report.kept_params ?? []));
  const sentences = [
    body.from_start && 'Everything runs from the start, including successful steps and elements.',
    body.current && 'The present definition is used. Changed steps run again, even if they have succeeded.',
    kept && `These parameters keep the value of the original run: ${kept}.`,
    body.original && 'The original definition is used.',
    body.from && `The retry starts from ${body.from.join(', ')}.`,
    body.reuse && 'Successful work is reused, although a cleanup has run.',
  ].filter(Boolean);
  return sentences.length > 0 && html`<p>${sentences.join(' ')}</p>`;
}

// submit sends a request. It returns a message, or a dialog if a refusal is not among the expected refusals.
/** @param {Request} request @param {wire.ResumeReport[]} expected */
async function submit(request, expected) {
  const {body: {ids, from_start: startsOver}, what, after} = request, past = startsOver ? 'Reran' : 'Retried';
  const reports = await send(request.body), created = reports.filter(report => !report.error), refused = reports.filter(isRefusal);
  if (created.length === 0 && refused.length === 0) return nothingText(request, reports);
  if (created.length > 0) after(created);
  const repaired = countSelected(ids, created), own = ownRun(ids[0], created);
  let title = `${past} ${repaired < ids.length ? `${count(repaired)} of ` : ''}${what}`;
  if (ids.length === 1 && own) title = `${past} ${what} as ${short(own.as.id)}`;
  else if (repaired === 0) title = created.length > 0 ? `${past} the dependents of ${what}` : 'Nothing was submitted';
  const needless = ids.length > 1 && needlessText(ids, reports), shown = new Set(expected.map(report => report.of));
  if (refused.some(report => !shown.has(report.of))) {
    return {title, verb: 'Close', body: html`<>${needless && html`<p>${needless}</p>`}<${Refusals} reports=${refused} /><//>`};
  }
  return [`${title}.`, needless, refused.length > 0 && `${count(refused.length)} refused.`].filter(Boolean).join(' ');
}

// planDialog returns the dialog for a request. It throws an error if there is nothing to submit or to choose.
/** @param {Request} request @param {import('./dialogs.js').DialogOptions} [back] */
export async function planDialog(request, back) {
  const {body, what} = request, verb = body.from_start ? 'Rerun' : 'Retry';
  const reports = await send({...body, dry_run: true});
  const accepted = reports.filter(report => !report.error), refused = reports.filter(isRefusal);
  const [changed, cleaned] = questionCodes.map(code => refused.filter(report => codeOf(report) === code));
  if (accepted.length === 0 && refused.length === 0) throw new Error(nothingText(request, reports));
  const steps = await reusedSteps(body, cleaned), needless = body.ids.length > 1 && needlessText(body.ids, reports);
  const undecided = changed.length + cleaned.length;
  const notes = [
    body.from_start ? 'Durable functions repeat all their steps.' : 'Durable functions keep their completed steps.',
    undecided > 0 && `Without a choice, the plan omits ${plural(undecided, 'run')}.`, needless,
  ];
  /** @type {Choose} */
  const choose = answer => show({...request, body: {...body, ...answer}}, dialog);
  /** @type {import('./dialogs.js').DialogOptions} */
  const dialog = {
    title: `${verb} ${what}?`, back, verb: accepted.length > 0 ? verb : 'Close', danger: body.from_start && accepted.length > 0,
    run: accepted.length > 0 ? () => submit(request, refused) : undefined,
    body: html`<>
      <${Answers} body=${body} reports=${accepted} />
      <${DefinitionQuestion} reports=${changed} choose=${choose} />
      <${CleanupQuestion} reports=${cleaned} steps=${steps} from=${body.from} canStartOver=${body.ids.length === 1 && !body.from_start}
        choose=${choose} />
      <${Refusals} reports=${refused.filter(report => !questionCodes.includes(codeOf(report)))} />
      ${accepted.length > 0 && html`<${Plan} reports=${accepted} />`}
      ${accepted.length > 0 && html`<p class="muted">${notes.filter(Boolean).join(' ')}</p>`}
    <//>`,
  };
  return dialog;
}

/** @param {Request} request @param {import('./dialogs.js').DialogOptions} [back] */
async function show(request, back) {
  try {
    ask(await planDialog(request, back));
  } catch (error) {
    notify(/** @type {Error} */ (error).message, 'failed');
    refresh();
  }
}

// confirmRetryAll shows the plan for several tasks, and asks. The options are "continuing" or "startingOver".
/** @type {(ids: string[], what: string, options: Options, after: Request['after']) => Promise<void>} */
export const confirmRetryAll = (ids, what, options, after) => show({body: {...options, ids}, what, after});

// requestFor returns the request for one task, which opens the page of the new run.
/** @type {(id: string, kind: string, options: Options) => Request} */
export const requestFor = (id, kind, options) => ({
  body: {...options, ids: [id]}, what: `${kind} ${short(id)}`,
  after: created => navigate(taskHref((ownRun(id, created) ?? created[0]).as.id)),
});

/** @type {(id: string, kind: string, options: Options) => Promise<void>} */
export const confirmRetry = (id, kind, options) => show(requestFor(id, kind, options));
