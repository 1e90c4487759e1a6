package server

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"mime"
	"path"
	"strconv"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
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

func (c *call) getFile(ctx context.Context, in api.FileQuery, w *liveWriter) error {
	r, err := c.finishedAttempt(ctx, in.AttemptQuery)
	if err != nil {
		return err
	}
	errSent := errors.New("the file has been sent")
	err = c.queue.Handle(in.ID).ReadFiles(ctx, r, func(f submit.File, data io.Reader) error {
		if f.Path != in.Path || !f.Mode.IsRegular() {
			return nil
		}
		c.asAttachment(path.Base(f.Path))
		c.w.Header().Set("Content-Length", strconv.FormatInt(f.Size, 10))
		err := c.writeRange(w, in.Range, f.Size, func(w io.Writer) error {
			_, err := io.Copy(w, data)
			return err
		})
		if err != nil {
			return err
		}
		return errSent
	})
	switch {
	case errors.Is(err, errSent):
		return nil
	case err == nil:
		return fmt.Errorf("%w: %.200q", api.ErrNoFile, in.Path)
	}
	return err
}

func (c *call) getArchive(ctx context.Context, in api.AttemptQuery, w *liveWriter) error {
	r, err := c.finishedAttempt(ctx, in)
	if err != nil {
		return err
	}
	c.asAttachment(string(in.ID) + ".tar")
	archive := tar.NewWriter(w)
	err = c.queue.Handle(in.ID).ReadFiles(ctx, r, func(f submit.File, data io.Reader) error {
		h := &tar.Header{Name: f.Path, Mode: int64(f.Mode.Perm()), ModTime: f.Modified, Format: tar.FormatPAX}
		switch f.Mode.Type() {
		case fs.ModeDir:
			h.Typeflag, h.Name = tar.TypeDir, f.Path+"/"
		case fs.ModeSymlink:
			h.Typeflag, h.Linkname = tar.TypeSymlink, f.Link
		default:
			h.Typeflag, h.Size = tar.TypeReg, f.Size
		}
		err := archive.WriteHeader(h)
		if err == nil {
			_, err = io.Copy(archive, data)
		}
		return err
	})
	if err != nil {
		return err
	}
	return archive.Close()
}
