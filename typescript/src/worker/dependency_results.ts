import { PermanentError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { decode } from "../values/json.js";
import { storedMasked } from "../values/masking.js";

const pythonTag = "$mwqueue"; // See "Python payloads" in docs/reference/remote-workers.md.

/** The results of a job's dependencies. Each result is decoded when the handler reads it. */
export class DependencyResults {
  readonly #byIdOrName = new Map<string, wire.DependencyResult>();
  #all: Record<string, unknown> | undefined;

  constructor(private readonly job: wire.Job) {
    // If names repeat, the last one wins, because the steps of the job's own workflow come last.
    for (const dependency of job.after ?? []) if (dependency.name) this.#byIdOrName.set(dependency.name, dependency);
    for (const dependency of job.after ?? []) this.#byIdOrName.set(dependency.task, dependency);
  }

  /** All results, by task ID. */
  get all(): Record<string, unknown> {
    return (this.#all ??= Object.fromEntries((this.job.after ?? []).map((each) => [each.task, read(each)])));
  }

  get(idOrName: string): unknown {
    return read(this.#find(idOrName));
  }

  /** Returns the results of an array by element number. */
  byIndex(idOrName: string): Map<number, unknown> {
    const dependency = this.#find(idOrName);
    const { task, array, elements = [] } = unmasked(dependency);
    if (!array) throw new TypeError(`${JSON.stringify(idOrName)} is not a job array; use resultOf`);
    return new Map(elements.map(({ index, result }) => [index, parse(result, `${task}.${index}`)]));
  }

  #find(idOrName: string): wire.DependencyResult {
    const dependency = this.#byIdOrName.get(idOrName);
    if (dependency) return dependency;
    throw new RangeError(`${JSON.stringify(idOrName)} is not a dependency of ${this.job.task}; add it to the option after`);
  }
}

function unmasked(dependency: wire.DependencyResult): wire.DependencyResult {
  if (dependency.result_masked) throw new PermanentError(storedMasked(`the result of ${dependency.task}`));
  return dependency;
}

/** Returns a dependency's result. The gaps of an array are holes, so that `reduce` and `forEach` skip them. */
function read(dependency: wire.DependencyResult): unknown {
  const { task, array, elements = [], without_result: gaps = 0 } = unmasked(dependency);
  if (!array) return parse(dependency.result, task);
  const results = new Array<unknown>(elements.length + gaps);
  elements.forEach(({ index, position, result }, i) => {
    if (gaps > 0 && position === undefined) {
      throw new Error(`a master of mw 1.6.0 has not reported which elements of ${task} lack a result: upgrade the masters`);
    }
    results[position ?? i] = parse(result, `${task}.${index}`);
  });
  return results;
}

/** Returns a result's JSON value. Any other result, such as a command's, is returned as text or as bytes. */
function parse(field: string | Record<string, unknown> | null | undefined, id: string): unknown {
  if (!field) return undefined;
  if (typeof field === "object") return Buffer.from(String(field.base64), "base64");
  try {
    return withoutPythonTags(decode(field, `the result of ${id}`));
  } catch (error) {
    if (error instanceof SyntaxError) return field;
    throw error;
  }
}

function withoutPythonTags(result: unknown): unknown {
  if (Array.isArray(result) && isTagged(result[0])) return result.map((item: { value: unknown }) => item.value);
  return isTagged(result) ? result.value : result;
}

function isTagged(result: unknown): result is { value: unknown } {
  return typeof result === "object" && result !== null && pythonTag in result;
}
