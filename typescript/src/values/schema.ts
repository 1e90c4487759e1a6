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

/** Returns the schema's output for a task's arguments, or throws a TypeError that lists the issues. */
export async function validate<Output>(schema: Schema<unknown, Output>, args: unknown, task: string): Promise<Output> {
  const validation = await schema["~standard"].validate(args);
  if (!validation.issues) return validation.value;
  const issues = validation.issues.slice(0, 10).map(({ message, path = [] }) => {
    const keys = path.map((segment) => String(typeof segment === "object" ? segment.key : segment));
    return `${["args", ...keys].join(".")}: ${message}`;
  });
  throw new TypeError(`invalid arguments for ${task}: ${issues.join("; ")}`, { cause: validation.issues });
}
