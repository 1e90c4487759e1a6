package blob

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// URLPrefix is the URL path below which [Handler] serves.
const URLPrefix = "/blobs/"

const (
	uploadKeyHeader = "Mw-Upload-Key"
	errorHeader     = "Mw-Error" // holds the text of an error, because a response to HEAD has no body
)

// Handler serves a back end to [Remote] clients. It verifies uploads, and accepts them only if
// mayUpload approves the client's upload key. It never deletes an object.
func Handler(b Backend, mayUpload func(key string) bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := strings.TrimPrefix(r.URL.Path, URLPrefix)
		stream := &deadlineStream{w, r.Body, http.NewResponseController(w)}
		stream.extend()
		var err error
		switch {
		case !ValidPath(key) || !r.URL.Query().Has("list") && checkKey(key) != nil:
			writeError(w, http.StatusBadRequest, "invalid key")
		case r.Method == http.MethodPut && !mayUpload(r.Header.Get(uploadKeyHeader)):
			writeError(w, http.StatusForbidden, "uploads need the client role")
		case r.Method == http.MethodPut:
			err = Store{Backend: b}.Put(r.Context(), key, func() (io.ReadCloser, error) { return io.NopCloser(stream), nil })
			stream.extend()
		case r.Method == http.MethodHead:
			var size int64
			if size, err = b.Size(r.Context(), key); err == nil {
				w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
			}
		case r.Method != http.MethodGet:
			writeError(w, http.StatusMethodNotAllowed, "unsupported method")
		case r.URL.Query().Has("list"):
			objects := []Object{}
			if err = b.List(r.Context(), key, func(o Object) { objects = append(objects, o) }); err == nil {
				_ = json.NewEncoder(stream).Encode(objects) // an error means that the client has disconnected
			}
		default:
			err = serveContent(stream, r, b, key)
		}
		if err != nil {
			err = Classify(err)
			writeError(w, statusOf(err), Detail(err))
		}
	})
}

func serveContent(w *deadlineStream, r *http.Request, b Backend, key string) error {
	offset, _ := strconv.ParseInt(r.URL.Query().Get("offset"), 10, 64)
	size, err := b.Size(r.Context(), key)
	if err != nil {
		return err
	}
	if offset < 0 || offset >= size {
		return nil
	}
	length, _ := strconv.ParseInt(r.URL.Query().Get("length"), 10, 64)
	if length <= 0 || length > size-offset {
		length = size - offset
	}
	content, err := GetRange(r.Context(), b, key, offset, length)
	if err != nil {
		return err
	}
	defer content.Close()
	w.w.Header().Set("Content-Length", strconv.FormatInt(length, 10))
	if _, err := io.Copy(w, content); err != nil {
		panic(http.ErrAbortHandler) // abort, so that the client does not mistake the response for complete
	}
	return nil
}

func statusOf(err error) int {
	_, isSource := errors.AsType[*SourceError](err)
	switch {
	case errors.Is(err, ErrNotFound):
		return http.StatusGone // 404 could come from a server without this handler
	case errors.Is(err, ErrMismatch):
		return http.StatusBadRequest
	case errors.Is(err, ErrUnavailable) || isSource:
		return http.StatusServiceUnavailable
	case errors.Is(err, ErrDenied):
		return http.StatusForbidden
	case errors.Is(err, ErrFull):
		return http.StatusInsufficientStorage
	}
	return http.StatusInternalServerError
}

func writeError(w http.ResponseWriter, status int, text string) {
	w.Header().Set(errorHeader, text)
	w.WriteHeader(status)
}

// A deadlineStream reads a request and writes its response. It replaces the server's time limits
// with a limit on stalls, so that a large transfer can take any time.
type deadlineStream struct {
	w       http.ResponseWriter
	r       io.Reader
	control *http.ResponseController
}

func (s *deadlineStream) extend() {
	_ = s.control.SetWriteDeadline(time.Now().Add(stallTimeout))
}

func (s *deadlineStream) Read(p []byte) (int, error) {
	_ = s.control.SetReadDeadline(time.Now().Add(stallTimeout))
	return s.r.Read(p)
}

func (s *deadlineStream) Write(p []byte) (int, error) {
	s.extend()
	return s.w.Write(p)
}

// A Remote is a [Backend] in another process, which serves it with [Handler].
type Remote struct {
	Transport http.RoundTripper
	URL       string // the server's scheme and host
	UploadKey string
}

func (r *Remote) do(ctx context.Context, method, target string, size int64, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, r.URL+URLPrefix+target, nil)
	if err != nil {
		return nil, err
	}
	if req.Header.Set(uploadKeyHeader, r.UploadKey); size > 0 {
		req.Body, req.ContentLength = io.NopCloser(body), size
	}
	resp, err := r.Transport.RoundTrip(req)
	if err != nil {
		return nil, Unavailable(err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	resp.Body.Close()
	err = fmt.Errorf("on the master: %s", cmp.Or(resp.Header.Get(errorHeader), resp.Status))
	switch resp.StatusCode {
	case http.StatusGone:
		return nil, ErrNotFound
	case http.StatusForbidden:
		return nil, wrap(ErrDenied, err)
	case http.StatusInsufficientStorage:
		return nil, wrap(ErrFull, err)
	case http.StatusServiceUnavailable:
		return nil, Unavailable(err)
	}
	return nil, err
}

// Put implements [Backend].
func (r *Remote) Put(ctx context.Context, key string, size int64, content io.Reader) error {
	resp, err := r.do(ctx, http.MethodPut, key, size, content)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// Get implements [Backend].
func (r *Remote) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	return r.GetRange(ctx, key, offset, 0)
}

// GetRange implements [RangeBackend].
func (r *Remote) GetRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	resp, err := r.do(ctx, http.MethodGet, fmt.Sprintf("%s?offset=%d&length=%d", key, offset, length), 0, nil)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Size implements [Backend].
func (r *Remote) Size(ctx context.Context, key string) (int64, error) {
	resp, err := r.do(ctx, http.MethodHead, key, 0, nil)
	if err != nil {
		return 0, err
	}
	return resp.ContentLength, resp.Body.Close()
}

// List implements [Backend]. The path must not be empty.
func (r *Remote) List(ctx context.Context, path string, yield func(Object)) error {
	resp, err := r.do(ctx, http.MethodGet, path+"?list", 0, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var objects []Object
	if err := json.NewDecoder(resp.Body).Decode(&objects); err != nil {
		return Unavailable(err)
	}
	for _, o := range objects {
		yield(o)
	}
	return nil
}

// Delete implements [Backend]. It always fails, because only the serving process deletes objects.
func (r *Remote) Delete(context.Context, string) error { return errors.ErrUnsupported }
