package blobstore

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/mwqueue/mw/internal/data/blob"
)

// maxLateCopy is the largest size that is copied rather than linked after the caller's context has ended.
const maxLateCopy = 1 << 20

// A SpoolLink locates a blob in a file outside the spool. The blob is lost if that file is deleted before the upload.
type SpoolLink struct {
	Path   string `json:"path"`
	Offset int64  `json:"offset"`
}

// Source returns the given number of bytes at the link's target.
func (l SpoolLink) Source(size int64) blob.Source {
	return func() (io.ReadCloser, error) {
		f, err := os.Open(l.Path)
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{io.NewSectionReader(f, l.Offset, size), f}, nil
	}
}

func withoutLinks(items []SpoolItem) []SpoolItem {
	items = slices.Clone(items)
	for i := range items {
		items[i].Link = nil
	}
	return items
}

// openLink opens the target of the link that is stored in a file.
func openLink(path string, size int64) (io.ReadCloser, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var l SpoolLink
	if err := json.Unmarshal(data, &l); err != nil {
		return nil, fmt.Errorf("%w: %v", blob.ErrMismatch, err)
	}
	return l.Source(size)()
}
