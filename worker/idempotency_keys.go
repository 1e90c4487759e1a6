package worker

import (
	"strconv"

	"github.com/google/uuid"

	"github.com/mwqueue/mw/internal/caller"
)

// keyNamespace is the namespace of the name-based UUIDs that idempotencyKey returns. Changing it,
// or the name, would give a task two keys during a rolling upgrade.
var keyNamespace = uuid.MustParse("6f1c0b52-93d4-4c7e-a8b1-5d2e7c40f9a3")

// idempotencyKey returns a UUID that identifies the attempt's task or array element. Every worker
// computes the same value for every attempt. The tree ID separates clusters. The submitter's key,
// which is usually random, separates tasks that get the same ID after a backup was restored.
func (a *attempt) idempotencyKey() string {
	return uuid.NewSHA1(keyNamespace, []byte(a.tree+"/"+string(a.id())+"/"+a.spec.Key)).String()
}

// submitKey returns the value of [Task].Key.
func (a *attempt) submitKey() string {
	switch {
	case a.spec.Key == "": // a scheduled, resubmitted or hand-written task, or a hook
		return a.idempotencyKey()
	case a.unit != nil:
		return caller.UnscopedKey(a.spec.Key) + "/" + strconv.Itoa(a.index())
	}
	return caller.UnscopedKey(a.spec.Key)
}
