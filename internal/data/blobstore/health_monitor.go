package blobstore

import (
	"bytes"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/task"
)

const (
	probeInterval        = 15 * time.Second
	failingProbeInterval = 5 * time.Second
	probePatience        = time.Second      // a single failed request is not an outage
	probeDeadline        = 20 * time.Second // for all requests of a probe
	probeSize            = 4 << 10          // a smaller file may fit into its inode on a full disk

	// refusalMemory is how long a refused upload determines the state. A probe is small, so it can
	// succeed when real uploads do not.
	refusalMemory = time.Minute
)

var errNoResponse = fmt.Errorf("no response within %s", probeDeadline)

// A monitor opens the store for its [Service], probes it, and publishes the result in the master's
// serverRecord. [Service.Run] owns it.
type monitor struct {
	v         *Service
	record    serverRecord
	published []byte
	announced string // the Root with which the znode was created

	root     Location
	due      time.Time        // of the next probe
	probed   time.Time        // when the last probe ended
	inFlight chan probeResult // of a probe that has not returned; a system call on a dead mount can block forever
}

func newMonitor(v *Service, at task.Direct) *monitor {
	host, _ := os.Hostname()
	return &monitor{v: v, record: serverRecord{Direct: at, Access: StoreAccess{Host: host, State: StateUnknown}}}
}

type probeResult struct {
	store    *openStore // nil if the store must be opened again
	state    string
	err      error
	lowSpace bool
}

// step probes the store if a probe is due. It returns the time until the next step, or 0 if there is
// no store. Unless the store is fine, every step probes, because new settings may have repaired it.
func (m *monitor) step(ctx context.Context, settings Settings) time.Duration {
	if root := settings.root(); root != m.root {
		m.root, m.inFlight, m.record.Probed = root, nil, root.URL
		m.apply(probeResult{state: StateUnknown})
		if settings.ID != "" {
			m.publish(ctx)
		}
	}
	if settings.URL == "" {
		return 0
	}
	if settings.Requested.URL != "" && m.record.Access.State == StateUnavailable {
		return time.Second // a slow probe must not delay the move to another location
	}
	if wait := time.Until(m.due); wait > 0 && m.record.Access.State == StateOK {
		return wait
	}
	result, pause := m.awaitProbe(ctx, settings), probeInterval
	if ctx.Err() != nil {
		return 0
	}
	if m.apply(result); result.err != nil {
		m.record.Unreachable, pause = m.unreachablePeers(ctx), failingProbeInterval
	}
	if !m.publish(ctx) {
		pause = time.Second
	}
	m.probed, m.due = time.Now(), time.Now().Add(pause)
	return pause
}

// hurry brings the next probe forward after a client's request has failed. It returns false if the
// store is already known to be failing.
func (m *monitor) hurry() bool {
	m.due = m.probed.Add(time.Second)
	return m.record.Access.State == StateOK
}

func (m *monitor) awaitProbe(ctx context.Context, settings Settings) probeResult {
	store := m.v.store.Load()
	ctx, cancel := context.WithTimeoutCause(ctx, probeDeadline, errNoResponse)
	defer cancel()
	if m.inFlight == nil {
		results := make(chan probeResult, 1)
		m.inFlight = results
		go func() { results <- m.v.probe(ctx, settings, store) }()
	}
	abandoned := make(chan struct{})
	defer context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, func() { close(abandoned) }) })()
	select {
	case result := <-m.inFlight:
		m.inFlight = nil
		return result
	case <-abandoned:
		return probeResult{state: StateUnavailable, err: errNoResponse}
	}
}

// apply serves the probed store, updates the record, and logs a change of the state.
func (m *monitor) apply(r probeResult) {
	m.v.store.Store(r.store)
	m.record.Root, m.record.Unreachable = "", nil
	if r.store != nil && m.record.Direct != (task.Direct{}) {
		m.record.Root = m.root.URL
	}
	access, text := &m.record.Access, ""
	if r.err != nil {
		text = fmt.Sprintf("%.1000s", strings.ToValidUTF8(blob.Detail(r.err), "?"))
	}
	if r.state != access.State {
		if r.err != nil {
			m.v.log.Warn().Str("store", m.root.URL).Str("state", r.state).Err(r.err).Msg("this master cannot access the blob store")
		} else if access.Error != "" && r.state == StateOK {
			m.v.log.Info().Str("store", m.root.URL).Msg("the blob store has recovered")
		}
		access.State, access.Since = r.state, time.Now().UTC()
	}
	if withoutDigits(text) != withoutDigits(access.Error) { // ports and temporary files differ in every probe
		access.Error = text
	}
	access.LowSpace = r.lowSpace
}

func withoutDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, unicode.IsDigit), "")
}

// unreachablePeers returns the other masters that claim to have a working store, but do not serve it.
func (m *monitor) unreachablePeers(ctx context.Context) (names []string) {
	servers, _ := readServers(ctx, m.v.s, m.root) // the next probe tries again
	for _, peer := range servers {
		if peer.name == m.v.s.Name() || peer.Root != m.root.URL || peer.accessTo(m.root).State != StateOK {
			continue
		}
		r := &route{root: m.root}
		if r.connect(ctx, m.v.s, peer.Direct, m.v.Servers, "") != nil {
			names = append(names, peer.name)
		}
		r.close()
	}
	return names
}

// publish writes the record if it has changed, and reports whether ZooKeeper has it.
func (m *monitor) publish(ctx context.Context) bool {
	path, data := serversPath+"/"+m.v.s.Name(), encode(m.record)
	if bytes.Equal(data, m.published) {
		return true
	}
	ops := []coordinator.Op{coordinator.SetOp(path, data, coordinator.AnyVersion)}
	if m.record.Root != m.announced { // other masters watch only the list of records; see keepClaim
		ops = []coordinator.Op{
			coordinator.DeleteOp(path, coordinator.AnyVersion), coordinator.CreateOp(path, data, coordinator.Ephemeral),
		}
	}
	_, err := m.v.s.Multi(ctx, ops...)
	if errors.Is(err, coordinator.ErrNoNode) {
		_, err = m.v.s.Create(ctx, path, data, coordinator.Ephemeral)
	}
	if m.published = nil; err == nil {
		m.published, m.announced = data, m.record.Root
	}
	return err == nil
}

// probe tests reading and writing. It opens the store if the given one is nil.
func (v *Service) probe(ctx context.Context, settings Settings, store *openStore) probeResult {
	err := blob.Store{Patience: probePatience}.Do(ctx, func(ctx context.Context) (err error) {
		if store == nil {
			store, err = v.open(ctx, settings.root())
		}
		if err != nil {
			return err
		}
		return probeRead(ctx, store)
	})
	if err == nil {
		err = v.probeGeneration(ctx, store)
	}
	switch {
	case errors.Is(err, blob.ErrStoreMissing), errors.Is(err, fs.ErrNotExist):
		return probeResult{state: StateMissing, err: err}
	case errors.Is(err, blob.ErrUnavailable): // clients may be luckier than the probe
		return probeResult{store: store, state: StateUnavailable, err: err}
	case err != nil:
		return probeResult{state: StateUnavailable, err: err}
	}
	r := probeResult{store: store, state: StateUnwritable}
	r.err = blob.Store{Patience: probePatience}.Do(ctx, func(ctx context.Context) error {
		return store.Put(ctx, blob.ProbeKey, probeSize, bytes.NewReader(make([]byte, probeSize)))
	})
	if r.err == nil {
		r.err = store.refusal()
	}
	if r.err == nil {
		r.state = StateOK
	} else if errors.Is(r.err, blob.ErrFull) {
		r.state = StateFull
	}
	if !store.root.isS3() {
		disk := filetree.DiskUsageOf(store.root.URL)
		r.lowSpace = disk.Free.Bytes < min(disk.Size.Bytes/20, 10<<30)
	}
	return r
}

// probeRead checks that the store exists, and that it reports a missing object as missing. Without
// the permission to list a bucket, S3 responds with 403 instead, and no upload can start.
func probeRead(ctx context.Context, store *openStore) error {
	_, err := store.Size(ctx, blob.Marker)
	if errors.Is(err, blob.ErrNotFound) {
		return missingMarker(store.root)
	}
	if err != nil {
		return err
	}
	_, err = store.Size(ctx, blob.ProbeKey+"-absent")
	switch {
	case errors.Is(err, blob.ErrNotFound):
		return nil
	case errors.Is(err, blob.ErrDenied):
		return fmt.Errorf("%w; masters need the permission s3:ListBucket", err)
	}
	return err
}

// probeGeneration returns an error if the open store has become an outdated copy. An outage of
// ZooKeeper is not an error of the store.
func (v *Service) probeGeneration(ctx context.Context, store *openStore) error {
	ctx, cancel := context.WithTimeout(ctx, probeDeadline/4)
	defer cancel()
	if err := checkCurrent(ctx, v.s, store.root, store.Backend); errors.Is(err, blob.ErrStoreMissing) {
		return err
	}
	return nil
}

func missingMarker(root Location) error {
	return blob.StoreMissing(fmt.Errorf("%s/%s: %w", root.URL, blob.Marker, fs.ErrNotExist))
}

func (v *Service) open(ctx context.Context, root Location) (*openStore, error) {
	backend, err := openCurrent(ctx, v.s, root)
	if err != nil {
		return nil, err
	}
	key, _, err := v.s.Get(ctx, uploadKeyPath)
	if err != nil {
		return nil, err
	}
	served := &servedBackend{Backend: backend, failures: v.failures}
	handler := blob.Handler(served, func(given string) bool { return subtle.ConstantTimeCompare([]byte(given), key) == 1 })
	return &openStore{Backend: backend, root: root, handler: handler, refusal: served.refusal}, nil
}

// A servedBackend requests a probe when a client's request fails, and remembers the last refused upload.
type servedBackend struct {
	blob.Backend
	failures chan<- struct{}
	refused  atomic.Pointer[refusedUpload]
}

type refusedUpload struct {
	err  error
	size int64
	at   time.Time
}

func (b *servedBackend) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	err := blob.Classify(b.Backend.Put(ctx, key, size, r))
	if last := b.refused.Load(); err == nil && last != nil && size >= last.size {
		b.refused.CompareAndSwap(last, nil)
	}
	if errors.Is(err, blob.ErrFull) || errors.Is(err, blob.ErrDenied) {
		b.refused.Store(&refusedUpload{err, size, time.Now()})
	}
	return b.observe(err)
}

// Size is the first request of every transfer.
func (b *servedBackend) Size(ctx context.Context, key string) (int64, error) {
	size, err := b.Backend.Size(ctx, key)
	return size, b.observe(err)
}

func (b *servedBackend) observe(err error) error {
	if err != nil && !errors.Is(err, blob.ErrNotFound) {
		async.Wake(b.failures)
	}
	return err
}

func (b *servedBackend) GetRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	return blob.GetRange(ctx, b.Backend, key, offset, length)
}

// refusal returns the error of a recent upload, unless an equally large upload has succeeded since.
func (b *servedBackend) refusal() error {
	if last := b.refused.Load(); last != nil && time.Since(last.at) < refusalMemory {
		return last.err
	}
	return nil
}
