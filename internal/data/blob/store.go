package blob

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// A Backend holds objects under keys that satisfy [ValidPath]. It is safe for concurrent use.
type Backend interface {
	// Put stores size bytes from r. The object is durable when Put returns nil.
	Put(ctx context.Context, key string, size int64, r io.Reader) error

	// Get reads an object from the given offset. The error wraps [ErrNotFound] if it does not exist.
	Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error)

	// Size returns an object's size. The error wraps [ErrNotFound] if it does not exist.
	Size(ctx context.Context, key string) (int64, error)

	// List yields all objects below a path, in any order. The empty path lists the whole store.
	List(ctx context.Context, path string, yield func(Object)) error

	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, key string) error
}

// An Object is an entry of a listing.
type Object struct {
	Key  string `json:"key"`
	Size int64  `json:"size"`
}

// Marker is the key of an object that every store has. Its absence means that a directory is not
// mounted, or that a location is wrong.
const Marker = "mw-store"

// ProbeKey is the key of an object that masters overwrite to test the store.
const ProbeKey = "mw-probe"

// A Store transfers blobs to and from a [Backend]. It verifies their hashes, classifies errors, and
// retries after [ErrUnavailable]. It is safe for concurrent use.
type Store struct {
	Backend Backend

	// Patience is how long an operation is retried after its first failure. A download starts this
	// period again whenever it receives data.
	Patience time.Duration

	// Retrying, if not nil, is called with each error that is retried.
	Retrying func(error)
}

// stallTimeout aborts a request that transfers nothing. It includes the time that a back end needs
// to sync a large object.
const stallTimeout = 2 * time.Minute

var errStalled = Unavailable(fmt.Errorf("no response for %s", stallTimeout))

// Retry calls try until it returns anything but [ErrUnavailable], or the store's patience is used up.
func (s Store) Retry(ctx context.Context, try func() error) error {
	var failingSince time.Time
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		err := try()
		if errors.Is(err, ErrRerouted) {
			err = try()
		}
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !errors.Is(err, ErrUnavailable) {
			return err
		}
		if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if time.Since(failingSince) >= s.Patience {
			return err
		}
		if s.Retrying != nil {
			s.Retrying(err)
		}
		if err := async.Sleep(ctx, pause-rand.N(pause/4)); err != nil {
			return err
		}
	}
}

// Do runs a request to the back end. It aborts the request after a stall, classifies its error, and
// retries it like [Store.Retry].
func (s Store) Do(ctx context.Context, request func(context.Context) error) error {
	return s.Retry(ctx, func() error {
		w := newWatchdog(ctx)
		return w.stop(request(w.ctx))
	})
}

// Progress records that the request with this context has not stalled. A back end calls it while it
// sends buffered data.
func Progress(ctx context.Context) {
	if w, ok := ctx.Value(watchdogKey{}).(*watchdog); ok && ctx.Err() == nil {
		w.reset()
	}
}

type watchdogKey struct{}

// A watchdog cancels a request's context when the request has stalled.
type watchdog struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func newWatchdog(ctx context.Context) *watchdog {
	w := &watchdog{}
	w.ctx, w.cancel = context.WithCancelCause(context.WithValue(ctx, watchdogKey{}, w))
	w.timer = time.AfterFunc(stallTimeout, func() { w.cancel(errStalled) })
	return w
}

func (w *watchdog) reset() { w.timer.Reset(stallTimeout) }

// stop ends the request. It returns the classified err, or errStalled if the watchdog caused err.
func (w *watchdog) stop(err error) error {
	w.timer.Stop()
	if w.cancel(nil); err != nil && context.Cause(w.ctx) == errStalled {
		return errStalled
	}
	return Classify(err)
}

// Has reports whether the store has a blob. An object of the wrong size does not count, because
// some S3 servers keep the beginning of an interrupted upload.
func (s Store) Has(ctx context.Context, key string) (has bool, err error) {
	err = s.Retry(ctx, func() (err error) {
		has, err = s.tryHas(ctx, key)
		return err
	})
	return has, err
}

func (s Store) tryHas(ctx context.Context, key string) (bool, error) {
	if err := checkKey(key); err != nil {
		return false, err
	}
	w := newWatchdog(ctx)
	size, err := s.Backend.Size(w.ctx, key)
	if err = w.stop(err); errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil && size == RefOf(key).Size(), err
}

// Put uploads a blob, unless the store has it. A problem with the source is a [SourceError].
func (s Store) Put(ctx context.Context, key string, source Source) error {
	return s.Retry(ctx, func() error {
		if has, err := s.tryHas(ctx, key); has || err != nil {
			return err
		}
		content, err := source()
		if err != nil {
			return &SourceError{err}
		}
		defer content.Close()
		w := newWatchdog(ctx)
		r := &uploadReader{Verify(content, RefOf(key)), w}
		if RefOf(key).Size() == 0 { // a back end need not read an empty object
			_, _ = r.Read(nil)
		}
		if err = context.Cause(w.ctx); err == nil {
			err = s.Backend.Put(w.ctx, key, RefOf(key).Size(), r)
		}
		if failed, ok := context.Cause(w.ctx).(*SourceError); ok {
			err = failed
		}
		return w.stop(err)
	})
}

// An uploadReader resets the watchdog, and aborts the upload after a read error.
type uploadReader struct {
	r io.Reader
	w *watchdog
}

func (u *uploadReader) Read(p []byte) (int, error) {
	n, err := u.r.Read(p)
	if err != nil && err != io.EOF {
		u.w.cancel(&SourceError{err})
	}
	if u.w.ctx.Err() == nil {
		u.w.reset()
	}
	return n, err
}

// List returns the complete blobs below a path.
func (s Store) List(ctx context.Context, path string) (keys []string, err error) {
	err = s.Walk(ctx, path, func(o Object) {
		if RefOf(o.Key).Size() == o.Size {
			keys = append(keys, o.Key)
		}
	})
	return keys, err
}

// Walk yields each object below a path once, even if the listing has to be repeated.
func (s Store) Walk(ctx context.Context, path string, yield func(Object)) error {
	seen := map[[16]byte]bool{} // hashes, because a store can have millions of long keys
	return s.Do(ctx, func(ctx context.Context) error {
		return s.Backend.List(ctx, path, func(o Object) {
			Progress(ctx)
			sum := sha256.Sum256([]byte(o.Key))
			if id := [16]byte(sum[:]); !seen[id] {
				seen[id] = true
				yield(o)
			}
		})
	})
}

// Delete removes an object. A missing object is not an error.
func (s Store) Delete(ctx context.Context, key string) error {
	return s.Do(ctx, func(ctx context.Context) error { return s.Backend.Delete(ctx, key) })
}

// Open starts to download a blob. The reader resumes after a broken connection, and returns
// [ErrMismatch] if the stored content is damaged.
func (s Store) Open(ctx context.Context, key string) (io.ReadCloser, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	d := &download{ctx: ctx, store: s, key: key}
	if err := s.Retry(ctx, d.connect); err != nil {
		return nil, fmt.Errorf("blob %s: %w", key, err)
	}
	return &namedReader{Verify(d, RefOf(key)), d, key}, nil
}

// ReadAll downloads a blob of at most limit bytes into memory.
func (s Store) ReadAll(ctx context.Context, key string, limit int64) ([]byte, error) {
	if size := RefOf(key).Size(); size > limit {
		return nil, fmt.Errorf("blob %s: %w: at most %d bytes are allowed", key, ErrMalformed, limit)
	}
	data, err := s.readAll(ctx, key)
	if errors.Is(err, ErrMismatch) { // the damage may have happened in transit
		return s.readAll(ctx, key)
	}
	return data, err
}

func (s Store) readAll(ctx context.Context, key string) ([]byte, error) {
	r, err := s.Open(ctx, key)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// A namedReader adds a blob's key to read errors.
type namedReader struct {
	r io.Reader
	io.Closer
	key string
}

func (r *namedReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("blob %s: %w", r.key, err)
	}
	return n, err
}

// A download reads one object through as many requests as necessary.
type download struct {
	ctx    context.Context
	store  Store
	key    string
	offset int64
	end    int64 // of a range; 0 means the end of the object

	body     io.ReadCloser // nil between requests
	watchdog *watchdog     // of the current request; paused while the caller is not reading
}

func (d *download) connect() error {
	if d.body != nil {
		return nil
	}
	d.watchdog = newWatchdog(d.ctx)
	body, err := GetRange(d.watchdog.ctx, d.store.Backend, d.key, d.offset, max(0, d.end-d.offset))
	if err != nil {
		return d.watchdog.stop(err)
	}
	d.body = body
	d.watchdog.timer.Stop()
	return nil
}

func (d *download) Read(p []byte) (n int, err error) {
	if d.end > 0 && d.offset >= d.end {
		return 0, io.EOF
	}
	err = d.store.Retry(d.ctx, func() error {
		if err := cmp.Or(d.ctx.Err(), d.connect()); err != nil {
			return err
		}
		d.watchdog.reset()
		n, err = d.body.Read(p)
		d.watchdog.timer.Stop()
		if d.offset += int64(n); err == io.EOF && d.offset < d.end {
			return ErrMismatch // the object is truncated
		}
		if err == nil || err == io.EOF {
			return err
		}
		err = d.watchdog.stop(err)
		if d.Close(); n > 0 {
			return nil
		}
		return Unavailable(err)
	})
	return n, err
}

func (d *download) Close() error {
	if d.body != nil {
		_ = d.body.Close()
		d.body = nil
	}
	return d.watchdog.stop(nil)
}
