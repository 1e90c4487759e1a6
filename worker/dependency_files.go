package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/policy/warning"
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
	removed map[removal]bool
	entries atomic.Int64
	withDir task.ID // a source that had no scratch directory, if any

	withInputs task.ID // a source that has its own input files, if any

	inherits map[task.ID][]task.After     // the tasks from which each task has inherited directly
	upstream map[task.ID]map[task.ID]bool // caches upstreamOf
}

// A fileSource is a task whose files are inherited.
type fileSource struct {
	files  fileList
	passed []passedFile
}

// maxChain limits the upstream tasks that are read in order to compare two versions of a file.
const maxChain = 1000

// inheritedFiles returns the files that the task inherits. If the files of all steps conflict or are unavailable,
// a finally step gets only the files of the dependencies that it names.
func (d dependencyReader) inheritedFiles(ctx context.Context) (*fileList, error) {
	l, cause := d.listFiles(ctx, d.spec.After)
	_, isConflict := errors.AsType[*blob.ConflictError](cause)
	if !d.spec.Finally || !isConflict && !dependency.IsPermanent(cause) && !dependency.IsDelayed(cause) {
		return l, cause
	}
	named := slices.DeleteFunc(slices.Clone(d.spec.After), func(a task.After) bool { return d.OnlyOrders(ctx, d.spec, a) })
	switch len(named) {
	case len(d.spec.After):
		return nil, cause
	case 0:
		const format = "no files are inherited (%v); name the steps whose files this step needs under after-any"
		return &fileList{origins: make(map[blob.Name]fileOrigin), notInherited: fmt.Sprintf(format, cause)}, nil
	}
	l, err := d.listFiles(ctx, named)
	if err != nil {
		return nil, err
	}
	l.onlyNamed = fmt.Sprintf("only the files of the steps that this step names are inherited (%v)", cause)
	return l, nil
}

// listFiles returns the files of a task's dependencies. If one dependency has inherited a file from another and
// changed it, the changed file applies. A workflow stands for its steps.
func (d dependencyReader) listFiles(ctx context.Context, after []task.After) (*fileList, error) {
	if len(after) == 0 {
		return nil, dependency.MissingError("the task inherits the files of its dependencies, but has none")
	}
	h := &inheritance{
		dependencyReader: d, sources: make(map[task.ID]*fileSource), removed: make(map[removal]bool),
		inherits: make(map[task.ID][]task.After), upstream: make(map[task.ID]map[task.ID]bool),
	}
	for _, a := range after {
		if err := h.add(ctx, a); err != nil {
			return nil, err
		}
	}
	if err := h.dropRemoved(ctx, after); err != nil {
		return nil, err
	}
	passed, err := h.newestPassed(ctx)
	if err == nil {
		err = h.dropReplaced(ctx, passed)
	}
	if err != nil {
		return nil, err
	}
	l := &fileList{passed: passed, removed: h.newestRemovals(), withInputs: h.withInputs, origins: make(map[blob.Name]fileOrigin)}
	if l.expired, err = h.dropExpired(ctx, passed); err != nil {
		return nil, err
	}
	for id, s := range h.sources {
		for _, e := range s.files.entries {
			if task.CompareIDs(id, cmp.Or(l.origins[e.Path].Task, id)) >= 0 {
				l.origins[e.Path] = fileOrigin{id, s.files.keys[e.Blob]}
			}
		}
		l.add(s.files.entries, func(ref blob.Ref) string { return s.files.keys[ref] })
	}
	if len(l.entries)+len(passed)+len(l.expired) == 0 && h.withDir != "" {
		const format = "no files are inherited: task %s ran with --here or --dir, and only files in a scratch directory are kept; read its files where it ran, without --inherit-files"
		l.notInherited = fmt.Sprintf(format, h.withDir.Short())
	}
	l.entries, err = blob.NewManifest(l.entries)
	if _, conflict := errors.AsType[*blob.ConflictError](err); conflict {
		return nil, fmt.Errorf("%w; give the files of each dependency and array element distinct names", err)
	}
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
	isDeclared := len(spec.Outputs) > 0 || spec.Version >= 2 && h.spec.Version >= 2 // Its outputs state what it passes on.
	if spec.Dir != "" && !isDeclared {
		h.withDir = a.Task
	}
	if in := spec.Inputs; in != nil && in.Files+in.ElementFiles != "" && !isDeclared {
		h.withInputs = a.Task
	}
	var all []task.Artifacts
	lists := make(map[string]bool)
	collect := func(name string, r task.Attempt) error {
		if len(spec.Outputs) > 0 && r.Outcome != task.OutcomeDone { // It has kept its files only for debugging.
			return nil
		}
		if r.Artifacts.Passed != "" {
			lists[blobstore.ArtifactKey(r.Artifacts, r.Artifacts.Passed)] = true
		} else if warning.Has(r, warning.InheritedListLost) {
			return dependency.MissingError(fmt.Sprintf("the list of inherited files of %s is not in the blob store", name))
		}
		if reason := warning.LostFiles(r); reason != "" {
			return dependency.MissingError(fmt.Sprintf("files of %s are not in the blob store: %s", name, reason))
		}
		if r.Artifacts.Files != "" {
			all = append(all, r.Artifacts)
		} else if r.Files > 0 {
			return dependency.MissingError(fmt.Sprintf("the files of %s are not in the blob store", name))
		}
		return cmp.Or(h.CheckUploaded(ctx, r, r.Artifacts.Files), h.CheckUploaded(ctx, r, r.Artifacts.Passed))
	}
	if last != nil {
		err = collect(string(id), *last)
	} else {
		err = h.VisitElements(ctx, a, id, collect)
	}
	if err != nil {
		return err
	}
	s := new(fileSource)
	h.sources[a.Task], h.inherits[a.Task] = s, inheritsFrom(spec)
	if s.passed, err = h.readPassed(ctx, lists); err != nil {
		return err
	}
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

// dropReplaced removes the sources' files that a later task in a chain has changed.
func (h *inheritance) dropReplaced(ctx context.Context, passed map[blob.Name][]passedFile) (err error) {
	writers := make(map[blob.Name][]task.ID)
	for name, versions := range passed {
		if len(versions) == 1 {
			writers[name] = []task.ID{versions[0].Origin.Task}
		}
	}
	for id, s := range h.sources {
		for _, e := range s.files.entries {
			if len(h.inherits[id]) > 0 {
				writers[e.Path] = append(writers[e.Path], id)
			}
		}
	}
	for id, s := range h.sources {
		isDownstream := func(writer task.ID) bool {
			var upstream map[task.ID]bool
			if writer != id && err == nil {
				upstream, err = h.upstreamOf(ctx, writer)
			}
			return upstream[id]
		}
		s.files.entries = slices.DeleteFunc(s.files.entries, func(e blob.Entry) bool { return slices.ContainsFunc(writers[e.Path], isDownstream) })
	}
	return err
}

// upstreamOf returns the tasks from which a task has inherited, directly or through a chain.
func (h *inheritance) upstreamOf(ctx context.Context, id task.ID) (map[task.ID]bool, error) {
	if known := h.upstream[id]; known != nil {
		return known, nil
	}
	found := make(map[task.ID]bool)
	for queue := []task.ID{id}; len(queue) > 0; queue = queue[1:] {
		if _, known := h.inherits[queue[0]]; !known && len(h.inherits) < len(h.sources)+maxChain {
			spec, err := h.ReadSpec(ctx, queue[0])
			if err != nil {
				return nil, err
			}
			h.inherits[queue[0]] = inheritsFrom(spec)
		}
		for _, a := range h.inherits[queue[0]] {
			if !found[a.Task] {
				found[a.Task], queue = true, append(queue, a.Task)
			}
		}
	}
	h.upstream[id] = found
	return found, nil
}
