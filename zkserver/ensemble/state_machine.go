package ensemble

import (
	"io"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
)

// A Machine is the replicated state machine. Apply and Capture are called serially, in log order.
type Machine interface {
	// Apply applies one batch. It is also called without commands, for the first entry of each term
	// and for membership changes. Such a batch has the Time of the previous batch.
	Apply(b Batch)

	// Capture returns the current state for a snapshot. It must be cheap, because it blocks Apply.
	// The result's WriteTo method runs on another goroutine, concurrently with Apply, and returns
	// before the next Capture. If the disk is full and the result has a Discard() method, Discard
	// is called instead of WriteTo.
	Capture() io.WriterTo

	// Restore replaces the state with a snapshot. Open calls it if a snapshot exists. The node also
	// calls it between two calls of Apply, after receiving a snapshot from another member. In that
	// case, [Node.Origin] has changed, and the new state may contain commands of this member that
	// were never passed to Apply.
	//
	// Restore must read to io.EOF before it changes anything, because the reader may report an
	// error, such as corruption, only at the end. After an error, the machine must be unchanged.
	Restore(r io.Reader) error
}

// A Batch is one committed log entry. Every member applies the same batches.
type Batch struct {
	Index, Term uint64
	Time        int64 // Unix milliseconds by the leader's clock; see Config.StepVersion
	Commands    []Command

	// Version is the ensemble's format version. Machine.Capture must not write a snapshot in a
	// later format.
	Version uint8

	// Members is the member list as of this batch. It is set for the first entry of each term and
	// for membership changes. It is always nil on a standalone server.
	Members []Member

	// Change is the outcome of the Reconfigure call that this batch completes, or nil.
	Change *Change

	applier *applier // used by Batch.Reconfigure; nil for a batch without commands
}

// A Command is one proposal.
type Command = commands.Command
