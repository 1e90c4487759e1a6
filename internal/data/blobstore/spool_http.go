package blobstore

import (
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/data/blob"
)

// SpoolURLPath precedes the key in the URL of a spooled blob.
const SpoolURLPath = "/spool/"

// ServeHTTP serves the blobs that wait for their upload. The caller must authenticate the client. The response
// for a damaged blob is shorter than its Content-Length.
func (s *Spool) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := strings.TrimPrefix(r.URL.Path, SpoolURLPath)
	content, err := s.find(key)()
	if err != nil {
		http.Error(w, "no such blob in the spool", http.StatusNotFound)
		return
	}
	defer content.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(blob.RefOf(key).Size(), 10))
	_, _ = io.Copy(w, blob.Verify(content, blob.RefOf(key)))
}

// find returns the source of a waiting blob, or a source that fails.
func (s *Spool) find(key string) blob.Source {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.queue {
		if e.Key == key {
			return e.Source
		}
	}
	return func() (io.ReadCloser, error) { return nil, blob.ErrNotFound }
}
