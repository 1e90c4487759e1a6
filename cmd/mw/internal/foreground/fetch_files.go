package foreground

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A FetchLog records the elements that need not run again.
type FetchLog interface {
	// Commit records that the element's files are on this machine.
	Commit(position int) error

	// Rollback undoes all commits.
	Rollback() error
}

// An ending describes how a command ended. The files of a higher ending are more likely to be complete.
type ending int

const (
	endCancelled ending = iota // the task was cancelled, and its command did not complete
	endAborted                 // the command was killed or could not start, or its record is missing
	endExited                  // the command exited with its own error code, or with 0 after it was asked to stop
	endSucceeded
)

// firstShellExit is the lowest exit code that stands for a signal or for a program that could not start.
const firstShellExit = 126

// endingOf classifies a finished task or element. The last attempt may be nil.
func endingOf(status task.Status, last *task.Attempt) ending {
	switch {
	case status == task.StatusDone:
		return endSucceeded
	case last != nil && hasCompleted(last):
		return endExited
	case status == task.StatusCancelled:
		return endCancelled
	}
	return endAborted
}

// hasCompleted reports whether a command has left its files as it intended. A command that was asked to stop must
// have exited with 0, because many programs respond to the signal with an error code and partial files.
func hasCompleted(a *task.Attempt) bool {
	if a.Outcome == task.OutcomeFailed {
		return a.Exit > 0 && a.Exit < firstShellExit
	}
	return a.Outcome != task.OutcomeLost && a.Exit == 0 && a.Signal == "" && a.Error == ""
}

// A Download implements --fetch for one task or array. It is not safe for concurrent use.
type Download struct {
	client ops.Queue
	dir    string
	log    FetchLog // may be nil

	fetched map[int]bool    // the positions that saveEarly has downloaded
	paths   map[string]bool // the files of these elements
	written int

	partial, kept []string // the files of unsuccessful runs that were written, and that were not written

	editedBackups []string // the backups of local files that changed while mw was waiting
	failedBackups []string // the backups of other local files that unsuccessful runs have replaced
}

// NewDownload returns a download into dir. The log may be nil.
func NewDownload(client ops.Queue, dir string, log FetchLog) *Download {
	return &Download{client: client, dir: dir, log: log, fetched: make(map[int]bool), paths: make(map[string]bool)}
}

// fetch implements --fetch for a finished task or array.
func (s *Canceller) fetch(ctx context.Context, r submit.Result) error {
	d := s.Download
	if d == nil {
		d = NewDownload(s.Client, s.FetchDir, nil)
	}
	switch {
	case len(r.Last.Elements) > 0:
		return d.report(d.saveArray(ctx, s.Task.ID))
	case r.Last.Files > 0:
		return d.report(d.save(ctx, TaskFiles(ctx, s.Client, r), func(string) ending { return endingOf(r.Status, &r.Last) }))
	case warning.LostFiles(r.Last) != "":
		return fmt.Errorf("--fetch: %s: %s", r.ID, warning.LostFiles(r.Last))
	case r.Status == task.StatusDone:
		console.Notef("%s left no files to fetch", r.ID)
	}
	return nil
}

// saveEarly downloads the files of elements that have just finished, so that the log can list the elements.
// After a failure or a possible conflict, it leaves the elements to [Download.saveArray], which reports the cause.
func (d *Download) saveEarly(ctx context.Context, run ops.Selection, spans []retries.Span) error {
	runs := map[task.ID]ops.Selection{run.ID: run}
	paths, err := listPaths(d.files(ctx, runs, spans))
	if err != nil || slices.ContainsFunc(paths, func(path string) bool { return d.paths[path] }) {
		return nil
	}
	for _, path := range paths {
		d.paths[path] = true
	}
	if d.saveElements(ctx, runs, spans) != nil {
		return nil
	}
	return d.commit(spans)
}

// saveArray downloads each element's files from the run that determines the element's state. That
// run can be a retry if an idempotency key has matched an existing array.
func (d *Download) saveArray(ctx context.Context, id task.ID) error {
	o, err := d.client.Outcome(ctx, id)
	if err != nil {
		return err
	}
	if o.Elements == nil {
		return fmt.Errorf("%s: %w", id, ops.ErrElementsGone)
	}
	runs := make(map[task.ID]ops.Selection)
	for _, span := range o.Elements {
		if _, known := runs[span.Run]; !known {
			if runs[span.Run], err = d.client.Select(ctx, span.Run); err != nil {
				return err
			}
		}
	}
	left := o.Elements
	if len(d.fetched) > 0 {
		_, err := listPaths(d.files(ctx, runs, o.Elements))
		if errors.Is(err, submit.ErrFilesConflict) { // A run of only the other elements would hide the conflict.
			return errors.Join(err, d.log.Rollback())
		}
		if err != nil && !errors.Is(err, submit.ErrFilesIncomplete) {
			return err
		}
		left = d.notFetched(o.Elements)
	}
	if err := d.saveElements(ctx, runs, left); err != nil || d.log == nil {
		return err
	}
	return d.commit(left)
}

func (d *Download) notFetched(spans []retries.Span) (left []retries.Span) {
	for _, span := range spans {
		for position := span.First; position <= span.Last; position++ {
			if !d.fetched[position] {
				left = append(left, retries.Span{Range: array.Range{First: position, Last: position}, Run: span.Run, Status: span.Status})
			}
		}
	}
	return left
}

func (d *Download) commit(spans []retries.Span) error {
	for _, span := range spans {
		for position := span.First; position <= span.Last; position++ {
			d.fetched[position] = true
			if err := d.log.Commit(position); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Download) saveElements(ctx context.Context, runs map[task.ID]ops.Selection, spans []retries.Span) error {
	byEnding := d.groupByEnding(ctx, runs, spans)
	// Elements with the same path have the same content, so the highest ending applies to the file.
	endings := make(map[string]ending)
	for _, end := range slices.Sorted(maps.Keys(byEnding)) {
		if end == endSucceeded && len(endings) == 0 {
			break
		}
		paths, err := listPaths(d.files(ctx, runs, byEnding[end]))
		if err != nil && !errors.Is(err, submit.ErrFilesIncomplete) {
			return err
		}
		for _, path := range paths {
			endings[path] = end
		}
	}
	return d.save(ctx, d.files(ctx, runs, spans), func(path string) ending {
		if end, found := endings[path]; found {
			return end
		}
		return endSucceeded
	})
}

// groupByEnding groups elements by their endings. It reads only the records of unsuccessful elements. An element
// with [endExited] is also listed under [endAborted] or [endCancelled].
func (d *Download) groupByEnding(ctx context.Context, runs map[task.ID]ops.Selection, spans []retries.Span) map[ending][]retries.Span {
	groups := make(map[ending][]retries.Span)
	unsuccessful := make(map[task.ID][]array.Range)
	for _, span := range spans {
		end := endingOf(span.Status, nil)
		groups[end] = append(groups[end], span)
		if end != endSucceeded && span.Status != task.StatusSkipped {
			unsuccessful[span.Run] = append(unsuccessful[span.Run], span.Range)
		}
	}
	for id, ranges := range unsuccessful {
		run := runs[id]
		run.Ranges = ops.MergeRanges(ranges)
		// Without a record, an element keeps its lower ending, which keeps local files and causes a warning.
		_ = d.client.ElementRows(ctx, run, func(row submit.Row) error {
			if endingOf(row.Status, row.Record) == endExited {
				span := retries.Span{Range: array.Range{First: row.Position, Last: row.Position}, Run: id, Status: row.Status}
				groups[endExited] = append(groups[endExited], span)
			}
			return nil
		})
	}
	return groups
}

// files returns the files of some elements as one tree.
func (d *Download) files(ctx context.Context, runs map[task.ID]ops.Selection, spans []retries.Span) FileSource {
	ranges := make(map[task.ID][]array.Range)
	for _, span := range spans {
		ranges[span.Run] = append(ranges[span.Run], span.Range)
	}
	return func(contents bool, read func(submit.File, io.Reader) error) error {
		seen := make(map[string]task.ID)
		for _, id := range slices.SortedFunc(maps.Keys(ranges), task.CompareIDs) {
			run := runs[id]
			run.Ranges = ops.MergeRanges(slices.Clone(ranges[id]))
			err := ElementFiles(ctx, d.client, run, ops.FileOptions{})(contents, func(f submit.File, content io.Reader) error {
				if other, duplicate := seen[f.Path]; duplicate && !f.Mode.IsDir() {
					return fmt.Errorf("%s and its retry %s both have a file named %q: %w", other, id, f.Path, submit.ErrFilesConflict)
				}
				seen[f.Path] = id
				return read(f, content)
			})
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// listPaths returns the paths of everything except directories.
func listPaths(files FileSource) (paths []string, err error) {
	err = files(false, func(f submit.File, _ io.Reader) error {
		if !f.Mode.IsDir() {
			paths = append(paths, f.Path)
		}
		return nil
	})
	return paths, err
}

// save writes the files, except for those that must not replace a local file. The endOf function
// returns the ending of the task or element that has left a path.
func (d *Download) save(ctx context.Context, files FileSource, endOf func(path string) ending) error {
	wanted := func(contents bool, read func(submit.File, io.Reader) error) error {
		return files(contents, func(f submit.File, content io.Reader) error {
			end := endOf(f.Path)
			suspect := end != endSucceeded && !f.Mode.IsDir()
			if suspect && !mayReplace(filepath.Join(d.dir, f.Path), f, end) {
				if contents {
					d.kept = append(d.kept, f.Path)
				}
				return nil
			}
			if !contents {
				return read(f, content)
			}
			if suspect {
				d.partial = append(d.partial, f.Path)
			}
			return d.write(f, suspect, func() error { return read(f, content) })
		})
	}
	n, err := saveFiles(ctx, wanted, d.dir, true)
	d.written += n
	return err
}

// write calls the replace function, which writes f. It backs up the local file if that file has changed
// while mw was waiting, or if f is suspect, which means that it comes from an unsuccessful run.
func (d *Download) write(f submit.File, suspect bool, replace func() error) error {
	edited := changedSince(filepath.Join(d.dir, f.Path), processStart)
	if !edited && !suspect {
		return replace()
	}
	backup, err := replaceWithBackup(d.dir, f, replace)
	switch {
	case backup == "":
	case edited:
		d.editedBackups = append(d.editedBackups, backup)
	default:
		d.failedBackups = append(d.failedBackups, backup)
	}
	return err
}

// mayReplace reports whether the file of an unsuccessful run may be written to a local path. A failed run's
// files are often wanted, such as a test report or a checkpoint. An empty file is a result only if the command
// exited by itself, as grep does without a match.
func mayReplace(local string, f submit.File, end ending) bool {
	existing, err := os.Lstat(local)
	if err != nil || existing.Size() == 0 {
		return true
	}
	return end == endExited || end == endAborted && (f.Size > 0 || !f.Mode.IsRegular())
}

// report prints what the download has written, and returns err.
func (d *Download) report(err error) error {
	if err == nil || errors.Is(err, submit.ErrFilesIncomplete) {
		noteWritten(d.written, d.dir)
	}
	if n := len(d.partial); n > 0 {
		console.Notef("warning: %s from unsuccessful commands may be incomplete: %s", view.FileCountText(n), d.someNames(d.partial))
	}
	if n := len(d.kept); n > 0 {
		console.Notef("warning: kept the earlier version of %s, because the command did not succeed: %s", view.FileCountText(n), d.someNames(d.kept))
	}
	if n := len(d.editedBackups); n > 0 {
		console.Notef("warning: replaced %s that had changed locally while mw was waiting; the local content is saved in: %s", view.FileCountText(n), d.someNames(d.editedBackups))
	}
	if n := len(d.failedBackups); n > 0 {
		console.Notef("warning: unsuccessful commands replaced %s; the earlier content is saved in: %s", view.FileCountText(n), d.someNames(d.failedBackups))
	}
	return err
}

func (d *Download) someNames(paths []string) string {
	text := ""
	for i, path := range paths {
		if i > 0 {
			text += ", "
		}
		if i == MaxNamed {
			return text + "…"
		}
		text += console.Abbreviate(filepath.Join(d.dir, path), 200)
	}
	return text
}
