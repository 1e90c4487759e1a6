package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/lostfiles"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/submit/output"
	"github.com/mwqueue/mw/task"
)

// A FileSource passes files to the read function. It transfers their contents only if contents is true.
type FileSource func(contents bool, read func(submit.File, io.Reader) error) error

// TaskFiles returns the files of the attempt that r describes.
func TaskFiles(ctx context.Context, client ops.Queue, r submit.Result) FileSource {
	return func(contents bool, read func(submit.File, io.Reader) error) error {
		if contents {
			return client.ReadFiles(ctx, r, read)
		}
		return client.Files(ctx, r, func(f submit.File) error { return read(f, nil) })
	}
}

// ElementFiles returns the files of the selected array elements.
func ElementFiles(ctx context.Context, client ops.Queue, s ops.Selection, how ops.FileOptions) FileSource {
	return func(contents bool, read func(submit.File, io.Reader) error) error {
		how.Contents = contents
		err := client.ElementFiles(ctx, s, how, read)
		if errors.Is(err, submit.ErrFilesConflict) {
			return cmdline.WithHint(err, "use: mw files --per-element -C DIR %s", s.ID.Short())
		}
		return err
	}
}

// SaveFiles downloads files into dir, with a progress bar on a terminal. See [output.SaveFiles].
func SaveFiles(ctx context.Context, files FileSource, dir string, overwrite bool) error {
	bar, n := console.ShowTransfer("downloading"), 0
	defer bar.Hide()
	// The listing finds conflicts before anything is written. If it is only incomplete, the download
	// saves the remaining files and reports the same error.
	var listing []submit.File
	listErr := files(false, func(f submit.File, _ io.Reader) error {
		bar.Expect(f.Size)
		listing = append(listing, f)
		return nil
	})
	if listErr != nil && !errors.Is(listErr, submit.ErrFilesIncomplete) {
		return listErr
	}
	list := func(each func(submit.File) error) error {
		for _, f := range listing {
			if err := each(f); err != nil {
				return err
			}
		}
		return nil
	}
	read := func(each func(submit.File, io.Reader) error) error {
		return files(true, func(f submit.File, content io.Reader) error {
			return each(f, &blob.CountingReader{Context: ctx, Reader: content, Count: bar.Add})
		})
	}
	err := output.SaveFiles(dir, overwrite, list, read, func(f submit.File, why error) {
		if why != nil {
			console.Notef("skipped %s: %v: %s", f.Path, why, f.Link)
			return
		}
		n++
	})
	if err == nil || errors.Is(err, submit.ErrFilesIncomplete) {
		console.Notef("%s written to %s", view.FileCountText(n), dir)
	}
	return cmp.Or(err, listErr)
}

// fetch implements --fetch for a finished task or array.
func (s *Canceller) fetch(ctx context.Context, r submit.Result) error {
	switch {
	case len(r.Last.Elements) > 0:
		files, err := s.arrayFiles(ctx)
		if err != nil {
			return err
		}
		return SaveFiles(ctx, files, s.FetchDir, true)
	case r.Last.Files > 0:
		return SaveFiles(ctx, TaskFiles(ctx, s.Client, r), s.FetchDir, true)
	case lostfiles.Reason(r.Last) != "":
		return fmt.Errorf("--fetch: %s: %s", r.ID, lostfiles.Reason(r.Last))
	case r.Status == task.StatusDone:
		console.Notef("%s left no files to fetch", r.ID)
	}
	return nil
}

// arrayFiles returns each element's files from the run that determines the element's state. That
// run can be a retry if an idempotency key has matched an existing array.
func (s *Canceller) arrayFiles(ctx context.Context) (FileSource, error) {
	o, err := s.Client.Outcome(ctx, s.Task.ID)
	if err != nil {
		return nil, err
	}
	if o.Elements == nil {
		return nil, fmt.Errorf("%s: %w", s.Task.ID, ops.ErrElementsGone)
	}
	var runs []*ops.Selection
	byID := make(map[task.ID]*ops.Selection)
	for _, span := range o.Elements {
		if byID[span.Run] == nil {
			run, err := s.Client.Select(ctx, span.Run)
			if err != nil {
				return nil, err
			}
			run.Ranges = nil
			runs, byID[span.Run] = append(runs, &run), &run
		}
		byID[span.Run].Ranges = append(byID[span.Run].Ranges, span.Range)
	}
	return func(contents bool, read func(submit.File, io.Reader) error) error {
		seen := make(map[string]task.ID)
		for _, run := range runs {
			run.Ranges = ops.MergeRanges(run.Ranges)
			if err := ElementFiles(ctx, s.Client, *run, ops.FileOptions{})(contents, func(f submit.File, content io.Reader) error {
				if other, duplicate := seen[f.Path]; duplicate && !f.Mode.IsDir() {
					return fmt.Errorf("%s and its retry %s both have a file named %q: %w", other, run.ID, f.Path, submit.ErrFilesConflict)
				}
				seen[f.Path] = run.ID
				return read(f, content)
			}); err != nil {
				return err
			}
		}
		return nil
	}, nil
}
