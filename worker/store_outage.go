package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

const (
	// maxDownloadWait is how long an attempt stays parked for a download. Another worker may reach the store.
	maxDownloadWait = time.Minute

	// uploadPollInterval is how long an attempt stays parked for a dependency's spooled data.
	uploadPollInterval = 5 * time.Second

	// backlogInterval is the minimum time between updates of the registration that change only the spool's
	// size or the text of the error.
	backlogInterval = 5 * time.Second

	// spoolLinger is how long a draining worker waits for a failing store, if its spool survives the exit.
	spoolLinger = 5 * time.Second
)

// waitOutOutage handles the error that kept an attempt from starting. If the blob store has caused it,
// the attempt is parked until a new start is worthwhile, and the result is errNeverRan.
func (w *Worker) waitOutOutage(ctx context.Context, a *attempt, err error) error {
	if !w.noteOutage(err) {
		return err
	}
	isOutage, wait := errors.Is(err, blob.ErrUnavailable), maxDownloadWait
	switch {
	case !isOutage:
		wait = uploadPollInterval
	case a.spec.Inputs != nil:
		wait = time.Second // by then, the master assigns no such task to this worker
	}
	w.blobs.parked.add(a, 0)
	shown := w.progress.Begin(a.id(), a.number)
	defer shown.End()
	shown.Say(0, "waiting for the blob store")
	for until := time.Now().Add(wait); async.Sleep(ctx, time.Second) == nil; {
		expired := !a.expires.IsZero() && time.Now().After(a.expires)
		if expired || !time.Now().Before(until) || w.blobs.draining.Load() || isOutage && w.blobs.Outage() == nil {
			break
		}
	}
	return errNeverRan
}

// noteOutage reports whether the blob store has caused the failure of a start. An outage stops further downloads.
func (w *Worker) noteOutage(err error) bool {
	isOutage := errors.Is(err, blob.ErrUnavailable)
	if isOutage && w.blobs.Trip(err) {
		w.cfg.Log.Warn().Err(err).Msg("cannot download from the blob store; tasks that need it wait")
	}
	return isOutage || errors.Is(err, dependency.ErrNotUploaded)
}

// excuseTimeout returns the store's error if an attempt has timed out before its start because of an outage.
// Otherwise it returns err.
func (w *Worker) excuseTimeout(live context.Context, r *task.Attempt, err error) error {
	timedOut := errors.Is(err, ErrTimedOut) || r.Outcome == task.OutcomeTimedOut && r.Error == downloadTimeoutText
	if timedOut && w.blobs.hasStore(live) {
		if outage := w.blobs.ProbeRead(live, downloadPatience); errors.Is(outage, blob.ErrUnavailable) {
			return outage
		}
	}
	return err
}

// A storeState is the part of the registration that concerns the blob store. Its lists are separated by
// spaces, so that it is comparable.
type storeState struct {
	parked, suspended string
	backlog
}

type backlog struct {
	blobs int
	bytes int64
	err   string
}

func (s storeState) addTo(r *task.Registration) {
	for name := range strings.FieldsSeq(s.parked) {
		r.Parked = append(r.Parked, task.ID(name))
	}
	r.Lent += len(r.Parked)
	r.Suspended, r.Spooled, r.SpooledBytes, r.StoreError = strings.Fields(s.suspended), s.blobs, s.bytes, s.err
}

// A storeView is the event loop's copy of the state of [blobAccess].
type storeView struct {
	storeState
	isCurrent  bool
	attempts   int       // the parked attempts, including those of earlier instances
	nextUpdate time.Time // the backlog is not published again before this time
	isDelayed  bool      // the backlog has a change that waits for nextUpdate

	lingering time.Time // since when only the spool delays the exit
}

// refreshStoreView updates i.store if it is outdated, and frees the GPUs of parked attempts.
func (i *instance) refreshStoreView(now time.Time) {
	v, b := &i.store, i.w.blobs
	if v.isCurrent && (!v.isDelayed || now.Before(v.nextUpdate)) {
		return
	}
	parked, suspended, uploadErr := b.parked.snapshot()
	var names []string
	for _, a := range parked {
		if i.releaseGPUs(a); a.attempt.instance == i.name {
			names = append(names, string(a.task))
		}
	}
	spool, downloadErr := b.spool.State(), b.Outage()
	if downloadErr != nil {
		suspended = append(suspended, blobstore.Capability)
	}
	slices.Sort(names)
	slices.Sort(suspended)
	v.parked, v.suspended = strings.Join(names, " "), strings.Join(slices.Compact(suspended), " ")
	v.attempts, v.isCurrent = len(parked), true

	latest := backlog{blobs: spool.Blobs, bytes: spool.Bytes}
	if err := cmp.Or(spool.Err, uploadErr, downloadErr); err != nil {
		latest.err = workerhealth.CleanReason(err.Error())
	}
	isUrgent := (latest.blobs == 0) != (v.blobs == 0) || (latest.err == "") != (v.err == "")
	if latest != v.backlog && (isUrgent || !now.Before(v.nextUpdate)) {
		v.backlog, v.nextUpdate = latest, now.Add(backlogInterval)
	}
	v.isDelayed = latest != v.backlog
}

// waitsForSpool reports whether a drained instance must keep running to upload its spool. If so, it sets the
// timer for the next check. A temporary worker waits until it is stopped, because its disk may vanish with it.
func (i *instance) waitsForSpool(stop context.Context, now time.Time, timer *time.Timer) bool {
	spool, cfg := i.w.blobs.spool.State(), &i.w.cfg
	if spool.Blobs == 0 {
		return false
	}
	if i.store.lingering.IsZero() {
		i.store.lingering = now
		i.log.Info().Int("count", spool.Blobs).Msg("all tasks have finished; waiting for spooled uploads")
	}
	timer.Reset(time.Second)
	switch waited := now.Sub(i.store.lingering); {
	case i.stopped: // the loop's deadline ends the wait
		return spool.Err == nil || errors.Is(context.Cause(stop), errTimeLimit)
	case cfg.isTemporary():
		return true
	case spool.Err != nil:
		return waited < spoolLinger
	default:
		return waited < maxLinger
	}
}

// warnAboutSpool logs the uploads that an exiting worker leaves behind.
func (w *Worker) warnAboutSpool() {
	if spool := w.blobs.spool.State(); spool.Blobs > 0 {
		w.cfg.Log.Warn().Int("count", spool.Blobs).Str("path", w.cfg.Dir).Err(spool.Err).
			Msg("some output is not in the blob store yet; start a worker with the same directory to upload it")
	}
}
