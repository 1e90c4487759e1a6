package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
)

// A Stream selects a command's stdout or stderr.
type Stream = output.Stream

// The output streams of a command.
const (
	Stdout = output.Stdout
	Stderr = output.Stderr
)

// An UnreachableError reports that a worker's output endpoint did not respond.
type UnreachableError = output.UnreachableError

// A PartialError reports that only part of an output could be read. The service stores the output's
// tail. The rest was on a worker that is gone or has discarded it.
type PartialError struct {
	Stream Stream
	Got    int64 // bytes written to the caller's writer
	Total  int64 // bytes that the command printed; negative if unknown
	Err    error // the reason why the rest is unavailable
}

func (e *PartialError) Error() string {
	if e.Total < 0 {
		return fmt.Sprintf("submit: %d bytes of %s, perhaps not all: %v", e.Got, e.Stream, e.Err)
	}
	return fmt.Sprintf("submit: %d of %d bytes of %s: %v", e.Got, e.Total, e.Stream, e.Err)
}

func (e *PartialError) Unwrap() error { return e.Err }

// Output writes the output of a finished task's last attempt to w. The service stores only the
// tail, so a longer output is fetched from the blob store or the worker. After a broken connection, Output
// waits up to 2 minutes for the worker and resumes. If the worker does not respond at all, Output
// waits 10 seconds, but only if the task finished within the last minute.
//
// If part of the output is permanently lost, Output writes the rest, always including the tail, and
// returns a [PartialError]. An error from w is returned unchanged.
//
// The service has no output for an attempt that the master recorded as lost or cancelled. In that
// case, Output copies the worker's data and waits up to 2 seconds for the command to stop.
func (h *Handle) Output(ctx context.Context, r Result, stream Stream, w io.Writer) error {
	return h.outputFrom(ctx, r, stream, &streamOffset{}, w)
}

// errHeadDiscarded reports that the worker discarded the beginning of an output that exceeded its
// quota.
var errHeadDiscarded = errors.New("the worker discarded the beginning to stay within its output quota (mw worker --output-total); follow the task while it runs to get all of it")

// outputFrom is like [Handle.Output], but skips the bytes that the caller has already received. It advances
// the offset.
func (h *Handle) outputFrom(ctx context.Context, r Result, stream Stream, has *streamOffset, w io.Writer) error {
	out := &output.Copy{To: w, From: has.at}
	if endedByMaster(r.Last) {
		return h.unreportedOutput(ctx, r, stream, has, out)
	}
	tail, total := r.Last.Stdout, r.Last.StdoutBytes
	if stream == Stderr {
		tail, total = r.Last.Stderr, r.Last.StderrBytes
	}
	start := max(0, total-int64(len(tail))) // offset at which the tail begins
	var err error
	if has.at < start {
		justEnded := time.Since(r.Ended) < time.Minute
		err = h.c.copyOutput(ctx, r.Last, stream, out, func() error {
			return h.c.outputs.Insist(ctx, h.id, out, justEnded, func() error { return h.fetchKeptOrSpooled(ctx, r, stream, out) })
		})
	}
	has.advance(out)
	if out.Err != nil {
		return out.Err
	}
	if ctx.Err() != nil && has.at < start {
		return context.Cause(ctx)
	}
	end := &output.Copy{To: w, From: has.at, Gone: max(0, start-has.at)}
	// Skip empty writes, because even an empty write to an io.Pipe blocks.
	if rest := end.At() - start; rest < int64(len(tail)) {
		if _, err := end.Write(tail[rest:]); err != nil {
			return err
		}
	}
	switch {
	case err != nil:
	case has.gone > 0:
		err = has.cause
	case strings.Contains(r.Last.Error, "not kept"): // for example, because the worker's disk was full
		err = errors.New(r.Last.Error)
	default:
		err = errors.New("the worker did not store the rest")
	}
	if has.advance(end); has.gone == 0 {
		return nil
	}
	has.cause = err
	return &PartialError{Stream: stream, Got: total - has.gone, Total: total, Err: err}
}

// fetchEnded copies a finished attempt's data from a worker.
func (h *Handle) fetchEnded(ctx context.Context, r Result, path string, out *output.Copy) error {
	return h.c.ask(ctx, h.c.endedAttempt(r.Last), func(at location) error {
		if !at.Serves() {
			return fmt.Errorf("worker %s serves %w, so only a blob store keeps all of it", at.instance, output.ErrNoOutput)
		}
		had := out.At()
		err := h.c.outputs.Fetch(ctx, at.Place, path, out)
		if err != nil && out.At() > had {
			err = fmt.Errorf("%w: %w", errInterrupted, err)
		}
		return err
	})
}

// endedByMaster reports whether the attempt's record was written by the master instead of the
// worker. Such a record names the worker but has no output.
func endedByMaster(a task.Attempt) bool {
	ended := a.Outcome == task.OutcomeCancelled || a.Outcome == task.OutcomeLost
	return ended && a.Worker != "" && a.Addr == "" && a.StdoutBytes == 0 && a.StderrBytes == 0
}

// errStopping reports that a cancelled command did not stop within stopGrace.
var errStopping = errors.New("the command has not stopped yet")

// unreportedOutput copies an attempt's output from the worker when the attempt's record was written
// by the master and therefore has no output.
func (h *Handle) unreportedOutput(ctx context.Context, r Result, stream Stream, has *streamOffset, out *output.Copy) error {
	err := h.fetchUnreported(ctx, r, stream, out)
	has.advance(out)
	if out.Err != nil {
		return out.Err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err = cmp.Or(err, has.cause); err != nil {
		return &PartialError{Stream: stream, Got: has.at - has.gone, Total: -1, Err: err}
	}
	return nil
}

// fetchUnreported copies an output whose length is unknown until the command stops. It gives up if
// no data arrives for stopGrace.
func (h *Handle) fetchUnreported(ctx context.Context, r Result, stream Stream, out *output.Copy) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timeout := time.AfterFunc(stopGrace, func() { cancel(errStopping) })
	defer timeout.Stop()
	out.Wrote = func() { timeout.Reset(stopGrace) }
	path := output.Path(h.id, r.Attempts, stream) + output.UntilItEnds
	err := h.c.ask(ctx, h.c.endedAttempt(r.Last), func(at location) error {
		err := h.c.outputs.Fetch(ctx, at.Place, path, out)
		if at.instance == r.Last.Worker && errors.Is(err, output.ErrNotKept) {
			return nil // the command printed nothing, or never started
		}
		return err
	})
	if errors.Is(context.Cause(ctx), errStopping) {
		return errStopping
	}
	return err
}

// ErrNoFiles reports that the attempt left no files in its scratch directory.
var ErrNoFiles = errors.New("submit: no files were kept")

// A File is an artifact that a command left in its scratch directory.
type File = output.File

// Files calls the "list" callback for each file and directory that a finished attempt left in its
// scratch directory. A directory precedes its contents. For the last attempt, r is the task's
// result; for an earlier attempt, pass Result{Attempts: n, Last: …}. The error wraps [ErrNoFiles]
// if there are no files. If the worker could not keep every file, Files lists the others and returns
// [ErrFilesIncomplete]. An error from the callback is returned unchanged.
func (h *Handle) Files(ctx context.Context, r Result, list func(File) error) error {
	return cmp.Or(h.listKeptFiles(ctx, r, list), h.checkAllFilesKept(r))
}

// ReadFiles is like [Handle.Files], but also passes each file's contents to the callback, which
// need not consume them. ReadFiles resumes the transfer after a broken connection.
func (h *Handle) ReadFiles(ctx context.Context, r Result, read func(File, io.Reader) error) error {
	return cmp.Or(h.files(ctx, r, "", read), h.checkAllFilesKept(r))
}

func (h *Handle) listKeptFiles(ctx context.Context, r Result, list func(File) error) error {
	return h.files(ctx, r, output.OnlyList, func(f File, _ io.Reader) error { return list(f) })
}

func (h *Handle) checkAllFilesKept(r Result) error {
	if reason := warning.LostFiles(r.Last); reason != "" {
		return fmt.Errorf("%w: %s: %s", ErrFilesIncomplete, h.id, reason)
	}
	return nil
}

// filesFromWorker reads an attempt's files from its worker. The name stands for the task in messages.
func (h *Handle) filesFromWorker(ctx context.Context, name task.ID, r Result, query string, read func(File, io.Reader) error) error {
	if r.Last.Files == 0 {
		return fmt.Errorf("%w for %s", ErrNoFiles, name)
	}
	ctx, cancel := context.WithCancel(ctx)
	pr, pw := io.Pipe()
	fetched := make(chan struct{})
	go func() { // exits when the transfer is complete or ctx is done
		defer close(fetched)
		out := &output.Copy{To: pw}
		path := output.FilesPath(h.id, r.Attempts) + "?metadata=1" + strings.Replace(query, "?", "&", 1)
		err := h.c.outputs.Insist(ctx, name, out, time.Since(r.Ended) < time.Minute, func() error { return h.fetchEnded(ctx, r, path, out) })
		_ = pw.CloseWithError(err)
	}()
	defer func() {
		cancel()
		pr.Close()
		<-fetched
	}()
	err := output.ReadFiles(pr, read)
	if broken, ok := errors.AsType[*output.ArchiveError](err); ok {
		return fmt.Errorf("submit: files of %s: %w", name, broken.Err)
	}
	return err
}

// SaveFiles writes the files from [Handle.ReadFiles] into dir, and preserves permissions and
// modification times. It creates dir if necessary and never writes outside it. If overwrite is
// false and any of the files exists, nothing is written and the error wraps [fs.ErrExist].
//
// The "saved" callback is called for each file and symbolic link. A link that points outside dir is
// skipped, and the callback's "why" argument holds the reason. A partly transferred file is
// removed.
func (h *Handle) SaveFiles(ctx context.Context, r Result, dir string, overwrite bool, saved func(f File, why error)) error {
	list := func(each func(File) error) error { return h.listKeptFiles(ctx, r, each) }
	read := func(each func(File, io.Reader) error) error { return h.ReadFiles(ctx, r, each) }
	return output.SaveFiles(dir, overwrite, list, read, saved)
}
