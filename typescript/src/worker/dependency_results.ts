import { PermanentError } from "../errors.js";
import type * as wire from "../generated/wire.js";
import { decode } from "../values/json.js";
import { storedMasked } from "../values/masking.js";

const pythonTag = "$mwqueue"; // See "Python payloads" in docs/reference/remote-workers.md.

/** The results of a job's dependencies. Each result is decoded when the handler reads it. */
export class DependencyResults {
  /** The warnings for the attempt's record about the results that the handler has read, by code. */
  readonly warnings = new Map<string, wire.TaskWarning>();
  readonly #byIdOrName = new Map<string, wire.DependencyResult>();
  #all: Record<string, unknown> | undefined;

  constructor(private readonly job: wire.Job) {
    // If names repeat, the last one wins, because the steps of the job's own workflow come last.
    for (const dependency of job.after ?? []) if (dependency.name) this.#byIdOrName.set(dependency.name, dependency);
    for (const dependency of job.after ?? []) this.#byIdOrName.set(dependency.task, dependency);
  }

  /** All results, by task ID. */
  get all(): Record<string, unknown> {
    return (this.#all ??= Object.fromEntries((this.job.after ?? []).map((each) => [each.task, this.#read(each)])));
  }

  get(idOrName: string): unknown {
    const dependency = this.#byIdOrName.get(idOrName);
    if (dependency) return this.#read(dependency);
    throw new RangeError(`${JSON.stringify(idOrName)} is not a dependency of ${this.job.task}; add it to the option after`);
  }

  #read(dependency: wire.DependencyResult): unknown {
    const { task, elements = [], without_result: gaps } = dependency;
    if (dependency.result_masked) throw new PermanentError(storedMasked(`the result of ${task}`));
    if (gaps) this.#warn("partial_input", `the results of ${task} omit the elements that failed or returned nothing: ${gaps}`);
    if (!dependency.array) return parse(dependency.result, task);
    return elements.map(({ index, result }) => parse(result, `${task}.${index}`));
  }

  #warn(code: string, message: string): void {
    if (!this.warnings.has(code)) this.warnings.set(code, { code, message });
  }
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
