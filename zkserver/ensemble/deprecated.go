package ensemble

import "context"

// These names are kept for compatibility with a6edfd5.

// ErrVoid is ErrStaleDirectory.
//
// Deprecated: use [ErrStaleDirectory].
var ErrVoid = ErrStaleDirectory

// ErrSecond is ErrSecondEnsemble.
//
// Deprecated: use [ErrSecondEnsemble].
var ErrSecond = ErrSecondEnsemble

// ErrNobody is ErrNoSuccessor.
//
// Deprecated: use [ErrNoSuccessor].
var ErrNobody = ErrNoSuccessor

// MaxTell is MaxUnlogged.
//
// Deprecated: use [MaxUnlogged].
const MaxTell = MaxUnlogged

// Telling is an UnloggedMessage.
//
// Deprecated: use [UnloggedMessage].
type Telling = UnloggedMessage

// NewTelling is NewUnloggedMessage.
//
// Deprecated: use [NewUnloggedMessage].
func NewTelling(term uint64) *Telling { return NewUnloggedMessage(term) }

// Offer is Enqueue.
//
// Deprecated: use [Node.Enqueue].
func (n *Node) Offer(ctx context.Context, p Proposal) error { return n.Enqueue(ctx, p) }

// Settle is Checkpoint.
//
// Deprecated: use [Node.Checkpoint].
func (n *Node) Settle(ctx context.Context) error { return n.Checkpoint(ctx) }
