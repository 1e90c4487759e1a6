package output

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

const (
	// writeTimeout is how long one write to a client may block.
	writeTimeout = 30 * time.Second

	// maxRequests limits concurrent requests, including followers.
	maxRequests = 1024
)

// Serve serves output over HTTP until ctx is done, and then closes the listener. Clients can resume
// from an offset with "Range: bytes=N-".
//
//	GET /output/<task>/<attempt>/<stdout|stderr>[?follow=1]
//	GET /output/<task>.<first>-<last>[?records=1]            array elements; see getElements
//	GET /files/<task>/<attempt>[?list=1]                     only if files is true; see getFiles
//
// The others parameter holds additional handlers, by path. Set the files parameter only for
// listeners that authenticate their clients. addrs lists the accepted host names; see
// [httpguard.CheckHost].
func (s *Store) Serve(ctx context.Context, listener net.Listener, files bool, others map[string]http.Handler, addrs ...string) {
	mux := http.NewServeMux()
	unlessPrivate := func(serve http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if !files && (s.cfg.Private || s.madePrivate.Load()) {
				http.NotFound(w, r)
				return
			}
			serve(w, r)
		}
	}
	mux.HandleFunc("GET /output/{task}/{attempt}/{stream}", unlessPrivate(s.getOutput))
	mux.HandleFunc("GET /output/{unit}", unlessPrivate(s.getElements))
	if files {
		mux.HandleFunc("GET /files/{task}/{attempt}", s.getFiles)
	}
	for path, other := range others {
		mux.Handle("GET "+path, other)
	}
	routes := withSecurityHeaders(dropSlow(writeTimeout, mux))
	server := &http.Server{
		Handler:           httpguard.LimitRequests(maxRequests, httpguard.CheckHost(routes, addrs...)),
		ReadHeaderTimeout: 5 * time.Second,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    16 << 10,
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			s.cfg.Log.Error().Err(err).Msg("output server stopped")
		}
	})
	<-ctx.Done()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if server.Shutdown(last) != nil { // give clients one second to read the remaining output
		_ = server.Close()
	}
	serving.Wait()
}

// MakePrivate has the effect of [Config].Private on a store that is already open.
func (s *Store) MakePrivate() { s.madePrivate.Store(true) }

// JSON returns a handler that calls the answer function and responds with its result as JSON.
func JSON(answer func() any) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) {
		rw.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(rw).Encode(answer())
	})
}

// SetTree selects the znode tree whose output is served.
func (s *Store) SetTree(tree string) { s.tree.Store(&tree) }

// served returns the [Attempt] with the given task ID and number in the znode tree that is being
// served. ok is false until SetTree has been called.
func (s *Store) served(id task.ID, number int) (a Attempt, ok bool) {
	tree := s.tree.Load()
	if tree == nil {
		return a, false
	}
	return Attempt{*tree, id, number}, true
}

// dropSlow disconnects clients that stop reading. The timeout applies to each write, not to the
// whole response. It is renewed once more after the wrapped handler returns, because the HTTP
// server's final write may come long after the handler's last write.
func dropSlow(timeout time.Duration, next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w := &deadlineWriter{ResponseWriter: rw, control: http.NewResponseController(rw), timeout: timeout}
		next.ServeHTTP(w, r)
		_ = w.extend()
	})
}

// deadlineWriter sets a new deadline for each write. It deliberately lacks ReadFrom, which would
// send a whole file under one deadline.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration
	failed  bool // a write has failed
}

func (w *deadlineWriter) Write(b []byte) (n int, err error) {
	if err = w.extend(); err == nil {
		n, err = w.ResponseWriter.Write(b)
	}
	w.failed = w.failed || err != nil
	return n, err
}

func (w *deadlineWriter) extend() error {
	return w.control.SetWriteDeadline(time.Now().Add(w.timeout))
}

// Unwrap gives http.ResponseController access to Flush.
func (w *deadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// withSecurityHeaders prevents browsers from executing or caching output.
func withSecurityHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		rw.Header().Set("X-Content-Type-Options", "nosniff")
		rw.Header().Set("Content-Security-Policy", "default-src 'none'")
		rw.Header().Set("Cache-Control", "no-store")
		next.ServeHTTP(rw, r)
	})
}

// getOutput serves the stored part of a stream. For a running attempt it serves the output so far.
// With the query "follow=1", it keeps streaming until the attempt finishes. An empty stream has no
// file, and yields 404 once the attempt has finished.
func (s *Store) getOutput(rw http.ResponseWriter, r *http.Request) {
	id, err := ParseTask(r.PathValue("task"))
	number, numberErr := strconv.Atoi(r.PathValue("attempt"))
	stream := r.PathValue("stream")
	if err != nil || numberErr != nil || number < 1 || stream != "stdout" && stream != "stderr" {
		http.Error(rw, "want /output/<task>/<attempt>/<stdout|stderr>", http.StatusBadRequest)
		return
	}
	rw.Header().Set("Content-Type", "text/plain; charset=utf-8")
	f, err := s.open(id, number, stream)
	if err == nil {
		defer f.Close()
		if start := guard.Start(f); start > rangeStart(r) {
			rw.Header().Set(task.StartHeader, strconv.FormatInt(start, 10))
			http.Error(rw, "the beginning is not kept any more", http.StatusGone)
			return
		}
	}
	ended := s.runningChan(id, number)
	if a, ok := s.served(id, number); ok && (err == nil || ended != nil && r.URL.Query().Get("follow") == "1") {
		s.serveOutput(rw, r, a, stream, f, ended)
		return
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && ended != nil: // no output yet
	case errors.Is(err, fs.ErrNotExist):
		http.Error(rw, "no such output here", http.StatusNotFound)
	default:
		http.Error(rw, "output not readable", http.StatusInternalServerError)
		s.cfg.Log.Warn().Str("task", wholeTask(id)).Err(err).Msg("output not readable")
	}
}

// serveOutput serves a stream from f. When following a running attempt, the file need not exist
// yet.
func (s *Store) serveOutput(rw http.ResponseWriter, r *http.Request, a Attempt, stream string, f *os.File, ended <-chan struct{}) {
	done := s.readers.begin(a.file(stream))
	var whole bool
	var err error
	if ended != nil && r.URL.Query().Get("follow") == "1" {
		whole, err = s.follow(r.Context(), rw, a, stream, rangeStart(r), ended)
	} else {
		if ended == nil {
			rw.Header().Set("ETag", strconv.Quote(a.file(stream)))
		}
		kept := &keptFile{file: f}
		http.ServeContent(rw, r, "", time.Time{}, kept)
		whole, err = ended == nil && isWhole(rw, f), kept.err
	}
	done(whole, time.Now())
	if err != nil {
		panic(http.ErrAbortHandler) // abort, so that the client does not mistake the response for complete
	}
}

// rangeStart returns N for a request with "Range: bytes=N-", and 0 otherwise.
func rangeStart(r *http.Request) int64 {
	from, ok := strings.CutPrefix(r.Header.Get("Range"), "bytes=")
	from, open := strings.CutSuffix(from, "-")
	if n, err := strconv.ParseInt(from, 10, 64); ok && open && err == nil && n > 0 {
		return n
	}
	return 0
}

// isWhole reports whether f was sent up to its end without a write error.
func isWhole(rw http.ResponseWriter, f *os.File) bool {
	w, ok := rw.(*deadlineWriter)
	at, err := f.Seek(0, io.SeekCurrent)
	info, statErr := f.Stat()
	return ok && !w.failed && err == nil && statErr == nil && at == info.Size()
}

// open opens a stream's file. It returns fs.ErrNotExist if there is none.
func (s *Store) open(id task.ID, number int, stream string) (f *os.File, err error) {
	a, ok := s.served(id, number)
	if !ok {
		return nil, fs.ErrNotExist
	}
	if s.runningChan(id, number) != nil {
		return s.dir.Load().Open(a.file(stream))
	}
	err = s.find(func(dir *os.Root) error {
		f, err = dir.Open(a.file(stream))
		return err
	})
	return f, err
}

// runningChan returns a channel that is closed when the attempt finishes, or nil if it is not
// running.
func (s *Store) runningChan(id task.ID, number int) <-chan struct{} {
	a, ok := s.served(id, number)
	if !ok {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running[a.file("")]
}

// wholeTask returns a task's ID, or the ID of an element's array, because the store knows elements only by position.
func wholeTask(id task.ID) string {
	whole, _, _ := strings.Cut(string(id), ".")
	return whole
}
