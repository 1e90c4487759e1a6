package worker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/blobstore"
	"github.com/mwqueue/mw/internal/retries"
	"github.com/mwqueue/mw/internal/retries/lookup"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/output"
)

// A missingResultError reports that the result of a dependency is not available. The dependent task
// fails instead of running without its input.
type missingResultError string

func (e missingResultError) Error() string {
	return string(e) + "; run the dependency again, and submit this task after it"
}

// missingResult returns the reason for a failed start if err is a [missingResultError], and nil
// otherwise.
func missingResult(err error) error {
	if e, ok := errors.AsType[missingResultError](err); ok {
		return e
	}
	return nil
}

// A dependencyReader writes the results of a task's dependencies to the directory $MW_AFTER.
type dependencyReader struct {
	s       resultReader
	dir     string
	session *coordinator.Session
	retries *lookup.Finder
	servers []string // the addresses of ZooKeeper
	blobs   *blobstore.Client
	tree    string // see blobstore.TreeID

	counterparts *counterparts // set while an element with a task.EachElement dependency is prepared
}

func (w *Worker) dependencyReader(a *attempt) dependencyReader {
	return dependencyReader{counterparts: a.counterparts, s: a.tasks, dir: a.afterDir, session: a.session, retries: &w.retries, servers: w.cfg.Coordinator.Servers, blobs: w.blobs.Client, tree: a.tree}
}

// maxResultReads limits how many dependency results are read concurrently.
const maxResultReads = 16

// write creates the directory with one file per dependency, or per element of an array. A file is
// named after the task ID and holds the result of the last attempt. Temporary errors are retried
// until ctx is done or the session is lost.
func (d dependencyReader) write(ctx context.Context, after []task.After) error {
	if err := output.RemoveTree(d.dir); err != nil {
		return err
	}
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return err
	}
	arrays := make([]task.ID, len(after))
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(maxResultReads)
	for i, a := range after {
		g.Go(func() (err error) {
			if a.Each == task.EachElement {
				arrays[i], err = d.writeCounterpart(reading, a)
			} else {
				arrays[i], err = d.writeTask(reading, a)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for i, id := range arrays { // one at a time, because an array can have millions of elements
		if id != "" {
			if err := d.writeArray(ctx, after[i], id); err != nil {
				return err
			}
		}
	}
	return nil
}

// needsSuccess reports whether a dependency must succeed. Such a dependency is also met by its retries.
func needsSuccess(a task.After) bool { return a.If == "" || a.If == task.IfDone }

// writeTask writes the result of one dependency, or of the retry that succeeded in its place. For an
// array, it writes nothing and returns the array to read.
func (d dependencyReader) writeTask(ctx context.Context, a task.After) (arrayID task.ID, err error) {
	id, last, err := d.resolve(ctx, a)
	if last == nil {
		return id, err
	}
	result, err := d.loadResult(ctx, id, *last)
	if err != nil {
		return "", err
	}
	return "", os.WriteFile(filepath.Join(d.dir, string(a.Task)), result, 0o600)
}

// resolve returns the ID and the last attempt of a dependency, or of the retry that succeeded in its
// place. For an array whose elements must be read, it returns only the ID. For a dependency that may
// be missing and is, it returns neither.
func (d dependencyReader) resolve(ctx context.Context, a task.After) (task.ID, *task.Attempt, error) {
	id := a.Task
	last, found, err := lastAttempt(ctx, d.s, id)
	if err == nil && found && needsSuccess(a) && last.Outcome != task.OutcomeDone {
		var o retries.Outcome
		err = retryTemporary(ctx, func() (err error) {
			o, err = d.retries.Outcome(ctx, d.session, id, lookup.Everything)
			return err
		})
		switch {
		case errors.Is(err, lookup.ErrNoTask):
			found, err = false, nil
		case err != nil:
		case o.Failed(): // the master has seen a successful retry, which was deleted since
			return "", nil, missingResultError(fmt.Sprintf("the result of %s is missing: its state is %s, and it has no successful retry", id, o.Status))
		case o.IsArray && o.Elements != nil:
			return id, nil, nil
		case o.Decider != id:
			id = o.Decider
			last, found, err = lastAttempt(ctx, d.s, id)
		}
	}
	switch {
	case err != nil:
		return "", nil, err
	case !found && a.If == task.IfAny: // this condition accepts a dependency that does not exist
		return "", nil, nil
	case !found:
		return "", nil, missingResultError(fmt.Sprintf("the result of %s is missing: the task was deleted or has left the history", id))
	case len(last.Elements) > 0 && !last.isArchived:
		return id, nil, nil
	case len(last.Elements) > 0:
		if c := array.ParseCounts(last.Elements); c.Done+c.Failed+c.TimedOut > 0 {
			return "", nil, errElementsGone(id)
		}
	}
	return id, &last.Attempt, nil
}

// A finalAttempt is the last attempt of a finished task. It is empty if the task never ran.
type finalAttempt struct {
	task.Attempt
	isArchived bool // the task is in the history
}

// lastAttempt reads the last attempt of a finished task, from the task's znodes or else from the
// task history.
func lastAttempt(ctx context.Context, s resultReader, id task.ID) (last finalAttempt, found bool, err error) {
	err = retryTemporary(ctx, func() (err error) {
		last, found, err = tryLastAttempt(ctx, s, id)
		return err
	})
	return last, found, err
}

// retryTemporary calls the read function until it succeeds, its error is not temporary, or ctx is done.
func retryTemporary(ctx context.Context, read func() error) error {
	pause := coordinator.Backoff{First: minBackoff, Most: maxBackoff}
	for {
		err := read()
		if err == nil || !isTemporary(err) {
			return err
		}
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

func tryLastAttempt(ctx context.Context, s resultReader, id task.ID) (last finalAttempt, found bool, err error) {
	names, _, err := s.Children(ctx, task.Path(id))
	if n := task.LastAttempt(names); err == nil && n > 0 {
		var data []byte
		if data, _, err = s.Get(ctx, task.AttemptPath(id, n)); err == nil {
			return finalAttempt{Attempt: task.ParseAttempt(data)}, true, nil
		}
	}
	if err == nil || !errors.Is(err, coordinator.ErrNoNode) {
		return last, err == nil, err
	}
	seq, _ := id.Seq()
	block := task.HistoryOf(seq)
	data, _, err := s.Get(ctx, task.HistoryBlockPath(block))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return last, false, err
	}
	f, found := task.ParseHistory(block, data).Find(seq)
	return finalAttempt{f.Last, true}, found, nil
}
