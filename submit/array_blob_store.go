package submit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// storedElements looks up an array's element records in the blob store, in ascending order. It
// accesses the store only on the first lookup.
type storedElements struct {
	a    *Array
	last int // the highest position that will be looked up

	opened bool
	reader *blobstore.ElementReader // nil if the cluster has no store
	err    error                    // the first error; no lookups follow it
}

func (s *storedElements) find(ctx context.Context, position int) (e blobstore.Element, found bool) {
	if !s.opened {
		s.opened = true
		var settings blobstore.Settings
		if settings, s.err = s.a.c.blobs.Settings(ctx); settings.URL != "" {
			var namespace string
			namespace, s.err = s.a.c.blobs.Namespace(ctx, s.a.id)
			s.reader = s.a.c.blobs.NewElementReader(s.a.c.store(), namespace, s.last)
		}
	}
	if s.available() {
		e, found, s.err = s.reader.Find(ctx, position)
	}
	return e, found
}

// available reports whether a lookup may succeed.
func (s *storedElements) available() bool { return !s.opened || s.reader != nil && s.err == nil }

// read passes a stored record and its output to the read function.
func (s *storedElements) read(ctx context.Context, stored blobstore.Element, read func(e Element, stdout, stderr io.Reader) error) error {
	e := Element{Position: stored.Position, Number: stored.Number, Attempt: stored.Attempt}
	e.Stdout, e.Stderr = nil, nil
	open := func(stream Stream, tail []byte, size *int64) io.Reader {
		r, kept := io.Reader(bytes.NewReader(tail)), int64(len(tail))
		if ref, _ := storedStream(stored.Attempt, stream); ref != "" {
			r, kept = blobstore.OpenLazily(ctx, s.a.c.store(), blobstore.ArtifactKey(stored.Artifacts, ref)), ref.Size()
		}
		e.Gone, *size = e.Gone+*size-kept, kept
		return r
	}
	stdout, stderr := open(Stdout, stored.Stdout, &e.StdoutBytes), open(Stderr, stored.Stderr, &e.StderrBytes)
	err := read(e, stdout, stderr)
	for _, r := range []io.Reader{stdout, stderr} {
		if download, ok := r.(*blobstore.LazyReader); ok {
			s.err = cmp.Or(s.err, download.Close())
		}
	}
	return err
}

// fetchElements implements [Array.Outputs] and [Array.Records]. It reads from the workers, and
// takes the elements that they lack from the blob store.
func (a *Array) fetchElements(ctx context.Context, some []array.Range, query string, read func(e Element, stdout, stderr io.Reader) error) (missing []array.Range, err error) {
	if len(some) == 0 {
		return nil, a.fetchFromWorkers(ctx, some, query, read)
	}
	store, left := &storedElements{a: a, last: some[len(some)-1].Last}, slices.Clone(some)
	advance := func(n int) {
		if left[0].First += n; left[0].Len() == 0 {
			left = left[1:]
		}
	}
	fillBefore := func(end int) error {
		for len(left) > 0 && left[0].First < end {
			gap := array.Range{First: left[0].First, Last: min(left[0].Last, end-1)}
			if store.available() {
				gap.Last = gap.First
			}
			advance(gap.Len())
			if e, found := store.find(ctx, gap.First); !found {
				missing = retries.AppendRange(missing, gap)
			} else if err := store.read(ctx, e, read); err != nil {
				return err
			}
		}
		return nil
	}
	isStoreAway := sync.OnceValue(func() bool { return a.c.blobs.HasStore(ctx) && a.c.blobs.ProbeRead(ctx, spoolCheckTime) != nil })
	var callbackErr error
	err = a.fetchFromWorkers(ctx, some, query, func(e Element, stdout, stderr io.Reader) error {
		if callbackErr = fillBefore(e.Position); callbackErr != nil {
			return callbackErr
		}
		advance(1)
		// A worker that is gone may have run a later attempt, or the store may have more output.
		if e.Gone > 0 || e.Outcome != task.OutcomeDone && !(a.isLastAttempt(e) && isStoreAway()) {
			if stored, found := store.find(ctx, e.Position); found && !e.isAfter(Element{Number: stored.Number, Attempt: stored.Attempt}) {
				callbackErr = store.read(ctx, stored, read)
				return callbackErr
			}
		}
		callbackErr = read(e, stdout, stderr)
		return callbackErr
	})
	if callbackErr == nil && ctx.Err() == nil {
		callbackErr = fillBefore(math.MaxInt)
	}
	if err := cmp.Or(callbackErr, context.Cause(ctx)); err != nil {
		return nil, err
	}
	if len(missing) == 0 && store.reader != nil && onlyUnreachable(err) {
		err = nil
	}
	if store.err != nil {
		err = errors.Join(err, fmt.Errorf("submit: outputs of %s: %w", a.id, store.err))
	}
	return missing, err
}

// isLastAttempt reports whether the array's retry policy allows no attempt after e.
func (a *Array) isLastAttempt(e Element) bool {
	_, status := a.Spec.Conclude(e.Attempt, e.Number, e.Number-1, 0)
	return status != ""
}

// onlyUnreachable reports whether err consists only of workers that did not respond at all.
func onlyUnreachable(err error) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return !slices.ContainsFunc(joined.Unwrap(), func(err error) bool { return !onlyUnreachable(err) })
	}
	_, ok := err.(*UnreachableError)
	return ok
}

// addStoredFailures adds the records of failed elements that the workers did not return.
func (a *Array) addStoredFailures(ctx context.Context, progress *array.Progress, last map[int]Element) error {
	store := &storedElements{a: a, last: a.Spec.Array.Count - 1}
	for r := range progress.Ranges(0, func(l array.Letter) bool { return l.Failure() && l.Ran() }) {
		for position := r.First; position <= r.Last && len(last) < maxSampled && store.available(); position++ {
			if _, has := last[position]; has {
				continue
			}
			if e, found := store.find(ctx, position); found && progress.At(position).Matches(e.Attempt) {
				line := bytes.TrimSpace(e.Stderr)
				line = line[bytes.LastIndexAny(line, "\r\n")+1:]
				e.Stdout, e.Result, e.Stderr = nil, nil, bytes.Clone(line[:min(len(line), 300)])
				last[position] = Element{Position: position, Number: e.Number, Attempt: e.Attempt}
			}
		}
	}
	return store.err
}

// elementFiles holds the files of one element.
type elementFiles struct {
	Element
	run      task.ID       // the array or retry in which the element ran
	manifest blob.Manifest // nil if only the worker has the files
}

// ElementFiles is like [Handle.ReadFiles] for the finished elements in the given ranges. If contents
// is false, the callback must not read from its reader.
//
// The elements' files form one tree. If two elements have different files with the same path, ElementFiles omits
// that path and everything below it, reads the other files, and then returns [ErrFilesConflict]. If perElement is
// true, each element's files are instead in a directory that is named after the element's number. If the files of
// some elements are unknown, ElementFiles reads the other files and then returns [ErrFilesIncomplete].
func (a *Array) ElementFiles(ctx context.Context, progress *array.Progress, some []array.Range, perElement, contents bool, read func(File, io.Reader) error) error {
	all, incomplete, err := a.elementsWithFiles(ctx, progress, some)
	if err != nil {
		return err
	}
	return a.readFileTree(ctx, all, incomplete, perElement, contents, read)
}

// MergedFiles is like [Array.ElementFiles], but takes each element from the run that the outcome names.
func (a *Array) MergedFiles(ctx context.Context, o retries.Outcome, some []array.Range, perElement, contents bool, read func(File, io.Reader) error) error {
	var all []elementFiles
	var incomplete error
	for _, id := range append(o.Retries(), a.id) {
		ranges := retries.Intersect(some, retries.Ranges(o.Elements, func(s retries.Span) bool { return s.Run == id }))
		if len(ranges) == 0 {
			continue
		}
		run, err := a.c.Array(ctx, id)
		if err != nil {
			return err
		}
		progress, err := run.Progress(ctx)
		if err != nil {
			return err
		}
		found, missing, err := run.elementsWithFiles(ctx, progress, ranges)
		if err != nil {
			return err
		}
		all, incomplete = append(all, found...), cmp.Or(incomplete, missing)
	}
	slices.SortFunc(all, func(x, y elementFiles) int { return x.Position - y.Position })
	return a.readFileTree(ctx, all, incomplete, perElement, contents, read)
}

var (
	// ErrFilesConflict reports that the files of several array elements do not fit into one tree.
	ErrFilesConflict = errors.New("conflicting files are omitted")

	// ErrFilesIncomplete reports that some files of a task or an array are not available.
	ErrFilesIncomplete = errors.New("submit: some files are missing")
)

// elementsWithFiles returns the elements that left files. The second result describes the elements
// whose files are unknown or lost.
func (a *Array) elementsWithFiles(ctx context.Context, progress *array.Progress, some []array.Range) (all []elementFiles, incomplete, err error) {
	var lost []array.Range
	missing, fetchErr := a.Records(ctx, some, func(e Element) error {
		state := progress.At(e.Position)
		if !state.Ended() {
			return nil
		}
		if !state.Matches(e.Attempt) || warning.LostFiles(e.Attempt) != "" {
			lost = retries.AppendRange(lost, array.Range{First: e.Position, Last: e.Position})
		}
		if state.Matches(e.Attempt) && e.Files > 0 {
			e.Result = nil
			all = append(all, elementFiles{Element: e, run: a.id})
		}
		return nil
	})
	if ctx.Err() != nil {
		return nil, nil, context.Cause(ctx)
	}
	count, first := 0, math.MaxInt
	for _, r := range slices.Concat(missing, lost) {
		for position := r.First; position <= r.Last; position++ {
			if progress.At(position).Ran() {
				count, first = count+1, min(first, position)
			}
		}
	}
	if count > 0 {
		incomplete = errors.Join(fmt.Errorf("%w: the files of %d elements are unknown or were not kept, starting with %s.%d", ErrFilesIncomplete, count, a.id.Short(), a.Spec.Array.Number(first)), fetchErr)
	}
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(blobstore.Concurrency)
	for i := range all {
		if e := &all[i]; e.Artifacts.Files != "" {
			g.Go(func() (err error) {
				if a.c.mayBeSpooled(reading, e.Artifacts, e.Artifacts.Files) {
					return nil
				}
				e.manifest, err = a.c.store().ReadManifest(reading, blobstore.ArtifactKey(e.Artifacts, e.Artifacts.Files))
				if errors.Is(err, blobstore.ErrNoStore) || errors.Is(err, blob.ErrNotFound) {
					return nil // the worker may have a copy
				}
				return err
			})
		}
	}
	return all, incomplete, g.Wait()
}
