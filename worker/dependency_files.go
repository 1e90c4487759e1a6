package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// An inheritance collects the files that a task's dependencies left. It reads the same attempts as
// [dependencyReader.write], so a retried dependency's files come from its successful retry.
type inheritance struct {
	dependencyReader
	sources map[task.ID]*fileSource
	entries atomic.Int64
}

// A fileSource is a task whose files are inherited.
type fileSource struct {
	name  string
	from  []task.After // the tasks whose files this task has inherited in turn
	files fileList
}

// maxChainReads limits the tasks that are read in order to follow chains of inheritance.
const maxChainReads = 100

// listFiles returns the files of a task's dependencies. If one dependency has inherited a file from another and
// changed it, the changed file applies. A workflow stands for its steps.
func (d dependencyReader) listFiles(ctx context.Context, after []task.After) (*fileList, error) {
	if len(after) == 0 {
		return nil, dependency.MissingError("the task inherits the files of its dependencies, but has none")
	}
	h := &inheritance{dependencyReader: d, sources: make(map[task.ID]*fileSource)}
	for _, a := range after {
		if err := h.add(ctx, a); err != nil {
			return nil, err
		}
	}
	l := new(fileList)
	omitted, err := h.applyChains(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range h.sources {
		l.add(s.files.entries, func(ref blob.Ref) string { return s.files.keys[ref] })
	}
	l.entries, err = blob.NewManifest(l.entries)
	if _, conflict := errors.AsType[*blob.ConflictError](err); conflict {
		return nil, fmt.Errorf("%w; give the files of each dependency and array element distinct names", err)
	}
	l.warning = h.describeOmitted(ctx, omitted, l.entries)
	return l, err
}

// add adds a dependency to h.sources.
func (h *inheritance) add(ctx context.Context, a task.After) error {
	if a.Each == task.EachElement {
		return fmt.Errorf("%w: a task with an element-wise dependency cannot inherit files", blob.ErrMalformed)
	}
	spec, err := h.ReadSpec(ctx, a.Task)
	if err != nil {
		return err
	}
	id, last, err := h.Resolve(ctx, a)
	if err != nil || id == "" {
		return err
	}
	if spec.Workflow != nil && h.sources[id] == nil {
		h.sources[id] = new(fileSource)
		return h.addSteps(ctx, id)
	}
	var all []task.Artifacts
	collect := func(name string, r task.Attempt) error {
		if r.Artifacts.Files != "" {
			all = append(all, r.Artifacts)
		} else if r.Files > 0 || strings.Contains(r.Error, "files not kept") {
			return dependency.MissingError(fmt.Sprintf("the files of %s are not in the blob store", name))
		}
		return h.CheckUploaded(ctx, r, r.Artifacts.Files)
	}
	if last != nil {
		err = collect(string(id), *last)
	} else {
		err = h.VisitElements(ctx, a, id, collect)
	}
	if err != nil {
		return err
	}
	s := &fileSource{name: cmp.Or(spec.Step, a.Task.Short()), from: inheritsFrom(spec)}
	h.sources[a.Task] = s
	return h.readManifests(ctx, all, &s.files)
}

func inheritsFrom(spec task.Spec) []task.After {
	if spec.Inputs == nil || !spec.Inputs.Inherit {
		return nil
	}
	return spec.After
}

func (h *inheritance) addSteps(ctx context.Context, id task.ID) error {
	var run taskstore.Snapshot
	err := attempts.RetryTemporary(ctx, func() (err error) {
		run, err = taskstore.Load(ctx, h.Session, id, taskstore.Parts{})
		return err
	})
	if err != nil {
		return err
	}
	m, err := workflow.ParseManifest(run.Manifest)
	if err != nil && run.Status == task.StatusDone {
		return dependency.MissingError(fmt.Sprintf("the files of the workflow %s are missing: its list of steps is not stored", id))
	}
	for _, step := range m.IDs() {
		a := task.After{Task: step, If: task.IfAny}
		switch o, err := h.Retries.Outcome(ctx, h.Session, step, lookup.Everything); {
		case errors.Is(err, lookup.ErrNoTask), o.Succeeded():
			a.If = task.IfDone // this counts retries, and reports a missing step
		case err != nil:
			return err
		}
		if err := h.add(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

func (h *inheritance) readManifests(ctx context.Context, all []task.Artifacts, into *fileList) error {
	manifests := make([]blob.Manifest, len(all))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(blobstore.Concurrency)
	for i, a := range all {
		g.Go(func() (err error) {
			manifests[i], err = h.Blobs.Store(downloadPatience).ReadManifest(ctx, blobstore.ArtifactKey(a, a.Files))
			if h.entries.Add(int64(len(manifests[i]))) > 10*blob.MaxEntries {
				return fmt.Errorf("%w: the dependencies have more than %d files", blob.ErrMalformed, 10*blob.MaxEntries)
			}
			return err
		})
	}
	err := g.Wait()
	for i, m := range manifests {
		into.add(m, func(ref blob.Ref) string { return blobstore.ArtifactKey(all[i], ref) })
	}
	return err
}

// applyChains removes the files that a later source in a chain has changed. It returns the tasks in the chains
// that are not sources.
func (h *inheritance) applyChains(ctx context.Context) (omitted []task.After, err error) {
	others := make(map[task.ID][]task.After)
	for _, id := range slices.SortedFunc(maps.Keys(h.sources), task.CompareIDs) {
		s, seen := h.sources[id], map[task.ID]bool{id: true}
		changed := pathsOf(s.files.entries)
		for queue := slices.Clone(s.from); len(queue) > 0; queue = queue[1:] {
			a := queue[0]
			if seen[a.Task] {
				continue
			}
			seen[a.Task] = true
			if earlier := h.sources[a.Task]; earlier != nil {
				earlier.files.entries = slices.DeleteFunc(earlier.files.entries, func(e blob.Entry) bool { return changed[e.Path] })
				queue = append(queue, earlier.from...)
				continue
			}
			if _, known := others[a.Task]; !known && len(others) < maxChainReads {
				spec, err := h.ReadSpec(ctx, a.Task)
				if err != nil {
					return nil, err
				}
				others[a.Task], omitted = inheritsFrom(spec), append(omitted, a)
			}
			queue = append(queue, others[a.Task]...)
		}
	}
	return omitted, nil
}

// describeOmitted returns a warning about the first file of the omitted tasks that the task does not receive.
func (h *inheritance) describeOmitted(ctx context.Context, omitted []task.After, received []blob.Entry) string {
	const format = "unchanged files of %s%s are not passed on by the tasks in between; depend on %[1]s to inherit them"
	has := pathsOf(received)
	for _, a := range omitted {
		if clear(h.sources); h.add(ctx, a) != nil { // the task does not need these files in order to run
			return fmt.Sprintf(format, a.Task.Short(), "")
		}
		for _, s := range h.sources {
			if i := slices.IndexFunc(s.files.entries, func(e blob.Entry) bool { return !has[e.Path] }); i >= 0 {
				return fmt.Sprintf(format, s.name, fmt.Sprintf(", such as %.100q,", s.files.entries[i].Path))
			}
		}
	}
	return ""
}

func pathsOf(entries []blob.Entry) map[blob.Name]bool {
	paths := make(map[blob.Name]bool, len(entries))
	for _, e := range entries {
		paths[e.Path] = true
	}
	return paths
}
