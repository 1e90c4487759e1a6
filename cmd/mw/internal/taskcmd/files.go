package taskcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// FilesCommand returns the "mw files" command.
func FilesCommand() *cli.Command {
	return &cli.Command{
		Name:      "files",
		Usage:     "list or download the files (artifacts) that a task created",
		UsageText: "mw files [flags] ID\n   mw files ID -C DIR",
		Description: `A task without --dir runs in a scratch directory. The files left in that
directory (artifacts) are kept in the blob store, or else on the worker.

mw files lists these files. With -C, it downloads them into DIR and preserves
their permissions, modification times and links. It never writes outside DIR. If
any of the files already exists, nothing is written unless you pass --overwrite.

The files of an unsuccessful attempt may be incomplete. mw files downloads them
and exits with 1, unless you select them with --attempt or by state (42.failed).

Examples:
   mw files 42
   mw files 42 -C .
   mw files 42.1-10 -C out          download the files of ten array elements
   mw files --attempt 1 42          list the files of an earlier attempt`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "directory", Aliases: []string{"C"}, Usage: "download the files into `DIR`, creating it if necessary"},
			&cli.BoolFlag{Name: "overwrite", Usage: "overwrite existing files"},
			&cli.BoolFlag{Name: "per-element", Usage: "put each array element's files in a directory that is named after its number"},
			&cli.IntFlag{Name: "attempt", Usage: "use the files of attempt `N`", DefaultText: "the last attempt that has files"},
			withRetriesFlag(),
		}, cmdline.GlobalFlags()...),
		Action: func(c *cli.Context) error {
			if err := cmp.Or(cmdline.Positive(c, "attempt"), cmdline.CheckOutput(c)); err != nil {
				return err
			}
			if c.NArg() == 1 && namesElements(c.Args().First()) {
				return forElements(c, func(e elementSelection) error { return e.files(c) })
			}
			ids, client, err := openTasks(c, 1)
			if err != nil {
				return err
			}
			defer client.Close()
			id, err := chooseRun(c, client, ids[0])
			if err != nil {
				return err
			}
			t, err := client.Describe(c.Context, id, ops.Lookups{})
			if err != nil {
				return err
			}
			if t.Spec.Workflow != nil {
				return &cmdline.Failure{
					Err: fmt.Errorf("%s is a workflow, and only its steps have files", t.ID), Code: cmdline.ExitUsage,
					Hint: fmt.Sprintf(`use "mw files %s/STEP"; "mw status %[1]s" lists the steps`, t.ID.Short()),
				}
			}
			if t.Spec.Array != nil {
				s, err := client.Select(c.Context, t.ID)
				if errors.Is(err, submit.ErrNoTask) {
					err = fmt.Errorf("%s: %w", t.ID, ops.ErrElementsGone)
				}
				if err == nil {
					s, err = widenRetry(c, client, s, mergesRuns(c))
				}
				if err != nil {
					return err
				}
				return elementSelection{s, client}.files(c)
			}
			if c.Bool("per-element") {
				return cmdline.Usagef(c, "--per-element applies to job arrays, but %s is a single task", t.ID)
			}
			r, err := attemptWithFiles(t, c.Int("attempt"))
			if err != nil {
				return err
			}
			return cmp.Or(showFiles(c, foreground.TaskFiles(c.Context, client, r)), checkChosenAttempt(c, t, r))
		},
	}
}

// checkChosenAttempt returns an error if the files of the attempt r may be mistaken for those of a success.
func checkChosenAttempt(c *cli.Context, t ops.Details, r submit.Result) error {
	outcome := string(r.Last.Outcome)
	if r.Last.Awaits != "" {
		outcome = ops.StateSuspended
	}
	var err error
	switch {
	case c.IsSet("attempt"):
		return nil
	case r.Attempts < t.Attempts:
		err = fmt.Errorf("%s: these are the files of attempt %d of %d (%s)", t.ID, r.Attempts, t.Attempts, outcome)
	case r.Last.Outcome != task.OutcomeDone && c.IsSet("directory"):
		err = fmt.Errorf("%s: the attempt did not succeed (%s), so its files may be incomplete", t.ID, outcome)
	default:
		return nil
	}
	return &cmdline.Failure{Err: err, Code: 1, Hint: fmt.Sprintf("to accept these files, pass --attempt %d", r.Attempts)}
}

// files lists or downloads the files of the selected elements.
func (e elementSelection) files(c *cli.Context) error {
	if c.IsSet("attempt") {
		return cmdline.Usagef(c, "--attempt cannot be used with a job array; each element has the files of its last attempt")
	}
	how := ops.FileOptions{PerElement: c.Bool("per-element")}
	var merged []retries.Span
	if mergesRuns(c) {
		o, err := e.client.Outcome(c.Context, e.ID)
		if err != nil {
			return err
		}
		if how.Retries = len(o.Retries()) > 0; how.Retries {
			merged = o.Elements
		}
	}
	// The states are read first, because an element may finish during the download.
	shortfall, err := e.findShortfall(c, merged)
	if err != nil {
		return err
	}
	if err := showFiles(c, foreground.ElementFiles(c.Context, e.client, e.Selection, how)); err != nil || shortfall == nil {
		return err
	}
	return shortfall
}

// findShortfall returns the reason why the files of the selected elements may be missing or incomplete, or nil. The
// merged spans, if there are any, hold the elements' states after later runs.
func (e elementSelection) findShortfall(c *cli.Context, merged []retries.Span) (*cmdline.Failure, error) {
	unfinished, err := e.countInState(c, merged, submit.StateWaiting, "")
	if err != nil {
		return nil, err
	}
	if unfinished > 0 {
		return &cmdline.Failure{
			Err: fmt.Errorf("%s has not finished; only finished elements have files", e.ID), Code: cmdline.ExitFailed,
			Hint: fmt.Sprintf("to accept the files so far, select %s.done", e.ID.Short()),
		}, nil
	}
	if !c.IsSet("directory") || selectsByState(c.Args().First()) {
		return nil, nil
	}
	done, err := e.countInState(c, merged, string(task.StatusDone), task.StatusDone)
	if err != nil || done == ops.Count(e.Ranges) {
		return nil, err
	}
	return &cmdline.Failure{
		Err: errors.New("some elements did not succeed, so their files may be missing or incomplete"), Code: 1,
		Hint: fmt.Sprintf("select the elements by state, as in %s.done or %[1]s.failed", e.ID.Short()),
	}, nil
}

// countInState returns the number of selected elements in a state, which has the given status in the merged spans.
func (e elementSelection) countInState(c *cli.Context, merged []retries.Span, state string, status task.Status) (int, error) {
	ranges := retries.Ranges(merged, func(s retries.Span) bool { return s.Status == status })
	if len(merged) == 0 {
		s, err := e.client.Select(c.Context, e.ID, array.Selection{Task: e.ID, State: state})
		if err != nil && !errors.Is(err, ops.ErrNoElements) {
			return 0, err
		}
		ranges = s.Ranges
	}
	return ops.Count(retries.Intersect(e.Ranges, ranges)), nil
}

// selectsByState reports whether an argument selects array elements only by their states, as in 42.done,failed.
func selectsByState(arg string) bool {
	of, parts, _ := strings.Cut(arg, ".")
	for part := range strings.SplitSeq(parts, ",") {
		if s, err := array.ParseSelection(of + "." + part); err != nil || s.State == "" {
			return false
		}
	}
	return true
}

// showFiles downloads the files if -C is given, and otherwise lists them.
func showFiles(c *cli.Context, source foreground.FileSource) error {
	if dir := c.String("directory"); dir != "" {
		err := foreground.SaveFiles(c.Context, source, dir, c.Bool("overwrite"))
		if errors.Is(err, fs.ErrExist) {
			return cmdline.WithHint(err, "use --overwrite to replace existing files")
		}
		return err
	}
	var files, dirs []submit.File
	err := source(false, func(f submit.File, _ io.Reader) error {
		if f.Mode.IsDir() {
			dirs = append(dirs, f)
		} else {
			files = append(files, f)
		}
		return nil
	})
	if err != nil && !ops.IsPartial(err) {
		return err
	}
	if len(files) == 0 {
		files = dirs
	}
	return cmp.Or(fileListing(files).Print(c), err)
}

// attemptWithFiles returns the attempt with the given number, and fails if that attempt has no
// output files. For number 0, it selects the last attempt that left files, even if they were not kept.
func attemptWithFiles(t ops.Details, number int) (submit.Result, error) {
	r := submit.Result{ID: t.ID, Ended: t.Ended}
	for _, a := range t.Runs {
		leftFiles := a.Files > 0 || warning.LostFiles(a.Attempt) != ""
		if a.Number == number || number == 0 && (leftFiles || r.Attempts == 0) {
			r.Attempts, r.Last = a.Number, a.Attempt
		}
	}
	switch {
	case r.Last.Files > 0:
		return r, nil
	case t.Ended.IsZero():
		return r, fmt.Errorf("%s has not finished; its files are available once it finishes", t.ID)
	case warning.LostFiles(r.Last) != "":
		return r, fmt.Errorf("%s: %s", t.ID, warning.LostFiles(r.Last))
	}
	return r, fmt.Errorf("%s has no files", t.ID)
}

func fileListing(files []submit.File) cmdline.Listing[submit.File] {
	now := time.Now()
	return cmdline.Listing[submit.File]{
		Rows:   files,
		Header: []string{"MODE", "SIZE", "AGE", "FILE"},
		Cells: func(f submit.File) []string {
			name := f.Path
			if f.Link != "" {
				name += " -> " + f.Link
			}
			return []string{modeLikeLs(f.Mode), fmt.Sprint(f.Size), console.FormatAge(f.Modified, now), name}
		},
		ID: func(f submit.File) string { return f.Path },
		JSON: func(f submit.File) any {
			return struct {
				Path     string    `json:"path"`
				Size     int64     `json:"size"`
				Mode     string    `json:"mode"`
				Modified time.Time `json:"modified"`
				Link     string    `json:"link,omitempty"`
			}{f.Path, f.Size, modeLikeLs(f.Mode), f.Modified.UTC(), f.Link}
		},
	}
}

// modeLikeLs formats a file mode as ls does, with a lowercase l for symbolic links.
func modeLikeLs(m fs.FileMode) string { return strings.Replace(m.String(), "L", "l", 1) }

// namesStep reports whether an argument has the form ID/STEP.
func namesStep(arg string) bool {
	_, _, isStep := cutStep(arg)
	return isStep
}

// namesElements reports whether an argument selects array elements.
func namesElements(arg string) bool { return array.IsSelection(arg) && !namesStep(arg) }
