package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// downloadPatience is how long an attempt retries a download in its slot; see [Worker.waitOutOutage].
const downloadPatience = 3 * time.Second

const downloadTimeoutText = "the timeout was reached during the download of the inputs"

// A memo keeps the few most recently loaded values, because consecutive attempts often share them.
// It is safe for concurrent use.
type memo[T any] struct {
	mu      sync.Mutex
	entries []memoEntry[T] // oldest first
}

type memoEntry[T any] struct {
	key   string
	value T
}

const memoSize = 4

func (m *memo[T]) get(key string, load func() (T, error)) (T, error) {
	m.mu.Lock()
	entries := m.entries
	m.mu.Unlock()
	for _, e := range entries {
		if e.key == key {
			return e.value, nil
		}
	}
	value, err := load()
	if err == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.entries = append(slices.Clone(m.entries[max(0, len(m.entries)+1-memoSize):]), memoEntry[T]{key, value})
	}
	return value, err
}

// cacheDir is the subdirectory of the data directory that holds downloaded inputs.
const cacheDir = "inputs"

// A notInheritedError reports that a task would start without some of the files that it inherits.
type notInheritedError string

func (e notInheritedError) Error() string { return string(e) }

// isPermanentInputError reports whether no worker could obtain an input.
func isPermanentInputError(err error) bool {
	_, conflict := errors.AsType[*blob.ConflictError](err)
	return conflict || dependency.IsPermanent(err) || errors.Is(err, syscall.ENAMETOOLONG)
}

// inputFailure decides the outcome of an attempt whose inputs could not be provided. See
// start_errors.go.
func inputFailure(ctx context.Context, err error) (task.Attempt, error) {
	err = fmt.Errorf("download the inputs: %w", err)
	_, isLocal := errors.AsType[*os.PathError](err)
	missing, isNotInherited := errors.AsType[notInheritedError](err)
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, ErrTimedOut):
		return task.Attempt{Outcome: task.OutcomeTimedOut, Error: downloadTimeoutText}, nil
	case cause != nil:
		return launchFailure(cause, err)
	case isNotInherited:
		return task.Attempt{Outcome: task.OutcomeFailed, Exit: exitNotExecutable, Error: missing.Error(), Permanent: true}, nil
	case isPermanentInputError(err):
		return startFailure(&startError{exitNotExecutable, err})
	case isLocal && !errors.Is(err, blob.ErrUnavailable): // for example, the inputs do not fit on this worker's disk
		return startFailure(cannotStartHere(exitNotExecutable, err))
	}
	return task.Attempt{}, err
}

// loadArguments returns the spec with the arguments that were too large for its znode.
func (b *blobAccess) loadArguments(ctx context.Context, spec task.Spec) (task.Spec, error) {
	if !hasStoredArguments(spec) {
		return spec, nil
	}
	in := *spec.Inputs
	key := blobstore.InputKey(in.Namespace, in.Arguments)
	args, err := b.arguments.get(key, func() (args blobstore.Arguments, err error) {
		data, err := b.Store(downloadPatience).ReadAll(ctx, key, blobstore.MaxValue)
		if err == nil && json.Unmarshal(data, &args) != nil {
			err = fmt.Errorf("blob %s: %w", key, blob.ErrMalformed)
		}
		return args, err
	})
	if err != nil {
		return spec, err
	}
	in.Arguments = ""
	spec.Inputs, spec.Argv, spec.Payload = &in, args.Argv, slices.Clone(args.Payload)
	if err := spec.Validate(); err != nil {
		return spec, fmt.Errorf("blob %s: %w: %v", key, blob.ErrMalformed, err)
	}
	return spec, nil
}

func hasStoredArguments(spec task.Spec) bool {
	return spec.Inputs != nil && spec.Inputs.Arguments != ""
}

// A fileList collects the entries of several manifests, whose blobs may be in different namespaces.
type fileList struct {
	entries []blob.Entry
	keys    map[blob.Ref]string

	origins map[blob.Name]fileOrigin   // has only the inherited entries
	passed  map[blob.Name][]passedFile // see [fileList.addPassed]
	expired []passedFile               // see [inheritance.dropExpired]
	removed []removal                  // by earlier tasks of the chain

	withInputs task.ID // a dependency that has its own input files, if any

	notInherited string // why the task lacks files that it should inherit
	onlyNamed    string // the warning of a finally step that inherits only from the steps that it names
}

// add adds a manifest whose blobs are in the given namespace.
func (l *fileList) add(m blob.Manifest, key func(blob.Ref) string) {
	if l.keys == nil {
		l.keys = make(map[blob.Ref]string)
	}
	l.entries = append(l.entries, m...)
	for _, e := range m {
		if e.Blob != "" {
			l.keys[e.Blob] = key(e.Blob)
		}
	}
}

// warnings returns the warnings for the attempt's record.
func (l *fileList) warnings() []task.Warning {
	var r task.Attempt
	warning.Add(&r, task.Warning{Code: warning.FilesNotInherited, Message: cmp.Or(l.notInherited, l.onlyNamed)})
	return r.Warnings
}

// neverRanIf returns errNeverRan if ctx is done, and otherwise nil.
func neverRanIf(ctx context.Context) error {
	if ctx.Err() != nil {
		return errNeverRan
	}
	return nil
}

// withArguments returns a copy of the attempt whose spec has its stored arguments.
func (w *Worker) withArguments(ctx context.Context, a *attempt) (_ *attempt, err error) {
	if a.fault != nil || !hasStoredArguments(a.spec) {
		return a, nil
	}
	loaded := *a
	loaded.spec, err = w.blobs.loadArguments(ctx, a.spec)
	return &loaded, err
}

// fillElement is like [array.Fill], but also expands the placeholders in the paths of inputs.
func fillElement(spec task.Spec, position int, value json.RawMessage) (task.Spec, error) {
	spec, err := array.Fill(spec, position, value)
	if err != nil || spec.Version >= 2 || spec.Inputs == nil || len(spec.Inputs.ElementPaths) == 0 {
		return spec, err
	}
	in := *spec.Inputs
	filled, err := array.Fill(task.Spec{Array: spec.Array, Argv: in.ElementPaths}, position, value)
	in.ElementPaths, spec.Inputs = filled.Argv, &in
	return spec, err
}

// listInputs returns the files that an attempt receives, in the order of a manifest.
func (w *Worker) listInputs(ctx context.Context, a *attempt) (l fileList, err error) {
	in := a.spec.Inputs
	key := func(ref blob.Ref) string { return blobstore.InputKey(in.Namespace, ref) }
	read := func(ref string) (blob.Manifest, error) {
		if ref == "" {
			return nil, nil
		}
		return w.blobs.manifests.get(key(blob.Ref(ref)), func() (blob.Manifest, error) {
			return w.blobs.Store(downloadPatience).ReadManifest(ctx, key(blob.Ref(ref)))
		})
	}
	shared, err := read(in.Files)
	if err != nil {
		return l, err
	}
	l.add(shared, key)
	groups, err := read(in.ElementFiles)
	if err != nil {
		return l, err
	}
	for _, path := range in.ElementPaths {
		group := blobstore.ElementGroup(path)
		if _, found := slices.BinarySearchFunc(groups, blob.Name(group), func(e blob.Entry, n blob.Name) int { return cmp.Compare(e.Path, n) }); !found {
			return l, fmt.Errorf("%.200q was %w", path, blob.ErrNotFound)
		}
		l.add(groups.Below(group), key)
	}
	if in.Inherit {
		inherited, err := w.blobs.inherited.get(a.tree+"/"+string(a.task), func() (*fileList, error) { return w.dependencyReader(a).inheritedFiles(ctx) })
		if err != nil {
			return l, err
		}
		l.origins, l.notInherited, l.onlyNamed = maps.Clone(inherited.origins), inherited.notInherited, inherited.onlyNamed
		l.add(inherited.entries, func(ref blob.Ref) string { return inherited.keys[ref] })
		l.addPassed(inherited.passed)
		l.noteExpired(inherited.expired)
		if len(l.entries) == 0 && inherited.withInputs != "" {
			const format = "no files are inherited: task %s has written none, and its unchanged inputs are not passed on; send them with --input, or omit --inherit-files"
			l.notInherited = cmp.Or(l.notInherited, fmt.Sprintf(format, inherited.withInputs.Short()))
		}
		// A cleanup runs first, and then fails. A step of version 1 only gets a warning.
		if l.notInherited != "" && !a.spec.Finally && (a.spec.Version >= 2 || a.spec.StepOf == "") {
			return l, notInheritedError(l.notInherited)
		}
		isRestored := func(r removal) bool { // by a direct dependency on an earlier writer
			writer := l.origins[r.Path].Task
			return writer != "" && task.CompareIDs(writer, r.Writer) <= 0
		}
		l.removed = slices.DeleteFunc(slices.Clone(inherited.removed), isRestored)
	}
	l.entries, err = blob.NewManifest(l.entries)
	return l, err
}

// downloadStdin writes a stdin from the store to a file, and returns the path. The caller must
// remove the file, even after an error.
func (w *Worker) downloadStdin(ctx context.Context, a *attempt) (path string, err error) {
	defer a.showTransfer("downloading stdin")()
	path = w.dir.attemptPath(a, stdinSuffix)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return path, err
	}
	in := a.spec.Inputs
	err = w.blobs.cache.Copy(ctx, w.blobs.Store(downloadPatience), blobstore.InputKey(in.Namespace, in.Stdin), f)
	return path, cmp.Or(err, f.Close(), a.runAs().Own(path))
}
