import { hasCode, PermanentError, TaskError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import type { Transport } from "../http/transport.js";
import { textOf } from "../values/json.js";
import { storedMasked } from "../values/masking.js";
import { type ChildKeys, replacementKey } from "./child_keys.js";
import { OutcomeWatcher } from "./outcome_watcher.js";
import { SubmitBatcher } from "./submit_batcher.js";
import { findByKey, latestRun, resolveRef } from "./task_ids.js";

/** The operations that clients, task handles and durable functions share. */
export class Connection {
  readonly watcher: OutcomeWatcher;
  readonly #batcher: SubmitBatcher;

  /** The lineage makes every submitted task a child of a running job. */
  constructor(
    readonly transport: Transport,
    private readonly lineage?: Pick<wire.TaskRequest, "parent" | "depth">,
    private readonly childKeys?: ChildKeys,
  ) {
    this.watcher = new OutcomeWatcher(transport);
    this.#batcher = new SubmitBatcher(transport);
  }

  submit(request: wire.TaskRequest, signal: AbortSignal | undefined, replayKey?: string): Promise<wire.OpsRef> {
    return this.#batcher.submit(this.lineage ? { ...request, ...this.lineage } : request, signal, replayKey);
  }

  /**
   * Like `submit`, but returns the child that an earlier attempt of the running job has submitted, unless that child has
   * failed. `identity` is the request before its hooks.
   */
  async submitOrReuse(identity: wire.TaskRequest, request: wire.TaskRequest, signal?: AbortSignal): Promise<wire.OpsRef> {
    if (!this.childKeys || request.key || request.unique) return this.submit(request, signal);
    const { key: first, mayExist } = this.childKeys.next(identity);
    const blocksKey = request["order-key"] && !request["order-continue"]; // A new child would never start.
    for (let key = first; ; key = replacementKey(key)) {
      const ref = await this.submit(request, signal, key).catch(async (error: unknown) => {
        if (!hasCode(error, "key_used")) throw error;
        return { ...await findByKey(this.transport, key, signal), joined: true }; // A hook has added other labels.
      });
      const isReplaceable = mayExist && ref.joined && !request["at-most-once"] && !blocksKey;
      if (!isReplaceable || !await this.#isUnsuccessful(ref.id, signal)) return ref;
    }
  }

  async #isUnsuccessful(id: string, signal: AbortSignal | undefined): Promise<boolean> {
    try {
      const { state } = await this.transport.json<wire.Outcome>({ method: "GET", path: `${taskPath(id)}/outcome`, signal });
      return state !== "done";
    } catch (error) {
      if (hasCode(error, "not_finished")) return false;
      throw error;
    }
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
