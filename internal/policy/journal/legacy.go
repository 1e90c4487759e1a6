package journal

import (
	"context"
	"slices"
)

// This file continues what a function without the declaration has left under release 1.6.0 or older.

// maxSentPerEntry limits [Request].Sent.
const maxSentPerEntry = 500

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
