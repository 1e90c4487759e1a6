package submit

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An UploadListing lists the files that were uploaded for a task.
type UploadListing struct {
	Files        []byte        `json:"files,omitempty"`         // The manifest of the files that every element receives.
	ElementFiles []byte        `json:"element_files,omitempty"` // The manifest of the files of single elements.
	ElementPaths []ElementPath `json:"element_paths,omitempty"` // The local paths from which the latter were uploaded.
}

// An ElementPath is a local path that was uploaded for one element of an array.
type ElementPath struct {
	Position int       `json:"position"` // The element's position, from 0.
	Path     task.Tail `json:"path"`     // The path, with the element's value inserted.
}

// Uploads lists the files that were uploaded for a task. The listing is empty if the task has no input files.
func (c *Repairer) Uploads(ctx context.Context, id task.ID) (l UploadListing, _ error) {
	t, err := c.client.loadTask(ctx, id)
	in := t.Spec.Inputs
	if err != nil || in == nil {
		return l, err
	}
	for ref, manifest := range map[*string]*[]byte{&in.Files: &l.Files, &in.ElementFiles: &l.ElementFiles} {
		if *ref == "" {
			continue
		}
		store := c.client.Blobs().Store(blobstore.ClientPatience)
		if *manifest, err = store.ReadAll(ctx, blobstore.InputKey(in.Namespace, *ref), blob.MaxManifestBytes); err != nil {
			return l, fmt.Errorf("list the inputs of %s: %w", id, err)
		}
	}
	if in.ElementFiles != "" {
		l.ElementPaths, err = c.elementPaths(ctx, id, in.ElementPaths)
	}
	return l, err
}

// elementPaths expands the given paths for each element of an array, including the elements of its earlier runs.
func (c *Repairer) elementPaths(ctx context.Context, id task.ID, patterns []string) (all []ElementPath, _ error) {
	a, ranges, err := c.fullRun(ctx, id)
	if a == nil {
		return nil, err
	}
	for _, r := range ranges {
		for position := r.First; position <= r.Last; position++ {
			value, err := a.Value(ctx, position)
			if err != nil {
				return nil, err
			}
			paths, err := expandPaths(a.Spec, patterns, position, value)
			if err != nil {
				return nil, err
			}
			for _, path := range paths {
				all = append(all, ElementPath{position, task.Tail(path)})
			}
		}
	}
	return all, nil
}

func expandPaths(spec task.Spec, patterns []string, position int, value json.RawMessage) ([]string, error) {
	if spec.Version < 2 {
		filled, err := array.Fill(task.Spec{Array: spec.Array, Argv: patterns}, position, value)
		return filled.Argv, err
	}
	filled, err := array.Fill(task.Spec{Version: spec.Version, Array: spec.Array, Inputs: &task.Inputs{ElementPaths: patterns}}, position, value)
	if err != nil {
		return nil, err
	}
	return filled.Inputs.ElementPaths, nil
}
