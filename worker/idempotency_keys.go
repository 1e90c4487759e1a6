package worker

import (
	"strconv"

	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/store/attempts"
)

// idempotencyKey returns a UUID that identifies the attempt's task or array element. Every worker
// computes the same value for every attempt. The tree ID separates clusters. The submitter's key,
// which is usually random, separates tasks that get the same ID after a backup was restored.
func (a *attempt) idempotencyKey() string {
	return attempts.IdempotencyKey(a.tree, a.id(), a.spec.Key)
}

// submitKey returns the value of [Task].Key, given the attempt's idempotency key.
func (a *attempt) submitKey(idempotencyKey string) string {
	switch {
	case a.spec.Key == "": // a scheduled, resubmitted or hand-written task, or a hook
		return idempotencyKey
	case a.unit != nil:
		return caller.UnscopedKey(a.spec.Key) + "/" + strconv.Itoa(a.index())
	}
	return caller.UnscopedKey(a.spec.Key)
}
