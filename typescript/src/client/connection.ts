import { PermanentError, TaskError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import type { Transport } from "../http/transport.js";
import { textOf } from "../values/json.js";
import { storedMasked } from "../values/masking.js";
import { OutcomeWatcher } from "./outcome_watcher.js";
import { SubmitBatcher } from "./submit_batcher.js";
import { latestRun, resolveRef } from "./task_ids.js";

/** The operations that clients, task handles and durable functions share. */
export class Connection {
  readonly watcher: OutcomeWatcher;
  readonly #batcher: SubmitBatcher;

  /** The lineage makes every submitted task a child of a running job. */
  constructor(readonly transport: Transport, private readonly lineage?: Pick<wire.TaskRequest, "parent" | "depth">) {
    this.watcher = new OutcomeWatcher(transport);
    this.#batcher = new SubmitBatcher(transport);
  }

  submit(request: wire.TaskRequest, signal: AbortSignal | undefined, replayKey?: string): Promise<wire.OpsRef> {
    return this.#batcher.submit(this.lineage ? { ...request, ...this.lineage } : request, signal, replayKey);
  }

  async send(idOrKey: string, message: wire.Message, signal: AbortSignal | undefined): Promise<void> {
    const { id } = await resolveRef(this.transport, { id: idOrKey }, signal);
    await this.transport.text({ method: "POST", path: `${taskPath(id)}/messages`, body: JSON.stringify(message), signal });
  }

  latestRun(id: string, signal: AbortSignal | undefined): Promise<string> {
    return latestRun(this.transport, id, signal);
  }

  /** Throws if a task cannot start before the job that wants to wait for it has ended. */
  async checkOrderKey(id: string, { order_key: key, owner }: wire.Job, signal: AbortSignal | undefined): Promise<void> {
    const task = await this.transport.json<wire.OpsDetails>({ method: "GET", path: taskPath(id), signal });
    if ("ended" in task || task.spec.order_key !== key || task.owner !== owner) return;
    throw new PermanentError(`this task holds the order key "${key ?? ""}", so ${id} cannot start; give it another order key`);
  }

  /** Returns the text of a finished task's result, or throws its `TaskError`. */
  async resultText({ id, state, last, message }: wire.Outcome, signal: AbortSignal | undefined): Promise<string> {
    if (state !== "done") {
      const cause = last?.error ?? message ?? (last?.exit ? `exit code ${last.exit}` : "");
      const text = cause.startsWith(id) ? cause : `${id} ended as ${state}${cause && ": "}${cause}`;
      throw new TaskError(text, id, state);
    }
    if (last?.result_masked) throw new TaskError(storedMasked(`the result of ${id}`), id, state);
    const inline = textOf(last?.result);
    if ((last?.result_bytes ?? 0) <= Buffer.byteLength(inline)) return inline;
    return this.transport.text({ method: "GET", path: `${taskPath(id)}/result`, signal });
  }
}

export function taskPath(id: string): string {
  return `/tasks/${encodeURIComponent(id)}`;
}
