package task

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/rawjson"
)

// Spec describes a task: a command or handler to run, or a control request for the master. It is
// the data of the task's znode. Exactly one of Shell, Argv, Handler, Workflow and Control must be
// set.
//
//mw:record Spec: The data of /tasks/T. Exactly one of `shell`, `argv`, `handler`, `workflow` and `control` must be set.
type Spec struct {
	// Key is the idempotency key, which lets a client find the task after a lost reply. If the
	// caller does not set it, the client generates a new key for each submit.
	Key string `json:"key,omitempty"`

	// Unique lets the idempotency key be reused as soon as the task finishes. By default, the key stays in use until
	// the task leaves the history, and for at least 24 hours.
	Unique bool `json:"unique,omitempty"`

	// KeyFor lets the idempotency key be reused this long after the task finishes.
	KeyFor Duration `json:"key_for,omitzero"`

	// Debounce lets a submit with a unique key replace the waiting task, or follow the running task.
	Debounce *Debounce `json:"debounce,omitempty"`

	Shell   string          `json:"shell,omitempty"`   // a command line, which runs with the Interpreter
	Argv    []string        `json:"argv,omitempty"`    // run directly, without a shell
	Handler string          `json:"handler,omitempty"` // name of a Go function or program registered with the worker
	Payload json.RawMessage `json:"payload,omitempty"` // the handler's input

	Name    string            `json:"name,omitempty"`   // display name
	Env     map[string]string `json:"env,omitempty"`    // added to the task's environment
	Dir     string            `json:"dir,omitempty"`    // absolute working directory on the worker; default: a scratch directory
	Stdin   Stdin             `json:"stdin,omitempty"`  // the command's standard input, at most [MaxStdin]; default: /dev/null
	Timeout Duration          `json:"timeout,omitzero"` // time limit of one attempt; 0 means no timeout

	// Owner names the user whom the task belongs to: 1 to 64 letters, digits and "_.@-", not starting with "." or
	// "-". Hooks inherit it. Owners share a queue's slots fairly. Any client that can write to ZooKeeper can claim
	// any name, so Owner alone is no proof of identity.
	Owner string `json:"owner,omitempty"`

	// Labels holds free metadata, which filters and handlers can read: at most 32 entries, with 1 KiB of names and
	// values. A name has 1 to 63 letters, digits and "_.-/". Labels do not affect scheduling. Steps inherit them,
	// and so do hooks that have none.
	Labels map[string]string `json:"labels,omitempty"`

	// Webhook is a URL to which the master posts the task's final state.
	Webhook string `json:"webhook,omitempty"`

	// Parent names the task or array element that submitted this task, if any.
	Parent ID `json:"parent,omitempty"`

	// Ancestors lists the tasks and workflows above Parent or StepOf, so that a tree cancellation does not depend on
	// their records. A submit sets it to the 64 oldest, oldest first. The list holds numbers and ranges, as in "41,45-48".
	Ancestors IDList `json:"ancestors,omitempty"`

	// Depth is the number of the task's ancestors, at most [MaxDepth]. While any worker has lent slots, the master adds
	// it to Priority. Steps inherit it.
	Depth int `json:"depth,omitempty"`

	// Seal proves that Owner submitted the task. A master sets it for a task that arrives with a
	// token. Changing a field that affects the task's execution invalidates the seal.
	Seal string `json:"seal,omitempty"`

	// Secrets maps environment variables to the names of stored secrets. The worker reads the values
	// before each attempt, and masks them in the attempt's output, progress and error. A result must not contain them.
	// There can be 32 variables, which must not be in Env.
	Secrets map[string]string `json:"secrets,omitempty"`

	// EncryptedEnv holds environment variables that only workers can read. It is valid only for the
	// owner and the command with which it was submitted. Env and Secrets override its variables. It can be at most
	// [MaxEncryptedEnv].
	EncryptedEnv string `json:"encrypted_env,omitempty"`

	// Inputs refers to files, stdin and arguments in the cluster's blob store.
	Inputs *Inputs `json:"inputs,omitempty"`

	// Uploads records where the files of Inputs and a job script were on the submitter's machine, so that a repair can compare them.
	Uploads *Uploads `json:"uploads,omitempty"`

	// Interpreter is the shell that runs Shell with -c, as a program name or path. By default, the
	// worker uses bash if the line has bash syntax, and otherwise sh. For a task of a schedule, the default is SHELL
	// in Env.
	Interpreter string `json:"interpreter,omitempty"`

	// Image is the container image in which the command runs: a name such as "python:3.13", or the
	// absolute path of a .sif file on the worker. Default: no container.
	Image string `json:"image,omitempty"`

	// PathPrefix is a colon-separated list of directories that the worker puts before the
	// command's PATH. If it is set, an idempotency key ignores it and the "BASH_FUNC_"
	// variables in Env.
	PathPrefix string `json:"path_prefix,omitempty"`

	// DirID identifies the submitter's own directory at the path Dir. A worker that has another
	// directory at this path does not run the command. Seals and idempotency keys
	// ignore it.
	DirID string `json:"dir_id,omitempty"`

	// Priority ranges from -100 to 100, and tasks with higher values start first. To prevent
	// starvation, each day of waiting counts as one priority level.
	Priority int `json:"priority,omitempty"`

	// Queue names the task's queue. The task counts toward that queue's fair share, and runs only on workers that
	// serve the queue. Default: [DefaultQueue].
	Queue string `json:"queue,omitempty"`

	// On lists the labels and values that a worker must have to run the task. In addition to its
	// configured labels, every worker has the labels "arch" and "os", with Go's GOARCH and GOOS
	// values.
	On map[string]string `json:"on,omitempty"`

	// Constraint is a boolean expression over a worker's labels and name, such as
	// "(a100|h100)&!node=w3". A worker must satisfy both On and Constraint.
	Constraint string `json:"constraint,omitempty"`

	// Nodes is the number of workers that the task occupies together, each with Needs. The command
	// runs on the first worker. If Nodes is at least 1, the command can start processes on all of them
	// with srun. There can be 300 nodes, but an array can have only one.
	Nodes int `json:"nodes,omitempty"`

	// AttachKey makes the task interactive: the command starts when the holder of this public key
	// connects, and uses that connection instead of the task's stdin and output. It is an Ed25519 key in unpadded
	// base64url, and requires Nodes. The task prints a line of JSON with "addrs" and "key", to which the holder
	// connects with TLS.
	AttachKey string `json:"attach_key,omitempty"`

	// Exclusive makes the task run on an otherwise idle worker, which receives nothing else meanwhile.
	Exclusive bool `json:"exclusive,omitempty"`

	// Needs lists the resources that the task holds while it runs, on its worker or from a cluster-wide limit.
	// [CPUs] is a number of worker slots, and [Memory] a number of bytes. For [GPUs], the worker passes the assigned
	// device numbers to the command. A task that exceeds its [Memory] is killed if the worker enforces memory; see
	// [Registration].Enforces. Other resources are only counted.
	Needs Amounts `json:"needs,omitempty"`

	// MaxMemory lets the [Memory] in Needs double after each attempt that is killed for exceeding it, up
	// to this many bytes.
	MaxMemory int64 `json:"max_mem,omitempty"`

	// After lists the task's dependencies, which must finish before it starts. If a dependency
	// finishes without meeting its condition, this task ends as [StatusSkipped]. There can be [MaxAfter]
	// dependencies.
	After []After `json:"after,omitempty"`

	// AfterSchedules names schedules that a workflow depends on. Its steps start when the latest due time of each
	// schedule, at or before ScheduledAt or else the submit, has succeeded. If one of the schedules does not exist, the
	// workflow fails.
	AfterSchedules []string `json:"after_schedules,omitempty"`

	// WaitTimeout limits the wait for AfterSchedules, which begins when nothing else delays the workflow. At the limit,
	// the workflow ends as [StatusExpired].
	WaitTimeout Duration `json:"wait_timeout,omitzero"`

	// Behind lists further tasks that must finish first, in any state. They pass no results or files.
	// A queued run of a schedule lists the runs before its predecessor, and a singleton lists the
	// earlier singletons that After lacks. The list holds numbers and ranges, as in
	// "41,45-48".
	Behind IDList `json:"behind,omitempty"`

	// BehindOlder makes a singleton wait for all older singletons with its owner and name. A submit sets it
	// instead of listing a long backlog.
	BehindOlder bool `json:"behind_older,omitempty"`

	// OrderKey makes an owner's tasks with this key run one at a time, in submit order. A task that ends in a failure
	// blocks the later tasks until it is resubmitted or removed. The key has at most 200 bytes, without control
	// characters.
	OrderKey string `json:"order_key,omitempty"`

	// OrderContinue keeps a failure of this task from blocking the later tasks with its OrderKey.
	OrderContinue bool `json:"order_continue,omitempty"`

	// Held makes the task wait until it is released. The task's znode "held" overrides it.
	Held bool `json:"held,omitempty"`

	// HeldWith is the ID of the workflow or [ControlStart] request that starts this task's group.
	HeldWith ID `json:"held_with,omitempty"`

	Control string `json:"control,omitempty"` // a request for the master: [ControlCancel], [ControlHold], [ControlRelease] or [ControlStart]
	Task    ID     `json:"task,omitempty"`    // the target of the request; a bulk request has its targets in Payload

	// Retries is the number of additional attempts after a failure or timeout, at most [MaxRetries]; the default is 0.
	// Attempts that exit with [ExitAgain] or lose their worker do not count.
	Retries int `json:"retries,omitempty"`

	// Backoff sets the delay before each retry.
	Backoff Backoff `json:"backoff,omitzero"`

	// RetryOn, if set, lists the only exit codes that are retried. They have the form "75" or "130-140". The signal n
	// counts as 128+n, and a timeout as 124.
	RetryOn ExitCodes `json:"retry_on,omitempty"`

	// FailOn lists the exit codes that are never retried, in the same form as RetryOn.
	FailOn ExitCodes `json:"fail_on,omitempty"`

	// At is the task's earliest start time, on the ZooKeeper server's clock. By default, the task can start
	// immediately.
	At time.Time `json:"at,omitzero"`

	// Delay is an alternative to At. It is measured from the task's creation.
	Delay Duration `json:"delay,omitzero"`

	// Expire sets a deadline on the ZooKeeper server's clock. It is measured from the task's
	// creation or, if At or Delay is set, from the task's earliest start time. At the deadline, a
	// waiting or running task ends as [StatusExpired]. Default: no deadline.
	Expire Duration `json:"expire,omitzero"`

	// AtMostOnce prevents the task from running again once its command may have started. If the
	// attempt is lost or interrupted, the task ends as [StatusLost]. It cannot be combined with
	// Retries.
	AtMostOnce bool `json:"at_most_once,omitempty"`

	// Grace is the time between SIGTERM and SIGKILL when the command is stopped, at most one hour. Background
	// jobs may outlast the command by the same time. Default: the worker's setting.
	Grace Duration `json:"grace,omitzero"`

	// LostAfter is the disconnection tolerance: how long the command may keep running after its worker has lost its
	// session, at most 30 days. 0 selects the default of the task's queue, or 5 minutes for a Slurm job.
	LostAfter Duration `json:"lost_after,omitzero"`

	// Signal, if set, is sent to the command before it reaches Timeout or Expire.
	Signal *Signal `json:"signal,omitempty"`

	// Array, if set, makes the task a job array that runs once per element.
	Array *Array `json:"array,omitempty"`

	// Workflow, if set, makes the task a workflow.
	Workflow *Workflow `json:"workflow,omitempty"`

	// StepOf is the workflow's ID, in a workflow's steps and their retries.
	StepOf ID `json:"step_of,omitempty"`

	// Step is the step's name, if StepOf is set.
	Step string `json:"step,omitempty"`

	// Version is 2 in a workflow of version 2, and in its steps and hooks. Nothing then interprets the text of the
	// command: it has no placeholders, and Shell runs in bash with -eo pipefail. If is strictly typed. Only a successful
	// task or element passes on its result, and only its Outputs as files.
	Version int `json:"version,omitempty"`

	// RunWith replaces bash in version 2. It is a program and its arguments, which the path of a file with the
	// text of Shell follows. A worker adds -e to a Bourne-style shell, and pipefail if the shell has it.
	RunWith []string `json:"run_with,omitempty"`

	// Outputs lists the patterns of the files that a command keeps after a success. The attempt fails if a pattern
	// matches nothing. Without patterns, a step of version 2 keeps no files, and any other command keeps all files.
	Outputs []string `json:"outputs,omitempty"`

	// ItemFormat is the format of the result over which a step of version 2 fans out: "lines", "json" or "jsonl".
	// Without it, the result must be lines, and not one JSON array.
	ItemFormat string `json:"item_format,omitempty"`

	// ResultRequired fails a command that succeeds without creating $MW_RESULT. In version 2, it is set for the
	// source of a fan-out.
	ResultRequired bool `json:"result_required,omitempty"`

	// ItemIn lists the places of an array of version 2 in which $(mw.item) and $(mw.item.NAME) stand for the item:
	// "run.N" in Argv, "run" for Payload, "env.NAME", "outputs.N", "dir" and "stdin". Element paths always count.
	// In such a place, each $$ directly before "(mw." stands for one $.
	ItemIn []string `json:"item_in,omitempty"`

	// Undoes names the dependencies whose work a finally step of version 2 reverses. The step is skipped unless one of
	// them has succeeded, and IfMet records that check.
	Undoes []string `json:"undoes,omitempty"`

	// OptionalSecrets lists the variables in Secrets that stay unset if their secret does not exist, in version 2.
	OptionalSecrets []string `json:"optional_secrets,omitempty"`

	// DelayAfter is the time between the end of the dependencies and the start of a step of version 2. The master
	// sets At when the dependencies are met.
	DelayAfter Duration `json:"delay_after,omitzero"`

	// WorkflowTimeout limits a workflow's run time, which begins when its steps may start. At the limit, the
	// steps are cancelled and the workflow ends as [StatusExpired].
	WorkflowTimeout Duration `json:"workflow_timeout,omitzero"`

	// If is a step's condition, which the master evaluates when the dependencies are met. If it is false, the step is
	// skipped, with its own ID in [Attempt].SkippedFor. For a doubtful comparison, the master also creates the task's
	// znode "warning".
	If string `json:"if,omitempty"`

	// IfMet is set by the master when the step's condition is true.
	IfMet bool `json:"if_met,omitempty"`

	// SkipOn lists the exit codes with which a step skips itself, as if its condition were false.
	SkipOn ExitCodes `json:"skip_on,omitempty"`

	// AllowFailure makes a step's failure count as a success for its dependents and its workflow.
	AllowFailure bool `json:"allow_failure,omitempty"`

	// Finally exempts a step from the cancellation and the timeout of a workflow that has started. The client adds
	// its dependencies on the other steps.
	Finally bool `json:"finally,omitempty"`

	// Teardown records what a finally step was given explicitly.
	Teardown *Teardown `json:"teardown,omitempty"`

	// Overrides records the settings of a workflow that did not come from its file.
	Overrides *Overrides `json:"overrides,omitempty"`

	// EachJobs becomes [Array].Together in a fan-out.
	EachJobs int `json:"each_jobs,omitempty"`

	// EachMaxFails becomes [Array].MaxFails in a fan-out.
	EachMaxFails int `json:"each_max_fails,omitempty"`

	// Schedule names the schedule that submitted this task, if any.
	Schedule string `json:"schedule,omitempty"`

	// ScheduledAt is the time for which the run was scheduled. Steps, hooks and retries inherit it. Any other workflow
	// of version 2 gets its parent's time, or else the time of its submit.
	ScheduledAt time.Time `json:"scheduled_at,omitzero"`

	// RetryOf is the ID of the original task if this task is a resubmission. It is empty if the task repeats only some
	// of an array's unsuccessful elements.
	RetryOf ID `json:"retry_of,omitempty"`

	// RetryRoot is the ID of the task with which the series of resubmissions began. Every resubmission has it.
	RetryRoot ID `json:"retry_root,omitempty"`

	// RetryPartial is set if the resubmission omits elements of the first run that had not succeeded in
	// any run. The success of such a task proves nothing about the first run.
	RetryPartial bool `json:"retry_partial,omitempty"`

	// RetryRemaining is set if none of the resubmitted elements had succeeded in any run. Once the first
	// run has succeeded, the failure of such a task is irrelevant. A later resubmission without RetryPartial
	// replaces it.
	RetryRemaining bool `json:"retry_remaining,omitempty"`

	// RetryFresh is set if the resubmission of an array has new items or inputs. Its elements are never
	// merged with the elements of earlier runs. It determines the state of an unsuccessful earlier run.
	RetryFresh bool `json:"retry_fresh,omitempty"`

	// Restores is set if a resume runs a step of version 2 only because a finally step has undone it. The successful
	// dependents of the step stay valid, even if this run of the step fails.
	Restores bool `json:"restores,omitempty"`

	// Journal is the ID of the task whose stored steps and messages this task continues. "mw resume" sets it.
	Journal ID `json:"journal,omitempty"`

	// Singleton makes the task wait for its owner's unfinished singletons with the same name, as with Slurm's
	// --dependency=singleton. To wait for other tasks with that name, list them in After. A retry of the task
	// waits for both kinds.
	Singleton bool `json:"singleton,omitempty"`

	// OnSuccess is a hook: a task that is submitted atomically when this task succeeds.
	OnSuccess *Spec `json:"on_success,omitempty"`

	// OnFailure is the hook that is submitted when this task fails.
	OnFailure *Spec `json:"on_failure,omitempty"`

	// HookOf is set in a hook's own spec. It is the ID of the task that triggered the hook.
	HookOf ID `json:"hook_of,omitempty"`

	// Edited is set if the task was changed after its submit.
	Edited *Edited `json:"edited,omitempty"`

	// Requires lists the capabilities needed to run the task correctly. A master or worker that lacks one of them
	// rejects the task with an explanation.
	Requires []string `json:"requires,omitempty"`
}

// MaxDepth is the maximum [Spec].Depth.
const MaxDepth = 16

// MaxGrace is the maximum [Spec].Grace. The limit exists because a stopping worker waits for the
// grace periods of its tasks.
const MaxGrace = time.Hour

// MaxLostAfter is the longest disconnection tolerance.
const MaxLostAfter = 30 * 24 * time.Hour

// ParseSpec parses the data of a task's znode. Data that is not a JSON object becomes the Shell
// command, so that tasks can be typed into a ZooKeeper client. ParseSpec returns an error if a JSON
// field has the wrong type.
func ParseSpec(data []byte) (Spec, error) {
	if !beginsObject(data) {
		return Spec{Shell: string(data)}, nil
	}
	var s Spec
	if scanFields(data, s.scan) {
		return s, nil
	}
	return unmarshalSpec(data)
}

var payloadPath = rawjson.Path{"payload"}

func unmarshalSpec(data []byte) (s Spec, err error) {
	rest, payloads := rawjson.Detach(data, payloadPath)
	err = json.Unmarshal(rest, &s)
	if _, ok := errors.AsType[*json.SyntaxError](err); ok && !json.Valid(data) { // a shell command that starts with a brace
		return Spec{Shell: string(data)}, nil
	}
	if err != nil {
		return Spec{}, fmt.Errorf("task: read spec: %w", err)
	}
	if payloads != nil {
		s.Payload = bytes.Clone(payloads.Restore(s.Payload))
	}
	return s, nil
}

// scan decodes one field for scanFields. It supports only the most common fields.
func (s *Spec) scan(name, value []byte) bool {
	switch string(name) {
	case "key":
		return scanString(value, &s.Key)
	case "shell":
		return scanString(value, &s.Shell)
	case "argv":
		return scanStrings(value, &s.Argv)
	case "handler":
		return scanString(value, &s.Handler)
	case "payload":
		s.Payload = bytes.Clone(value)
		return true
	case "name":
		return scanString(value, &s.Name)
	case "owner":
		return scanString(value, &s.Owner)
	case "seal":
		return scanString(value, &s.Seal)
	case "dir":
		return scanString(value, &s.Dir)
	case "dir_id":
		return scanString(value, &s.DirID)
	case "priority":
		return scanNumber(value, &s.Priority)
	case "queue":
		return scanString(value, &s.Queue)
	case "control":
		return scanString(value, &s.Control)
	case "task":
		return scanString(value, &s.Task)
	case "after":
		return scanAfter(value, &s.After)
	case "held_with":
		return scanString(value, &s.HeldWith)
	case "step_of":
		return scanString(value, &s.StepOf)
	case "step":
		return scanString(value, &s.Step)
	case "retries":
		return scanNumber(value, &s.Retries)
	case "requires":
		return scanStrings(value, &s.Requires)
	}
	return false
}

// Encode returns the spec as a JSON object for [ParseSpec]. The spec must be valid; see
// [Spec.Validate].
func (s Spec) Encode() []byte {
	if payload, ok := rawjson.Compact(s.Payload); ok {
		s.Payload = payload
	} else if len(s.Payload) > 0 {
		s.Payload = encodeJSON(string(s.Payload))
	}
	if !s.isSimple() {
		return s.marshal()
	}
	// Avoid encoding/json for simple specs. Its first use on Spec spends 0.2 ms on reflection,
	// which every short-lived mw process would pay.
	o := objectWriter{append(make([]byte, 0, initialRecordSize+len(s.Payload)), '{')}
	o.text("key", s.Key)
	o.text("shell", s.Shell)
	o.texts("argv", s.Argv)
	o.text("handler", s.Handler)
	if len(s.Payload) > 0 {
		o.raw("payload", s.Payload)
	}
	o.text("name", s.Name)
	o.text("owner", s.Owner)
	o.text("seal", s.Seal)
	return o.end()
}

// marshal encodes a spec whose payload is compact JSON.
func (s Spec) marshal() []byte {
	payload := s.Payload
	if len(payload) < rawjson.MinSize {
		return encodeJSON(s)
	}
	s.Payload = rawjson.Placeholder
	return rawjson.Fill(encodeJSON(s), payloadPath, payload)
}

// Validate returns an error if the spec is invalid.
func (s Spec) Validate() error {
	set := 0
	for _, is := range []bool{strings.TrimSpace(s.Shell) != "", len(s.Argv) > 0, s.Handler != "", s.Workflow != nil, s.Control != ""} {
		if is {
			set++
		}
	}
	switch {
	case set == 0:
		return errors.New("task: spec: empty command")
	case set > 1:
		return errors.New("task: spec: more than one of shell, argv, handler, workflow and control is set")
	case len(s.Argv) > 0 && s.Argv[0] == "":
		return errors.New("task: spec: the program name in argv is empty")
	case strings.Contains(string(s.Task), "/"):
		return fmt.Errorf("task: spec: %.40q is not a task ID", s.Task)
	case s.KeyFor < 0:
		return errors.New("task: spec: key_for is negative")
	case s.Grace < 0 || time.Duration(s.Grace) > MaxGrace:
		return fmt.Errorf("task: spec: grace is %s, must be from 0 to %s", time.Duration(s.Grace), MaxGrace)
	case s.LostAfter < 0 || time.Duration(s.LostAfter) > MaxLostAfter:
		return fmt.Errorf("task: spec: lost_after is %s, must be from 0 to %s", time.Duration(s.LostAfter), MaxLostAfter)
	case s.AtMostOnce && s.Retries > 0:
		return errors.New("task: spec: an at-most-once task cannot have retries")
	case s.Expire < 0:
		return errors.New("task: spec: expire is negative")
	case s.Timeout < 0:
		return errors.New("task: spec: timeout is negative")
	case s.Priority != s.Urgency():
		return fmt.Errorf("task: spec: priority is %d, must be from %d to %d", s.Priority, -MaxPriority, MaxPriority)
	case s.Dir != "" && !path.IsAbs(s.Dir):
		return fmt.Errorf("task: spec: dir %.40q is relative: it is a path on the worker's machine and must begin with /", s.Dir)
	case len(s.Payload) > 0 && !rawjson.Valid(s.Payload):
		return errors.New("task: spec: payload is not JSON")
	case len(s.Stdin) > MaxStdin:
		return fmt.Errorf("task: spec: stdin has %d bytes, but at most %d are allowed", len(s.Stdin), MaxStdin)
	case len(s.Stdin) > 0 && len(s.Argv) == 0 && s.Shell == "":
		return errors.New("task: spec: stdin is only allowed for commands")
	}
	if s.Queue != "" {
		if err := CheckQueue(s.Queue); err != nil {
			return fmt.Errorf("task: spec: %w", err)
		}
	}
	if err := cmp.Or(s.validateOwner(), s.validateLabels(), s.validateWebhook(), s.validateInputs(), s.validateInterpreter(), s.validateImage(), s.validateNodes(), s.validateGPUShare(), s.validateEnv(), s.validateSecrets(), s.validateSignal(), s.validateAfter(), s.validateAfterSchedules(), s.validateHeldWith(), s.validateRequires(), s.validateRetries(), s.validateHooks(), s.validateNeeds(), s.validateStart(), s.validateArray(), s.validateWorkflow(), s.validateStepRules(), s.validateVersion(), s.validateMaxMemory(), s.validateDebounce(), s.validateOrderKey()); err != nil {
		return err
	}
	return s.validateText()
}

// Again returns a spec that resubmits the task with the given ID, to run immediately. It clears the
// idempotency key, which belongs to the original task.
func (s Spec) Again(id ID) Spec {
	s.clearFirstRun()
	s.RetryOf, s.RetryRoot = id, cmp.Or(s.RetryRoot, s.RetryOf, id)
	if s.Edited != nil {
		s.Edited = &Edited{Digest: s.Edited.Digest}
	}
	return s
}

// MaxPriority is the highest [Spec.Priority]. The lowest is -MaxPriority.
const MaxPriority = 100

// Urgency returns Priority clamped to the range from -MaxPriority to MaxPriority. Hand-written
// specs may be out of range.
func (s Spec) Urgency() int { return min(max(s.Priority, -MaxPriority), MaxPriority) }

// KeyFree returns the time at which the idempotency key can be reused, given the time at which the
// task ended. ok is false if the key stays in use until the task leaves the history.
func (s Spec) KeyFree(ended time.Time) (at time.Time, ok bool) {
	return ended.Add(time.Duration(s.KeyFor)), s.Unique || s.KeyFor != 0
}

func (s *Spec) validateEnv() error {
	for _, name := range sortedNames(s.Env) {
		if name == "" || strings.Contains(name, "=") {
			return fmt.Errorf("task: spec: %q is not a valid environment variable name", name)
		}
	}
	return nil
}

func checkTexts(texts []string) (err error) {
	for _, text := range texts {
		err = cmp.Or(err, checkText(text))
	}
	return err
}

func checkTextPairs(pairs map[string]string) (err error) {
	for name, value := range pairs {
		err = cmp.Or(err, checkText(name), checkText(value))
	}
	return err
}

// checkText rejects NUL bytes, which a command line cannot contain, and invalid UTF-8, which JSON
// encoding would silently replace.
func checkText(text string) error {
	if text == "" { // most fields are empty, and this part is inlined
		return nil
	}
	return checkCharacters(text)
}

func checkCharacters(text string) error {
	if strings.ContainsRune(text, 0) {
		return fmt.Errorf("task: spec: %.40q has a NUL byte", text)
	}
	if !utf8.ValidString(text) {
		return fmt.Errorf("task: spec: %.40q is not UTF-8", text)
	}
	return nil
}

// Starts returns the task's earliest start time, given its creation time on the ZooKeeper server's
// clock.
func (s Spec) Starts(created time.Time) time.Time {
	at := created.Add(time.Duration(s.Delay))
	if !s.At.Before(at) {
		at = s.At
	}
	switch deadline := s.Debounce.Deadline(created); {
	case deadline.IsZero() || at.Before(deadline):
		return at
	case deadline.After(created):
		return deadline
	}
	return created
}

// Expires returns the time at which the task ends as [StatusExpired], given its creation time. It
// returns the zero time if the task never expires, or if its start time is not known yet.
func (s Spec) Expires(created time.Time) time.Time {
	if s.Expire <= 0 || s.AwaitsDelay() {
		return time.Time{}
	}
	return s.Starts(created).Add(time.Duration(s.Expire))
}

func (s *Spec) validateStart() error {
	switch {
	case s.Delay < 0:
		return errors.New("task: spec: delay is negative")
	case s.Delay > 0 && !s.At.IsZero():
		return errors.New(`task: spec: set either "at" or "delay", not both`)
	case s.At.Year() < 0 || s.At.Year() > 9999: // encoding/json cannot encode other years
		return errors.New(`task: spec: the year of the start time ("at") must be from 0 to 9999`)
	}
	if _, offset := s.At.Zone(); max(offset, -offset) >= 24*60*60 { // nor other offsets
		return errors.New(`task: spec: the UTC offset of the start time ("at") must be less than 24 hours`)
	}
	return nil
}

// MaxStdin is the maximum size of [Spec].Stdin, in bytes. Even in base64, this much input fits into
// one ZooKeeper request.
const MaxStdin = 256 << 10

// Stdin is a command's standard input. In JSON it is a string or {"base64": "…"}, whichever is
// shorter.
type Stdin []byte

// MarshalJSON encodes the input as a string or a base64 object, whichever is shorter.
func (in Stdin) MarshalJSON() ([]byte, error) {
	text, err := Tail(in).MarshalJSON()
	if binary := encodeBinary(in); err == nil && len(binary) < len(text) {
		return binary, nil
	}
	return text, err
}

// UnmarshalJSON accepts a string or a base64 object.
func (in *Stdin) UnmarshalJSON(data []byte) error { return (*Tail)(in).UnmarshalJSON(data) }

// Control requests that a client can put in [Spec].Control. Each applies to the task in
// [Spec].Task.
const (
	ControlCancel  = "cancel"  // cancel the task
	ControlHold    = "hold"    // stop assigning the task; a running attempt continues
	ControlRelease = "release" // undo a hold

	// ControlCancelUnlessRunning cancels the task, unless a worker has it or one of its elements. The request must
	// require the capability of the same name.
	ControlCancelUnlessRunning = "cancel_unless_running"
)

// The errors of the attempt with which a master refuses [ControlCancelUnlessRunning].
const (
	RefusalRunning  = "the task is running"
	RefusalWorkflow = "a workflow cannot be cancelled with unless_running; cancel its steps, or omit the option"
)

// Values of the znode at [HeldPath], which overrides [Spec].Held.
const (
	heldYes = "yes"
	heldNo  = "no"
)

// HeldData returns the data to write to a task's [HeldPath].
func HeldData(held bool) []byte {
	if held {
		return []byte(heldYes)
	}
	return []byte(heldNo)
}

// ParseHeld parses the data of a task's [HeldPath]. Any value other than "no" means that the task
// is held.
func ParseHeld(data []byte) bool { return strings.TrimSpace(string(data)) != heldNo }
