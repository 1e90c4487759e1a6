// Package mw is the Go client and worker library of mw, a distributed task queue. It runs typed
// Go functions as background tasks, with retries, timeouts, priorities and schedules.
//
// Connect with the cluster's URL and a token from "mw token create". The defaults are the environment
// variables MW_URL and MW_TOKEN, or else a local queue:
//
//	c, err := mw.Open(mw.ClientConfig{URL: "https://mw.example.com:7181", Token: token})
//
// Define each kind of task once, with its argument type, result type and default options:
//
//	var Resize = mw.Define[Args, Thumb]("image:resize", mw.Timeout(time.Minute), mw.Retry(8, mw.Backoff{}))
//
// A worker process registers a handler for the kind and runs a [Worker]. Its token needs the role worker:
//
//	mux := mw.NewMux()
//	Resize.Handle(mux, func(ctx context.Context, a Args) (Thumb, error) { … })
//	err = mw.NewWorker(mw.WorkerConfig{Client: c, Mux: mux}).Run(ctx)
//
// Any program can submit a task and wait for its result:
//
//	t, err := Resize.Submit(ctx, c, Args{Image: "cat.png"})
//	thumb, err := t.Wait(ctx)
//
// The master checks the token's role and owner on every request. A client can also connect directly to
// the coordination servers, and is then trusted with every owner's tasks; see [ClientConfig].
//
// # Guarantees
//
//   - Every accepted task reaches exactly one recorded final state, even if processes crash.
//   - A task runs at least once, so handlers should be idempotent. See also [AtMostOnce].
//   - Only the current attempt of a task can record its outcome.
//   - A handler's context is cancelled with [ErrLost] before its task can start on another worker.
//   - A task's result, up to [MaxResult] bytes, is stored on the server and outlives the worker.
//   - Submitting twice with the same idempotency [Key] creates one task.
//
// # Errors and retries
//
// The error that a handler returns decides what happens to its task:
//
//	Handler returns      Effect
//	nil                  The task is done.
//	an error, or panics  The attempt fails. The task is retried if it has retries left.
//	Permanent(err)       The task fails without further retries.
//	RetryAfter(d, err)   The attempt fails. The next retry, if any, starts after d.
//	Snooze(d)            The task runs again after d, without using up a retry.
//
// Tasks have no retries unless they are given the [Retry] option.
//
// # Fencing
//
// A worker process may be paused for so long that its task moves to another worker. When the
// process resumes, ctx.Err() immediately returns an error, so a handler should check it before
// each side effect. A pause can still come between the check and the side effect. To be safe
// from that too, send the fencing token [Info].Fence with each write, and have the receiver
// reject tokens that are lower than the highest token it has seen.
//
// # Changing a kind of task
//
// Arguments and results are encoded as JSON, unless the kind has another [Encoding]. Clients and
// workers of different versions work together if they agree on the fields that both have. A new
// field is zero in old tasks, and a removed field is ignored.
//
// To rename a kind, handle both names until no task has the old name:
//
//	Resize.Handle(mux, resize)
//	mw.Define[Args, Thumb]("resize").Handle(mux, resize) // the old name
//
// # Durable functions
//
// A kind with the [Durable] option records its progress in a journal. After a crash or a wait, its
// handler starts again from the top, and each recorded call returns its recorded outcome. Put every
// side effect in a [Step]. [Sleep], [Receive] and [Select] suspend the task, which then occupies no
// worker. They return [ErrSuspended], and the handler must return that error. [Client.Send] sends a
// message to a task. [PublishState] stores a published state, which clients read with [Task.PublishedState].
//
//	var Order = mw.Define[int, string]("order", mw.Durable())
//
// # Order keys
//
// Tasks with the same [OrderKey] and owner run one at a time, in submit order. Different keys run in
// parallel. A failed task blocks its key until the task is resumed or removed, unless it has the
// option [OrderContinue].
//
// # Transactional enqueue
//
// An [Outbox] creates a task only if a database transaction commits. [Kind.EnqueueTx] writes the
// task to a table in your transaction, and [Outbox.Relay] submits the committed tasks.
//
// # Workflows
//
// A [Workflow] is a set of steps with dependencies (a DAG), which is submitted as a whole. Steps can
// have different kinds, fan out over a result, and read the results of their dependencies.
// [WorkflowRun.Retry] repeats only the steps that did not succeed.
//
// # More features
//
//   - Batches and job arrays: [Kind.SubmitMany], [Kind.SubmitArray]
//   - Delayed and recurring tasks: [In], [At], [Kind.Schedule]
//   - Dependencies and resource requirements: [Spec]
//   - Progress and status: [Report], [Task.Status], [Kind.Tasks], [Kind.TasksMatching]
//   - Finding a task by its ID or its idempotency key: [Kind.Task]
//   - Middleware and submit hooks: [Mux.Use], [Client.BeforeSubmit]
//   - OpenTelemetry: package [github.com/mwqueue/mw/mwotel]
//
// # Related packages
//
// Package [github.com/mwqueue/mw/mwtest] tests handlers in virtual time, and
// [github.com/mwqueue/mw/local] embeds a whole queue in one process.
// [github.com/mwqueue/mw/submit] and [github.com/mwqueue/mw/worker] are the lower-level client and
// worker, which also handle shell commands. [github.com/mwqueue/mw/coordinator] provides locks and
// leader election. docs/internals/znodes.md specifies the stored data, for programs in other languages.
package mw
