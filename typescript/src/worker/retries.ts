import { ApiError } from "../errors.js";
import { Interrupted, ProxyLimitError, Refused } from "../http/masters.js";
import type { Transport } from "../http/transport.js";
import { toError } from "../values/thrown.js";
import type { Logger } from "./settings.js";

/** Reports whether a worker should repeat a failed request. */
export function isTemporary(error: unknown): boolean {
  return error instanceof Interrupted || (error instanceof ApiError && (error.status >= 500 || error.status === 429));
}

/** Reports whether a request's content or size may have caused a temporary failure. */
export function wasRefused(error: unknown): boolean {
  return error instanceof Refused || (error instanceof ApiError && isTemporary(error));
}

/** Reports whether a request has failed for good because of its content or its size. */
export function isRejection(error: unknown): error is ApiError {
  return error instanceof ApiError && [400, 413, 422].includes(error.status);
}

/** Repeats a request until a master responds or the signal aborts. Unlike a client, a worker outlasts any outage. */
export async function persist<T>(transport: Transport, logger: Logger, signal: AbortSignal, send: () => Promise<T>): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await send();
    } catch (error) {
      if (!isTemporary(error) && !(error instanceof ProxyLimitError)) throw error;
      if (failures % 60 === 6) {
        logger.warn(`mwqueue: cannot reach mw at ${transport.masters.url}: ${toError(error).message}; retrying`);
      }
    }
    await transport.backOff(failures, signal);
  }
}
