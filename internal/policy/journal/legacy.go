package journal

import (
	"context"
	"slices"
)

// This file serves legacy journals, which the package comment describes.

// maxSentPerEntry limits [Request].Sent.
const maxSentPerEntry = 500

// RefuseUndeclared fails the attempt because its function lacks the declaration. It first makes the journal a legacy
// journal, so that the declared function finds this task's children and messages after a resume.
func (r *Run) RefuseUndeclared(ctx context.Context, call Key, reason error) error {
	if r.Halt() == nil {
		_ = r.store.MarkLegacy(ctx) // It fails only if the attempt has ended, or cannot use the journal.
	}
	return r.Abort(call, reason)
}

// HasContinued reports whether an earlier attempt has got further than this replay, or was cancelled. A script must
// then keep its failed children, because it may have acted on their failures.
func (f *Function) HasContinued() bool {
	f.run.mu.Lock()
	defer f.run.mu.Unlock()
	return f.Cancelling || slices.ContainsFunc(f.run.order, func(e Entry) bool { return e.IsFinal() && !f.run.isReachedLocked(&e) })
}

// WasSent reports whether a loaded entry lists a message as accepted. The digest is a result of [Hash].
//
// A replay of a legacy journal sends its messages again, and their idempotency keys cancel the effect. These keys are
// deleted with the recipient.
func (r *Run) WasSent(digest string) bool {
	return slices.ContainsFunc(r.order, func(e Entry) bool { return slices.Contains(e.Sent, digest) })
}

// Reopen lets a new outcome replace a step's replayed failure. It serves "mw step --rerun-failed" in stored scripts.
func (f *Function) Reopen(step Key) error {
	if err := f.check(); err != nil {
		return err
	}
	failure := Failure{Failed: true, Error: f.run.stored[step].Error, Rerun: true}
	if _, err := f.run.store.Apply(f.live, Request{Key: step, Failure: failure}); err != nil {
		return f.abort(step.Label(), err)
	}
	return nil
}

// A trail holds the failed steps of a script that was running when its worker reloaded from release 1.6.0. That
// release stores a failure only when the script makes its next call.
type trail struct {
	Failures []struct {
		Key   Key
		Error string
	}
	Stored int // how many of the failures are in the journal
}

// storeTrail stores the failures that the worker's previous program has not stored.
func (r *Run) storeTrail(ctx context.Context) error {
	t := r.State().Trail
	for _, f := range t.Failures[t.Stored:] {
		if _, err := r.store.Apply(ctx, Request{Key: f.Key, Failure: Failure{Failed: true, Error: f.Error}}); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Trail = trail{}
	return nil
}
