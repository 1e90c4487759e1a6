import type { DurableJob } from "./durable/durable_job.js";
import type * as wire from "./generated/wire.js";
import { decode, encode, type JsonOnly } from "./values/json.js";
import { checkNames, type TaskOptions, toFields } from "./values/options.js";
import { type Schema, validate } from "./values/schema.js";
import type { Job } from "./worker/job.js";

type JobOf<Input, Durable extends boolean> = Durable extends true ? DurableJob<Input> : Job;

/** The options of a declaration. They are the defaults of every submit. */
export interface DeclarationOptions<Input, Args> extends TaskOptions {
  /** Validates the arguments at the submit, and again in the worker. The handler receives its output. */
  schema?: Schema<Input, Args>;
}

/** A task's name, options and types. `Input` is what a client submits, and `Args` is what the handler receives. */
export class TaskDeclaration<in out Input, out Result, Args = Input> {
  /** This property exists only for the type checker. */
  declare readonly types?: { input: Input; result: Result };

  /** @internal */
  readonly fields: wire.TaskRequest;
  /** @internal */
  readonly schema: Schema<unknown, unknown> | undefined;

  /** @internal */
  constructor(readonly name: string, fields: wire.TaskRequest, schema: Schema<unknown, unknown> | undefined) {
    this.fields = fields;
    this.schema = schema;
  }

  /** Returns the task with its handler, for a worker. */
  implement<Durable extends boolean = false>(
    handler: (args: Args, job: JobOf<Input, Durable>) => Result | Promise<Result>,
    options: { durable?: Durable } = {},
  ): Task<Input, Result> {
    checkNames(options, ["durable"]);
    if (typeof handler !== "function") throw new TypeError(`the handler of ${this.name} must be a function`);
    return new Task(this, handler as Handler, options.durable ?? false);
  }
}

type Handler = (args: unknown, job: Job) => unknown;

/** A declaration with its handler. */
export class Task<Input, Result> extends TaskDeclaration<Input, Result, unknown> {
  /** @internal */
  readonly handler: Handler;
  /** Whether the handler is a durable function. */
  readonly durable: boolean;

  /** @internal */
  constructor(declaration: Declared, handler: Handler, durable: boolean) {
    super(declaration.name, declaration.fields, declaration.schema);
    this.handler = handler;
    this.durable = durable;
  }
}

/** A declaration or a task, as a client accepts it. */
export interface Submittable<Input, Result> {
  readonly name: string;
  readonly types?: { input: Input; result: Result };
}

/** A task with any types, as a worker accepts it. */
export interface AnyTask {
  readonly name: string;
  readonly durable: boolean;
}

/** @internal */
export type Declared = Pick<TaskDeclaration<unknown, unknown>, "name" | "fields" | "schema">;

/** Declares a task without its code. The handler can be in another module, or in another language. */
export function declareTask<Input = void, Result = void, Args = Input>(
  name: string,
  options: DeclarationOptions<Input, Args> = {},
): TaskDeclaration<Input, Result, Args> {
  if (typeof name !== "string" || name === "") throw new TypeError("a task's name must be a string that is not empty");
  const { schema, ...rest } = options;
  if (schema !== undefined && !("~standard" in Object(schema))) {
    throw new TypeError(`the schema of ${name} must implement Standard Schema, as Zod does since 3.24`);
  }
  return new TaskDeclaration(name, toFields(rest, { handler: name }), schema);
}

/** Defines a task with its handler. */
export function defineTask<Args = void, Returned = void, Input = Args, Durable extends boolean = false>(
  name: string,
  options: DeclarationOptions<Input, Args> & { durable?: Durable },
  handler: (args: Args, job: JobOf<Input, Durable>) => Returned & JsonOnly<Awaited<Returned>>,
): Task<Input, Awaited<Returned>> {
  const { durable, ...rest } = options;
  return declareTask<Input, Awaited<Returned>, Args>(name, rest).implement(handler as never, { durable });
}

/** @internal Returns a copy of arguments that are plain JSON and match the task's schema. */
export async function checkArguments(task: Declared, args: unknown): Promise<unknown> {
  const text = encode(args, "args");
  await validate(task, decode(text, "args"));
  return text === "" ? undefined : JSON.parse(text);
}

/** @internal */
export function checkDeclared(task: unknown): asserts task is Declared {
  if (!(task instanceof TaskDeclaration)) throw new TypeError("the task must come from defineTask or declareTask");
}

/** @internal Returns the request that submits a task. */
export async function toRequest(task: unknown, args: unknown, options: TaskOptions): Promise<wire.TaskRequest> {
  checkDeclared(task);
  const request = toFields(options, task.fields);
  request.run = await checkArguments(task, args);
  return request;
}

/** @internal Returns the requests that submit one task per item. Each item's index extends the option `key`. */
export async function toRequests(task: unknown, items: Iterable<unknown>, options: TaskOptions): Promise<wire.TaskRequest[]> {
  const requests = await Promise.all(Array.from(items, (args) => toRequest(task, args, options)));
  if (requests[0]?.unique) throw new TypeError("several tasks cannot share a unique key; call submit for each task");
  return requests.map((request, i) => (request.key ? { ...request, key: `${request.key}/${i}` } : request));
}
