// Package output fetches the output and the files of attempts from workers. Package submit
// determines which worker to query. This package is part of mw's implementation, and may change in any release.
//
//	out := &output.Copy{To: os.Stdout}
//	err := fetcher.Insist(ctx, id, out, true, func() error {
//		return fetcher.Fetch(ctx, output.PlaceOf(registration), output.Path(id, 1, output.Stdout), out)
//	})
//
// A [Fetcher] sends requests to a worker's endpoint (a [Place]) and reuses connections, because
// many outputs are short. A [Copy] tracks a transfer, so that the transfer can resume after a
// broken connection. [ReadFiles] and [SaveFiles] unpack the archive of an attempt's files.
package output

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

const (
	// startTimeout is how long [Fetcher.Insist] waits for a worker that has not responded yet. The
	// worker may be restarting.
	startTimeout = 10 * time.Second

	// resumeTimeout is how long [Fetcher.Insist] waits for a worker after a transfer was
	// interrupted.
	resumeTimeout = 2 * time.Minute

	// warnAfter is how long [Fetcher.Insist] waits before it logs a warning.
	warnAfter = 3 * time.Second
)

// An UnreachableError reports that a worker's output endpoint did not respond.
type UnreachableError struct {
	Addr string
	Err  error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("submit: worker at %s: %v", e.Addr, e.Err)
}

func (e *UnreachableError) Unwrap() error { return e.Err }

// ErrNoOutput reports that the worker responded, but did not return the output.
var ErrNoOutput = errors.New("no output")

// ErrNotKept reports that the worker does not have the output. It wraps [ErrNoOutput].
var ErrNotKept = fmt.Errorf("%w on this worker: it was deleted (see --output-total and --output-age of mw worker), or was never stored", ErrNoOutput)

// A Fetcher sends HTTP requests to workers. It is safe for concurrent use. Call Close to release
// its connections.
type Fetcher struct {
	HTTP     *http.Client        // for workers without a direct endpoint; see [NewHTTPClient]
	Sessions *coordinator.Client // the session's local address determines how workers are reached
	Servers  []string            // addresses of the coordination servers
	Log      zerolog.Logger

	workers connPool
}

// Ask sends a request to a worker's endpoint. If the "from" parameter is positive, Ask requests the
// bytes starting at that offset. The error is an [UnreachableError], unless the request could not
// be prepared.
func (f *Fetcher) Ask(ctx context.Context, at Place, method, path string, from int64) (*http.Response, error) {
	send := func(client *http.Client, host, addr string) (*http.Response, error) {
		req, err := http.NewRequestWithContext(ctx, method, "http://"+host+path, nil)
		if err != nil {
			return nil, fmt.Errorf("submit: worker at %q: %w", addr, err)
		}
		if from > 0 {
			req.Header.Set("Range", "bytes="+strconv.FormatInt(from, 10)+"-")
		}
		resp, err := client.Do(req)
		if err != nil {
			return nil, &UnreachableError{Addr: addr, Err: rootCause(err)}
		}
		return resp, nil
	}
	if at.Direct == (task.Direct{}) {
		return send(f.HTTP, at.Addr, at.Addr)
	}
	s, err := f.Sessions.Session(ctx)
	if err != nil {
		return nil, err
	}
	addrs := direct.Addrs(at.Direct, s.LocalAddr(), f.Servers)
	resp, err := send(f.workers.client(at.Direct, addrs), "localhost", at.Direct.Addr)
	if err == nil || at.Addr == "" || strings.HasPrefix(path, filesPath) || ctx.Err() != nil || !direct.IsHere(at.Addr, s.LocalAddr()) {
		return resp, err
	}
	resp, plainErr := send(f.HTTP, at.Addr, at.Addr)
	if plainErr != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusForbidden { // The plain port is private to the worker's account.
		resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// Fetch downloads the given URL path from a worker and writes it to the [Copy], starting at offset
// out.At(). The error wraps [ErrNoOutput] if the worker responds without that resource.
func (f *Fetcher) Fetch(ctx context.Context, at Place, path string, out *Copy) error {
	resp, err := f.Ask(ctx, at, http.MethodGet, path, out.At())
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	from := out.At()
	switch resp.StatusCode {
	case http.StatusPartialContent:
		from = 0
	case http.StatusGone:
		start, err := strconv.ParseInt(resp.Header.Get(task.StartHeader), 10, 64)
		if err != nil || start <= from {
			return fmt.Errorf("worker at %s: %w: %s", at, ErrNoOutput, resp.Status)
		}
		out.Gone += start - from
		return f.Fetch(ctx, at, path, out)
	case http.StatusOK:
	case http.StatusRequestedRangeNotSatisfiable:
		return nil // the output is already complete
	case http.StatusNotFound:
		return fmt.Errorf("worker at %s: %w", at, ErrNotKept)
	case http.StatusServiceUnavailable: // the worker is overloaded
		return &UnreachableError{Addr: at.String(), Err: errors.New(resp.Status)}
	default:
		return fmt.Errorf("worker at %s: %w: %s", at, ErrNoOutput, resp.Status)
	}
	format := resp.Header.Get(filetree.FormatHeader)
	if out.N > 0 && format != out.format {
		return fmt.Errorf("worker at %s: %w: its version changed during the download; try again", at, ErrNoOutput)
	}
	out.format = format
	if _, err := io.CopyN(io.Discard, resp.Body, from); err != nil {
		return fmt.Errorf("worker at %s: %w", at, err)
	}
	if _, err := io.Copy(out, resp.Body); err != nil {
		return fmt.Errorf("worker at %s: %w", at, err)
	}
	return nil
}

// Insist calls the "fetch" function and retries it after interruptions, until the output is
// complete or the worker responds that it has no more data. If patient is true, Insist also retries
// when the worker has not sent any data yet. The task ID is used only for logging.
func (f *Fetcher) Insist(ctx context.Context, id task.ID, out *Copy, patient bool, fetch func() error) error {
	pause, limit, warned := coordinator.Backoff{First: 10 * time.Millisecond, Most: time.Second}, startTimeout, false
	for since := time.Now(); ; {
		had := out.At()
		err := fetch()
		if err == nil || errors.Is(err, ErrNoOutput) || out.Err != nil || ctx.Err() != nil {
			return err
		}
		if out.At() > had {
			since, patient, limit, warned = time.Now(), true, resumeTimeout, false
			pause.Reset()
		}
		if waited := time.Since(since); waited > warnAfter && !warned {
			warned = true
			f.Log.Warn().Str("task", string(id)).Err(err).Stringer("for", limit).Msg("output interrupted, waiting for the worker")
		}
		if !patient || time.Since(since) > limit || pause.Wait(ctx) != nil {
			return err
		}
	}
}

// rootCause returns the innermost error, without the method and URL that net/http adds.
func rootCause(err error) error {
	for next := errors.Unwrap(err); next != nil; next = errors.Unwrap(err) {
		err = next
	}
	return err
}

// NewHTTPClient returns a client for the plain HTTP endpoints of workers.
func NewHTTPClient() *http.Client {
	dial := net.Dialer{Timeout: 2 * time.Second}
	return &http.Client{Transport: &http.Transport{
		DialContext:           dial.DialContext,
		ResponseHeaderTimeout: 5 * time.Second,
		MaxIdleConnsPerHost:   4,
		IdleConnTimeout:       30 * time.Second,
	}}
}

// A Copy is a writer that tracks the transfer of one output, so that the transfer can be resumed.
// It records the destination's error separately from errors of the worker.
type Copy struct {
	To    io.Writer
	From  int64  // offset at which the transfer starts
	N     int64  // bytes written
	Gone  int64  // bytes skipped because the worker had discarded them
	Err   error  // the error returned by the To writer, if any
	Wrote func() // optional callback, called after each write

	format string // the layout of the archive that is being copied
}

// At returns the offset of the next byte to fetch.
func (c *Copy) At() int64 { return c.From + c.N + c.Gone }

// Write writes p to the destination. If the destination has a method SetOffset, Write first passes it the
// offset of p in the output, which reveals any lost part.
func (c *Copy) Write(p []byte) (int, error) {
	if to, ok := c.To.(interface{ SetOffset(int64) }); ok {
		to.SetOffset(c.At())
	}
	n, err := c.To.Write(p)
	c.N += int64(n)
	if err != nil {
		c.Err = err
	}
	if c.Wrote != nil {
		c.Wrote()
	}
	return n, err
}
