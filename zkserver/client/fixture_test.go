package client_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// An eventRecorder records the events passed to OnEvent, in order.
type eventRecorder struct {
	mu     sync.Mutex // protects the fields below
	events []wire.WatcherEvent
	more   chan struct{} // closed and replaced by each event
}

func (h *eventRecorder) record(e wire.WatcherEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, e)
	if h.more != nil {
		close(h.more)
	}
	h.more = make(chan struct{})
}

// wait waits until at least n events have been recorded, and returns all of them.
func (h *eventRecorder) wait(t testing.TB, n int) []wire.WatcherEvent {
	t.Helper()
	deadline := time.After(30 * time.Second)
	for {
		h.mu.Lock()
		events := append([]wire.WatcherEvent(nil), h.events...)
		if h.more == nil {
			h.more = make(chan struct{})
		}
		more := h.more
		h.mu.Unlock()
		if len(events) >= n {
			return events
		}
		select {
		case <-more:
		case <-deadline:
			t.Fatalf("got events %+v, want %d events", events, n)
		}
	}
}

// dial opens a client that is closed when the test ends.
func dial(t testing.TB, cfg client.Config) *client.Client {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	c, err := client.Dial(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// open starts a server and connects a client to it.
func open(t testing.TB) (*client.Client, *eventRecorder) {
	t.Helper()
	h := new(eventRecorder)
	s := zktest.NewServer(t)
	return dial(t, client.Config{Servers: []string{s.Addr()}, OnEvent: h.record}), h
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantCode fails the test unless err has the given result code.
func wantCode(t testing.TB, err error, code wire.Code) {
	t.Helper()
	if got := client.CodeOf(err); got != code {
		t.Errorf("error = %v, want code %v", err, code)
	}
}

func stateEvent(state wire.KeeperState) wire.WatcherEvent {
	return wire.WatcherEvent{Type: wire.EventNone, State: state}
}

func event(kind wire.EventType, path string) wire.WatcherEvent {
	return wire.WatcherEvent{Type: kind, State: wire.StateSyncConnected, Path: path}
}
