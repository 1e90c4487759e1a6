package zkconn

import (
	"sync"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/zkserver/wire"
)

// maxWatchBytes limits the total length of watched paths. The server stores every path, and all of
// them are sent again after a reconnect.
const maxWatchBytes = 100 << 10

// maxRenewal limits the size of one setWatches request, as in the Java client.
const maxRenewal = 128 << 10

// A watchKind is the event that a watch waits for.
type watchKind uint8

const (
	dataWatch     watchKind = iota // an existing znode changes or is deleted
	creationWatch                  // a missing znode is created
	childWatch
	watchKinds
)

type watchKey struct {
	kind watchKind
	path string
}

// A Watch is a one-time notification of the next change of a znode.
type Watch struct {
	fired     chan struct{}
	forgotten bool      // set before fired is closed
	callbacks *callback // see [Dialer.OnFire]; protected by watchSet.mu
}

// A callback is an entry of a linked list. A slice would make [Watch] incomparable.
type callback struct {
	f       func()
	earlier *callback
}

// callAll calls the list's functions, oldest first.
func (c *callback) callAll() {
	if c != nil {
		c.earlier.callAll()
		c.f()
	}
}

// Fired returns a channel that is closed when the watch fires or is removed. It returns nil for a
// nil Watch.
func (w *Watch) Fired() <-chan struct{} {
	if w == nil {
		return nil
	}
	return w.fired
}

// Forgotten reports whether the watch ended because some goroutine removed it, and not because the
// znode changed. It may be called only after the Fired channel is closed.
func (w *Watch) Forgotten() bool { return w.forgotten }

// A watchSet holds the active watches of a session. A watch remains until it fires or is removed,
// even if no goroutine is waiting for it. The next request for the same watch reuses it.
type watchSet struct {
	mu       sync.Mutex // protects the fields below
	all      map[watchKey]*Watch
	bytes    int // encoded size of all watched paths
	reserved int // added to maxWatchBytes; see [Dialer.ReserveWatch]
}

func newWatchSet() *watchSet { return &watchSet{all: make(map[watchKey]*Watch)} }

// fits reports whether another watch on path stays within maxWatchBytes.
func (w *watchSet) fits(path string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.bytes+4+len(path) <= maxWatchBytes+w.reserved
}

// reserve makes room for n more watches on path.
func (w *watchSet) reserve(path string, n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reserved += n * (4 + len(path))
}

// onFire implements [Dialer.OnFire].
func (w *watchSet) onFire(one *Watch, f func()) {
	w.mu.Lock()
	select {
	case <-one.fired:
		w.mu.Unlock()
		f()
	default:
		one.callbacks = &callback{f, one.callbacks}
		w.mu.Unlock()
	}
}

// set records an active watch. Requests with the same kind and path share one Watch.
func (w *watchSet) set(kind watchKind, path string) *Watch {
	w.mu.Lock()
	defer w.mu.Unlock()
	key := watchKey{kind, path}
	one := w.all[key]
	if one == nil {
		one = &Watch{fired: make(chan struct{})}
		w.all[key] = one
		w.bytes += 4 + len(path)
	}
	return one
}

// event fires the watches that match a server event.
func (w *watchSet) event(of zk.EventType, path string) {
	switch of {
	case zk.EventNodeCreated:
		w.fire(path, creationWatch)
	case zk.EventNodeDataChanged:
		w.fire(path, dataWatch)
	case zk.EventNodeChildrenChanged:
		w.fire(path, childWatch)
	case zk.EventNodeDeleted:
		w.fire(path, dataWatch, childWatch)
	}
}

// fire removes the watches of the given kinds on path and wakes their waiters.
func (w *watchSet) fire(path string, kinds ...watchKind) {
	w.end(path, false, kinds...)
}

// forget records that the data and creation watches on path were removed.
func (w *watchSet) forget(path string) { w.end(path, true, dataWatch, creationWatch) }

func (w *watchSet) end(path string, forgotten bool, kinds ...watchKind) {
	var ended [watchKinds]*Watch
	w.mu.Lock()
	for _, kind := range kinds {
		key := watchKey{kind, path}
		if one := w.all[key]; one != nil {
			one.forgotten = forgotten
			close(one.fired)
			delete(w.all, key)
			w.bytes -= 4 + len(path)
			ended[kind] = one
		}
	}
	w.mu.Unlock()
	for _, one := range ended {
		if one != nil {
			one.callbacks.callAll()
		}
	}
}

func (w *watchSet) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.all)
}

// renewal returns the encoded setWatches requests that restore all watches after a reconnect. The
// seen parameter is the session's last seen zxid.
func (w *watchSet) renewal(seen int64) []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	var paths [watchKinds][]string
	var b []byte
	size := 0
	add := func() {
		frame, at := wire.BeginFrame(b)
		frame = (&wire.RequestHeader{Xid: wire.XidSetWatches, Op: wire.OpSetWatches}).Append(frame)
		r := wire.SetWatchesRequest{RelativeZxid: seen, Data: paths[dataWatch], Exist: paths[creationWatch], Child: paths[childWatch]}
		b = wire.EndFrame(r.Append(frame), at)
		paths, size = [watchKinds][]string{}, 0
	}
	for key := range w.all {
		if size += 4 + len(key.path); size > maxRenewal {
			add()
			size = 4 + len(key.path)
		}
		paths[key.kind] = append(paths[key.kind], key.path)
	}
	if size > 0 {
		add()
	}
	return b
}
