import { types } from "node:util";
import type * as wire from "../generated/wire.js";
import { traceLabels, traceSources } from "./trace_labels.js";

/** A task that is about to be submitted. */
export interface PendingSubmit {
  /** The handler's name. */
  readonly handler: string;
  /** The task's arguments. A hook must not change them. */
  readonly payload: unknown;
  /** A hook can add labels, which the handler reads from `job.labels`. */
  readonly labels: Record<string, string>;
}

const hooks: ((pending: PendingSubmit) => unknown)[] = [];
const invalidHook = "a beforeSubmit hook must be a synchronous function; do asynchronous work before the submit";

/**
 * Registers a synchronous function that runs before every submit of this process, in the caller's async context.
 * An exception prevents the submit. Schedules run no hooks.
 */
export function beforeSubmit(hook: (pending: PendingSubmit) => void): void {
  if (typeof hook !== "function" || types.isAsyncFunction(hook)) throw new TypeError(invalidHook);
  hooks.push(hook);
}

/** @internal Returns a request with the labels of the hooks and of the current trace. A batch has no caller's context. */
export function runSubmitHooks(request: wire.TaskRequest): wire.TaskRequest {
  if (hooks.length === 0 && traceSources.length === 0) return request;
  const labels = { ...request.label } as Record<string, string>;
  const pending: PendingSubmit = { handler: request.handler ?? "", payload: request.run, labels };
  for (const hook of hooks) {
    const returned = hook(pending);
    if (types.isPromise(returned)) {
      returned.catch(() => undefined);
      throw new TypeError(invalidHook);
    }
  }
  const label = { ...pending.labels, ...traceLabels(pending.labels) };
  return { ...request, label: Object.keys(label).length > 0 ? label : undefined };
}
