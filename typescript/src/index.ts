// The public interface of the package. Released names keep working, so add few.
export { Client, type ClientOptions, type SubmitOptions } from "./client/client.js";
export type { RepairOptions } from "./client/repair.js";
export type { Schedule, ScheduleOptions, Schedules } from "./client/schedules.js";
export type { StreamItem } from "./client/stream_reader.js";
export type { Progress, TaskHandle, TaskStatus } from "./client/task_handle.js";
export type { ListOptions } from "./client/task_listing.js";
export type { Child, DurableJob } from "./durable/durable_job.js";
export type { Step, StepOptions } from "./durable/effects.js";
export type { SelectCase } from "./durable/waits.js";
export {
  type AbortReason,
  ApiError,
  CancelledError,
  ConfigError,
  JobAbortedError,
  PermanentError,
  ReceiveTimeoutError,
  Snooze,
  StepError,
  TaskError,
  UnavailableError,
} from "./errors.js";
export { beforeSubmit, type PendingSubmit } from "./hooks/before_submit.js";
export { middleware } from "./hooks/middleware.js";
export type { WaitOptions } from "./http/abort.js";
export type { OutboxPool, OutboxTransaction } from "./outbox/database.js";
export { Outbox, type OutboxOptions, type RelayOptions } from "./outbox/outbox.js";
export { type AnyTask, declareTask, defineTask, type Task, type TaskDeclaration } from "./task_definition.js";
export type { Duration } from "./values/durations.js";
export type { JsonOnly } from "./values/json.js";
export type { TaskOptions } from "./values/options.js";
export type { Job } from "./worker/job.js";
export type { Logger, WorkerOptions } from "./worker/settings.js";
export { Worker } from "./worker/worker.js";
