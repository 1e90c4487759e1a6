interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Validation<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** A validator that implements Standard Schema, as those of Zod, Valibot and ArkType do. */
export interface Schema<Output> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly output: Output } | undefined;
  };
}

/**
 * Returns a task's arguments without the properties that the schema strips, or throws a TypeError. A schema runs at
 * the submit and in every attempt, so it must not add or change a value.
 */
export async function validate(schema: Schema<unknown>, args: unknown, task: string): Promise<unknown> {
  const validation = await schema["~standard"].validate(structuredClone(args));
  if (validation.issues) {
    const issues = validation.issues.slice(0, 10).map(describeIssue);
    throw new TypeError(`invalid arguments for ${task}: ${issues.join("; ")}`, { cause: validation.issues });
  }
  const changed = findChange(args, validation.value, "args");
  if (changed === undefined) return validation.value;
  const remedy = "apply defaults and transforms before the submit, or in the handler";
  throw new TypeError(`the schema of ${task} changes ${changed}, but may only validate; ${remedy}`);
}

function describeIssue({ message, path = [] }: Issue): string {
  const keys = path.map((segment) => String(typeof segment === "object" ? segment.key : segment));
  return `${["args", ...keys].join(".")}: ${message}`;
}

/** Returns the path of the first value in the output that the input does not have. */
function findChange(input: unknown, output: unknown, path: string): string | undefined {
  if (input === output) return undefined;
  if (typeof input !== "object" || input === null || tagOf(input) !== tagOf(output)) return path;
  if (Array.isArray(input) && input.length !== (output as unknown[]).length) return path;
  for (const [key, value] of Object.entries(output as object)) {
    const changed = findChange((input as Record<string, unknown>)[key], value, `${path}.${key}`);
    if (changed !== undefined) return changed;
  }
  return undefined;
}

function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value);
}
