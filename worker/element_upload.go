package worker

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/worker/internal/turns"
	"github.com/mwqueue/mw/worker/output"
)

// The records of array elements are uploaded or spooled before the elements are reported. The exception is
// an element without inputs that succeeded without output. Its record holds only times, so it is uploaded
// in the background.

// A segmentKey identifies the records that can share a segment.
type segmentKey struct{ namespace, instance string }

// silentElements holds the records that wait for a background upload.
type silentElements struct {
	added chan struct{} // capacity 1

	mu      sync.Mutex // protects the fields below
	pending map[segmentKey][]blobstore.SilentElement
	count   int
}

const (
	// silentInterval is the minimum time between background uploads.
	silentInterval = 250 * time.Millisecond

	// maxSilent limits the pending records. Further records stay only on the worker.
	maxSilent = 200_000
)

func (s *silentElements) add(key segmentKey, records []blobstore.SilentElement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(records) == 0 || s.count > maxSilent {
		return
	}
	if s.pending == nil {
		s.pending = make(map[segmentKey][]blobstore.SilentElement)
	}
	s.pending[key], s.count = append(s.pending[key], records...), s.count+len(records)
	async.Wake(s.added)
}

func (s *silentElements) take() (pending map[segmentKey][]blobstore.SilentElement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pending, s.pending, s.count = s.pending, nil, 0
	return pending
}

// uploadElements stores the records of elements that are about to be reported. It never fails, because
// an error would block the reports of all arrays.
func (b *blobAccess) uploadElements(ctx context.Context, finished map[*turns.Turn][]output.Element) error {
	if !b.hasStore(ctx) {
		return nil
	}
	segments := make(map[segmentKey]blobstore.Segment)
	for t, elements := range finished {
		key := segmentKey{blobstore.TaskNamespace(t.Tree, t.Unit.Task.TaskID()), t.Instance}
		s := segments[key]
		for _, e := range elements {
			if e.Record == nil {
				s.Silent = append(s.Silent, blobstore.SilentElement{int64(e.Position), int64(e.Number), e.Started.UnixMicro(), e.Took.Microseconds(), e.CPUMillis, e.PeakMemory})
				continue
			}
			r := *e.Record
			r.Worker, r.Addr, r.Artifacts.Namespace = "", "", "" // readers restore the worker and the namespace
			s.Elements = append(s.Elements, blobstore.Element{Position: e.Position, Number: e.Number, Attempt: r})
		}
		s.Worker = t.Instance
		segments[key] = s
	}
	var g errgroup.Group
	g.SetLimit(blobstore.Concurrency)
	for key, s := range segments {
		if len(s.Elements) == 0 {
			b.silent.add(key, s.Silent)
			continue
		}
		g.Go(func() error {
			b.putSegment(ctx, key.namespace, s)
			return nil
		})
	}
	return g.Wait()
}

// putSegment uploads or spools a segment, unless the store is turned off or over its budget.
func (b *blobAccess) putSegment(ctx context.Context, namespace string, s blobstore.Segment) {
	if b.refusal(ctx, 1) != nil {
		return
	}
	b.Label(ctx, namespace, &s)
	var items []blobstore.SpoolItem
	for key, data := range s.Blobs(namespace) {
		items = append(items, blobstore.SpoolItem{Key: key, Source: blob.Bytes(data)})
	}
	_, err := b.spool.Deliver(ctx, items)
	if was := b.droppingRecords.Swap(err != nil); err != nil && !was {
		b.log.Warn().Err(err).Msg("cannot spool the records of array elements; they stay only on this worker")
	}
}

// uploadSilentElements uploads pending records until ctx is done.
func (b *blobAccess) uploadSilentElements(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-b.silent.added:
			b.flushSilentElements(ctx)
			_ = async.Sleep(ctx, silentInterval)
		case <-ctx.Done():
		}
	}
}

func (b *blobAccess) flushSilentElements(ctx context.Context) {
	for key, records := range b.silent.take() {
		b.putSegment(ctx, key.namespace, blobstore.Segment{Worker: key.instance, Silent: records})
	}
}
