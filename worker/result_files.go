package worker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
)

// Suffixes of the per-attempt files in the scratch root.
const (
	stdinSuffix  = ".stdin"
	resultSuffix = ".result" // the result file of a Go handler
	afterSuffix  = ".after"  // the directory with the results of the task's dependencies
)

// attemptPath returns the path of the attempt's file with the given suffix in the scratch root.
func (d *directory) attemptPath(a *attempt, suffix string) string {
	return filepath.Join(d.path, "scratch", string(a.id())+"."+strconv.Itoa(a.number)+suffix)
}

// resultFile is the name of a command's result file. Each result file is in its own scratch
// directory.
const resultFile = "result"

// chownAll transfers a directory and its files to a user.
func chownAll(user *account.Account, dir string) error {
	if user == nil {
		return nil
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		err = errors.Join(err, user.Own(filepath.Join(dir, f.Name())))
	}
	return errors.Join(err, user.Own(dir)) // transfer the directory last, because its owner can replace the files in it
}

// removeResults cleans up the directories that prepareResults created.
func (d *directory) removeResults(a *attempt) {
	if a.afterDir != "" {
		d.releaseAfterDir(a)
	}
	if a.endedOutput != "" {
		_ = os.Remove(a.endedOutput)
	}
	if a.results != nil {
		d.returnScratch(a.results)
	}
}

// trimAttemptSuffix removes the suffix from the name of a per-attempt file.
func trimAttemptSuffix(name string) string {
	for _, suffix := range []string{stdinSuffix, resultSuffix, afterSuffix, stepsSuffix, endedSuffix} {
		name = strings.TrimSuffix(name, suffix)
	}
	return name
}

// takeResult moves the content of the result file into the attempt record and removes the file. A
// result that is too long or unreadable fails the attempt. It returns false if there is no such file.
func takeResult(path string, limit int, r *task.Attempt) (exists bool) {
	result, err := readResultFile(path, limit)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	dropResult(path)
	if r.Result = result; err == nil {
		return true
	}
	r.Error = strings.TrimPrefix(r.Error+"; "+err.Error(), "; ")
	if r.Outcome == task.OutcomeDone {
		r.Outcome, r.Permanent = task.OutcomeFailed, errors.Is(err, errResultLimit)
	}
	return true
}

func dropResult(path string) { _ = os.RemoveAll(path) }

// errResultLimit marks a result that is too long. A retry would repeat the task's side effects in vain.
var errResultLimit = errors.New("over the limit")

func errLongResult(size int64, limit int) error {
	return fmt.Errorf("the result is %d bytes, %w of %d; store the data elsewhere and write its location to $MW_RESULT", size, errResultLimit, limit)
}

// readResultFile reads a result file. It does not trust the path, because the command may have put a
// link, pipe or directory there.
func readResultFile(path string, limit int) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the result: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	dir, dirErr := os.Stat(filepath.Dir(path))
	if err = errors.Join(err, dirErr); err == nil && !account.MayRead(dir, info) {
		err = fs.ErrPermission
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot read the result: %w", err)
	case !info.Mode().IsRegular():
		return nil, errors.New("$MW_RESULT is not a regular file")
	case info.Size() > int64(limit):
		return nil, errLongResult(info.Size(), limit)
	}
	result, err := io.ReadAll(io.LimitReader(f, int64(limit)))
	if err != nil {
		return nil, fmt.Errorf("cannot read the result: %w", err)
	}
	return result, nil
}

// withResults calls the run function with result handling. Before the call, it provides the results
// of the task's dependencies. After the call, it collects the attempt's own result.
func (w *Worker) withResults(ctx context.Context, a *attempt, run func() (task.Attempt, error)) (task.Attempt, error) {
	if a.unit == nil { // array elements share the directories that runUnit prepared
		done, err := w.prepareResults(ctx, a)
		defer done()
		if missing := missingResult(err); missing != nil {
			return task.Attempt{Outcome: task.OutcomeFailed, Exit: exitNotExecutable, Error: missing.Error()}, nil
		}
		if err != nil {
			return launchFailure(context.Cause(ctx), err)
		}
	}
	r, err := run()
	hasResult := false
	switch {
	case a.results == nil || a.results.isPristine():
	case err != nil:
		dropResult(a.result)
	default:
		hasResult = takeResult(a.result, w.blobs.resultLimit(ctx), &r)
	}
	switch {
	case hasResult || r.Outcome != task.OutcomeDone || a.spec.Handler != "":
	case a.spec.ResultRequired:
		failSuccess(&r, `the command wrote no items for each-from: write them to $MW_RESULT, or run "touch $MW_RESULT" if there are none`)
	default:
		r.NoResult = a.unit == nil // An element cannot be the source of a fan-out.
	}
	return r, err
}

// prepareResults chooses the path of a command's result file and writes the results of the task's
// dependencies to a directory. The caller must call the returned done function afterwards, even
// after an error.
func (w *Worker) prepareResults(ctx context.Context, a *attempt) (done func(), err error) {
	done = func() { w.dir.removeResults(a) }
	if a.fault != nil || a.adopted != nil { // a refused array must not pass its input to another user
		return done, nil
	}
	if !w.isFunction(&a.spec) { // Go handlers use [Task.SetResult]
		if a.results, err = w.dir.takeScratch(a.runAs()); err == nil {
			a.result = filepath.Join(a.results.path, resultFile)
		}
	}
	if err == nil && a.spec.HookOf != "" {
		err = w.writeEndedOutput(ctx, a)
	}
	if err != nil || len(a.spec.After) == 0 {
		return done, err
	}
	return done, w.prepareAfterDir(ctx, a)
}
