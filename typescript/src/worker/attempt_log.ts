// The one entry of an attempt that does not succeed. docs/guides/retries.md has the rules.
import type * as wire from "../generated/wire.js";
import type { Logger } from "./settings.js";

const retryLatency = 0.25; // the seconds that it may take to report a failure and to deliver its retry

/** How an attempt has ended. The texts are masked. */
export interface Entry {
  outcome: wire.JobReport["outcome"];
  error?: string | undefined;
  stack?: string | undefined;
  permanent?: boolean | undefined;
  progressed?: boolean | undefined;
  awaits?: string | undefined;
  /** The seconds since the job's delivery. */
  elapsed?: number;
}

/** Returns a job's handler and task, with the number of its element. */
export function labelOf({ handler, task, index }: wire.Job): string {
  return `${handler} (${index === undefined ? task : `${task}.${index}`})`;
}

/**
 * Logs an attempt, unless it has succeeded or has postponed its task. The entry is one string, because logging
 * libraries disagree on further arguments: pino takes fields before the message, and winston after it.
 */
export function logAttempt(logger: Logger, job: wire.Job, reported: Entry): void {
  const entry = asRecorded(job, reported);
  const { outcome, error, stack } = entry;
  if (outcome === "done" || outcome === "snoozed") return;
  const isAllowed = mayRetry(job, entry);
  const isRetried = isAllowed && !expiresBeforeRetry(job, entry);
  const retry = isRetried ? "will be retried" : isAllowed ? "no time left for a retry" : "will not be retried";
  const cause = outcome.replace("_", " ") + (error ? `: ${error}` : "");
  const message = `mwqueue: ${labelOf(job)} ${cause} (attempt ${job.attempt}, ${retry})${stack ? `\n${stack.trimEnd()}` : ""}`;
  try {
    if (outcome === "cancelled" && !stack) logger.info(message);
    else logger.warn(message);
  } catch (thrown) {
    console.error("mwqueue: the logger has failed:", thrown); // A broken logger must not lose the report.
  }
}

/** Returns the outcome that the task gets, if the job states that it differs from the reported outcome. */
function asRecorded(job: wire.Job, entry: Entry): Entry {
  const { outcome, awaits } = entry;
  if (outcome === "snoozed" && !awaits && job.final_outcomes?.includes(outcome)) {
    return { outcome: "failed", error: "the task's options forbid a snooze", permanent: true };
  }
  return entry;
}

function mayRetry(job: wire.Job, { outcome, permanent, progressed }: Entry): boolean {
  if (job.final_outcomes?.includes(outcome)) return false;
  if (outcome !== "failed" && outcome !== "timed_out") return outcome === "interrupted";
  const { retries = 0, retries_used: used = 0 } = job;
  return !permanent && (progressed ? 0 : used) < retries;
}

/** Only the master sees an expiry during the backoff, so no later entry would report it. */
function expiresBeforeRetry(job: wire.Job, { outcome, progressed, elapsed = 0 }: Entry): boolean {
  if (!job.expires_in || outcome === "interrupted") return false;
  const backoff = (progressed ? job.first_backoff : job.backoff) ?? 0;
  return elapsed + backoff + retryLatency >= job.expires_in;
}
