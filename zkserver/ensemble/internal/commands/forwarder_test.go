package commands

import (
	"testing"
)

// ticks runs n ticks and returns the number of retransmissions.
func (f *Forwarder) ticks(n int) (again int) {
	for range n {
		again += len(f.Tick())
	}
	return again
}

func TestFrameIsSentAgainUntilItIsAccepted(t *testing.T) {
	var f Forwarder
	f.Begin(3, 9)
	f.Add(commandsOf(9, 1, 1))
	f.Add(commandsOf(9, 1))
	if again := f.ticks(7 * resendTicks); again != 6 { // each frame is retransmitted after 1, 3 and 7 times resendTicks
		t.Errorf("got %d retransmissions, want 6", again)
	}
	f.Accepted(Frame{Term: 3, Origin: 9, Number: 2})
	f.Accepted(Frame{Term: 2, Origin: 9, Number: 3}) // wrong term
	if again := f.ticks(8 * resendTicks); again != 1 {
		t.Errorf("got %d retransmissions, want 1", again)
	}
	if left := f.Trim(3); left != 2 {
		t.Errorf("%d frames left, nothing was applied", left)
	}
	if left := f.Trim(1); left != 1 {
		t.Errorf("%d frames left, the first was applied", left)
	}
	if left := f.Trim(0); left != 0 {
		t.Errorf("%d frames left, all is applied", left)
	}
}

// A frame that is definitely lost does not wait for the slow-link timeout.
func TestLostFrameIsRetransmittedSoon(t *testing.T) {
	var f Forwarder
	f.Begin(3, 9)
	f.Add(commandsOf(9, 100<<10))
	f.Add(commandsOf(9, 100<<10))
	if again := f.ticks(resendTicks); again != 0 {
		t.Errorf("got %d retransmissions of frames in transit, want 0", again)
	}
	f.Refused(Frame{Term: 3, Origin: 9, Number: 1})
	f.Refused(Frame{Term: 2, Origin: 9, Number: 0}) // wrong term
	if again := f.ticks(2 * resendTicks); again != 1 {
		t.Errorf("got %d retransmissions after a rejection, want 1", again)
	}
	f.Lost()
	if again := f.ticks(1); again != 2 {
		t.Errorf("got %d retransmissions after a reconnect, want 2", again)
	}
	if again := f.ticks(resendTicks); again != 0 {
		t.Errorf("got %d further retransmissions, want 0", again)
	}
}

// The acknowledgment timeout doubles only up to a limit.
func TestAcknowledgmentTimeoutIsBounded(t *testing.T) {
	var f Forwarder
	f.Begin(3, 9)
	f.Add(commandsOf(9, 1))
	f.ticks(10 * maxBackoff)
	if again := f.ticks(2 * maxBackoff); again != 2 {
		t.Errorf("got %d retransmissions, want 2", again)
	}
}

// Retransmissions must back off, because a leader rejects frames for as long as its disk is full.
func TestRejectedFrameBacksOff(t *testing.T) {
	var f Forwarder
	f.Begin(3, 9)
	f.Add(commandsOf(9, 100))
	f.Add(commandsOf(9, 100))
	refuse := func(want ...int) {
		t.Helper()
		for _, ticks := range want {
			f.Refused(Frame{Term: 3, Origin: 9, Number: 1})
			for i := 1; i <= ticks; i++ {
				f.frames[0].age = 0
				if again := len(f.Tick()); (again > 0) != (i == ticks) {
					t.Fatalf("got %d retransmissions after %d ticks, want the first after %d", again, i, ticks)
				}
			}
		}
	}
	refuse(10, 20, 40, 80, 160, 200, 200, 200)
	f.Accepted(Frame{Term: 3, Origin: 9, Number: 1}) // progress resets the backoff
	refuse(10, 20)
	f.Lost()
	if again := len(f.Tick()); again != 1 {
		t.Errorf("%d frames sent on a new connection", again)
	}
}
