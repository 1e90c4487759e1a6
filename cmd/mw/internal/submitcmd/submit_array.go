package submitcmd

import (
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
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/values"
	"github.com/urfave/cli/v2"
)

const arrayTheme = "Many at once"

// arrayFlags are the flags of "mw submit" about a task for each of many numbers.
func arrayFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Category: arrayTheme, Name: "array", Usage: "run the command once for each of the `NUMBERS` 1-1000, 0-99:10 (every tenth), 1,5,9-12 or 1-1000%8 (8 at once); it finds its own in MW_INDEX and in place of {}"},
	}, elementFlags()...)
}

// elementFlags say what to do with the elements of an array.
func elementFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Category: arrayTheme, Name: "ordered", Aliases: []string{"k"}, Usage: "print the outputs in the order of the elements, not in that in which these end"},
		&cli.BoolFlag{Category: arrayTheme, Name: "tag", Usage: "begin each line of output with the value that it is about, and a tab"},
		&cli.IntFlag{Category: arrayTheme, Name: "max-fails", Usage: "cancel the rest once `N` have failed", DefaultText: "never"},
	}
}

// readNumbers puts into the spec what --array says, and returns what runs of it.
func readNumbers(c *cli.Context, spec *task.Spec) (e submit.Elements, err error) {
	if !c.IsSet("array") {
		for _, f := range elementFlags() {
			if name := f.Names()[0]; c.IsSet(name) && os.Getenv("MW_SUBMIT_"+cmdline.EnvName(name)) == "" {
				return e, cmdline.Usagef(c, "--%s is about an --array, and there is none", name)
			}
		}
		return e, nil
	}
	if spec.Shell == fromStdin {
		return e, cmdline.Usagef(c, "- submits a task for each line, and --array one for each number: give one of them")
	}
	if c.Bool("follow") {
		return e, cmdline.Usagef(c, "--follow is for one command: outputs of an --array come as each element ends")
	}
	a, chosen, err := values.ParseNumbers(c.String("array"))
	if err != nil {
		return e, cmdline.Usagef(c, "--array: %v", err)
	}
	e.Chosen = chosen
	return e, readElements(c, spec, a, nil)
}

// readElements makes the spec one of an array whose elements have values in these columns.
func readElements(c *cli.Context, spec *task.Spec, a task.Array, columns []string) (err error) {
	if a.MaxFails = c.Int("max-fails"); a.MaxFails < 0 {
		return cmdline.Usagef(c, "--max-fails is %d, must be at least 1", a.MaxFails)
	}
	switch {
	case spec.Handler != "": // without arguments it gets the value
	case len(spec.Argv) > 0:
		spec.Argv, err = values.FitArgv(spec.Argv, columns)
	default:
		spec.Shell, err = values.FitShell(spec.Shell, columns)
	}
	spec.Array = &a
	if err == nil {
		err = spec.Validate()
	}
	if err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	return nil
}

// submitArray submits an array, and attends it unless --detach is given. A signal ends c.Context
// before it is there, and cancels it after that.
func submitArray(c *cli.Context, client ops.Queue, signals chan os.Signal, spec task.Spec, e submit.Elements) error {
	a, err := client.SubmitArray(c.Context, spec, e)
	switch {
	case err != nil && a.ID != "":
		return cmdline.WithHint(err, "not all of it is there, so nothing runs: \"mw cancel %s\" ends it", a.ID)
	case errors.Is(err, coordinator.ErrUnknownOutcome):
		return cmdline.WithHint(err, `"mw ps" shows whether it is there; without all of its values it does not run`)
	case err != nil:
		return err
	case c.Bool("detach"):
		if !a.Joined {
			noteStart(spec)
		}
		return foreground.Detach(c, a.Ref)
	}
	if a.Joined {
		console.Notef("%s with this key is there already; nothing new was submitted", a.ID)
	}
	p := &foreground.ElementPrinter{Client: client, Elements: a, Ordered: c.Bool("ordered"), Tag: c.Bool("tag"), ShowValues: len(spec.Array.Values) > 0}
	began := time.Now()
	attended := &foreground.Canceller{Client: client, Task: a.Ref, Joined: a.Joined && spec.Unique}
	return foreground.AttachWith(context.WithoutCancel(c.Context), signals, attended, true, func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error) {
		p.Stdout, p.Stderr = stdout, stderr
		hide := console.ShowProgress(ctx, func(ctx context.Context) (console.Progress, error) { return foreground.ArrayProgress(ctx, client, a) })
		r, err := p.Follow(ctx)
		hide()
		if text := summary(r, time.Since(began)); text != "" && (err == nil || errors.Is(err, foreground.ErrIncomplete)) {
			console.Notef("%s", text)
		}
		return r, err
	})
}

// summary is what is said at the end of an array; "" if no element had its turn: then the result says why.
func summary(r submit.Result, after time.Duration) string {
	counts := array.ParseCounts(r.Last.Elements)
	if counts.All() == 0 {
		return ""
	}
	text := fmt.Sprintf("%s after %s", view.CountsText(counts), console.FormatDuration(after))
	if counts.Failures() > 0 {
		n, _ := r.ID.Seq()
		text += fmt.Sprintf(": \"mw status %d\" shows why, \"mw retry %[1]d.failed\" runs them again", n)
	}
	return text
}
