package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/task"
)

// listFiles returns the files that a task's dependencies left. It reads the same attempts as
// [dependencyReader.write], so a retried dependency's files come from its successful retry.
func (d dependencyReader) listFiles(ctx context.Context, after []task.After) (*fileList, error) {
	if len(after) == 0 {
		return nil, dependency.MissingError("the task inherits the files of its dependencies, but has none")
	}
	var all []task.Artifacts
	add := func(name string, r task.Attempt) error {
		if r.Artifacts.Files != "" {
			all = append(all, r.Artifacts)
		} else if r.Files > 0 || strings.Contains(r.Error, "files not kept") {
			return dependency.MissingError(fmt.Sprintf("the files of %s are not in the blob store", name))
		}
		return d.CheckUploaded(ctx, r, r.Artifacts.Files)
	}
	for _, a := range after {
		if a.Each == task.EachElement {
			return nil, fmt.Errorf("%w: a task with an element-wise dependency cannot inherit files", blob.ErrMalformed)
		}
		id, last, err := d.Resolve(ctx, a)
		switch {
		case err != nil:
		case last != nil:
			err = add(string(id), *last)
		case id != "":
			err = d.VisitElements(ctx, a, id, add)
		}
		if err != nil {
			return nil, err
		}
	}
	return d.mergeManifests(ctx, all)
}

func (d dependencyReader) mergeManifests(ctx context.Context, all []task.Artifacts) (*fileList, error) {
	var mu sync.Mutex // protects l
	l := new(fileList)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(blobstore.Concurrency)
	for _, a := range all {
		g.Go(func() error {
			m, err := d.Blobs.Store(downloadPatience).ReadManifest(ctx, blobstore.ArtifactKey(a, a.Files))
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
