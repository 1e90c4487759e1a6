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
)

// Spec is the data of a task's znode: what to run, or what the master is asked to do.
// Exactly one of Shell, Argv, Handler and Control is set.
type Spec struct {
	// Key finds the task again after a lost reply. Unless the caller gives one, the
	// client makes a new one for each submit.
	Key string `json:"key,omitempty"`

	// Unique: the key is free again when the task has ended, and with KeyFor that long after
	// it. Without either it is free when the history forgets the task.
	Unique bool     `json:"unique,omitempty"`
	KeyFor Duration `json:"key_for,omitzero"`

	Shell   string          `json:"shell,omitempty"`   // run as sh -c Shell
	Argv    []string        `json:"argv,omitempty"`    // run as it is
	Handler string          `json:"handler,omitempty"` // run by the worker's handler of that name, a Go function or a program
	Payload json.RawMessage `json:"payload,omitempty"` // for the handler

	Name    string            `json:"name,omitempty"`   // for people
	Env     map[string]string `json:"env,omitempty"`    // added to the task's environment
	Dir     string            `json:"dir,omitempty"`    // working directory; empty: one of its own
	Stdin   Stdin             `json:"stdin,omitempty"`  // what the command reads; empty: /dev/null
	Timeout Duration          `json:"timeout,omitzero"` // of one attempt, in seconds; 0: none

	// Priority is from -100 to 100; what is urgent has a higher one and goes first. One level
	// counts like a day of waiting, so that nothing waits for ever. Masters of earlier
	// versions know only age.
	Priority int `json:"priority,omitempty"`

	// Queue is whose share of the workers the task uses; only workers that serve the queue run
	// it. See [CheckQueue]. Empty: [DefaultQueue].
	Queue string `json:"queue,omitempty"`

	// On are labels that the worker must have, with their values. Workers have "arch" and "os",
	// as Go names them, and what they are given.
	On map[string]string `json:"on,omitempty"`

	// Needs is what the task has for itself of what its worker offers, such as [Memory] or a
	// license. With [CPUs] it takes so many slots; of [GPUs] it is told which are its own; if it uses
	// more [Memory] it is killed, where the worker [Registration].Enforces that. The rest is counted.
	Needs Amounts `json:"needs,omitempty"`

	// After are tasks that have to end before this one starts. If one ends in another way than
	// it says there, this one ends as [StatusSkipped].
	After []After `json:"after,omitempty"`

	// Held: the task waits until somebody releases it; see [ParseHeld].
	Held bool `json:"held,omitempty"`

	// HeldWith is the request to start this task and others together, see [ControlStart].
	HeldWith ID `json:"held_with,omitempty"`

	Control string `json:"control,omitempty"` // what the master is to do, such as [ControlCancel]
	Task    ID     `json:"task,omitempty"`    // to which task

	// Retries is how many more attempts a task has after it failed or timed out, Backoff how
	// long it waits before each. If RetryOn is given, only those exit codes are worth another
	// attempt; those in FailOn never are. Attempts that end with [ExitAgain], or with their
	// worker, are not charged: they do not count. Default: none.
	Retries int       `json:"retries,omitempty"`
	Backoff Backoff   `json:"backoff,omitzero"`
	RetryOn ExitCodes `json:"retry_on,omitempty"`
	FailOn  ExitCodes `json:"fail_on,omitempty"`

	// At is the time before which the task does not start; Delay is the same as a time after
	// its creation. Both are by the service's clock. Default: at once.
	At    time.Time `json:"at,omitzero"`
	Delay Duration  `json:"delay,omitzero"`

	// Expire is how long after its creation, or after At or Delay, the task ends as
	// [StatusExpired], by the service's clock, whether it runs, waits or was never started.
	// Default: never.
	Expire Duration `json:"expire,omitzero"`

	// AtMostOnce: once its command may have begun, the task does not run again. If it is lost
	// or interrupted then, it ends as [StatusLost]. It has no Retries.
	AtMostOnce bool `json:"at_most_once,omitempty"`

	// Grace is the time between SIGTERM and SIGKILL for a command that is to end, at most
	// [MaxGrace]. Default: that of the worker.
	Grace Duration `json:"grace,omitzero"`

	// Array: the task runs once for each element.
	Array *Array `json:"array,omitempty"`

	// Schedule is the one that the task was made for.
	Schedule string `json:"schedule,omitempty"`

	// RetryOf is the task that this one repeats.
	RetryOf ID `json:"retry_of,omitempty"`

	// OnSuccess and OnFailure are hooks: tasks that are submitted by the transaction that ends
	// this one. See [Spec.Hook]. HookOf is the task whose end has submitted this one.
	OnSuccess *Spec `json:"on_success,omitempty"`
	OnFailure *Spec `json:"on_failure,omitempty"`
	HookOf    ID    `json:"hook_of,omitempty"`

	// Requires names what a reader must understand to run the task as it is meant; see
	// [Words]. A reader that does not know one of the words refuses the task and says why.
	Requires []string `json:"requires,omitempty"`
}

// MaxGrace is the longest [Spec].Grace: a worker that is told to stop waits for as long.
const MaxGrace = time.Hour

// ParseSpec reads the data of a task's znode. A JSON object is a spec; any other text
// becomes Shell, so that people can type a task. It returns an error for a JSON object
// whose fields have the wrong types.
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

func unmarshalSpec(data []byte) (s Spec, err error) {
	err = json.Unmarshal(data, &s)
	if _, ok := errors.AsType[*json.SyntaxError](err); ok && !json.Valid(data) { // a command that begins with a brace
		return Spec{Shell: string(data)}, nil
	}
	if err != nil {
		return Spec{}, fmt.Errorf("task: read spec: %w", err)
	}
	return s, nil
}

// scan takes the fields that most specs have.
func (s *Spec) scan(name, value []byte) bool {
	switch string(name) {
	case "key":
		return scanText(value, &s.Key)
	case "shell":
		return scanText(value, &s.Shell)
	case "argv":
		return scanTexts(value, &s.Argv)
	case "handler":
		return scanText(value, &s.Handler)
	case "payload":
		s.Payload = bytes.Clone(value)
		return true
	case "name":
		return scanText(value, &s.Name)
	case "dir":
		return scanText(value, &s.Dir)
	case "priority":
		return scanNumber(value, &s.Priority)
	case "queue":
		return scanText(value, &s.Queue)
	case "control":
		return scanText(value, &s.Control)
	case "task":
		return scanText(value, &s.Task)
	case "retries":
		return scanNumber(value, &s.Retries)
	}
	return false
}

// Encode returns the spec as a JSON object for [ParseSpec]. The spec must be valid, see
// [Spec.Validate].
func (s Spec) Encode() []byte {
	if len(s.Payload) > 0 && !json.Valid(s.Payload) {
		s.Payload = encodeJSON(string(s.Payload))
	}
	if !s.isPlain() {
		return encodeJSON(s)
	}
	// Package json takes 0.2 ms to find out how a whole Spec is encoded, which each short command would wait for.
	var o object
	o.text("key", s.Key)
	o.text("shell", s.Shell)
	o.texts("argv", s.Argv)
	o.text("handler", s.Handler)
	o.compact("payload", s.Payload)
	o.text("name", s.Name)
	return o.end()
}

// isPlain reports whether the spec has no more than most have: a key, what to run, and a name.
func (s *Spec) isPlain() bool {
	return !s.Unique && s.KeyFor == 0 && s.Env == nil && s.Dir == "" && s.Stdin == nil && s.Timeout == 0 && s.Priority == 0 &&
		s.Queue == "" && s.On == nil && s.Needs == nil && s.After == nil && !s.Held && s.HeldWith == "" && s.Control == "" &&
		s.Task == "" && s.Retries == 0 && s.Backoff == Backoff{} && s.RetryOn == nil && s.FailOn == nil && s.At.IsZero() &&
		s.Delay == 0 && s.Expire == 0 && !s.AtMostOnce && s.Grace == 0 && s.Array == nil && s.Schedule == "" && s.RetryOf == "" &&
		s.OnSuccess == nil && s.OnFailure == nil && s.HookOf == "" && s.Requires == nil
}

// Validate says why the spec cannot be run, or nil.
func (s Spec) Validate() error {
	set := 0
	for _, is := range []bool{strings.TrimSpace(s.Shell) != "", len(s.Argv) > 0, s.Handler != "", s.Control != ""} {
		if is {
			set++
		}
	}
	switch {
	case set == 0:
		return errors.New("task: spec: empty command")
	case set > 1:
		return errors.New("task: spec: more than one of shell, argv, handler and control")
	case len(s.Argv) > 0 && s.Argv[0] == "":
		return errors.New("task: spec: argv begins with an empty word")
	case strings.Contains(string(s.Task), "/"):
		return fmt.Errorf("task: spec: %.40q is no task", s.Task)
	case s.KeyFor < 0:
		return errors.New("task: spec: key_for is negative")
	case s.Grace < 0 || time.Duration(s.Grace) > MaxGrace:
		return fmt.Errorf("task: spec: grace is %s, must be from 0 to %s", time.Duration(s.Grace), MaxGrace)
	case s.AtMostOnce && s.Retries > 0:
		return errors.New("task: spec: what runs at most once has no retries")
	case s.Expire < 0:
		return errors.New("task: spec: expire is negative")
	case s.Timeout < 0:
		return errors.New("task: spec: timeout is negative")
	case s.Priority != s.Urgency():
		return fmt.Errorf("task: spec: priority is %d, must be from %d to %d", s.Priority, -MaxPriority, MaxPriority)
	case s.Dir != "" && !path.IsAbs(s.Dir):
		return fmt.Errorf("task: spec: dir %.40q is relative: it is on the worker's machine, and has to begin with /", s.Dir)
	case len(s.Payload) > 0 && !json.Valid(s.Payload):
		return errors.New("task: spec: payload is not JSON")
	case len(s.Stdin) > MaxStdin:
		return fmt.Errorf("task: spec: stdin has %d bytes, at most %d", len(s.Stdin), MaxStdin)
	case len(s.Stdin) > 0 && len(s.Argv) == 0 && s.Shell == "":
		return errors.New("task: spec: stdin is for commands")
	}
	if s.Queue != "" {
		if err := CheckQueue(s.Queue); err != nil {
			return fmt.Errorf("task: spec: %w", err)
		}
	}
	if err := cmp.Or(s.validateEnv(), s.validateAfter(), s.validateHeldWith(), s.validateRequires(), s.validateRetries(), s.validateHooks(), s.validateNeeds(), s.validateStart(), s.validateArray()); err != nil {
		return err
	}
	return s.validateText()
}

// Again returns the spec that repeats the task with that ID now: without its key, which stands for that task.
func (s Spec) Again(id ID) Spec {
	s.Key, s.Unique, s.KeyFor, s.RetryOf = "", false, 0, id
	s.Held, s.HeldWith, s.At, s.Delay = false, "", time.Time{}, 0 // who repeats it wants it to run
	return s
}

// MaxPriority is the highest [Spec.Priority]; the lowest is its negative.
const MaxPriority = 100

// Urgency returns the priority as it counts: of one beyond the bounds, which somebody wrote by
// hand, the nearest that there is.
func (s Spec) Urgency() int { return min(max(s.Priority, -MaxPriority), MaxPriority) }

// KeyFree returns when the key of a task that ended then can be given to another one. It is
// not ok if that is when the history forgets the task.
func (s Spec) KeyFree(ended time.Time) (at time.Time, ok bool) {
	return ended.Add(time.Duration(s.KeyFor)), s.Unique || s.KeyFor != 0
}

func (s Spec) validateEnv() error {
	for _, name := range sortedNames(s.Env) {
		if name == "" || strings.Contains(name, "=") {
			return fmt.Errorf("task: spec: %q is no name for an environment variable", name)
		}
	}
	return nil
}

// validateText refuses what [checkText] does.
func (s Spec) validateText() error {
	for _, texts := range [...][]string{{s.Key, s.Shell, s.Handler, s.Name, s.Dir, s.Control, string(s.Task), s.Schedule}, s.Argv, s.Requires} {
		for _, text := range texts {
			if err := checkText(text); err != nil {
				return err
			}
		}
	}
	for _, pairs := range [...]map[string]string{s.Env, s.On} {
		for name, value := range pairs {
			if err := cmp.Or(checkText(name), checkText(value)); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkText refuses NUL, which no command line can contain, and bytes that are not UTF-8, which
// JSON would silently change.
func checkText(text string) error {
	if strings.ContainsRune(text, 0) {
		return fmt.Errorf("task: spec: %.40q has a NUL byte", text)
	}
	if !utf8.ValidString(text) {
		return fmt.Errorf("task: spec: %.40q is not UTF-8", text)
	}
	return nil
}
