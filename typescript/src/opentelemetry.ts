// The OpenTelemetry integration. No other module imports it, so @opentelemetry/api is an optional dependency.
import {
  context, metrics, propagation, ROOT_CONTEXT, type Span, SpanKind, SpanStatusCode, trace, type TracerProvider,
} from "@opentelemetry/api";
import { enclosingJob } from "./client/enclosing_job.js";
import { CancelledError, JobAbortedError, Snooze } from "./errors.js";
import { flushers } from "./hooks/flush.js";
import { middlewares } from "./hooks/middleware.js";
import { traceHeaders, traceSources } from "./hooks/trace_labels.js";
import { classOf, toError } from "./values/thrown.js";
import type { Job } from "./worker/job.js";

let chosenProvider: TracerProvider | undefined;

/**
 * Records a span for each attempt, as a child of the span that was active at the submit. Call it in every process that
 * submits or runs tasks. It needs the global propagator and context manager, which `NodeSDK.start` registers.
 *
 * The default is the global provider, which can be set later. A further call only replaces the provider.
 */
export function instrument(tracerProvider?: TracerProvider): void {
  if (tracerProvider !== undefined && typeof tracerProvider?.getTracer !== "function") {
    throw new TypeError("the argument of instrument must be a TracerProvider; omit it to use the global provider");
  }
  chosenProvider = tracerProvider;
  if (middlewares.includes(traceAttempt)) return;
  middlewares.unshift(traceAttempt);
  traceSources.push(activeHeaders);
  flushers.push(flushSpans, flushMetrics);
}

function currentProvider(): TracerProvider {
  return chosenProvider ?? trace.getTracerProvider();
}

function activeHeaders(): Record<string, string> {
  const headers = {};
  propagation.inject(context.active(), headers);
  return headers;
}

async function traceAttempt(job: Job, next: () => Promise<void>): Promise<void> {
  const index = enclosingJob()?.job.index;
  const attributes = {
    "messaging.system": "mw",
    "messaging.operation.name": "process",
    "messaging.operation.type": "process",
    "messaging.destination.name": job.queue,
    "messaging.message.id": job.taskId,
    "mw.handler": job.handler,
    "mw.attempt": job.attempt,
    ...(index === undefined ? {} : { "mw.index": index }),
  };
  // The active context belongs to the code that has started the worker.
  const parent = propagation.extract(ROOT_CONTEXT, traceHeaders(job.labels));
  const tracer = currentProvider().getTracer("mwqueue");
  const span = tracer.startSpan(`process ${job.handler}`, { kind: SpanKind.CONSUMER, attributes }, parent);
  try {
    await context.with(trace.setSpan(parent, span), next);
  } catch (thrown) {
    if (isFailure(thrown)) recordFailure(span, job, toError(thrown));
    throw thrown;
  } finally {
    span.end();
  }
}

/** Reports whether an error is a failure, as opposed to a pause, an interruption or a cancellation. */
function isFailure(thrown: unknown): boolean {
  if (thrown instanceof JobAbortedError) return thrown.reason === "timeout" || thrown.reason === "expired";
  return !(thrown instanceof Snooze || thrown instanceof CancelledError);
}

function recordFailure(span: Span, job: Job, error: Error): void {
  const name = classOf(error);
  span.setAttribute("error.type", name);
  span.setStatus({ code: SpanStatusCode.ERROR, message: name });
  const mayContainSecret = Object.keys(job.secrets).length > 0;
  if (!mayContainSecret) span.recordException({ name, message: error.message, stack: error.stack });
}

async function flushSpans(): Promise<void> {
  const provider: TracerProvider & { getDelegate?(): TracerProvider } = currentProvider();
  await forceFlush(provider.getDelegate?.() ?? provider); // The global provider is a proxy.
}

async function flushMetrics(): Promise<void> {
  if (metrics) await forceFlush(metrics.getMeterProvider()); // The API has metrics since its version 1.3.
}

/** Only the SDK's providers can flush. */
async function forceFlush(provider: object): Promise<void> {
  await (provider as { forceFlush?(): Promise<void> }).forceFlush?.();
}
