package worker

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/task"
)

// A removal records that a command has removed an inherited file. It is passed along the chain, so that
// the file does not return through a parallel branch.
type removal struct {
	Path   blob.Name `json:"path"`
	Writer task.ID   `json:"writer"` // the task that wrote the removed version
}

// maxRemovals limits the earlier removals that a task passes on, so that an endless chain has bounded lists.
const maxRemovals = blob.MaxEntries

func (r removal) encode() passedFile {
	return passedFile{Entry: blob.Entry{Path: r.Path}, Origin: fileOrigin{Task: r.Writer}, Removed: true}
}

// dropRemoved drops the sources' files that a later task in a chain has removed. A dependency that the task
// names itself keeps the files that it wrote.
func (h *inheritance) dropRemoved(ctx context.Context, after []task.After) (err error) {
	if len(h.removed) == 0 {
		return nil
	}
	writers := make(map[blob.Name][]task.ID)
	for r := range h.removed {
		writers[r.Path] = append(writers[r.Path], r.Writer)
	}
	isRemoved := func(name blob.Name, writer task.ID) bool {
		return slices.ContainsFunc(writers[name], func(later task.ID) bool {
			var upstream map[task.ID]bool
			if later != writer && err == nil {
				upstream, err = h.upstreamOf(ctx, later)
			}
			return later == writer || upstream[writer]
		})
	}
	isNamed := make(map[task.ID]bool)
	for _, a := range after {
		isNamed[a.Task] = true
	}
	for id, s := range h.sources {
		s.passed = pruneTree(s.passed, func(f passedFile) (blob.Name, bool) { return f.Path, isRemoved(f.Path, f.Origin.Task) })
		if !isNamed[id] {
			s.files.entries = pruneTree(s.files.entries, func(e blob.Entry) (blob.Name, bool) { return e.Path, isRemoved(e.Path, id) })
		}
	}
	return err
}

// pruneTree deletes the unwanted entries, except for directories that contain a wanted entry.
func pruneTree[E any](entries []E, check func(E) (name blob.Name, unwanted bool)) []E {
	needed := map[blob.Name]bool{".": true}
	for _, e := range entries {
		for name, unwanted := check(e); !unwanted && !needed[name]; name = blob.Name(path.Dir(string(name))) {
			needed[name] = true
		}
	}
	return slices.DeleteFunc(entries, func(e E) bool {
		name, _ := check(e)
		return !needed[name]
	})
}

// newestRemovals returns the removals that the task passes on.
func (h *inheritance) newestRemovals() []removal {
	all := slices.SortedFunc(maps.Keys(h.removed), func(a, b removal) int {
		return cmp.Or(task.CompareIDs(b.Writer, a.Writer), cmp.Compare(a.Path, b.Path))
	})
	return all[:min(len(all), maxRemovals)]
}
