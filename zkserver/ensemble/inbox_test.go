package ensemble

import (
	"testing"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
)

// A full inbox keeps one-time transport events, and keeps the header of a dropped frame so that the
// leader can reject it.
func TestFullInboxKeepsEventsAndFrameHeaders(t *testing.T) {
	leader, follower, _ := pair()
	b := newInbox()
	b.put(received{from: 2, frame: make([]byte, inboxBytes)})
	b.put(received{from: 2, reconnected: true})
	b.put(received{from: 2, exited: true})
	b.put(received{from: 2, removed: "so it is"})
	b.put(received{from: 2, frame: []byte{commands.FrameAccepted}})
	follower.forwards.Begin(leader.term, 7)
	sent := follower.forwards.Add([]Command{{Origin: 7, Data: make([]byte, 100)}})
	for range headerBytes {
		b.put(received{from: 2, frame: sent})
	}
	items := b.take(nil)
	if !items[1].reconnected || !items[2].exited || items[3].removed == "" {
		t.Errorf("events were dropped: %+v", items[1:4])
	}
	if n := len(items[4:]) * (64 + commands.FrameHeader); n > headerBytes || !items[4].headerOnly {
		t.Fatalf("got %d bytes of headers, want at most %d", n, headerBytes)
	}
	for range 4 {
		leader.refuseForward(2, items[4].frame)
	}
	for tick := range 79 { // each rejection increases the backoff
		if len(follower.forwards.Tick()) > 0 {
			t.Fatalf("retransmitted after %d ticks: the sender did not receive the rejection", tick)
		}
	}
}
