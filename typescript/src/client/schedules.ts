import { hasCode } from "../errors.js";
import type * as wire from "../generated/wire.js";
import type { WaitOptions } from "../http/abort.js";
import type { Transport } from "../http/transport.js";
import { type Submittable, toRequest } from "../task_definition.js";
import { type Duration, formatSeconds, toSeconds } from "../values/durations.js";
import type { JsonOnly } from "../values/json.js";
import type { TaskOptions } from "../values/options.js";

/** When a schedule submits its task. The task options apply to every run. */
export interface ScheduleOptions extends TaskOptions, WaitOptions {
  /** A cron expression, or a text such as "@every 10m". */
  cron: string;
  /** An IANA time zone. Default: "UTC". */
  zone?: string;
  /** What happens if the previous run has not finished. By default, the runs overlap. */
  overlap?: "skip" | "queue" | "replace";
  /** What happens to the runs that were due during an outage. Default: "run_once". */
  missed?: "run_once" | "skip" | "all";
  /** The longest random delay of a run. */
  jitter?: Duration;
}

/** A recurring task. */
export interface Schedule {
  name: string;
  cron: string;
  zone: string;
  paused: boolean;
  nextRuns: Date[];
  lastTaskId: string | undefined;
}

/** The schedules of a cluster. The master runs them, so no scheduler process is needed. */
export class Schedules {
  readonly #transport: () => Transport;

  /** @internal */
  constructor(transport: () => Transport) {
    this.#transport = transport;
  }

  /** Creates or replaces a schedule. */
  async put<Input>(
    name: string,
    task: Submittable<Input, unknown>,
    args: NoInfer<Input & JsonOnly<Input>>,
    options: ScheduleOptions,
  ): Promise<void> {
    const { cron, zone = "UTC", overlap, missed, jitter, signal, ...rest } = options;
    const body: wire.ScheduleRequest = { cron, zone, overlap, missed, task: await toRequest(task, args, rest) };
    if (jitter !== undefined) body.jitter = formatSeconds(toSeconds(jitter, "jitter"));
    await this.#transport().text({ method: "PUT", path: pathOf(name), body: JSON.stringify(body), signal });
  }

  /** Returns all schedules. */
  async list({ signal }: WaitOptions = {}): Promise<Schedule[]> {
    const { schedules } = await this.#transport().json<wire.Schedules>({ method: "GET", path: "/schedules", signal });
    return (schedules ?? []).map((schedule) => ({
      name: schedule.name,
      cron: schedule.cron,
      zone: schedule.zone ?? "UTC",
      paused: schedule.paused || "paused_until" in schedule,
      nextRuns: (schedule.next ?? []).map((time) => new Date(time)),
      lastTaskId: schedule.task?.id,
    }));
  }

  /** Stops submitting a schedule's task until `resume` is called. */
  async pause(name: string, { signal }: WaitOptions = {}): Promise<void> {
    await this.#transport().text({ method: "POST", path: `${pathOf(name)}/pause`, body: "{}", signal });
  }

  /** Resumes a paused schedule. */
  async resume(name: string, { signal }: WaitOptions = {}): Promise<void> {
    await this.#transport().text({ method: "POST", path: `${pathOf(name)}/resume`, signal });
  }

  /** Deletes a schedule if it exists. Its submitted tasks continue. */
  async delete(name: string, { signal }: WaitOptions = {}): Promise<void> {
    try {
      await this.#transport().text({ method: "DELETE", path: pathOf(name), signal });
    } catch (error) {
      if (!hasCode(error, "no_schedule")) throw error;
    }
  }
}

function pathOf(name: string): string {
  return `/schedules/${encodeURIComponent(name)}`;
}
