package server

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"mime"
	"path"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeFiles() {
	handleStream(s, api.ListFiles, func(c *call, ctx context.Context, in api.AttemptQuery, send func(api.File) error) (api.None, error) {
		r, err := c.finishedAttempt(ctx, in)
		if err != nil {
			return acknowledge(err)
		}
		return acknowledge(c.queue.Files(ctx, r, func(f submit.File) error { return send(api.NewFile(f)) }))
	})
	handleDownload(s, api.GetFile, func(c *call, ctx context.Context, in api.FileQuery) error {
		files, err := c.attemptFiles(ctx, in.AttemptQuery)
		if err != nil {
			return err
		}
		return c.sendFile(files, in.Path)
	})
	handleDownload(s, api.GetArchive, func(c *call, ctx context.Context, in api.ArchiveRequest) error {
		files, err := c.attemptFiles(ctx, in.AttemptQuery)
		if err != nil {
			return err
		}
		return c.sendArchive(files, string(in.ID)+".tar", in.Partial)
	})
	handleDownload(s, api.GetElementFile, func(c *call, ctx context.Context, in api.ElementFileQuery) error {
		files, err := c.elementFiles(ctx, in.ElementDownload, false)
		if err != nil {
			return err
		}
		return c.sendFile(files, in.Path)
	})
	handleDownload(s, api.GetElementArchive, func(c *call, ctx context.Context, in api.ElementArchiveQuery) error {
		files, err := c.elementFiles(ctx, in.ElementDownload, in.PerElement)
		if err != nil {
			return err
		}
		return c.sendArchive(files, "array-"+in.ID.Short()+".tar", in.Partial)
	})
}

// finishedAttempt reads the record of the selected attempt. Clients cannot supply that record,
// because it names the address to which the master connects.
func (c *call) finishedAttempt(ctx context.Context, in api.AttemptQuery) (submit.Result, error) {
	r, err := c.queue.Result(ctx, in.Ref())
	if in.Attempt == 0 || err == nil && in.Attempt == r.Attempts {
		return r, err
	}
	d, err := c.queue.Describe(ctx, in.ID, ops.Lookups{})
	if err != nil {
		return r, err
	}
	for _, run := range d.Runs {
		if run.Number == in.Attempt {
			return submit.Result{ID: in.ID, Attempts: run.Number, Ended: run.Ended, Last: run.Attempt}, nil
		}
	}
	return r, fmt.Errorf("attempt %d of %s: %w", in.Attempt, in.ID, submit.ErrNoAttempt)
}

// asAttachment makes browsers save the response under the given name.
func (c *call) asAttachment(name string) {
	c.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
}

// A fileSet is the source of a download.
type fileSet struct {
	// each passes the files to the read function. If contents is false, that function must not use its reader.
	each func(contents bool, read func(submit.File, io.Reader) error) error

	// tag returns an entity tag for a part of the set.
	tag func(what ...any) string
}

// attemptFiles returns the files of the selected attempt.
func (c *call) attemptFiles(ctx context.Context, in api.AttemptQuery) (fileSet, error) {
	r, err := c.finishedAttempt(ctx, in)
	each := func(contents bool, read func(submit.File, io.Reader) error) error {
		if contents {
			return c.queue.ReadFiles(ctx, r, read)
		}
		return c.queue.Files(ctx, r, func(f submit.File) error { return read(f, nil) })
	}
	return fileSet{each, func(what ...any) string { return attemptTag(r, what...) }}, err
}

// elementFiles returns the files of the selected elements.
func (c *call) elementFiles(ctx context.Context, in api.ElementDownload, perElement bool) (fileSet, error) {
	s, merges, err := c.selectForFiles(ctx, in.RefQuery, api.ElementFilter{Select: in.Select}, in.Retries)
	if err != nil {
		return fileSet{}, err
	}
	runs := []task.ID{s.ID}
	if merges {
		o, err := c.queue.Outcome(ctx, s.ID)
		if err != nil {
			return fileSet{}, err
		}
		runs = append(runs, o.Retries()...)
	}
	each := func(contents bool, read func(submit.File, io.Reader) error) error {
		return c.queue.ElementFiles(ctx, s, ops.FileOptions{PerElement: perElement, Contents: contents, Retries: merges}, read)
	}
	return fileSet{each, func(what ...any) string { return blob.EntityTag(runs, s.Stamp, in.Select, what) }}, nil
}

func (c *call) sendFile(files fileSet, name string) error {
	errSent := errors.New("the file has been sent")
	err := files.each(true, func(f submit.File, data io.Reader) error {
		if f.Path != name || !f.Mode.IsRegular() {
			return nil
		}
		c.asAttachment(path.Base(f.Path))
		tag := files.tag("file", f.Path, f.Size, f.Modified.UnixNano())
		err := c.sendContent(blob.Download{Size: f.Size, ETag: tag, Write: func(w io.Writer) error {
			return blob.CopyDownload(w, data)
		}})
		return cmp.Or(err, errSent)
	})
	switch {
	case errors.Is(err, errSent):
		return nil
	case err == nil:
		return fmt.Errorf("%w: %.200q", api.ErrNoFile, name)
	}
	return err
}

// sendArchive computes the archive's size from the list of files, before it reads their contents.
func (c *call) sendArchive(files fileSet, name string, partial bool) error {
	const block = 512
	size := int64(2 * block) // the end marker
	var sums []uint32
	err := files.each(false, func(f submit.File, _ io.Reader) error {
		header, err := encodeTarHeader(f)
		size += int64(len(header)) + (f.Size+block-1)/block*block
		sums = append(sums, crc32.ChecksumIEEE(header))
		return err
	})
	if partial {
		err = unlessIncomplete(err)
	}
	if err != nil {
		return err
	}
	c.asAttachment(name)
	return c.sendContent(blob.Download{Size: size, ETag: files.tag("archive", sums), Write: func(w io.Writer) error {
		return writeArchive(files, sums, w)
	}})
}

// writeArchive writes the files, whose headers must have the given checksums.
func writeArchive(files fileSet, sums []uint32, w io.Writer) error {
	archive := tar.NewWriter(w)
	err := files.each(true, func(f submit.File, data io.Reader) error {
		header, err := encodeTarHeader(f)
		if err != nil || len(sums) == 0 || sums[0] != crc32.ChecksumIEEE(header) {
			return cmp.Or(err, blob.ErrChanged)
		}
		sums = sums[1:]
		if err = archive.WriteHeader(tarHeader(f)); err == nil {
			blob.LimitDownload(w, data)
			_, err = io.Copy(archive, data)
		}
		return err
	})
	if err = unlessIncomplete(err); err != nil || len(sums) > 0 {
		return cmp.Or(err, blob.ErrChanged)
	}
	return archive.Close()
}

// unlessIncomplete lets a partial archive hold the files that were kept.
func unlessIncomplete(err error) error {
	if errors.Is(err, submit.ErrFilesIncomplete) && !errors.Is(err, submit.ErrFilesConflict) {
		return nil
	}
	return err
}

func tarHeader(f submit.File) *tar.Header {
	return filetree.TarHeader(f.Path, f.Mode, f.Size, f.Modified, cmp.Or(f.Link, f.HardLink))
}

func encodeTarHeader(f submit.File) ([]byte, error) {
	var b bytes.Buffer
	err := tar.NewWriter(&b).WriteHeader(tarHeader(f))
	return b.Bytes(), err
}
