package commands

import "slices"

// An Intake is the leader's queue of forwarded commands that are not in a batch yet. Within one
// term, it accepts each member's commands in order and only once.
type Intake struct {
	Logged bool // set by the caller once it has logged a rejected command in this term

	term     uint64
	senders  []sender
	clock    uint64 // logical clock that advances with each frame
	commands []Command
	bytes    int
	ownLast  bool // in the last merged batch, the leader's own commands followed the forwarded commands
}

// A sender is one process of a member that forwards commands. A restarted member is a new sender.
type sender struct {
	from     int // member number
	origin   uint64
	next     uint64 // number of the next expected command
	lastSeen uint64 // Intake.clock at the sender's last frame
}

const (
	// intakeBytes limits the size of the queue. Excess frames are rejected, and their senders
	// retransmit them.
	intakeBytes = 16 << 20

	// maxOrigins is the number of processes that the leader tracks per member in a term: the
	// current process, and earlier processes whose frames may still arrive. If a process's state is
	// evicted, its first frame could be accepted twice. The limit therefore applies per member, so
	// that a frequently restarting member cannot evict another member's state.
	maxOrigins = 4
)

// Begin starts a new term and drops all queued commands. The followers forward them again to the
// new leader.
func (in *Intake) Begin(term uint64) { *in = Intake{term: term} }

// Take queues a frame's commands if they are next in sequence for their sender and fit in the
// queue. The next result is the command number to acknowledge. The refused result is true if the
// frame must be retransmitted; it is false for a duplicate.
func (in *Intake) Take(from int, f Frame) (next uint64, refused bool) {
	s := in.sender(from, f.Origin)
	in.clock++
	s.lastSeen = in.clock
	bytes := size(f.Commands)
	if f.Number != s.next || in.bytes > 0 && in.bytes+bytes > intakeBytes {
		return s.next, f.Number >= s.next
	}
	s.next += uint64(len(f.Commands))
	in.commands = append(in.commands, f.Commands...)
	in.bytes += bytes
	return s.next, false
}

func (in *Intake) sender(from int, origin uint64) *sender {
	count, oldest := 0, -1
	for i, s := range in.senders {
		if s.from != from {
			continue
		}
		if s.origin == origin {
			return &in.senders[i]
		}
		if count++; oldest < 0 || s.lastSeen < in.senders[oldest].lastSeen {
			oldest = i
		}
	}
	if count < maxOrigins {
		in.senders = append(in.senders, sender{from: from, origin: origin})
		return &in.senders[len(in.senders)-1]
	}
	in.senders[oldest] = sender{from: from, origin: origin}
	return &in.senders[oldest]
}

// A Mix holds the commands of one batch. The Own field counts the leader's commands, and the Others
// field counts forwarded commands.
type Mix struct {
	Commands    []Command
	Own, Others int
	Origin      uint64 // origin of the leader's commands
}

// Merge returns the commands for the next batch, up to limit bytes. The peek callback supplies the
// leader's own commands. The leader's commands and the forwarded commands each get half of the
// batch, plus any space that the other kind leaves unused. The two kinds take turns at the front of
// the batch.
func (in *Intake) Merge(peek func(limit int) []Command, limit int) Mix {
	if len(in.commands) == 0 {
		own := peek(limit)
		return mixOf(own, nil, own)
	}
	own := peek(limit / 2)
	if len(own) == 0 {
		others := in.commands[:Cut(in.commands, limit)]
		return mixOf(nil, others, others)
	}
	if in.ownLast = !in.ownLast; in.ownLast {
		others := in.commands[:Cut(in.commands, limit/2)]
		own = own[:fit(own, limit-size(others), maxCommands-len(others))]
		return mixOf(own, others, slices.Concat(others, own))
	}
	own = own[:min(len(own), maxCommands/2)]
	others := in.commands[:fit(in.commands, limit-size(own), maxCommands-len(own))]
	return mixOf(own, others, slices.Concat(own, others))
}

func mixOf(own, others, all []Command) Mix {
	m := Mix{Commands: all, Own: len(own), Others: len(others)}
	if len(own) > 0 {
		m.Origin = own[0].Origin
	}
	return m
}

// Drop removes the first n commands after they have been proposed.
func (in *Intake) Drop(n int) {
	in.bytes -= size(in.commands[:n])
	clear(in.commands[:n]) // lets the garbage collector free the data
	if in.commands = in.commands[n:]; len(in.commands) == 0 {
		in.commands = nil
	}
}

func size(commands []Command) int {
	n := 0
	for _, c := range commands {
		n += c.Size()
	}
	return n
}

// fit returns the number of leading commands that fit in limit bytes. The result is at most the
// count parameter, and may be 0.
func fit(commands []Command, limit, count int) int {
	n := 0
	for n < min(len(commands), count) {
		if limit -= commands[n].Size(); limit < 0 {
			break
		}
		n++
	}
	return n
}
