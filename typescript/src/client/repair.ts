// Retries and resumes: their options, and the request.
import { hasCode, UnavailableError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import type { WaitOptions } from "../http/abort.js";
import { toFailure } from "../http/masters.js";
import type { Transport } from "../http/transport.js";
import { checkNames } from "../values/options.js";
import { taskPath } from "./connection.js";
import { latestRun } from "./task_ids.js";

/** The options of `handle.retry` and `handle.resume`. */
export interface RepairOptions extends WaitOptions {
  /** Reuses nothing: all steps and elements run again, and a durable function starts with an empty journal. */
  fromStart?: boolean | undefined;
  /** Also runs these steps of a workflow again, with their dependents, or these failed steps of a durable function. */
  fromSteps?: readonly string[] | undefined;
  /** Uses the present definition of the run's schedule, and also runs its changed steps again. */
  current?: boolean | undefined;
  /** Uses the run's own definition, although its schedule has changed. */
  original?: boolean | undefined;
  /** Keeps the successful steps, although a `finally` step may have removed their work. */
  reuse?: boolean | undefined;
}

/** The options in the form of the HTTP API. */
export type RepairFields = Partial<Record<"retry" | "from_start" | "current" | "original" | "reuse", true>> & { from?: string[] };

const switches = [["fromStart", "from_start"], ["current", "current"], ["original", "original"], ["reuse", "reuse"]] as const;

/** The options that answer a refusal, whose own text names the flags of the mw command. */
const answers = new Map([["definition_changed", "current or original"], ["cleaned_work", "fromSteps, fromStart or reuse"]]);

/** Returns the fields of a request, without those that have their default value. */
export function repairFields(options: RepairOptions): RepairFields {
  checkNames(options, ["fromStart", "fromSteps", "current", "original", "reuse", "signal"]);
  const fields: RepairFields = {};
  for (const [name, field] of switches) {
    const value: unknown = options[name] ?? false;
    if (typeof value !== "boolean") throw new TypeError(`${name} must be true or false`);
    if (value) fields[field] = true;
  }
  const steps: unknown = options.fromSteps ?? [];
  if (!Array.isArray(steps) || !steps.every((name) => typeof name === "string")) {
    throw new TypeError("fromSteps must be an array of step names");
  }
  if (steps.length > 0) fields.from = steps;
  return fields;
}

/** Retries or resumes a task, and returns the run that continues it. */
export async function repair(transport: Transport, id: string, fields: RepairFields, signal?: AbortSignal): Promise<wire.OpsRef> {
  const request = { method: "POST", path: "/tasks/resume", body: JSON.stringify({ ids: [id], ...fields }), signal } as const;
  const reports: wire.ResumeReport[] = [];
  await transport.stream(request, (item) => reports.push(item as wire.ResumeReport));
  const problem = reports.find(({ error }) => error)?.error;
  if (problem) throw refusal(id, problem);
  const own = reports.find(({ dependent }) => !dependent);
  if (!own) return { id: await latestRun(transport, id, signal) }; // Only dependents were left to run.
  if (own.of === id) return own.as;
  const { step } = (await transport.json<wire.OpsDetails>({ method: "GET", path: taskPath(id), signal })).spec;
  return step ? stepIn(transport, own.as, step, signal) : own.as;
}

function refusal(id: string, problem: wire.Problem): Error {
  if (problem.status === 503) {
    return new UnavailableError(`the repair of ${id} was interrupted, so check the task: ${problem.detail}`);
  }
  const answer = answers.get(problem.code);
  return toFailure(answer ? { ...problem, detail: `${problem.detail} (in TypeScript, pass the option ${answer})` } : problem);
}

/** Returns a step of a workflow's new run, or the run itself if the step runs alone. */
async function stepIn(transport: Transport, run: wire.OpsRef, name: string, signal?: AbortSignal): Promise<wire.OpsRef> {
  let listing: wire.Steps;
  try {
    listing = await transport.json({ method: "GET", path: `${taskPath(run.id)}/steps`, signal });
  } catch (error) {
    if (hasCode(error, "not_a_workflow")) return run;
    throw error;
  }
  const step = listing.steps?.find((each) => each.name === name);
  if (!step) throw new Error(`the workflow continues as ${run.id}, which has no step ${JSON.stringify(name)}`);
  return { id: step.task.id };
}
