package bell_test

import (
	"sync"
	"testing"

	"github.com/mwqueue/mw/internal/bell"
)

// A lost ring leaves the receiver waiting, and the test with it.
func TestEachTokenIsReceivedWhicheverWayTheReceiverWaits(t *testing.T) {
	const senders, each = 4, 5000
	var b bell.Bell
	defer b.Close()
	tokens, turn := make(chan struct{}, 1), make(chan struct{})
	var wg sync.WaitGroup
	for range senders {
		wg.Go(func() {
			for range each {
				<-turn
				tokens <- struct{}{}
				b.Ring()
			}
		})
	}
	for i := range senders * each {
		turn <- struct{}{}
		if i%5 == 0 {
			<-tokens
		} else {
			b.Receive(tokens)
		}
		if len(tokens) != 0 {
			t.Fatalf("token %d was not taken", i)
		}
	}
	wg.Wait()
}

func TestClosedBellLeavesAllToTheChannel(t *testing.T) {
	var b bell.Bell
	tokens := make(chan struct{}, 1)
	tokens <- struct{}{}
	b.Receive(tokens)
	b.Close()
	var wg sync.WaitGroup
	wg.Go(func() {
		tokens <- struct{}{}
		b.Ring()
	})
	b.Receive(tokens)
	if wg.Wait(); len(tokens) != 0 {
		t.Error("the token was not taken")
	}
}
