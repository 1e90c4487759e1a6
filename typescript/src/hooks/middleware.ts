import { PermanentError } from "../errors.js";
import type { Job } from "../worker/job.js";

type Next = () => Promise<void>;
type Middleware = (job: Job, next: Next) => unknown;

/** @internal The first middleware is the outermost. */
export const middlewares: Middleware[] = [];

/**
 * Registers a function that wraps every attempt in this process. The first middleware is the outermost.
 *
 * The function must call `next` once, or throw. `next` runs the handler, and resolves when the handler has returned or
 * a durable function is suspended. It rejects with the handler's error, or with the reason of the job's aborted signal.
 * A middleware can throw a different error, but cannot suppress an error or change the result.
 */
export function middleware(wrap: (job: Job, next: () => Promise<void>) => unknown): void {
  if (typeof wrap !== "function") throw new TypeError("a middleware must be a function, such as (job, next) => next()");
  middlewares.push(wrap);
}

/** @internal Calls a function inside all middleware. It resolves only if that function has resolved. */
export function runMiddleware(job: Job, innermost: Next): Promise<void> {
  const outermost = middlewares.reduceRight<Next>((inner, wrap) => () => runLayer(wrap, job, inner), innermost);
  return outermost();
}

async function runLayer(wrap: Middleware, job: Job, inner: Next): Promise<void> {
  let running: Promise<void> | undefined;
  let hasReturned = false;
  const next = (): Promise<void> => {
    const called = running || hasReturned ? Promise.reject(misuse()) : (running = inner());
    called.catch(() => undefined); // The middleware might not await it.
    return called;
  };
  try {
    await wrap(job, next);
  } finally {
    hasReturned = true;
    await running?.catch(() => undefined); // The attempt lasts until the handler returns.
  }
  if (!running) throw misuse();
  await running;
}

function misuse(): Error {
  return new PermanentError("a middleware must call next() exactly once before it returns; to refuse a job, throw an error");
}
