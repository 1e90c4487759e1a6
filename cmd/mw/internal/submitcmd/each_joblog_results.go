package submitcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// A jobRecorder implements --joblog and --results: it records each element on the client, as the
// element's output arrives.
type jobRecorder struct {
	spec   task.Spec
	values []json.RawMessage // by position

	logPath string
	logSize int64 // the bytes of an existing log to keep
	log     *os.File

	// unfetched holds the lines that wait for --fetch to download the element's files, by position.
	// It is nil unless both --joblog and --fetch are set.
	unfetched map[int]string

	skippedFailures int // elements that --resume skips although they failed

	results  string   // the value of --results
	template []string // the same as a command, if it has placeholders
}

// newJobRecorder returns nil if neither flag is set. With --resume or --resume-failed, it also returns
// the elements that are left, and reports errNothingLeft if there are none. It changes no file.
func newJobRecorder(c *cli.Context, spec task.Spec, columns []string, blocks [][]byte) (r *jobRecorder, left []array.Range, err error) {
	path, appends := strings.CutPrefix(c.String("joblog"), "+")
	r = &jobRecorder{spec: spec, logPath: path, results: c.String("results")}
	if path != "" && c.String("fetch") != "" {
		r.unfetched = make(map[int]string)
	}
	resumes := c.Bool("resume") || c.Bool("resume-failed")
	switch {
	case resumes && path == "":
		return nil, nil, cmdline.Usagef(c, `--resume and --resume-failed need --joblog; without a log, use "mw resume ID"`)
	case path == "" && r.results == "":
		return nil, nil, nil
	case c.Bool("detach"):
		return nil, nil, cmdline.Usagef(c, `--joblog and --results cannot be used with --detach; use "mw results" and "mw logs" later`)
	case slices.Contains([]string{".csv", ".tsv", ".json"}, filepath.Ext(r.results)) && !strings.Contains(r.results, "{"):
		return nil, nil, cmdline.Usagef(c, `--results does not write tables; use "mw results ID -o csv"`)
	}
	if strings.Contains(r.results, "{") {
		if r.template, err = values.FitArgv([]string{r.results}, columns); err != nil || len(r.template) > 1 {
			return nil, nil, cmdline.Usagef(c, "--results: %v", cmp.Or(err, errors.New("the braces are not a placeholder")))
		}
	}
	for _, block := range blocks {
		some, err := array.ParseValues(block)
		if err != nil {
			return nil, nil, err
		}
		r.values = append(r.values, some...)
	}
	if !resumes && !appends {
		return r, nil, nil
	}
	logged, err := r.readLog()
	if err != nil {
		return nil, nil, cmdline.Usagef(c, "--joblog %s: %v", path, err)
	}
	if resumes {
		left, err = r.remaining(logged, c.Bool("resume-failed"))
	}
	return r, left, err
}

var errNothingLeft = errors.New("the job log lists every element as finished")

func (r *jobRecorder) readLog() (jobs map[int]option.LoggedJob, err error) {
	f, err := os.Open(r.logPath)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	jobs, r.logSize, err = option.ReadJobLog(f)
	return jobs, err
}

// remaining returns the elements that must still run, or nil for all of them.
func (r *jobRecorder) remaining(logged map[int]option.LoggedJob, rerunFailed bool) (left []array.Range, err error) {
	changed, commands := 0, sync.OnceValue(r.commands)
	for position := range r.values {
		j, found := logged[position+1]
		if found && !r.isLogged(position, j, commands) {
			found, changed = false, changed+1
		}
		if !found || rerunFailed && !j.Succeeded() {
			left = append(left, array.Range{First: position, Last: position})
			continue
		}
		if !j.Succeeded() {
			r.skippedFailures++
		}
	}
	if changed > 0 {
		console.Notef("elements that run because the job log has other values for their numbers: %d", changed)
	}
	switch len(left) {
	case 0:
		return nil, errNothingLeft
	case len(r.values):
		return nil, nil
	}
	return ops.MergeRanges(left), nil
}

// isLogged reports whether a line of the log belongs to the element. The command may have been corrected
// since, so it is enough that the line contains the element's values, unless it is another element's command.
func (r *jobRecorder) isLogged(position int, j option.LoggedJob, commands func() map[string]bool) bool {
	_, row, _ := array.Columns(r.values[position])
	isAbsent := func(value string) bool { return array.Blank(j.Command, []string{value}) == j.Command }
	return option.SameCommand(j.Command, r.command(position)) || !slices.ContainsFunc(row, isAbsent) && !commands()[j.Command]
}

// commands returns the set of all elements' commands.
func (r *jobRecorder) commands() map[string]bool {
	all := make(map[string]bool)
	for position := range r.values {
		all[r.command(position)] = true
	}
	return all
}

// verdict returns an error if the log has failures that were not run again.
func (r *jobRecorder) verdict() error {
	if r.skippedFailures == 0 {
		return nil
	}
	return &cmdline.Failure{Err: fmt.Errorf("failed elements in the job log: %d", r.skippedFailures), Code: 1, Hint: "--resume-failed runs them again"}
}

func (r *jobRecorder) command(position int) string {
	one, _ := array.Fill(r.spec, position, r.values[position]) // values.Pack has encoded the value
	return shellLine(one)
}

// open creates the job log, so that an unwritable path is reported before anything is submitted.
func (r *jobRecorder) open() (err error) {
	if r.results != "" && r.template == nil {
		if err := os.MkdirAll(r.results, 0o777); err != nil {
			return fmt.Errorf("--results: %w", err)
		}
	}
	if r.logPath == "" {
		return nil
	}
	if r.log, err = os.OpenFile(r.logPath, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666); err != nil {
		return fmt.Errorf("--joblog: %w", err)
	}
	return r.Rollback()
}

// Rollback implements [foreground.FetchLog]. It removes the lines of this run from the log.
func (r *jobRecorder) Rollback() (err error) {
	if info, _ := r.log.Stat(); info != nil && info.Mode().IsRegular() {
		err = r.log.Truncate(r.logSize)
	}
	if err == nil && r.logSize == 0 {
		_, err = r.log.WriteString(option.JobLogHeader)
	}
	return err
}

// Commit implements [foreground.FetchLog].
func (r *jobRecorder) Commit(position int) error {
	line, found := r.unfetched[position]
	if !found {
		return nil
	}
	delete(r.unfetched, position)
	_, err := r.log.WriteString(line)
	return err
}

func (r *jobRecorder) close() {
	if r.log != nil {
		_ = r.log.Close() // each write has reported its own error
	}
}

// record is a [foreground.Recorder]. It logs an element only after its output and its files are
// stored, so that --resume repeats an element whose output or files were lost.
func (r *jobRecorder) record(e ops.ElementOutput, print foreground.PrintFunc) error {
	var stdout, stderr io.Writer = io.Discard, io.Discard
	var files []*os.File
	if r.results != "" {
		names := r.resultFiles(e.Position)
		if err := os.MkdirAll(filepath.Dir(names.Stdout), 0o777); err != nil {
			return err
		}
		if err := os.WriteFile(names.Seq, []byte(strconv.Itoa(e.Position+1)), 0o666); err != nil {
			return err
		}
		for _, name := range []string{names.Stdout, names.Stderr} {
			f, err := os.Create(name)
			if err != nil {
				return err
			}
			defer f.Close()
			files = append(files, f)
		}
		stdout, stderr = files[0], files[1]
	}
	complete, err := print(stdout, stderr)
	for _, f := range files {
		err = cmp.Or(err, f.Close())
	}
	if err != nil || !complete || r.log == nil || !e.Failed && e.Outcome != task.OutcomeDone { // a cancelled element has not finished
		return err
	}
	j := option.LoggedJob{
		Seq: e.Position + 1, Host: cmp.Or(e.Worker, ":"), Started: e.Started, Took: e.Ended.Sub(e.Started),
		Received: e.StdoutBytes + e.StderrBytes, Exit: e.Exit, Command: r.command(e.Position),
	}
	if e.Signal != "" && e.Exit > 128 {
		j.Exit, j.Signal = 0, e.Exit-128
	}
	if e.Failed && j.Succeeded() { // for example, after a timeout
		j.Exit = -1
	}
	if r.unfetched != nil {
		r.unfetched[e.Position] = j.Line()
		return nil
	}
	_, err = r.log.WriteString(j.Line())
	return err
}

func (r *jobRecorder) resultFiles(position int) option.ResultFiles {
	if r.template != nil {
		one, _ := array.Fill(task.Spec{Argv: r.template, Array: r.spec.Array}, position, r.values[position])
		return option.ResultsNamed(strings.Join(one.Argv, " "))
	}
	names, row, _ := array.Columns(r.values[position])
	if r.values[position][0] != '{' {
		names = nil
	}
	return option.ResultsByValue(r.results, names, row)
}
