package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/blob"
	"github.com/mwqueue/mw/internal/blobstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// listFiles returns the files that a task's dependencies left. It reads the same attempts as
// [dependencyReader.write], so a retried dependency's files come from its successful retry.
func (d dependencyReader) listFiles(ctx context.Context, after []task.After) (*fileList, error) {
	if len(after) == 0 {
		return nil, missingResultError("the task inherits the files of its dependencies, but has none")
	}
	var all []task.Artifacts
	add := func(name string, r task.Attempt) error {
		if r.Artifacts.Files != "" {
			all = append(all, r.Artifacts)
		} else if r.Files > 0 || strings.Contains(r.Error, "files not kept") {
			return missingResultError(fmt.Sprintf("the files of %s are not in the blob store", name))
		}
		return nil
	}
	for _, a := range after {
		if a.Each == task.EachElement {
			return nil, fmt.Errorf("%w: a task with an element-wise dependency cannot inherit files", blob.ErrMalformed)
		}
		id, last, err := d.resolve(ctx, a)
		switch {
		case err != nil:
		case last != nil:
			err = add(string(id), *last)
		case id != "":
			err = d.visitElements(ctx, a, id, add)
		}
		if err != nil {
			return nil, err
		}
	}
	return d.mergeManifests(ctx, all)
}

// visitElements calls the visit function with the record of every element that ran.
func (d dependencyReader) visitElements(ctx context.Context, dependency task.After, id task.ID, visit func(string, task.Attempt) error) error {
	shape, sources, err := d.findSources(ctx, dependency, id)
	if err != nil {
		return err
	}
	for run, states := range sources {
		a, err := d.readFinishedArray(ctx, run)
		if err != nil {
			return err
		}
		if err := d.readRecords(ctx, a, states, make([]bool, len(states)), func(position int, r task.Attempt) error {
			return visit(fmt.Sprintf("%s.%d", run.Short(), shape.Number(position)), r)
		}); err != nil {
			return err
		}
	}
	return nil
}

func (d dependencyReader) mergeManifests(ctx context.Context, all []task.Artifacts) (*fileList, error) {
	var mu sync.Mutex // protects l
	l := new(fileList)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(blobstore.Concurrency)
	for _, a := range all {
		g.Go(func() error {
			m, err := d.blobs.Store(downloadPatience).ReadManifest(ctx, blobstore.ArtifactKey(a, a.Files))
			mu.Lock()
			defer mu.Unlock()
			if l.add(m, func(ref blob.Ref) string { return blobstore.ArtifactKey(a, ref) }); len(l.entries) > 10*blob.MaxEntries {
				return fmt.Errorf("%w: the dependencies have more than %d files", blob.ErrMalformed, 10*blob.MaxEntries)
			}
			return err
		})
	}
	err := g.Wait()
	if err == nil {
		l.entries, err = blob.NewManifest(l.entries)
	}
	if _, conflict := errors.AsType[*blob.ConflictError](err); conflict {
		err = fmt.Errorf("%w; give the files of each dependency and array element distinct names", err)
	}
	return l, err
}

// loadResult returns an attempt's result, which may be in the blob store.
func (d dependencyReader) loadResult(ctx context.Context, name task.ID, r task.Attempt) ([]byte, error) {
	r, err := blobstore.LoadResult(ctx, d.blobs.Store(downloadPatience), r)
	switch {
	case isPermanentInputError(err):
		return nil, missingResultError(fmt.Sprintf("the result of %s is missing: %v", name, err))
	case err == nil && r.ResultBytes > 0:
		return nil, missingResultError(fmt.Sprintf("the result of %s is missing: it had %d bytes, and the history keeps only short results", name, r.ResultBytes))
	}
	return r.Result, err
}

// readStoredRecords passes the blob store's records of the unknown elements to the read function.
func (d dependencyReader) readStoredRecords(ctx context.Context, id task.ID, states []array.Letter, known []bool, read func(int, task.Attempt) error) error {
	if settings, err := d.blobs.Settings(ctx); settings.URL == "" || !slices.Contains(known, false) {
		return err
	}
	records := blobstore.NewElementReader(d.blobs.Store(downloadPatience), blobstore.TaskNamespace(d.tree, id), len(states)-1)
	for position, state := range states {
		if !state.Ran() || known[position] {
			continue
		}
		e, found, err := records.Find(ctx, position)
		if isPermanentInputError(err) {
			return missingResultError(fmt.Sprintf("the records of array %s are missing: %v", id, err))
		}
		if found {
			err = read(position, e.Attempt)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
