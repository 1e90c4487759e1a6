package outbox

import (
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// A verdict is the next step for a claimed row.
type verdict int

const (
	send      verdict = iota // no earlier submit has created the task
	confirm                  // a task has the caller's key; a repeated submit shows whether it is the same task
	delivered                // an earlier submit has created the task
	inDoubt                  // the task may have run and been deleted
)

// patience is how long a relay repeats a submit whose key is unique or has a short lifetime. Such a key allows another run.
const patience = time.Hour

// decide returns the verdict for a row whose idempotency key belongs to the given task, or to none.
// The Python and TypeScript relays have the same rules.
func decide(r *row, holder task.ID) verdict {
	isNewHolder := holder != "" && holder != r.priorHolder
	isReserved := r.age+2*lease < time.Duration(r.spec.KeyFor)
	isBound := !r.spec.Unique && (r.spec.KeyFor == 0 || isReserved)
	switch {
	case !r.wasSent:
		return send
	case isNewHolder && r.hasOwnKey() && isBound:
		return confirm
	case isNewHolder:
		return delivered
	case holder != "", isReserved:
		return send
	case r.hasOwnKey() && (r.age < patience || isBound && r.age+2*lease < records.KeyLifetime):
		return send
	}
	return inDoubt
}
