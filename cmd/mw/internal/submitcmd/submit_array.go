package submitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/values"
	"github.com/urfave/cli/v2"
)

// elementFlags returns the flags that control the output of array elements.
func elementFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Category: option.Arrays, Name: "ordered", Aliases: []string{"k"}, Usage: "print outputs in element order instead of completion order"},
		&cli.BoolFlag{Category: option.Arrays, Name: "tag", Usage: "prefix each output line with the element's value and a tab"},
	}
}

// readArray parses --array into spec and returns the selected elements.
func readArray(c *cli.Context, spec *task.Spec) (e submit.Elements, err error) {
	if isFanOut(c) {
		return readFanOut(c, spec)
	}
	if !c.IsSet("array") {
		for _, name := range []string{"ordered", "tag", "max-fails"} {
			if c.IsSet(name) && os.Getenv("MW_SUBMIT_"+cmdline.EnvName(name)) == "" {
				return e, cmdline.Usagef(c, "--%s requires --array", name)
			}
		}
		return e, nil
	}
	if spec.Shell == fromStdin {
		return e, cmdline.Usagef(c, "--array cannot be used with - (one task per line)")
	}
	if c.Bool("follow") {
		return e, cmdline.Usagef(c, "--follow cannot be used with --array; each element's output is printed when the element finishes")
	}
	a, chosen, err := values.ParseNumbers(c.String("array"))
	if err != nil {
		return e, cmdline.Usagef(c, "--array: %v", err)
	}
	e.Chosen = chosen
	return e, applyArray(c, spec, a, nil)
}

// applyArray makes spec a job array by storing the given array in it. It also validates the
// command's placeholders against the given columns of input values.
func applyArray(c *cli.Context, spec *task.Spec, a task.Array, columns []string) (err error) {
	if a.MaxFails = cmp.Or(a.MaxFails, c.Int("max-fails")); a.MaxFails < 0 {
		return cmdline.Usagef(c, "--max-fails is %d, must be at least 1", a.MaxFails)
	}
	spec.Array = &a
	switch err = spec.Validate(); {
	case err != nil: // An unsupported shell explains more than a syntax error.
	case spec.Handler != "": // A handler has no placeholders; without a payload, it receives the element's value.
	case len(spec.Argv) > 0:
		spec.Argv, err = values.FitArgv(spec.Argv, columns)
	default:
		spec.Shell, err = values.FitShell(spec.Shell, columns)
	}
	warnUnreplacedPlaceholders(c)
	if len(columns) > 0 {
		warnValuesAsCode(*spec)
	}
	if err == nil {
		err = spec.Validate()
	}
	if err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	return nil
}

// submitArray submits a job array and, unless --detach is given, waits for it in the foreground. A
// signal during submission cancels c.Context; a later signal cancels the array.
func submitArray(c *cli.Context, client ops.Queue, signals chan os.Signal, spec task.Spec, e submit.Elements, record foreground.Recorder) error {
	var a ops.Selection
	send := func() (_ ops.Ref, err error) {
		a, err = client.SubmitArray(c.Context, spec, e)
		return a.Ref, err
	}
	var ref ops.Ref
	var err error
	if c.IsSet("unique") {
		ref, _, err = submitUnique(c.Context, client, spec, send)
	} else {
		ref, err = send()
	}
	switch {
	case err != nil && a.ID != "":
		return cmdline.WithHint(err, "the array was only partly submitted and will not run; cancel it with \"mw cancel %s\"", a.ID)
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		return cmdline.WithHint(err, `check "mw ps" to see whether the array was submitted; it will not run unless all its values were stored`)
	case err != nil:
		return err
	case ref.ID != a.ID:
		return joinOther(c, client, signals, ref, record != nil)
	case c.Bool("detach"):
		if !a.Joined {
			noteStart(spec)
		}
		return foreground.Detach(c, a.Ref)
	}
	if a.Joined && spec.Key != "" && !c.IsSet("unique") { // A reused child task and --unique have their own notices.
		console.Notef("%s with this key already exists; nothing new was submitted", a.ID)
	}
	return attachArray(c, client, signals, a, a.Joined && spec.Unique, record)
}

// joinOther waits for an existing task that --unique has matched, although its command or its values differ.
// The task need not be an array.
func joinOther(c *cli.Context, client ops.Queue, signals chan os.Signal, ref ops.Ref, hasRecorder bool) error {
	if c.Bool("detach") {
		return foreground.Detach(c, ref)
	}
	if hasRecorder {
		console.Notef("warning: --joblog and --results record nothing, because the elements of %s differ", ref.ID)
	}
	a, err := client.Select(c.Context, ref.ID)
	if errors.Is(err, submit.ErrNoArray) {
		canceller := &foreground.Canceller{Client: client, FetchDir: c.String("fetch"), Task: ref, Joined: true}
		return foreground.Attach(context.WithoutCancel(c.Context), signals, canceller, false)
	}
	if err != nil {
		return err
	}
	return attachArray(c, client, signals, a, true, nil)
}

// attachArray waits for an array in the foreground. A signal does not cancel an array that was joined.
func attachArray(c *cli.Context, client ops.Queue, signals chan os.Signal, a ops.Selection, joined bool, record foreground.Recorder) error {
	p := &foreground.ElementPrinter{Client: client, Elements: a, Ordered: c.Bool("ordered"), Tag: c.Bool("tag"), ShowValues: len(a.Shape.Values) > 0, Record: record}
	began := time.Now()
	canceller := &foreground.Canceller{Client: client, FetchDir: c.String("fetch"), Task: a.Ref, Joined: joined}
	return foreground.AttachWith(context.WithoutCancel(c.Context), signals, canceller, true, func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error) {
		p.Stdout, p.Stderr = stdout, stderr
		hide := console.ShowProgress(ctx, func(ctx context.Context) (console.Progress, error) { return foreground.ArrayProgress(ctx, client, a) })
		r, err := p.FollowWithRetries(ctx)
		hide()
		if text := arraySummary(r, time.Since(began)); text != "" && (err == nil || errors.Is(err, foreground.ErrIncomplete)) {
			console.Notef("%s", text)
		}
		return r, err
	})
}

// arraySummary returns the line that is printed when an array finishes. It returns "" if no element
// was started, because the array's result already explains why.
func arraySummary(r submit.Result, after time.Duration) string {
	counts := array.ParseCounts(r.Last.Elements)
	if counts.All() == 0 {
		return ""
	}
	text := fmt.Sprintf("%s after %s", view.CountsText(counts), console.FormatDuration(after))
	if counts.Failures() > 0 {
		text += fmt.Sprintf(": \"mw status %s\" shows why, %s", r.ID.Short(), view.RetryHint(r.ID, counts.Cancelled))
	}
	return text
}
