package worker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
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
	local   net.Addr // this worker's address on its connection to ZooKeeper
	servers []string // the addresses of ZooKeeper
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
		g.Go(func() error {
			isArray, err := d.writeTask(reading, a)
			if isArray {
				arrays[i] = a.Task
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return d.writeArrays(ctx, slices.DeleteFunc(arrays, func(id task.ID) bool { return id == "" }))
}

// writeTask writes the result of one dependency, unless the dependency is an array.
func (d dependencyReader) writeTask(ctx context.Context, a task.After) (isArray bool, err error) {
	last, found, err := lastAttempt(ctx, d.s, a.Task)
	switch {
	case err != nil:
		return false, err
	case !found && a.If == task.IfAny: // this condition accepts a dependency that does not exist
		return false, nil
	case !found:
		return false, missingResultError(fmt.Sprintf("the result of %s is missing: the task was deleted or has left the history", a.Task))
	case last.ResultBytes > 0:
		return false, missingResultError(fmt.Sprintf("the result of %s is missing: it had %d bytes, and the history keeps only short results", a.Task, last.ResultBytes))
	case len(last.Elements) > 0 && !last.isArchived:
		return true, nil
	case len(last.Elements) > 0:
		if c := array.ParseCounts(last.Elements); c.Done+c.Failed+c.TimedOut > 0 {
			return false, errElementsGone(a.Task)
		}
	}
	return false, os.WriteFile(filepath.Join(d.dir, string(a.Task)), last.Result, 0o600)
}

// A finalAttempt is the last attempt of a finished task. It is empty if the task never ran.
type finalAttempt struct {
	task.Attempt
	isArchived bool // the task is in the history
}

// lastAttempt reads the last attempt of a finished task, from the task's znodes or else from the
// task history.
func lastAttempt(ctx context.Context, s resultReader, id task.ID) (last finalAttempt, found bool, err error) {
	pause := coordinator.Backoff{First: minBackoff, Most: maxBackoff}
	for {
		last, found, err = tryLastAttempt(ctx, s, id)
		if err == nil || !isTemporary(err) {
			return last, found, err
		}
		if err := pause.Wait(ctx); err != nil {
			return last, false, err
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

// The elements of a unit share one $MW_AFTER directory, and the next unit of the same array reuses
// it, because it can have a million files. A directory is written again if an element has added,
// removed or renamed a file in it.

// untouchedTime is the modification time of a $MW_AFTER directory that no command has changed.
var untouchedTime = time.Unix(1_000_000_000, 0)

func isUntouched(dir string) bool {
	info, err := os.Lstat(dir)
	return err == nil && info.ModTime().Equal(untouchedTime)
}

// spareAfterTime is how long an unused $MW_AFTER directory waits for the next unit of its array.
const spareAfterTime = 5 * time.Second

// spareAfterDirs holds the $MW_AFTER directories of finished units. It is safe for concurrent use.
type spareAfterDirs struct {
	mu   sync.Mutex
	dirs []*spareAfterDir
}

type spareAfterDir struct {
	tree string
	task task.ID
	path string
}

// take removes and returns the first directory that matches, or nil.
func (p *spareAfterDirs) take(matches func(*spareAfterDir) bool) *spareAfterDir {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.dirs, matches)
	if i < 0 {
		return nil
	}
	s := p.dirs[i]
	p.dirs = slices.Delete(p.dirs, i, i+1)
	return s
}

// releaseAfterDir removes an attempt's $MW_AFTER directory, or keeps it for the array's next unit.
func (d *directory) releaseAfterDir(a *attempt) {
	if a.unit == nil || !isUntouched(a.afterDir) {
		d.removeTree(a.afterDir)
		return
	}
	s := &spareAfterDir{a.tree, a.task, a.afterDir}
	d.spareAfter.mu.Lock()
	defer d.spareAfter.mu.Unlock()
	d.spareAfter.dirs = append(d.spareAfter.dirs, s)
	time.AfterFunc(spareAfterTime, func() { d.removeSpareAfterDirs(func(other *spareAfterDir) bool { return other == s }) })
}

func (d *directory) removeSpareAfterDirs(matches func(*spareAfterDir) bool) {
	for s := d.spareAfter.take(matches); s != nil; s = d.spareAfter.take(matches) {
		d.removeTree(s.path)
	}
}

// prepareAfterDir sets a.afterDir to a directory with the results of the task's dependencies.
func (w *Worker) prepareAfterDir(ctx context.Context, a *attempt) error {
	if a.afterDir == "" {
		a.afterDir = w.dir.attemptPath(a, afterSuffix)
		if a.unit != nil { // a number that is unique in this worker replaces the attempt number
			a.afterDir = w.dir.attemptPath(&attempt{task: a.task, number: int(w.dir.afterDirs.Add(1))}, afterSuffix)
			if s := w.dir.spareAfter.take(func(s *spareAfterDir) bool { return s.tree == a.tree && s.task == a.task }); s != nil {
				a.afterDir = s.path
			}
		}
	}
	if a.unit != nil && isUntouched(a.afterDir) {
		return nil
	}
	reader := dependencyReader{s: a.tasks, dir: a.afterDir, servers: w.cfg.Coordinator.Servers}
	if a.session != nil {
		reader.local = a.session.LocalAddr()
	}
	err := reader.write(ctx, a.spec.After)
	if err == nil && a.unit != nil {
		err = os.Chtimes(a.afterDir, time.Time{}, untouchedTime)
	}
	if err == nil {
		err = w.dir.chownAll(a.afterDir)
	}
	if err != nil {
		_ = output.RemoveTree(a.afterDir) // an incomplete directory must not be reused
		return fmt.Errorf("read the results of dependencies: %w", err)
	}
	return nil
}
