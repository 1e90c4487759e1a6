package ensemble

import (
	"io"

	"github.com/mwqueue/mw/zkserver/ensemble/commands"
)

// A Machine is the state machine. Apply and Capture are called one at a time, in the order
// of the log.
type Machine interface {
	// Apply applies one batch. It is also called without commands, at the first entry of each
	// term and when the members change. Then Time is that of the batch before.
	Apply(b Batch)

	// Capture returns the state as it is now, for a snapshot. Apply waits for it, so it must be
	// cheap. WriteTo is then called on another goroutine, while Apply goes on, and returns before
	// the next Capture. If the disk is full, and the result has a method Discard(), that is
	// called instead.
	Capture() io.WriterTo

	// Restore replaces the state by a snapshot: in Open, if there is one, and between two calls
	// of Apply when this member has fallen so far behind that it got the state of another one.
	// Then the state may contain commands that were proposed here and never passed to Apply,
	// and the node's Origin has changed.
	//
	// Restore must read up to io.EOF before it replaces anything. Any other error, such as
	// damage, may come last, and must leave the machine as it was.
	Restore(r io.Reader) error
}

// A Batch is one committed entry of the log. Every member applies the same ones.
type Batch struct {
	Index, Term uint64
	Time        int64 // ms since 1970 by the leader's clock; never falls
	Commands    []Command

	// Version is the version that members write. What Capture gives must not be of a later one.
	Version uint8

	// Members are the members from here on. They are set at the first entry of each term, and
	// when they change. For a standalone server they are always nil.
	Members []Member

	// Change is the outcome of a Reconfigure that ends here, else nil.
	Change *Change

	applier *applier // for Reconfigure; nil for a batch without commands
}

// A Command is one proposal.
type Command = commands.Command
