package ensemble

import "context"

// These names are kept for compatibility with release 0.1.0.

// ErrVoid is an alias for ErrStaleDirectory.
//
// Deprecated: use [ErrStaleDirectory].
var ErrVoid = ErrStaleDirectory

// ErrSecond is an alias for ErrSecondEnsemble.
//
// Deprecated: use [ErrSecondEnsemble].
var ErrSecond = ErrSecondEnsemble

// ErrNobody is an alias for ErrNoSuccessor.
//
// Deprecated: use [ErrNoSuccessor].
var ErrNobody = ErrNoSuccessor

// MaxTell is an alias for MaxUnlogged.
//
// Deprecated: use [MaxUnlogged].
const MaxTell = MaxUnlogged

// Telling is an alias for UnloggedMessage.
//
// Deprecated: use [UnloggedMessage].
type Telling = UnloggedMessage

// NewTelling is an alias for NewUnloggedMessage.
//
// Deprecated: use [NewUnloggedMessage].
func NewTelling(term uint64) *Telling { return NewUnloggedMessage(term) }

// Offer is an alias for Enqueue.
//
// Deprecated: use [Node.Enqueue].
func (n *Node) Offer(ctx context.Context, p Proposal) error { return n.Enqueue(ctx, p) }

// Settle is an alias for Checkpoint.
//
// Deprecated: use [Node.Checkpoint].
func (n *Node) Settle(ctx context.Context) error { return n.Checkpoint(ctx) }
