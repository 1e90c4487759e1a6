// Package s3test provides an in-memory S3 server with fault injection. It verifies checksums and the
// region of a request, but no signatures. Every bucket exists.
package s3test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/s3"
	"github.com/mwqueue/mw/internal/sys/async"
)

// A Fault is the way in which one request fails.
type Fault int

// The faults.
const (
	None         Fault = iota
	Denied             // status 403
	SlowDown           // status 503
	Timeout            // no response for a minute; the request has no effect
	FlipBit            // one bit of an uploaded or downloaded object changes in transit
	Full               // status 507 for a PUT; other requests succeed
	LostResponse       // the request takes effect, and the client receives status 504
)

// A Request describes a request to the function that injects faults.
type Request struct {
	Method    string
	Key       string // "bucket/object", or "bucket/" for a listing
	Query     url.Values
	Range     string
	AccessKey string // empty for an anonymous request
	Region    string
}

// A Server is an S3 server. It is safe for concurrent use.
type Server struct {
	// Region, if set before the first request, is the only region that the server accepts.
	Region string

	mu      sync.Mutex
	inject  func(Request) Fault
	objects map[string]object
	uploads map[string]map[int][]byte // the parts of unfinished uploads
	lastID  int
}

type object struct {
	data     []byte
	modified time.Time
}

// New returns an empty server.
func New() *Server {
	return &Server{objects: map[string]object{}, uploads: map[string]map[int][]byte{}}
}

// Open is like [s3.Open], but connects to s without a socket, so it works in a synctest bubble.
func (s *Server) Open(location, _, region string) (blob.Backend, error) {
	keys := credentials.Value{AccessKeyID: "test", SecretAccessKey: "test", SignerType: credentials.SignatureV4}
	return s3.New(s3.Config{
		Location: location, Endpoint: "http://localhost", Region: region,
		Transport: s, Credentials: &credentials.Static{Value: keys},
	})
}

// Inject sets the function that selects each request's fault. It may be nil. Its calls can overlap.
func (s *Server) Inject(choose func(Request) Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inject = choose
}

// Keys returns the keys of all objects, sorted.
func (s *Server) Keys() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.objects))
}

// Object returns a copy of an object's content.
func (s *Server) Object(key string) (data []byte, exists bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, exists := s.objects[key]
	return bytes.Clone(o.data), exists
}

// SetObject creates or replaces an object.
func (s *Server) SetObject(key string, data []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects[key] = object{data, time.Now()}
}

// Remove deletes an object.
func (s *Server) Remove(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.objects, key)
}

// Uploads returns the number of unfinished multipart uploads.
func (s *Server) Uploads() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.uploads)
}

// RoundTrip implements [http.RoundTripper].
func (s *Server) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if err := s.serve(w, r); err != nil {
		return nil, err
	}
	if r.Method == http.MethodHead {
		w.Body.Reset()
	}
	return w.Result(), nil
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.serve(w, r) != nil {
		panic(http.ErrAbortHandler)
	}
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) (err error) {
	var body []byte
	if r.Body != nil {
		defer r.Body.Close()
		body, err = io.ReadAll(r.Body)
	}
	if err = cmp.Or(context.Cause(r.Context()), err); err != nil {
		return err
	}
	request := describe(r)
	fault := s.faultOf(request)
	if fault == FlipBit && r.Method == http.MethodPut {
		body = flipBit(body)
	}
	sum, digest := md5.Sum(body), r.Header.Get("Content-MD5")
	switch {
	case fault == Timeout:
		return cmp.Or(async.Sleep(r.Context(), time.Minute), os.ErrDeadlineExceeded)
	case fault == Denied, request.Query.Has("location"):
		s.fail(w, http.StatusForbidden, "AccessDenied")
	case fault == SlowDown:
		s.fail(w, http.StatusServiceUnavailable, "SlowDown")
	case fault == Full && r.Method == http.MethodPut:
		s.fail(w, http.StatusInsufficientStorage, "XMinioStorageFull")
	case s.Region != "" && request.Region != s.Region:
		s.fail(w, http.StatusBadRequest, "AuthorizationHeaderMalformed")
	case digest != "" && digest != base64.StdEncoding.EncodeToString(sum[:]):
		s.fail(w, http.StatusBadRequest, "BadDigest")
	case fault == LostResponse:
		s.apply(httptest.NewRecorder(), r, body, None)
		s.fail(w, http.StatusGatewayTimeout, "GatewayTimeout")
	default:
		s.apply(w, r, body, fault)
	}
	return nil
}

func describe(r *http.Request) Request {
	request := Request{Method: r.Method, Key: r.URL.Path[1:], Query: r.URL.Query(), Range: r.Header.Get("Range")}
	_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
	if scope := strings.Split(credential, "/"); len(scope) > 2 {
		request.AccessKey, request.Region = scope[0], scope[2]
	}
	return request
}

func (s *Server) faultOf(r Request) Fault {
	s.mu.Lock()
	inject := s.inject
	s.mu.Unlock()
	if inject == nil {
		return None
	}
	return inject(r)
}

func flipBit(data []byte) []byte {
	if data = bytes.Clone(data); len(data) > 0 {
		data[len(data)/2] ^= 1
	}
	return data
}

func (s *Server) fail(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message><Region>%s</Region></Error>", code, s.Region)
}

func (s *Server) apply(w http.ResponseWriter, r *http.Request, body []byte, fault Fault) {
	request := describe(r)
	w.Header().Set("ETag", `"0"`)
	switch {
	case request.Query.Has("uploads"), request.Query.Has("uploadId"):
		s.multipart(w, request, body)
	case request.Query.Has("list-type"):
		s.list(w, request)
	case r.Method == http.MethodPut:
		s.SetObject(request.Key, body)
	case r.Method == http.MethodDelete:
		s.Remove(request.Key)
		w.WriteHeader(http.StatusNoContent)
	default:
		data, exists := s.Object(request.Key)
		if !exists {
			s.fail(w, http.StatusNotFound, "NoSuchKey")
			return
		}
		if fault == FlipBit {
			data = flipBit(data)
		}
		w.Header().Set("Content-Type", "application/octet-stream")
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data))
	}
}

func (s *Server) multipart(w http.ResponseWriter, r Request, body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := r.Query.Get("uploadId")
	switch parts := s.uploads[id]; {
	case id == "":
		s.lastID++
		s.uploads[strconv.Itoa(s.lastID)] = map[int][]byte{}
		fmt.Fprintf(w, "<InitiateMultipartUploadResult><UploadId>%d</UploadId></InitiateMultipartUploadResult>", s.lastID)
	case parts == nil:
		s.fail(w, http.StatusNotFound, "NoSuchUpload")
	case r.Method == http.MethodPut:
		n, _ := strconv.Atoi(r.Query.Get("partNumber"))
		parts[n] = body
	case r.Method == http.MethodDelete:
		delete(s.uploads, id)
		w.WriteHeader(http.StatusNoContent)
	default:
		var data []byte
		for n := range len(parts) {
			data = append(data, parts[n+1]...)
		}
		delete(s.uploads, id)
		s.objects[r.Key] = object{data, time.Now()}
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>b</Bucket></CompleteMultipartUploadResult>")
	}
}

// PageSize is the number of objects in one page of a listing.
const PageSize = 20

func (s *Server) list(w http.ResponseWriter, r Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(s.objects)), func(key string) bool {
		return !strings.HasPrefix(key, r.Key+r.Query.Get("prefix")) || key <= r.Query.Get("continuation-token")
	})
	fmt.Fprint(w, "<ListBucketResult>")
	if len(keys) > PageSize {
		keys = keys[:PageSize]
		fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>",
			html.EscapeString(keys[PageSize-1]))
	}
	for _, key := range keys {
		o := s.objects[key]
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>%s</LastModified></Contents>",
			html.EscapeString(key[len(r.Key):]), len(o.data), o.modified.UTC().Format(time.RFC3339Nano))
	}
	fmt.Fprint(w, "</ListBucketResult>")
}
