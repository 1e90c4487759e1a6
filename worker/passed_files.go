package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A passedFile is an inherited file that a command has left unchanged. Its content is not stored again: the
// attempt stores a list of such files, so that the next task in the chain inherits them too.
type passedFile struct {
	blob.Entry
	Origin  fileOrigin `json:"origin"`
	Removed bool       `json:"removed,omitempty"` // the entry is a [removal]
}

// A fileOrigin locates an inherited file. It is zero for other inputs.
type fileOrigin struct {
	Task task.ID `json:"task,omitempty"` // the task that wrote the file
	Key  string  `json:"key,omitempty"`  // the content's key in the blob store
}

// storePassed uploads the list of the files that an attempt passes on. A nil list needs no upload.
func (w *Worker) storePassed(live context.Context, a *attempt, files []passedFile, r *task.Attempt) {
	var ref blob.Ref
	collect := func(ctx context.Context, blobs upload) error {
		data, err := json.Marshal(files)
		if err == nil {
			ref, err = blobs.add(ctx, blob.Bytes(data))
		}
		return err
	}
	set := &artifactSet{name: warning.InheritedListPhrase, lostCode: warning.InheritedListLost, required: true, essential: true}
	if files != nil && w.storeArtifacts(live, a, r, set, collect) {
		r.Artifacts.Passed = string(ref)
	}
}

// readPassed returns the files that are in all of the lists with the given keys. An array therefore does not
// pass on a file that any of its elements has removed. The removals of all lists are added to h.removed.
func (h *inheritance) readPassed(ctx context.Context, keys map[string]bool) (common []passedFile, _ error) {
	counts := make(map[blob.Name]int)
	for key := range keys {
		data, err := h.Blobs.Store(downloadPatience).ReadAll(ctx, key, blobstore.MaxValue)
		if err != nil {
			return nil, err
		}
		var files []passedFile
		if err := json.Unmarshal(data, &files); err != nil {
			return nil, fmt.Errorf("%w: list of inherited files: %v", blob.ErrMalformed, err)
		}
		for _, f := range files {
			if f.Removed {
				h.removed[removal{f.Path, f.Origin.Task}] = true
			} else if counts[f.Path]++; counts[f.Path] == len(keys) {
				common = append(common, f)
			}
		}
	}
	return common, nil
}

// newestPassed returns the versions of each passed file that no later task in a chain has replaced.
func (h *inheritance) newestPassed(ctx context.Context) (map[blob.Name][]passedFile, error) {
	var all []passedFile
	for _, s := range h.sources {
		all = append(all, s.passed...)
	}
	slices.SortFunc(all, func(a, b passedFile) int { return task.CompareIDs(b.Origin.Task, a.Origin.Task) })
	versions := make(map[blob.Name][]passedFile)
	for _, f := range all {
		isCovered := false
		for _, newer := range versions[f.Path] {
			if isCovered = isCovered || newer.Blob == f.Blob && newer.Link == f.Link; !isCovered {
				upstream, err := h.upstreamOf(ctx, newer.Origin.Task)
				if err != nil {
					return nil, err
				}
				isCovered = upstream[f.Origin.Task]
			}
		}
		if !isCovered {
			versions[f.Path] = append(versions[f.Path], f)
		}
	}
	return versions, nil
}

// dropExpired removes the passed files that were deleted with the task that wrote them, and returns those files.
func (h *inheritance) dropExpired(ctx context.Context, versions map[blob.Name][]passedFile) (expired []passedFile, _ error) {
	isDeleted := make(map[task.ID]bool)
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		origin := versions[name][0].Origin
		if _, known := isDeleted[origin.Task]; !known {
			_, err := taskstore.Load(ctx, h.Session, origin.Task, taskstore.Parts{})
			if isDeleted[origin.Task] = errors.Is(err, taskstore.ErrNoTask); err != nil && !isDeleted[origin.Task] {
				return nil, err
			}
		}
		if !isDeleted[origin.Task] || origin.Key == "" {
			continue
		}
		if isStored, err := h.Blobs.Store(downloadPatience).Has(ctx, origin.Key); err != nil {
			return nil, err
		} else if !isStored {
			expired = append(expired, versions[name][0])
			delete(versions, name)
		}
	}
	return expired, nil
}

// noteExpired sets l.notInherited if no other file takes the place of an expired file.
func (l *fileList) noteExpired(expired []passedFile) {
	for _, f := range expired {
		if l.notInherited == "" && !slices.ContainsFunc(l.entries, func(e blob.Entry) bool { return e.Path == f.Path }) {
			const format = "files of the deleted task %s are not inherited, starting with %.100q; " +
				"send them with --input, or let the dependency pass on only its --outputs"
			l.notInherited = fmt.Sprintf(format, f.Origin.Task.Short(), f.Path)
		}
	}
}

// addPassed adds the passed files whose paths are free. It omits a path with versions from unrelated chains, and sets
// l.notInherited.
func (l *fileList) addPassed(versions map[blob.Name][]passedFile) {
	isDir := map[blob.Name]bool{".": true}
	for _, e := range l.entries {
		isDir[e.Path] = e.Mode().IsDir()
	}
	for _, name := range slices.Sorted(maps.Keys(versions)) {
		_, isTaken := isDir[name]
		switch f := versions[name][0]; {
		case isTaken || !isDir[blob.Name(path.Dir(string(name)))]:
		case len(versions[name]) > 1:
			const format = "%.100q is not inherited, because tasks %s and %s wrote different files with this path; " +
				"depend directly on one of them, or let the dependencies pass on only their --outputs"
			l.notInherited = cmp.Or(l.notInherited, fmt.Sprintf(format, name, versions[name][1].Origin.Task.Short(), f.Origin.Task.Short()))
		default:
			isDir[name], l.origins[name] = f.Mode().IsDir(), f.Origin
			l.add([]blob.Entry{f.Entry}, func(ref blob.Ref) string { return cmp.Or(l.keys[ref], f.Origin.Key) })
		}
	}
}
