package commands

// A Forwarder prepares the frames in which a follower forwards commands to the leader of one term.
// It numbers the frames and schedules their retransmission.
//
// A frame is definitely lost if its connection closed or the leader rejected it. Such a frame is
// retransmitted soon. Any other unacknowledged frame may still be in transit, so its timeout is
// long enough for a slow link. With a shorter timeout, duplicates would saturate the link.
type Forwarder struct {
	Term   uint64
	origin uint64
	next   uint64      // sequence number that the next forwarded command gets
	frames []sentFrame // frames whose commands are not applied yet, oldest first
	count  int         // total number of commands in those frames
}

type sentFrame struct {
	first    uint64 // sequence number of the frame's first command
	next     uint64 // sequence number of the frame's last command, plus 1
	count    int    // number of commands in the frame
	bytes    []byte // the encoded frame; nil once the leader has accepted it
	age      int    // ticks since the frame was sent or rejected
	tries    int    // number of retransmissions that a timeout has caused
	refusals int    // consecutive rejections
	accepted bool
	lost     bool // the frame was rejected, or its connection closed
}

const (
	// resendTicks is the initial backoff after a rejection, and the initial acknowledgment timeout
	// on a fast link. Both double with each attempt, up to maxBackoff.
	resendTicks = 10
	maxBackoff  = 200
	maxTries    = 6 // enough doublings for resendTicks to exceed maxBackoff

	// slowestLink is the minimum assumed link rate, in bytes per 10 ms tick. It equals 64 KiB/s.
	slowestLink = 64 << 10 / 100
)

// Begin sets the term and the origin. If either has changed, it drops all earlier frames.
func (f *Forwarder) Begin(term, origin uint64) {
	if f.Term != term || f.origin != origin {
		*f = Forwarder{Term: term, origin: origin}
	}
}

// Trim drops the frames whose commands have been applied, and returns the number of remaining
// frames. The unapplied parameter is the number of commands that are sent but not applied.
func (f *Forwarder) Trim(unapplied int) int {
	for len(f.frames) > 0 && f.count-f.frames[0].count >= unapplied {
		f.count -= f.frames[0].count
		f.frames = f.frames[1:]
	}
	return len(f.frames)
}

// Add encodes the commands as the next frame, and returns the frame for sending.
func (f *Forwarder) Add(commands []Command) []byte {
	b := encodeFrame(f.Term, f.origin, f.next, commands)
	first := f.next
	f.next += uint64(len(commands))
	f.count += len(commands)
	f.frames = append(f.frames, sentFrame{first: first, next: f.next, count: len(commands), bytes: b})
	return b
}

// Accepted handles the leader's cumulative acknowledgment of all commands below a.Number. If it
// covers new commands, the leader has buffer space again, so Accepted resets the backoff of
// rejected frames.
func (f *Forwarder) Accepted(a Frame) {
	if a.Term != f.Term || a.Origin != f.origin {
		return
	}
	fresh := false
	for i := range f.frames {
		fr := &f.frames[i]
		if fr.next <= a.Number {
			fresh = fresh || !fr.accepted
			fr.accepted, fr.bytes = true, nil
		} else if fresh {
			fr.refusals = 0
		}
	}
}

// Refused handles the leader's rejection of a frame.
func (f *Forwarder) Refused(a Frame) {
	if a.Term != f.Term || a.Origin != f.origin {
		return
	}
	for i := range f.frames {
		if f.frames[i].first == a.Number {
			f.frames[i].lost, f.frames[i].age = true, 0
			f.frames[i].refusals++
		}
	}
}

// Lost records that the connection was replaced. The next tick retransmits all unacknowledged
// frames.
func (f *Forwarder) Lost() {
	for i := range f.frames {
		f.frames[i].lost, f.frames[i].age, f.frames[i].refusals = true, resendTicks, 0
	}
}

// Tick returns the frames to retransmit. It must be called every 10 ms.
func (f *Forwarder) Tick() (again [][]byte) {
	ahead := 0 // unacknowledged bytes up to and including the current frame
	for i := range f.frames {
		fr := &f.frames[i]
		if fr.accepted {
			continue
		}
		ahead += len(fr.bytes)
		fr.age++
		switch {
		case fr.lost:
			if fr.age < fr.backoff() {
				continue
			}
		case fr.age >= ahead/slowestLink+min(resendTicks<<fr.tries, maxBackoff):
			fr.tries = min(fr.tries+1, maxTries)
		default:
			continue
		}
		fr.age, fr.lost = 0, false
		again = append(again, fr.bytes)
	}
	return again
}

// backoff returns the number of ticks between a rejection and the retransmission.
func (fr *sentFrame) backoff() int {
	return min(resendTicks<<min(max(fr.refusals-1, 0), maxTries), maxBackoff)
}
