package remote

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

// A registrationCache holds parsed registrations, which apply while their data is unchanged.
// Parsing takes a tenth of the CPU time of a small request.
// The zero value is ready to use, and it is safe for concurrent use.
type registrationCache [256]atomic.Pointer[parsedRegistration]

type parsedRegistration struct {
	data   []byte
	parsed task.Registration
}

// parse is like [task.ParseRegistration]. The result shares its lists and maps, except Parked, with the cache.
func (c *registrationCache) parse(got coordinator.Got) task.Registration {
	slot := &c[uint64(got.Stat.Czxid)%uint64(len(c))]
	entry := slot.Load()
	if entry == nil || !bytes.Equal(entry.data, got.Bytes) {
		entry = &parsedRegistration{bytes.Clone(got.Bytes), task.ParseRegistration(got.Bytes)}
		slot.Store(entry)
	}
	r := entry.parsed
	r.Parked = slices.Clone(r.Parked)
	return r
}

// A writerCache holds the journal writers of recent jobs. A writer remembers its journal's head, which saves a step
// one of three round trips. If another master has written since, the writer's transaction fails, and it reads the head.
// The zero value is ready to use, and it is safe for concurrent use.
type writerCache [1024]atomic.Pointer[durable.Writer]

// maxCachedSpec limits the memory that a cached writer retains.
const maxCachedSpec = 8 << 10

func (c *writerCache) writerOf(j *job, a durable.Attempt, isEmpty bool) *durable.Writer {
	hasSmallSpec := j.assigned.Spec != "" && len(j.assigned.Spec) <= maxCachedSpec
	if !hasSmallSpec || len(j.spec.Secrets) > 0 { // The values of secrets can change.
		return durable.NewWriter(a, isEmpty)
	}
	n, _ := a.Task.Seq()
	slot := &c[n%task.Seq(len(c))]
	w := slot.Load()
	if w == nil || w.Task != a.Task || w.Instance != a.Instance || w.Fence != a.Fence {
		w = durable.NewWriter(a, isEmpty)
		slot.Store(w)
	}
	return w
}
