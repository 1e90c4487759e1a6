package task

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Attempt records one run of a task on one worker. It is the data of an attempt znode.
//
//mw:record Attempt: The data of /tasks/T/attempt-<n>. Only `outcome` is required.
type Attempt struct {
	Worker string `json:"worker,omitempty"` // the worker's instance name

	// Addr is the HTTP address that serves the full output. A successful attempt that has neither Addr nor Store
	// produced no output and no files.
	Addr string `json:"addr,omitempty"`

	// Store identifies the directory that holds the output. Every worker that uses this directory serves it.
	Store string `json:"store,omitempty"`

	// Started is the start time on the worker's clock, only for display. If the worker died, the master writes it, and
	// it may be the time of the assignment.
	Started time.Time `json:"started,omitzero"`

	// Ended is the end time on the worker's clock, only for display. If the worker died, the master writes it.
	Ended time.Time `json:"ended,omitzero"`

	Outcome     Outcome `json:"outcome"`                // how this attempt ended; the task may have further attempts
	Exit        int     `json:"exit"`                   // exit status, or 128+n for signal n
	Signal      string  `json:"signal,omitempty"`       // the signal that killed the command
	Error       string  `json:"error,omitempty"`        // why the task could not be run, or was rejected
	Stdout      Tail    `json:"stdout,omitempty"`       // the end of the standard output; with Stderr, at most 16 KiB
	Stderr      Tail    `json:"stderr,omitempty"`       // the end of the standard error
	StdoutBytes int64   `json:"stdout_bytes,omitempty"` // the size of the full standard output
	StderrBytes int64   `json:"stderr_bytes,omitempty"` // the size of the full standard error

	// Result holds the handler's return value, or what the command wrote to the file $MW_RESULT, up to [MaxResult].
	// Dependent tasks receive it.
	Result Tail `json:"result,omitempty"`

	// ResultBytes is the result's size, if the result is only in the blob store or the history has dropped it.
	ResultBytes int `json:"result_bytes,omitempty"`

	// ResultMasked is true if 1.6.0 or an older release replaced the value of a secret in the result. Readers reject
	// such a result.
	ResultMasked bool `json:"result_masked,omitempty"`

	// NoResult is true if a command has succeeded without creating $MW_RESULT, so a fan-out over it fails. The records
	// of array elements, and of 1.6.0 and older releases, omit it.
	NoResult bool `json:"no_result,omitempty"`

	// CPUMillis is the user and system time of the command and its descendants, in milliseconds.
	CPUMillis int64 `json:"cpu_ms,omitempty"`

	// PeakMemory is the peak resident memory of the command and its descendants, in bytes. It is 0 if the attempt was
	// not measured, for example because it ran a Go handler.
	PeakMemory int64 `json:"peak_memory,omitempty"`

	// Allocation holds the resources that the attempt occupied. It may be absent if the task requests no resources and
	// its queue imposes no time limit, and in the records of older versions.
	Allocation *Allocation `json:"allocation,omitempty"`

	// Warnings lists the problems that did not change the outcome, such as a daemon that the
	// worker killed when the command exited. The records of 1.3.0 and older releases have only the messages.
	Warnings []Warning `json:"warnings,omitempty"`
	Warning  string    `json:"warning,omitempty"` // The messages of the warnings, separated by semicolons.

	// NextMemory is the memory in bytes that later attempts get, because this attempt ran out of memory. It is twice
	// the exceeded limit, at most [Spec].MaxMemory. The highest value in the last 100 attempts applies.
	NextMemory int64 `json:"next_mem,omitempty"`

	// SkippedFor is the dependency that caused this task to be skipped.
	SkippedFor ID `json:"skipped_for,omitempty"`

	// Again is the delay before the retry, from the creation of the attempt's record on the ZooKeeper server's clock.
	Again Duration `json:"again,omitzero"`

	// Charged is the number of attempts so far, including this one, that count against [Spec].Retries. Failures and
	// timeouts count, but exit code 75 does not if it leads to a retry.
	Charged int `json:"charged,omitempty"`

	// Generation selects the child tasks of the next attempt: attempts with the same generation share their children.
	// It grows with each failure that counts against the retries. Durable functions keep their children anyway.
	Generation int `json:"generation,omitempty"`

	// Uncharged is the number of an array element's earlier attempts that used up no retry. The attempt numbers in an
	// element's records omit those attempts, and $MW_ATTEMPT includes them.
	Uncharged int `json:"uncharged,omitempty"`

	// Awaits is set if the attempt has suspended a durable function. It is the journal entry that the task
	// waits for, such as "sleep:NAME#1" or "receive:TOPIC#1". The outcome is then failed, with exit code 75.
	Awaits string `json:"awaits,omitempty"`

	// Permanent is true if the failure must not be retried, for example because the handler returned such an error.
	Permanent bool `json:"permanent,omitempty"`

	// Declined is true if the worker could not start the command, or failed a probe. The outcome is then
	// [OutcomeInterrupted], and Error has the reason. The task runs again, preferably on another worker, even if it
	// runs at most once.
	Declined bool `json:"declined,omitempty"`

	// Deaths is the number of workers that have died while running the task, including this attempt's worker. Older
	// versions omit it, and the master then counts the lost attempts among the last 100.
	Deaths int `json:"deaths,omitempty"`

	// Files is the number of files that the command left in its scratch directory. The worker
	// stores them along with the full output.
	Files int `json:"files,omitempty"`

	// Artifacts refers to the output, result and files in the blob store. A result that is too long
	// for the record is only in the store; ResultBytes then holds its size.
	Artifacts Artifacts `json:"artifacts,omitzero"`

	// Elements holds an array's element counts, in the format of its progress znode.
	Elements json.RawMessage `json:"elements,omitempty"`

	// Steps holds a copy of a workflow's manifest, for the history.
	Steps json.RawMessage `json:"steps,omitempty"`
}

// A Warning describes a problem that did not change an attempt's outcome.
type Warning struct {
	Code    string `json:"code"`    // The kind of problem, such as "masked_stdout". Later releases may add codes.
	Message string `json:"message"` // A text for people, which may be reworded. The history may shorten or drop it.
}

// StartHeader is the HTTP header that a worker sends with status 410 Gone. Its value is the number
// of bytes that were discarded from the start of an output.
const StartHeader = "Mw-Start"

// SizeRecord is the PAX record that holds a file's size in a listing of [Attempt.Files]. The
// listing is a tar archive without file contents.
const SizeRecord = "MW.size"

// ParseAttempt parses the data of an attempt znode, which is either JSON or just the outcome as one
// word. Malformed fields are left zero.
func ParseAttempt(data []byte) Attempt {
	var a Attempt
	if scanFields(data, a.scan) {
		return a
	}
	if isJSONObject(data) {
		return unmarshal[Attempt](data)
	}
	a = Attempt{}
	switch word := Outcome(strings.TrimSpace(string(data))); word {
	case OutcomeDone, OutcomeFailed, OutcomeTimedOut, OutcomeCancelled, OutcomeLost, OutcomeInterrupted, OutcomeExpired, OutcomeSkipped:
		a.Outcome = word
	}
	return a
}

// How describes the attempt's outcome for display, for example "failed with exit code 3" or
// "cancelled by SIGTERM".
func (a Attempt) How() string {
	ended := strings.ReplaceAll(string(a.Outcome), "_", " ")
	switch {
	case a.Awaits != "":
		return "suspended"
	case a.Declined:
		return "declined"
	case a.Signal != "":
		return ended + " by " + a.Signal
	case a.Outcome == OutcomeFailed && a.Error == "" && a.Exit != 0:
		return fmt.Sprintf("%s with exit code %d", ended, a.Exit)
	}
	return ended
}

func (a *Attempt) scan(name, value []byte) bool {
	switch string(name) {
	case "worker":
		return scanString(value, &a.Worker)
	case "addr":
		return scanString(value, &a.Addr)
	case "store":
		return scanString(value, &a.Store)
	case "started":
		return a.Started.UnmarshalJSON(value) == nil
	case "ended":
		return a.Ended.UnmarshalJSON(value) == nil
	case "outcome":
		return scanString(value, &a.Outcome)
	case "exit":
		return scanNumber(value, &a.Exit)
	case "stdout_bytes":
		return scanNumber(value, &a.StdoutBytes)
	case "stderr_bytes":
		return scanNumber(value, &a.StderrBytes)
	case "cpu_ms":
		return scanNumber(value, &a.CPUMillis)
	case "peak_memory":
		return scanNumber(value, &a.PeakMemory)
	case "stdout":
		return a.Stdout.UnmarshalJSON(value) == nil
	case "stderr":
		return a.Stderr.UnmarshalJSON(value) == nil
	case "result":
		return a.Result.UnmarshalJSON(value) == nil
	case "no_result":
		return scanBool(value, &a.NoResult)
	}
	return false
}

// Encode is the inverse of [ParseAttempt].
func (a Attempt) Encode() []byte { return a.appendTo(make([]byte, 0, initialRecordSize)) }

func (a *Attempt) appendTo(b []byte) []byte {
	o := objectWriter{append(b, '{')}
	o.text("worker", a.Worker)
	o.text("addr", a.Addr)
	o.text("store", a.Store)
	o.time("started", a.Started)
	o.time("ended", a.Ended)
	o.name("outcome")
	o.b = appendString(o.b, string(a.Outcome))
	o.name("exit")
	o.b = strconv.AppendInt(o.b, int64(a.Exit), 10)
	o.text("signal", a.Signal)
	o.text("error", a.Error)
	o.tail("stdout", a.Stdout)
	o.tail("stderr", a.Stderr)
	o.number("stdout_bytes", a.StdoutBytes)
	o.number("stderr_bytes", a.StderrBytes)
	o.tail("result", a.Result)
	o.number("result_bytes", int64(a.ResultBytes))
	o.flag("result_masked", a.ResultMasked)
	o.flag("no_result", a.NoResult)
	o.number("cpu_ms", a.CPUMillis)
	o.number("peak_memory", a.PeakMemory)
	if a.Allocation != nil {
		o.raw("allocation", encodeJSON(a.Allocation))
	}
	if len(a.Warnings) > 0 {
		o.raw("warnings", encodeJSON(a.Warnings))
	}
	o.text("warning", a.Warning)
	o.number("next_mem", a.NextMemory)
	o.text("skipped_for", string(a.SkippedFor))
	if a.Again != 0 {
		o.raw("again", encodeJSON(a.Again))
	}
	o.number("charged", int64(a.Charged))
	o.number("generation", int64(a.Generation))
	o.number("uncharged", int64(a.Uncharged))
	o.text("awaits", a.Awaits)
	o.flag("permanent", a.Permanent)
	o.flag("declined", a.Declined)
	o.number("deaths", int64(a.Deaths))
	o.number("files", int64(a.Files))
	if a.Artifacts != (Artifacts{}) {
		o.raw("artifacts", encodeJSON(a.Artifacts))
	}
	if len(a.Elements) > 0 {
		o.raw("elements", encodeJSON(a.Elements))
	}
	if len(a.Steps) > 0 {
		o.raw("steps", encodeJSON(a.Steps))
	}
	return o.end()
}

// Outcome is the way in which one attempt ended.
type Outcome string

// The outcomes of an attempt.
//
//   - Interrupted: the worker drained, stopped or lost its session. This does not count against the
//     task.
//   - Lost: the worker died. This counts against the task, which may have caused the crash.
//   - Skipped: nothing ran, because a dependency's condition can never be met.
const (
	OutcomeDone        Outcome = "done"
	OutcomeFailed      Outcome = "failed"
	OutcomeTimedOut    Outcome = "timed_out"
	OutcomeCancelled   Outcome = "cancelled"
	OutcomeLost        Outcome = "lost"
	OutcomeInterrupted Outcome = "interrupted"
	OutcomeExpired     Outcome = "expired" // the task passed its deadline; see [Spec].Expire
	OutcomeSkipped     Outcome = "skipped"
)

// Status is the final state of a task, written once.
type Status string

// The final states of a task.
//
//   - Dead: too many workers died while running the task.
//   - Lost: an at-most-once task's worker died or was stopped.
//   - Expired: the task did not finish within [Spec].Expire.
//   - Skipped: a dependency in [Spec].After did not meet its condition.
const (
	StatusDone      Status = "done"
	StatusFailed    Status = "failed"
	StatusTimedOut  Status = "timed_out"
	StatusCancelled Status = "cancelled"
	StatusDead      Status = "dead"
	StatusLost      Status = "lost"
	StatusExpired   Status = "expired"
	StatusSkipped   Status = "skipped"
)

// IsFailure reports whether s is a final state other than done, cancelled or skipped.
func (s Status) IsFailure() bool {
	return s != "" && s != StatusDone && s != StatusCancelled && s != StatusSkipped
}

// maxStatusBytes is the length to which [ParseStatus] truncates its input.
const maxStatusBytes = 256

// ParseStatus parses the data of a status znode. A hand-written status may differ from all of the
// Status constants.
func ParseStatus(data []byte) Status {
	data = data[:min(len(data), maxStatusBytes)]
	return Status(strings.ToValidUTF8(strings.TrimSpace(string(data)), "\uFFFD"))
}

// MaxProgressText is the maximum length of [Progress].Text in characters. Longer text is truncated.
const MaxProgressText = 200

// Progress is the latest progress report of a running attempt. The worker keeps it in memory and
// serves it to clients on request.
//
//mw:record Progress report: One entry in the response of a worker to `GET /progress`.
type Progress struct {
	Task    ID        `json:"task"`             // for an array element, includes its position: "task-0000000042.7"
	Attempt int       `json:"attempt"`          // the attempt's number, starting at 1
	Started time.Time `json:"started,omitzero"` // when the attempt started, on the worker's clock
	Part    float64   `json:"part"`             // fraction completed, from 0 to 1
	Text    string    `json:"text,omitempty"`   // one-line status message
	At      time.Time `json:"at,omitzero"`      // time of the report, on the worker's clock; zero if there has been none

	Uncharged int `json:"uncharged,omitempty"` // the earlier attempts of an array element that the attempt's number omits
}

// NewProgress returns a progress report. It clamps the completed fraction (part) to the range from
// 0 to 1, treats NaN as 0, and reduces the text to one printable line.
func NewProgress(part float64, text string) Progress {
	if !(part > 0) {
		part = 0
	}
	text = strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text[:min(len(text), 4*MaxProgressText)]))
	if all := []rune(text); len(all) > MaxProgressText {
		text = string(all[:MaxProgressText])
	}
	return Progress{Part: min(part, 1), Text: text}
}

var errInvalidProgress = errors.New("want the fraction completed, such as 0.4, 40% or 3/6, optionally followed by a message")

// ParseProgress parses a progress line from a command: "0.4 page 3", "40% page 3", "3/6 page 3", or
// just the number.
func ParseProgress(line string) (Progress, error) {
	word, text, _ := strings.Cut(strings.TrimSpace(line), " ")
	number, all, isFraction := strings.Cut(word, "/")
	if !isFraction {
		all = "1"
		if percent, ok := strings.CutSuffix(word, "%"); ok {
			number, all = percent, "100"
		}
	}
	n, err := strconv.ParseFloat(number, 64)
	of, allErr := strconv.ParseFloat(all, 64)
	part := n / of
	const rounding = 1e-9 // tolerates floating-point error in the command's arithmetic
	if err != nil || allErr != nil || !(part >= 0 && part <= 1+rounding) {
		return Progress{}, fmt.Errorf("%.40q: %w", word, errInvalidProgress)
	}
	return NewProgress(part, text), nil
}

// String formats the progress for display, for example "40% page 3".
func (p Progress) String() string {
	return strings.TrimSpace(fmt.Sprintf("%d%% %s", int(p.Part*100+1e-6), p.Text))
}
