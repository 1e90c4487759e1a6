package webhooks

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	requestsPerHost = 16 // concurrent requests

	// maxRetrying is the number of deliveries that may wait for a retry. Beyond it, a delivery fails
	// after its first unsuccessful attempt, so that a dead receiver cannot fill ZooKeeper.
	maxRetrying = 10_000

	// maxActive is the number of pending deliveries that a master holds in memory.
	maxActive = 2 * maxRetrying

	// Each of the states delivered and failed keeps its newest keptRecords records. The master deletes
	// the others after every trimEvery moves.
	keptRecords = 1000
	trimEvery   = 100

	listInterval = 100 * time.Millisecond // the delay between a change and the next listing
)

// A sender posts the pending deliveries during one term. Each delivery has a goroutine.
type sender struct {
	s    *coordinator.Session
	term *coordinator.Term
	log  zerolog.Logger
	http poster

	retrying atomic.Int64 // deliveries that wait for their next attempt
	moved    atomic.Int64

	isResumed atomic.Bool // no restore pauses the cluster

	mu    sync.Mutex
	slots map[string]chan struct{} // one semaphore per host
}

// Send posts the pending deliveries until the term ends. A message is sent at least once: if the term
// ends before an attempt is recorded, the next master repeats the attempt.
func Send(s *coordinator.Session, term *coordinator.Term, log zerolog.Logger) {
	send(s, term, log, newPoster())
}

func send(s *coordinator.Session, term *coordinator.Term, log zerolog.Logger, p poster) {
	d := &sender{s: s, term: term, log: log, http: p, slots: make(map[string]chan struct{})}
	defer p.CloseIdleConnections()
	var wg sync.WaitGroup
	defer wg.Wait()
	active := make(map[string]context.CancelFunc)
	pause := func(ctx context.Context) { _ = async.Sleep(ctx, listInterval) }
	for c := range s.FollowChildrenAtLeisure(term.Context(), records.DeliveryPending.Dir(), pause) {
		listed := make(map[string]context.CancelFunc, len(active))
		for _, name := range slices.SortedFunc(slices.Values(c.Names), records.CompareDeliveryNames)[:min(len(c.Names), maxActive)] {
			if listed[name] = active[name]; listed[name] == nil {
				ctx, cancel := context.WithCancel(term.Context())
				listed[name] = cancel
				wg.Go(func() { d.deliver(ctx, records.DeliveryPending.Dir()+"/"+name) })
			}
			delete(active, name)
		}
		for _, cancel := range active {
			cancel()
		}
		active = listed
	}
}

// deliver makes attempts until the delivery's znode is gone or ctx is done.
func (d *sender) deliver(ctx context.Context, path string) {
	pause := coordinator.Backoff{First: time.Second, Most: time.Minute}
	for {
		err := d.attempt(ctx, path)
		if errors.Is(err, coordinator.ErrNoNode) || ctx.Err() != nil {
			return
		}
		if err != nil {
			d.log.Warn().Str("path", path).Err(err).Msg("cannot read or update a webhook delivery; retrying")
			_ = pause.Wait(ctx) // The next read fails if ctx is done.
		}
	}
}

// attempt waits until a delivery is due, posts it and records the outcome.
func (d *sender) attempt(ctx context.Context, path string) error {
	data, stat, err := d.s.Get(ctx, path)
	if err != nil {
		return err
	}
	r := record{records.ParseDelivery(data, stat.Czxid, stat.Ctime), records.DeliveryPending, path, data}
	if wait := time.Until(r.Next); wait > 0 {
		d.retrying.Add(1)
		err := async.Sleep(ctx, wait)
		if d.retrying.Add(-1); err != nil {
			return err
		}
	}
	if err := d.awaitResume(ctx, r.Event.Queue); err != nil {
		return err
	}
	outcome, err := d.post(ctx, r.Delivery)
	if err != nil {
		return err
	}
	if outcome.Error != "" && !outcome.Permanent && r.Attempts == 0 && d.retrying.Load() >= maxRetrying {
		outcome.Error, outcome.Permanent = outcome.Error+"; not retried, because too many deliveries are waiting for a retry", true
	}
	state := r.Record(outcome, time.Now(), rand.Float64())
	if state != records.DeliveryDone {
		host, _ := records.WebhookHostOf(r.URL)
		d.log.Warn().Str("task", r.Event.ID).Str("host", host).Int("attempt", r.Attempts).Str("state", string(state)).Str("err", r.Error).Msg("cannot deliver a webhook")
	}
	if state == records.DeliveryPending {
		return d.term.Write(ctx, coordinator.SetOp(path, r.Encode(), stat.Version))
	}
	return d.finish(r, state)
}

// awaitResume blocks while a restore pauses the queue, because the message may have been sent after the backup.
func (d *sender) awaitResume(ctx context.Context, queue string) error {
	if d.isResumed.Load() {
		return nil
	}
	for pause := range lookup.FollowRestorePause(ctx, d.s) {
		if !pause.Pauses(queue) {
			d.isResumed.Store(pause == nil)
			return nil
		}
	}
	return cmp.Or(ctx.Err(), coordinator.ErrSessionLost)
}

// finish moves a delivery to its final state. It uses the term's context, because the move cancels the
// delivery's own context.
func (d *sender) finish(r record, state records.DeliveryState) error {
	ctx := d.term.Context()
	ops := r.moveOps(state)
	err := d.term.Write(ctx, ops...)
	if refusal, ok := errors.AsType[*coordinator.MultiError](err); ok && refusal.Index == 1 { // The directory was deleted by hand.
		err = d.term.Write(ctx, ops[0])
	}
	if err == nil && d.moved.Add(1)%trimEvery == 1 {
		d.trim(ctx, records.DeliveryDone)
		d.trim(ctx, records.DeliveryFailed)
	}
	return err
}

// post sends a delivery if its host is allowed. It returns an error if it made no attempt.
func (d *sender) post(ctx context.Context, m records.Delivery) (records.DeliveryOutcome, error) {
	host, err := records.WebhookHostOf(m.URL)
	if err != nil {
		return records.DeliveryOutcome{Error: err.Error(), Permanent: true}, nil
	}
	slots := d.slotsOf(host)
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return records.DeliveryOutcome{}, ctx.Err()
	}
	data, _, err := d.s.Get(ctx, records.WebhookHostPath(host))
	if errors.Is(err, coordinator.ErrNoNode) {
		return records.DeliveryOutcome{Error: records.HostNotAllowed(host).Error(), Permanent: true}, nil
	} else if err != nil {
		return records.DeliveryOutcome{}, err
	}
	return d.http.post(ctx, m, parseSecrets(data)), ctx.Err()
}

func (d *sender) slotsOf(host string) chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.slots[host] == nil {
		d.slots[host] = make(chan struct{}, requestsPerHost)
	}
	return d.slots[host]
}

// trim deletes the oldest records of a final state. After an error, the next call deletes them.
func (d *sender) trim(ctx context.Context, state records.DeliveryState) {
	names, _ := children(ctx, d.s, state.Dir())
	slices.SortFunc(names, records.CompareDeliveryNames)
	for some := range slices.Chunk(names[:max(0, len(names)-keptRecords)], trimEvery) {
		var ops []coordinator.Op
		for _, name := range some {
			ops = append(ops, coordinator.DeleteOp(state.Dir()+"/"+name, coordinator.AnyVersion))
		}
		if d.term.Write(ctx, ops...) != nil {
			return
		}
	}
}
