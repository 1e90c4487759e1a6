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
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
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
		if !errors.Is(err, submit.ErrFilesConflict) {
			return err
		}
		flags := "--per-element"
		if how.Retries {
			flags += " --with-retries"
		}
		return cmdline.WithHint(err, "select the files to keep with --outputs PATTERN, or give each element's files distinct names; "+
			"to download every version, run: mw files %s -C DIR %s", flags, s.ID.Short())
	}
}

// SaveFiles downloads files into dir, with a progress bar on a terminal. See [output.SaveFiles].
func SaveFiles(ctx context.Context, files FileSource, dir string, overwrite bool) error {
	n, err := saveFiles(ctx, files, dir, overwrite)
	if err == nil || ops.IsPartial(err) {
		noteWritten(n, dir)
	}
	return err
}

func noteWritten(files int, dir string) {
	console.Notef("%s written to %s", view.FileCountText(files), dir)
}

var errSkippedLinks = fmt.Errorf("%w: symbolic links that point outside the directory were skipped; "+
	"let the task copy their targets, or select the files to keep with --outputs PATTERN", submit.ErrFilesIncomplete)

// saveFiles is like [SaveFiles], but returns the number of written files instead of printing it.
func saveFiles(ctx context.Context, files FileSource, dir string, overwrite bool) (n int, _ error) {
	bar := console.ShowTransfer("downloading")
	defer bar.Hide()
	// If the listing is partial, the download saves the listed files and reports the same error.
	var listing []submit.File
	listErr := files(false, func(f submit.File, _ io.Reader) error {
		bar.Expect(f.Size)
		listing = append(listing, f)
		return nil
	})
	if listErr != nil && !ops.IsPartial(listErr) {
		return 0, listErr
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
	var skipped error
	err := output.SaveFiles(dir, overwrite, list, read, func(f submit.File, why error) {
		if why != nil {
			console.Notef("skipped %s: %v: %s", f.Path, why, f.Link)
			skipped = errSkippedLinks
			return
		}
		n++
	})
	return n, cmp.Or(err, listErr, skipped)
}
