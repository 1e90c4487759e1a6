interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

type Validation<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

/** A validator that implements Standard Schema, as those of Zod, Valibot and ArkType do. */
export interface Schema<Input, Output> {
  readonly "~standard": {
    readonly validate: (value: unknown) => Validation<Output> | Promise<Validation<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

interface Validated {
  readonly name: string;
  readonly schema: Schema<unknown, unknown> | undefined;
  readonly durable?: boolean;
}

/** Returns the schema's output for a task's arguments, or throws a TypeError. */
export async function validate({ name, schema, durable }: Validated, args: unknown): Promise<unknown> {
  if (!schema) return args;
  const validation = await schema["~standard"].validate(durable ? structuredClone(args) : args);
  if (validation.issues) {
    const issues = validation.issues.slice(0, 10).map(describeIssue);
    throw new TypeError(`invalid arguments for ${name}: ${issues.join("; ")}`, { cause: validation.issues });
  }
  // Every replay would generate a default again, and continueAsNew would repeat a transform.
  const changed = durable ? findChange(args, validation.value, "args") : undefined;
  if (changed === undefined) return validation.value;
  const remedy = "apply defaults and transforms before the submit, or in the handler";
  throw new TypeError(`the schema of the durable function ${name} changes ${changed}, but may only validate; ${remedy}`);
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
