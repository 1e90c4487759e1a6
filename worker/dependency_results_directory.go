package worker

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/output"
)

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

	partialInput task.ID
	omission     string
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
	if a.pooled.after != nil {
		d.returnInputLater(a.pooled)
		return
	}
	if a.unit == nil || !isUntouched(a.afterDir) {
		d.removeAfterDir(a.afterDir)
		return
	}
	s := &spareAfterDir{a.tree, a.task, a.afterDir, a.partialInput, a.omission}
	d.spareAfter.mu.Lock()
	defer d.spareAfter.mu.Unlock()
	d.spareAfter.dirs = append(d.spareAfter.dirs, s)
	time.AfterFunc(spareAfterTime, func() { d.removeSpareAfterDirs(func(other *spareAfterDir) bool { return other == s }) })
}

func (d *directory) removeSpareAfterDirs(matches func(*spareAfterDir) bool) {
	for s := d.spareAfter.take(matches); s != nil; s = d.spareAfter.take(matches) {
		d.removeAfterDir(s.path)
	}
}

// prepareAfterDir sets a.afterDir to a directory with the results of the task's dependencies.
func (w *Worker) prepareAfterDir(ctx context.Context, a *attempt) error {
	if a.unit == nil && w.isFunction(&a.spec) && a.runAs() == nil {
		if err := w.dir.takeInput(a); err != nil {
			return err
		}
	} else if a.afterDir == "" {
		a.afterDir = w.dir.attemptPath(a, afterSuffix)
		if a.unit != nil { // a number that is unique in this worker replaces the attempt number
			a.afterDir = w.dir.attemptPath(&attempt{task: a.task, number: int(w.dir.afterDirs.Add(1))}, afterSuffix)
			if s := w.dir.spareAfter.take(func(s *spareAfterDir) bool { return s.tree == a.tree && s.task == a.task }); s != nil {
				a.afterDir, a.partialInput, a.omission = s.path, s.partialInput, s.omission
			}
		}
	}
	if a.unit != nil && isUntouched(a.afterDir) {
		return nil
	}
	return w.writeAfterDir(ctx, a)
}

// writeAfterDir fills a.afterDir and its $MW_STEPS.
func (w *Worker) writeAfterDir(ctx context.Context, a *attempt) error {
	reader := w.dependencyReader(a)
	var firstPartial, firstOmitted sync.Once // Results are read concurrently.
	a.omission, reader.onOmitted = "", func(text string) { firstOmitted.Do(func() { a.omission = text }) }
	a.partialInput = ""
	if !a.spec.Finally { // A finally step expects failures.
		reader.OnPartial = func(id task.ID) { firstPartial.Do(func() { a.partialInput = id }) }
	}
	if a.unit == nil && a.spec.StepOf != "" {
		reader.Preload(ctx, a.spec.After, a.recentSteps, a.assigned.Term)
	}
	err := a.resetInputDir(a.afterDir)
	if err == nil {
		err = reader.write(ctx, a.spec.After)
	}
	if dir := a.stepsDir(); err == nil && dir != "" {
		if err = a.resetInputDir(dir); err == nil {
			err = reader.linkSteps(ctx, dir, a.spec.After, a.runAs())
		}
	}
	if err == nil && a.unit != nil {
		err = os.Chtimes(a.afterDir, time.Time{}, untouchedTime)
	}
	if err == nil {
		err = chownAll(a.runAs(), a.afterDir)
	}
	if err != nil {
		_ = output.RemoveTree(a.afterDir) // an incomplete directory must not be reused
		return fmt.Errorf("read the results of dependencies: %w", err)
	}
	return nil
}

// resetInputDir ensures that $MW_AFTER or $MW_STEPS is an empty directory.
func (a *attempt) resetInputDir(dir string) error {
	if a.pooled.after != nil {
		return nil
	}
	if err := output.RemoveTree(dir); err != nil {
		return err
	}
	return os.MkdirAll(dir, 0o700)
}

// A pooledInput holds the scratch directories that serve as [Task].After and [Task].Steps. Creating and removing
// these directories would take half of the worker's time for a short step. A command has its own directories, because
// it may outlive a reload.
type pooledInput struct {
	after *scratch
	steps *scratch // nil unless the task is a step
}

// takeInput sets a.pooled and a.afterDir.
func (d *directory) takeInput(a *attempt) (err error) {
	if a.pooled.after, err = d.takeScratch(nil); err != nil {
		return err
	}
	if a.afterDir = a.pooled.after.path; a.spec.StepOf != "" {
		a.pooled.steps, err = d.takeScratch(nil)
	}
	return err
}

// returnInputLater runs returnInput in the background, so that it overlaps with the sync of the attempt's report.
// [directory.removeSpare] waits for it.
func (d *directory) returnInputLater(in pooledInput) {
	d.pool.returning.RLock()
	go func() {
		defer d.pool.returning.RUnlock()
		d.returnInput(in)
	}()
}

// returnInput empties the directories and returns them to the pool.
func (d *directory) returnInput(in pooledInput) {
	for _, s := range []*scratch{in.after, in.steps} {
		if s == nil {
			continue
		}
		if s.isInPlace() {
			entries, _ := os.ReadDir(s.path)
			for _, e := range entries {
				_ = os.Remove(filepath.Join(s.path, e.Name())) // returnScratch removes a directory that is not empty
			}
		}
		d.returnScratch(s)
	}
}
