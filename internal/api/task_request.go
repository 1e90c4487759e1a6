package api

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/task"
)

// A TaskRequest describes a task with the field names of workflow files. It has a field for each
// row of the option table that does not refer to the client's machine.
type TaskRequest struct {
	Run     json.RawMessage `json:"run,omitempty" doc:"A shell command line, or a list with a program and its arguments. With handler, the handler's argument, which can be any JSON value."`
	Script  string          `json:"script,omitempty" doc:"A script, instead of run. It is not allowed in a workflow. A #! line selects the interpreter. A shell script stops at the first failing command."`
	Handler string          `json:"handler,omitempty" doc:"The name of a handler that workers have registered."`
	Name    string          `json:"name,omitempty" doc:"A name for listings and filters."`
	Label   map[string]Text `json:"label,omitempty" doc:"Free labels, which filters and handlers can read. They do not select workers."`
	Env     map[string]Text `json:"env,omitempty" doc:"Environment variables."`
	Secret  map[string]Text `json:"secret,omitempty" doc:"Environment variables, each with the name of the stored secret that provides its value."`
	Dir     string          `json:"dir,omitempty" doc:"An absolute working directory on the worker. Default: a scratch directory."`
	Image   string          `json:"image,omitempty" doc:"The container image in which the command runs, such as python:3.13."`
	Stdin   task.Stdin      `json:"stdin,omitempty" doc:"The command's standard input."`

	OptionalSecret map[string]Text `json:"optional-secret,omitempty" doc:"In a workflow, like secret, but a variable stays unset if its secret does not exist."`
	Outputs        List            `json:"outputs,omitempty" doc:"The patterns of the files that the command keeps and passes on after a success. Each must match."`

	Description string `json:"description,omitempty" doc:"A comment for readers. It is not stored."`

	InheritFiles bool   `json:"inherit-files,omitempty" doc:"Copy the files that the task's dependencies left into its scratch directory."`
	Shell        string `json:"shell,omitempty" doc:"The shell for the command line and its hooks. Default: sh, or bash for bash syntax. Without a command line, the response has a Warning header."`

	Queue    string `json:"queue,omitempty" doc:"The queue's name."`
	Priority int    `json:"priority,omitempty" doc:"From -100 to 100. Higher values run first."`
	Hold     bool   `json:"hold,omitempty" doc:"Keep the task from starting until it is released."`

	Key    string    `json:"key,omitempty" doc:"An idempotency key. It overrides the Idempotency-Key header."`
	KeyFor *Duration `json:"key-for,omitempty" doc:"How long the key stays in use after the task finishes. Default: until the task leaves the history, and at least 24 hours."`
	Unique string    `json:"unique,omitempty" doc:"An idempotency key that is in use only while the task is unfinished."`
	Join   bool      `json:"join,omitempty" doc:"With unique, return the unfinished task with the key even if it differs. Default: respond with key_used."`

	Debouncing
	Lineage

	After       List `json:"after,omitempty" doc:"Start after these tasks have succeeded: IDs, key=K, or tasks of the same workflow."`
	AfterAny    List `json:"after-any,omitempty" doc:"Start after these tasks have finished, whatever their outcome."`
	AfterFailed List `json:"after-failed,omitempty" doc:"Start after these tasks have failed."`
	AfterEach   List `json:"after-each,omitempty" doc:"Start each element of an array after the element with the same number in this array has succeeded."`

	If           string `json:"if,omitempty" doc:"In a workflow, run the step only if this expression over params, steps, states and scheduled is true."`
	SkipOn       List   `json:"skip-on,omitempty" doc:"In a workflow, skip the step if its command exits with one of these codes."`
	AllowFailure bool   `json:"allow-failure,omitempty" doc:"In a workflow, a failure of this step neither skips its dependents nor fails the workflow."`
	Finally      bool   `json:"finally,omitempty" doc:"In a workflow, run the step after all other steps, even after a failure, a cancellation or a timeout."`
	Undoes       *List  `json:"undoes,omitempty" doc:"In a workflow, the steps whose work this finally step reverses. It runs only if one of them has succeeded. An empty list marks a step that removes nothing, and always runs."`

	Nodes  int             `json:"nodes,omitempty" doc:"The number of workers, each of which provides the requested resources."`
	CPUs   Text            `json:"cpus,omitempty" doc:"The number of worker slots."`
	Mem    Text            `json:"mem,omitempty" doc:"Memory with the unit K, M, G or T, such as 8G."`
	MaxMem Text            `json:"max-mem,omitempty" doc:"After an out-of-memory kill, double mem for the next retry, up to this size."`
	GPUs   Text            `json:"gpus,omitempty" doc:"The number of GPUs, or a share of one GPU such as 0.5."`
	Need   map[string]Text `json:"need,omitempty" doc:"Units of worker resources, concurrency limits and rate limits."`
	On     map[string]Text `json:"on,omitempty" doc:"Labels that the worker must have."`

	Constraint string `json:"constraint,omitempty" doc:"An expression that the worker's labels must satisfy, such as (a100|h100)&!node=w3."`
	Exclusive  bool   `json:"exclusive,omitempty" doc:"Run on an otherwise idle worker."`
	Signal     string `json:"signal,omitempty" doc:"A signal to send before the time limit, such as USR1@90."`

	OrderKey      string `json:"order-key,omitempty" doc:"The owner's tasks with this key run one at a time, in submit order."`
	OrderContinue bool   `json:"order-continue,omitempty" doc:"A final failure of the task does not block its order key."`

	At         time.Time `json:"at,omitzero" doc:"The earliest start time."`
	In         Duration  `json:"in,omitempty" doc:"The delay before the start."`
	Timeout    Duration  `json:"timeout,omitempty" doc:"The time limit of each attempt."`
	Expire     Duration  `json:"expire,omitempty" doc:"The time limit of the whole task, including waiting."`
	Grace      Duration  `json:"grace,omitempty" doc:"The time between SIGTERM and SIGKILL."`
	LostAfter  Duration  `json:"lost-after,omitempty" doc:"How long the command keeps running while its worker is disconnected."`
	Retries    int       `json:"retries,omitempty" doc:"The number of retries after a failure or timeout."`
	Backoff    Text      `json:"backoff,omitempty" doc:"The range of the exponential backoff, such as 1s..10m."`
	RetryOn    List      `json:"retry-on,omitempty" doc:"Retry only on these exit codes or ranges."`
	FailOn     List      `json:"fail-on,omitempty" doc:"Never retry on these exit codes or ranges."`
	AtMostOnce bool      `json:"at-most-once,omitempty" doc:"Never run the task twice, even if its worker dies."`

	OnFailure string `json:"on-failure,omitempty" doc:"A command line that is submitted if the task fails."`
	OnSuccess string `json:"on-success,omitempty" doc:"A command line that is submitted if the task succeeds."`

	OnFailureHandler string `json:"on-failure-handler,omitempty" doc:"A handler that is submitted if the task fails, instead of a command line."`

	Webhook string `json:"webhook,omitempty" doc:"A URL to which the final state is posted. An administrator must have allowed its host."`

	Array    List              `json:"array,omitempty" doc:"The element numbers of a job array, such as 1-1000 or 1,5,9-12."`
	Values   []json.RawMessage `json:"values,omitempty" doc:"The values of a job array, one per element. Elements are numbered from 1. A value replaces {} in a command, or is a handler's argument. For a command, a value cannot be null, and a null field of a value is an empty argument."`
	EachFrom ItemSource        `json:"each-from,omitzero" doc:"After this task has succeeded, run once for each item in its result: each line, or each entry of a JSON array. In a workflow, an object names the step and the format, which is lines by default."`
	Jobs     int               `json:"jobs,omitempty" doc:"The maximum number of elements that run concurrently."`
	MaxFails int               `json:"max-fails,omitempty" doc:"Cancel the remaining elements after this many have failed."`
}

// An ItemSource is the field "each-from": a [List] with one task, or a [FormattedSource].
type ItemSource struct {
	Tasks  List
	Format string
}

// A FormattedSource names the source of a fan-out, and the format of its result.
type FormattedSource struct {
	Step   Text   `json:"step" doc:"The task whose result has the items."`
	Format string `json:"format,omitempty" doc:"The format: lines, json (one array) or jsonl (one value per line)."`
}

// MarshalJSON implements [json.Marshaler].
func (s ItemSource) MarshalJSON() ([]byte, error) {
	if s.Format == "" || len(s.Tasks) != 1 {
		return json.Marshal(s.Tasks)
	}
	return json.Marshal(FormattedSource{Text(s.Tasks[0]), s.Format})
}

// UnmarshalJSON implements [json.Unmarshaler].
func (s *ItemSource) UnmarshalJSON(data []byte) error {
	if data[0] != '{' {
		return s.Tasks.UnmarshalJSON(data)
	}
	var source FormattedSource
	err := DecodeStrict(data, &source)
	s.Tasks, s.Format = List{string(source.Step)}, source.Format
	return err
}

// Lineage holds the fields with which a running task submits a child.
type Lineage struct {
	Parent string `json:"parent,omitempty" doc:"The task or array element that submits this task, such as task-0000000042 or task-0000000042.7. It is stored only if the task belongs to the caller."`
	Depth  int    `json:"depth,omitempty" doc:"The parent's depth plus 1. Values over 16 count as 16."`
}

// Debouncing holds the fields that change what a unique key does with an unfinished task.
type Debouncing struct {
	Debounce  *Duration `json:"debounce,omitempty" doc:"With unique, replace the waiting task, and start this long after the last submit. A running task finishes first."`
	MaxDelay  Duration  `json:"max-delay,omitempty" doc:"With debounce, start at most this long after the first of the replaced submits."`
	Successor bool      `json:"successor,omitempty" doc:"With unique, queue one successor if the task with the key is running."`
}

// A TaskOrBatch is the body of [SubmitTasks]: one JSON object, or a list of them.
type TaskOrBatch []TaskRequest

// UnmarshalJSON implements [json.Unmarshaler].
func (b *TaskOrBatch) UnmarshalJSON(data []byte) error {
	if data[0] == '[' {
		*b = make(TaskOrBatch, 0, countItems(data)) // Growing the list would copy each large request several times.
		return json.Unmarshal(data, (*[]TaskRequest)(b))
	}
	*b = make(TaskOrBatch, 1)
	for name, value := range jsonfields.Members(data) {
		if strings.EqualFold(name, "values") { // Growing a list of millions would take several times its size.
			(*b)[0].Values = slices.Grow((*b)[0].Values, countItems(value))
		}
	}
	return json.Unmarshal(data, &(*b)[0])
}
