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
)

func (s *Server) routeFiles() {
	handleStream(s, api.ListFiles, func(c *call, ctx context.Context, in api.AttemptQuery, send func(api.File) error) (api.None, error) {
		r, err := c.finishedAttempt(ctx, in)
		if err != nil {
			return acknowledge(err)
		}
		return acknowledge(c.queue.Files(ctx, r, func(f submit.File) error { return send(api.NewFile(f)) }))
	})
	handleDownload(s, api.GetFile, (*call).getFile)
	handleDownload(s, api.GetArchive, (*call).getArchive)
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

func (c *call) getFile(ctx context.Context, in api.FileQuery) error {
	r, err := c.finishedAttempt(ctx, in.AttemptQuery)
	if err != nil {
		return err
	}
	errSent := errors.New("the file has been sent")
	err = c.queue.ReadFiles(ctx, r, func(f submit.File, data io.Reader) error {
		if f.Path != in.Path || !f.Mode.IsRegular() {
			return nil
		}
		c.asAttachment(path.Base(f.Path))
		tag := attemptTag(r, "file", f.Path, f.Size, f.Modified.UnixNano())
		err := c.sendContent(blob.Download{Size: f.Size, ETag: tag, Write: func(w io.Writer) error {
			return blob.CopyDownload(w, data)
		}})
		return cmp.Or(err, errSent)
	})
	switch {
	case errors.Is(err, errSent):
		return nil
	case err == nil:
		return fmt.Errorf("%w: %.200q", api.ErrNoFile, in.Path)
	}
	return err
}

// getArchive computes the archive's size from the list of files, before it reads their contents.
func (c *call) getArchive(ctx context.Context, in api.ArchiveRequest) error {
	r, err := c.finishedAttempt(ctx, in.AttemptQuery)
	if err != nil {
		return err
	}
	const block = 512
	size := int64(2 * block) // the end marker
	var sums []uint32
	err = c.queue.Files(ctx, r, func(f submit.File) error {
		header, err := encodeTarHeader(f)
		size += int64(len(header)) + (f.Size+block-1)/block*block
		sums = append(sums, crc32.ChecksumIEEE(header))
		return err
	})
	if in.Partial {
		err = unlessIncomplete(err)
	}
	if err != nil {
		return err
	}
	c.asAttachment(string(in.ID) + ".tar")
	return c.sendContent(blob.Download{Size: size, ETag: attemptTag(r, "archive", sums), Write: func(w io.Writer) error {
		return c.writeArchive(ctx, r, sums, w)
	}})
}

// writeArchive writes an attempt's files, whose headers must have the given checksums.
func (c *call) writeArchive(ctx context.Context, r submit.Result, sums []uint32, w io.Writer) error {
	archive := tar.NewWriter(w)
	err := c.queue.ReadFiles(ctx, r, func(f submit.File, data io.Reader) error {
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
	if errors.Is(err, submit.ErrFilesIncomplete) {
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
