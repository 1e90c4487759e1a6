package submitcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// elementFlags returns the flags that control the output of array elements.
func elementFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Category: option.Arrays, Name: "ordered", Aliases: []string{"k"}, Usage: "print outputs in element order instead of completion order"},
		&cli.BoolFlag{Category: option.Arrays, Name: "tag", Usage: "prefix each output line with the element's value and a tab"},
	}
}

func isArrayOption(o option.Option) bool { return o.Group == option.Arrays }

// readArray applies --array, --each or --each-from to spec, and returns the elements that are known.
func readArray(c *cli.Context, spec *task.Spec) (submit.Elements, error) {
	in, err := readArrayOptions(c, false)
	if err := cmp.Or(err, checkElementOutput(c, *spec)); err != nil {
		return submit.Elements{}, err
	}
	e, err := option.ParseArray(in, spec)
	if err != nil {
		return submit.Elements(e), cmdline.AsUsage(c, err)
	}
	if (isFanOut(c) || c.IsSet("array")) && spec.Version < 2 {
		err = checkUnreplacedPlaceholders(c, nil)
	}
	if isFanOut(c) && spec.Array != nil && spec.Version < 2 {
		preserveBackslashes(spec, e.Values)
		err = cmp.Or(err, checkValuesAsCode(c, *spec, nil, e.Values))
	}
	return submit.Elements(e), err
}

// readArrayOptions decodes the flags of arrays. If isJSON is true, each value of --each is JSON instead of text.
func readArrayOptions(c *cli.Context, isJSON bool) (option.Input, error) {
	in, err := readOptions(c, isArrayOption)
	if isJSON {
		var items []json.RawMessage
		for _, text := range c.StringSlice("each") {
			items = append(items, json.RawMessage(text))
		}
		in.Values["each"] = items
	}
	return in, err
}

// checkElementOutput rejects the ways to print output that need an array, or that exclude an array.
func checkElementOutput(c *cli.Context, spec task.Spec) error {
	switch {
	case isFanOut(c) && (spec.Shell == fromStdin || c.Bool("follow")):
		return cmdline.Usagef(c, "--each and --each-from cannot be used with --follow or with - (one task per line)")
	case !isFanOut(c) && !c.IsSet("array"):
		for _, name := range []string{"ordered", "tag"} {
			if c.IsSet(name) && unmetFlag(c, name) == option.Refuse {
				return cmdline.Usagef(c, "--%s requires --array", name)
			}
		}
	case spec.Shell == fromStdin:
		return cmdline.Usagef(c, "--array cannot be used with - (one task per line)")
	case c.Bool("follow"):
		return cmdline.Usagef(c, "--follow cannot be used with --array; each element's output is printed when the element finishes")
	}
	return nil
}

// submitArray submits a job array and, unless --detach is given, waits for it in the foreground. A
// signal during submission cancels c.Context; a later signal cancels the array.
func submitArray(c *cli.Context, client ops.Queue, signals chan os.Signal, spec task.Spec, e submit.Elements, recorder *jobRecorder) error {
	if _, err := wantsJoin(c, spec); err != nil {
		return err
	}
	warnAboutPreemption(c.Context, client, spec)
	var a ops.Selection
	send := func(ctx context.Context) (_ ops.Ref, err error) {
		a, err = client.SubmitArray(ctx, spec, e)
		return a.Ref, err
	}
	var err error
	if c.IsSet("unique") {
		_, _, err = submitUnique(c, client, spec, send)
	} else {
		_, err = send(c.Context)
	}
	switch {
	case err != nil && a.ID != "":
		return withPartialArrayHint(err, a.ID, spec)
	case err != nil && spec.Key == "": // An array that was stored without a key does not match a repeat with --key.
		return cmdline.IfUnknown(err, cmdline.ResubmitAdvice)
	case err != nil:
		return err
	case a.Differs:
		return joinOther(c, client, signals, a, recorder != nil)
	case c.Bool("detach"):
		if !a.Joined {
			noteStart(spec)
		}
		return detachAndWarn(c, client, a.Ref, spec)
	}
	if a.Joined && spec.Key != "" && !c.IsSet("unique") { // --unique has its own notice.
		console.Notef("%s with this key already exists; nothing new was submitted", a.ID)
	}
	return attachArray(c, client, signals, a, spec, a.Joined && spec.Unique, recorder)
}

// withPartialArrayHint adds the remedy to the error of a submit that has created its array.
func withPartialArrayHint(err error, id task.ID, spec task.Spec) error {
	remedy := `cancel it with "mw cancel %s", and repeat the command`
	switch {
	case spec.Key != "":
		remedy = `repeat the command, or run "mw cancel %s"`
	case cmdline.IsUnknown(err): // The array may be complete, and a repeat would then run its elements twice.
		remedy = `if "mw status %s" shows it as partly submitted, run "mw cancel %[1]s" and repeat the command`
	}
	return cmdline.WithHint(err, "the array runs only if all its values were stored; "+remedy, id)
}

// joinOther waits for an existing array that --join has accepted, although its command or its values differ.
func joinOther(c *cli.Context, client ops.Queue, signals chan os.Signal, a ops.Selection, hasRecorder bool) error {
	if c.Bool("detach") {
		return foreground.Detach(c, a.Ref)
	}
	if hasRecorder {
		return cmdline.Usagef(c, "--joblog and --results cannot record %s, because its elements differ; repeat the command when it has finished", a.ID)
	}
	return attachArray(c, client, signals, a, task.Spec{}, true, nil)
}

// attachArray waits for an array in the foreground. A signal does not cancel an array that was joined.
// The spec only selects a hint, and may be empty.
func attachArray(c *cli.Context, client ops.Queue, signals chan os.Signal, a ops.Selection, spec task.Spec, joined bool, recorder *jobRecorder) error {
	p := &foreground.ElementPrinter{Client: client, Elements: a, Ordered: c.Bool("ordered"), Tag: c.Bool("tag"), ShowValues: len(a.Shape.Values) > 0}
	p.StdoutIsData = foreground.IsStdoutData() || recorder != nil && recorder.results != ""
	began := time.Now()
	canceller := &foreground.Canceller{Client: client, FetchDir: c.String("fetch"), Task: a.Ref, Joined: joined}
	if recorder != nil {
		p.Record = recorder.record
	}
	if recorder != nil && recorder.unfetched != nil {
		p.Download = foreground.NewDownload(client, canceller.FetchDir, recorder)
		canceller.Download = p.Download
	}
	return foreground.AttachWith(context.WithoutCancel(c.Context), signals, canceller, true, func(ctx context.Context, stdout, stderr io.Writer) (submit.Result, error) {
		p.Stdout, p.Stderr = stdout, stderr
		hide := console.ShowProgress(ctx, func(ctx context.Context) (console.Progress, error) { return foreground.ArrayProgress(ctx, client, a) })
		r, err := p.FollowWithRetries(ctx)
		hide()
		if a.Joined && recorder == nil && errors.Is(err, submit.ErrNoTask) {
			if r, err = client.WaitWithRetries(ctx, a.Ref); err == nil {
				foreground.NoteElementsGone(a.ID)
			}
		}
		canceller.NoteDeaths(ctx, r)
		if text := arraySummary(r, time.Since(began)); text != "" && (err == nil || errors.Is(err, foreground.ErrIncomplete)) {
			console.Notef("%s", text)
			if hint := notFoundHint(spec, p); hint != "" {
				console.Notef("%s", hint)
			}
			noteArrayFiles(r, p.Files, canceller.FetchDir)
		}
		return r, err
	})
}

// notFoundHint explains why elements have not found their program, or returns "".
func notFoundHint(spec task.Spec, p *foreground.ElementPrinter) string {
	if !p.NotFound {
		return ""
	}
	return foreground.NotFoundHint(spec, cmdline.ExitNotFound)
}

// noteArrayFiles names the command that downloads the files which --fetch does not download.
func noteArrayFiles(r submit.Result, files int, fetchDir string) {
	switch id := r.ID.Short(); {
	case fetchDir == "" && files > 0:
		console.Notef("%s kept: mw files %s", view.FileCountText(files), id)
	case fetchDir != "" && array.ParseCounts(r.Last.Elements).Failures() > 0:
		console.Notef("hint: to download the files of the rerun too, run: mw resume --fetch %s %s", shellQuote(fetchDir), id)
	}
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
		text += fmt.Sprintf(": \"mw status %s\" shows why, %s", r.ID.Short(), view.ResumeHint(r.ID))
	}
	return text
}
