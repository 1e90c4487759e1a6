package worker

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/task"
)

// An attempt that only waits for the blob store is parked: it keeps its assignment, but gives up its slots
// and resources. A parked attempt never starts a command, so the worker is not oversubscribed afterwards.

const (
	// parkDelay is how long an upload keeps its slot. Most uploads finish sooner, and cost no update of
	// the registration.
	parkDelay = 500 * time.Millisecond

	// quickParkDelay replaces parkDelay while some attempt has been parked for longWait, which suggests an outage.
	quickParkDelay, longWait = 20 * time.Millisecond, 2 * time.Second

	// maxParked limits the parked attempts. Further attempts wait in their slots.
	maxParked = 2000

	// maxParkedPerKind is the number of parked attempts at which a worker accepts no more tasks of their
	// kind, so that one large array or workflow does not reach maxParked.
	maxParkedPerKind = 256
)

// A parkedTable holds the parked attempts. It is safe for concurrent use.
type parkedTable struct {
	quota   int64 // no upload is parked while the parked uploads have this many bytes
	changed func()

	mu       sync.Mutex // protects the fields below
	attempts map[*assignment]parkedAttempt
	bytes    int64
	err      error // why the latest upload of a parked attempt failed
}

type parkedAttempt struct {
	bytes int64  // waiting for their upload
	kind  string // see parkedKind
	since time.Time
}

// parkedKind returns the capability that best identifies tasks like this one, or "".
func parkedKind(spec *task.Spec) string {
	for _, capability := range []string{blobstore.Capability, task.WordArray, "after"} {
		if slices.Contains(spec.Requires, capability) {
			return capability
		}
	}
	return ""
}

// add parks an attempt until it ends, if there is room. It reports whether the attempt is parked.
func (t *parkedTable) add(a *attempt, bytes int64) bool {
	t.mu.Lock()
	_, was := t.attempts[a.assignment]
	fits := !was && len(t.attempts) < maxParked && (bytes == 0 || t.bytes < t.quota)
	if fits {
		t.attempts[a.assignment] = parkedAttempt{bytes, parkedKind(&a.spec), time.Now()}
		t.bytes += bytes
	}
	t.mu.Unlock()
	if fits {
		t.changed()
	}
	return was || fits
}

// delay returns how long a new upload keeps its slot.
func (t *parkedTable) delay() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.attempts {
		if time.Since(p.since) >= longWait {
			return quickParkDelay
		}
	}
	return parkDelay
}

// remove forgets an attempt that has ended, and reports whether it was parked.
func (t *parkedTable) remove(a *assignment) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, was := t.attempts[a]
	if was {
		delete(t.attempts, a)
		t.bytes, t.err = t.bytes-p.bytes, nil
	}
	return was
}

// setError records the failure of an upload that will be retried, and reports whether it is the first.
func (t *parkedTable) setError(err error) (first bool) {
	defer t.changed()
	t.mu.Lock()
	defer t.mu.Unlock()
	first = t.err == nil
	if len(t.attempts) > 0 {
		t.err = err
	}
	return first
}

// snapshot returns the parked assignments, the kinds of task that the worker has no more room for, and the
// latest error.
func (t *parkedTable) snapshot() (parked []*assignment, crowded []string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := make(map[string]int)
	for _, p := range t.attempts {
		counts[p.kind]++
	}
	for kind, n := range counts {
		if kind != "" && (n >= maxParkedPerKind || t.err != nil && t.bytes >= t.quota/2) {
			crowded = append(crowded, kind)
		}
	}
	return slices.Collect(maps.Keys(t.attempts)), crowded, t.err
}

// parkDuringUpload parks an attempt whose command has exited, unless stop is called soon.
func (w *Worker) parkDuringUpload(a *attempt, bytes int64) (stop func()) {
	stopped, done := make(chan struct{}), make(chan struct{})
	timer := time.AfterFunc(w.blobs.parked.delay(), func() {
		defer close(done)
		if a.unit != nil {
			a.unit.turn.GiveBack()
		}
		if a.releaseNodes != nil {
			a.releaseNodes()
		}
		for !w.blobs.parked.add(a, bytes) {
			select {
			case <-stopped:
				return
			case <-time.After(time.Second):
			}
		}
	})
	return func() {
		if !timer.Stop() {
			close(stopped)
			<-done
		}
	}
}

// releaseGPUs returns an assignment's GPUs, unless that has happened before. It runs on the event loop.
func (i *instance) releaseGPUs(a *assignment) {
	if !a.gpusReleased {
		a.gpusReleased = true
		i.w.gpus.Return(a.attempt.gpus)
	}
}
