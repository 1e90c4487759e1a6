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

	fetched map[int]bool           // the positions that saveEarly has downloaded
	early   map[string]submit.File // the files of these elements, without directories
	only    map[string]submit.File // if not nil, the download omits all other paths
	spec    *task.Spec             // caches the task's spec; may be nil
	written int

	partial, kept []string // the files of unsuccessful runs that were written, and that were not written

	editedBackups []string // the backups of local files that changed while mw was waiting
	failedBackups []string // the backups of other local files that unsuccessful runs have replaced
}

// NewDownload returns a download into dir. The log may be nil.
func NewDownload(client ops.Queue, dir string, log FetchLog) *Download {
	return &Download{client: client, dir: dir, log: log, fetched: make(map[int]bool), early: make(map[string]submit.File)}
}

// fetch implements --fetch for a finished task or array.
func (s *Canceller) fetch(ctx context.Context, r submit.Result) error {
	d := s.Download
	if d == nil {
		d = NewDownload(s.Client, s.FetchDir, nil)
	}
	return d.Fetch(ctx, r)
}

// Fetch downloads the files of a finished task, or those of all runs of a finished array.
func (d *Download) Fetch(ctx context.Context, r submit.Result) error {
	switch {
	case len(r.Last.Elements) > 0:
		return d.report(d.saveArray(ctx, r.ID))
	case r.Last.Files > 0:
		if r.Status != task.StatusDone {
			if omits, err := d.omitsFailures(ctx, r.ID); omits || err != nil {
				return err
			}
		}
		return d.report(d.save(ctx, TaskFiles(ctx, d.client, r), func(string) ending { return endingOf(r.Status, &r.Last) }))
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
	files, err := listFiles(d.files(ctx, run, spans))
	if err != nil {
		return nil
	}
	maps.DeleteFunc(files, func(_ string, f submit.File) bool { return f.Mode.IsDir() })
	for path := range files {
		if _, exists := d.early[path]; exists {
			return nil
		}
	}
	maps.Copy(d.early, files)
	if d.saveElements(ctx, run, spans) != nil {
		return nil
	}
	return d.commit(spans)
}

// saveArray downloads each element's files from the run that determines the element's state. The ID can name
// any run of the array.
func (d *Download) saveArray(ctx context.Context, id task.ID) error {
	r, err := ops.ReadRepairedArray(ctx, d.client, id)
	if errors.Is(err, submit.ErrNoTask) {
		return fmt.Errorf("%s: %w", id, ops.ErrElementsGone)
	}
	if err != nil {
		return err
	}
	whole, err := d.client.Select(ctx, r.Array)
	if err != nil {
		return err
	}
	left := r.Spans
	if len(d.early)+len(d.fetched) > 0 {
		left = d.notFetched(r.Spans)
		switch listed, err := listFiles(d.files(ctx, whole, r.Spans)); {
		case errors.Is(err, submit.ErrFilesConflict): // A run of only the other elements would hide the conflict.
			rollbackErr := d.log.Rollback()
			if ops.IsPartial(err) {
				err = d.saveAroundConflict(ctx, whole, left, listed, err)
			}
			return errors.Join(err, rollbackErr)
		case err != nil && !ops.IsPartial(err):
			return err
		}
	}
	if err := d.saveElements(ctx, whole, left); err != nil {
		return err
	}
	if r.Gone != "" {
		return fmt.Errorf("%w: %s retries %s, whose elements are no longer stored", submit.ErrFilesIncomplete, r.Array, r.Gone)
	}
	if d.log == nil {
		return nil
	}
	return d.commit(left)
}

// saveAroundConflict completes a download that began before a conflict was known, and returns the conflict. The listed
// files are those without a conflict. The files that saveEarly has written stay, because they may be the only copies.
func (d *Download) saveAroundConflict(ctx context.Context, whole ops.Selection, left []retries.Span, listed map[string]submit.File, conflict error) error {
	d.only = listed
	if err := d.saveElements(ctx, whole, left); err != nil && !ops.IsPartial(err) {
		return err
	}
	return conflict
}

// omitsFailures reports whether the task has --outputs. Its unsuccessful attempts keep all files, but only for debugging.
func (d *Download) omitsFailures(ctx context.Context, id task.ID) (bool, error) {
	if d.spec == nil {
		t, err := d.client.Describe(ctx, id, ops.Lookups{})
		if err != nil {
			return false, err
		}
		d.spec = &t.Spec
	}
	return d.spec.Version < 2 && len(d.spec.Outputs) > 0, nil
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

func (d *Download) saveElements(ctx context.Context, whole ops.Selection, spans []retries.Span) error {
	byEnding := d.groupByEnding(ctx, whole, spans)
	// Elements with the same path have the same content, so the highest ending applies to the file.
	endings := make(map[string]ending)
	for _, end := range slices.Sorted(maps.Keys(byEnding)) {
		if end == endSucceeded && len(endings) == 0 {
			break
		}
		files, err := listFiles(d.files(ctx, whole, byEnding[end]))
		if err != nil && !ops.IsPartial(err) {
			return err
		}
		for path := range files {
			endings[path] = end
		}
	}
	return d.save(ctx, d.files(ctx, whole, spans), func(path string) ending {
		if end, found := endings[path]; found {
			return end
		}
		return endSucceeded
	})
}

// groupByEnding groups elements by their endings. It reads only the records of unsuccessful elements. An element
// with [endExited] is also listed under [endAborted] or [endCancelled].
func (d *Download) groupByEnding(ctx context.Context, whole ops.Selection, spans []retries.Span) map[ending][]retries.Span {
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
		run := whole
		if id != whole.ID {
			run = ops.Selection{Ref: ops.Ref{ID: id}, Shape: whole.Shape}
		}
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

// files returns the files of some elements as one tree. The spans belong to the given array or to its retries.
func (d *Download) files(ctx context.Context, whole ops.Selection, spans []retries.Span) FileSource {
	var err error
	isUnsuccessful := func(span retries.Span) bool { return span.Status != task.StatusDone }
	if slices.ContainsFunc(spans, isUnsuccessful) {
		var omits bool
		if omits, err = d.omitsFailures(ctx, whole.ID); omits {
			spans = slices.DeleteFunc(slices.Clone(spans), isUnsuccessful)
		}
	}
	if len(spans) == 0 || err != nil {
		return func(bool, func(submit.File, io.Reader) error) error { return err }
	}
	var how ops.FileOptions
	var ranges []array.Range
	for _, span := range spans {
		ranges = append(ranges, span.Range)
		how.Retries = how.Retries || span.Run != whole.ID
	}
	whole.Ranges = ops.MergeRanges(ranges)
	return ElementFiles(ctx, d.client, whole, how)
}

// listFiles returns the files and directories by their paths.
func listFiles(files FileSource) (map[string]submit.File, error) {
	listed := make(map[string]submit.File)
	err := files(false, func(f submit.File, _ io.Reader) error {
		listed[f.Path] = f
		return nil
	})
	return listed, err
}

// save writes the files, except for those that must not replace a local file. The endOf function
// returns the ending of the task or element that has left a path.
func (d *Download) save(ctx context.Context, files FileSource, endOf func(path string) ending) error {
	wanted := func(contents bool, read func(submit.File, io.Reader) error) error {
		return files(contents, func(f submit.File, content io.Reader) error {
			if _, isListed := d.only[f.Path]; d.only != nil && !isListed {
				return nil
			}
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
	if err == nil || ops.IsPartial(err) {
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
