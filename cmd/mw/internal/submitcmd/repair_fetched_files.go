package submitcmd

import (
	"cmp"
	"context"
	"io"
	"path"
	"slices"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// fetchedFiles holds the files that the runs of a task have left, by their base names. A download may have placed them
// among the task's inputs.
type fetchedFiles map[string][]submit.File

// listFetched lists the files of a task, of the runs that it repeats, and of the runs that hold its elements. It omits the
// files that cannot be listed, whose local copies then count as changes.
func listFetched(ctx context.Context, client ops.Queue, id task.ID) fetchedFiles {
	files := make(fetchedFiles)
	add := func(f submit.File) error {
		files[path.Base(f.Path)] = append(files[path.Base(f.Path)], f)
		return nil
	}
	runs := []task.ID{id}
	if o, err := client.Outcome(ctx, id); err == nil {
		runs = append(runs, o.Retries()...)
	}
	for i := 0; i < len(runs); i++ {
		t, err := client.Describe(ctx, runs[i], ops.Lookups{})
		if err != nil {
			continue
		}
		if earlier := cmp.Or(t.Spec.RetryOf, t.Spec.RetryRoot); earlier != "" && !slices.Contains(runs, earlier) {
			runs = append(runs, earlier)
		}
		if t.Spec.Array == nil {
			if r, err := client.Result(ctx, ops.Ref{ID: t.ID}); err == nil && r.Last.Files > 0 {
				_ = client.Files(ctx, r, add)
			}
		} else if s, err := client.Select(ctx, t.ID); err == nil {
			_ = client.ElementFiles(ctx, s, ops.FileOptions{PerElement: true}, func(f submit.File, _ io.Reader) error { return add(f) })
		}
	}
	return files
}

// backupName matches the backups that --fetch makes. The group is the name of the replaced file.
var backupName = lazyregexp.New(`(?s)^\.(.+)\.~\d+~$`)

// has reports whether a local file is one of the files, or the backup that its download has made. A download preserves the
// modification time, which any later edit changes.
func (files fetchedFiles) has(local blob.Entry) bool {
	name := path.Base(string(local.Path))
	if backup := backupName().FindStringSubmatch(name); backup != nil {
		return len(files[backup[1]]) > 0
	}
	return slices.ContainsFunc(files[name], func(f submit.File) bool {
		if local.Blob == "" {
			return local.Link != "" && f.Link == string(local.Link)
		}
		return f.Size == local.Blob.Size() && f.Modified.Equal(local.ModTime())
	})
}
