package worker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/task"
)

const (
	// failedUploadTime is how long artifacts that are not required wait for the store if they exceed the spool.
	failedUploadTime = time.Minute

	// maxUploadPause is the longest pause between the uploads of a parked attempt.
	maxUploadPause = 10 * time.Second

	spoolRemedy = `a larger "mw worker --output-total" enlarges the spool`
)

// deliver uploads an attempt's blobs. Unless they are required, it may spool them instead.
func (w *Worker) deliver(ctx context.Context, a *attempt, r *task.Attempt, set *artifactSet, items []blobstore.SpoolItem) error {
	s, required := w.blobs.spool, set.required && r.Outcome == task.OutcomeDone
	if !required && (s.HasRoom(items) || s.State().Err != nil) {
		return w.blobs.sendOrSpool(ctx, r, set, items)
	}
	pause := coordinator.Backoff{First: time.Second, Most: maxUploadPause}
	for began, warned := time.Now(), false; ; warned = true {
		err := s.Send(ctx, items)
		_, unreadable := errors.AsType[*blob.SourceError](err)
		switch {
		case err == nil || unreadable || errors.Is(err, blobstore.ErrNoStore):
			return err
		case !required && w.blobs.sendOrSpool(ctx, r, set, items) == nil:
			return nil
		case required && w.isAboutToLose(ctx, a) && s.HasRoom(items) && w.blobs.sendOrSpool(ctx, r, set, items) == nil:
			if r.Artifacts.Spooled {
				const format = "the worker shut down during an outage of the blob store, and uploads the %s after its restart"
				warning.Add(r, warning.New(warning.UploadDeferred, format, set.name))
			}
			return nil
		case ctx.Err() != nil || !required && time.Since(began) > failedUploadTime:
			return err
		case required && !a.expires.IsZero() && time.Now().After(a.expires):
			r.Outcome = task.OutcomeExpired
			return err
		}
		if w.blobs.parked.setError(err) && !warned {
			w.cfg.Log.Warn().Str("task", string(a.displayID())).Err(err).Msg("cannot upload artifacts to the blob store; retrying")
		}
		_ = pause.Wait(ctx) // the next round handles the end of ctx
	}
}

// isAboutToLose reports whether the worker's exit would discard the work of a task that cannot run again.
func (w *Worker) isAboutToLose(ctx context.Context, a *attempt) bool {
	if ctx.Err() != nil {
		return a.spec.AtMostOnce && outcomeOf(context.Cause(ctx)) == task.OutcomeInterrupted
	}
	return a.spec.AtMostOnce && w.blobs.draining.Load()
}

// sendOrSpool uploads or spools the items, and notes the latter in r.
func (b *blobAccess) sendOrSpool(ctx context.Context, r *task.Attempt, set *artifactSet, items []blobstore.SpoolItem) error {
	hasRoom := b.spool.HasRoom(items)
	spooled, err := b.spool.Deliver(ctx, items)
	if spooled && !hasRoom && len(set.links) > 0 {
		const format = "the spool is full, so the worker may delete the output before its upload; %s"
		warning.Add(r, warning.New(warning.UploadDeferred, format, spoolRemedy))
	}
	r.Artifacts.Spooled = r.Artifacts.Spooled || spooled
	if errors.Is(err, blobstore.ErrSpoolFull) {
		return fmt.Errorf("%w; %s", err, spoolRemedy)
	}
	return err
}

// abortSuccess changes the outcome of a successful attempt whose upload was stopped.
func (w *Worker) abortSuccess(a *attempt, r *task.Attempt, set *artifactSet, cause error) {
	if r.Outcome = outcomeOf(cause); r.Outcome != task.OutcomeInterrupted {
		return
	}
	text := "the attempt succeeded, but its worker stopped before the blob store had its " + set.name
	r.Error = strings.TrimPrefix(r.Error+"; "+text, "; ")
	w.cfg.Log.Warn().Str("task", string(a.displayID())).
		Msg("a successful attempt was interrupted before its upload; the task runs again unless it is at-most-once")
}
