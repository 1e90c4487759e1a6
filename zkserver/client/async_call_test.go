package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// Client.Send respects MaxInFlight, and the Done callbacks run in the order in which the calls were
// sent.
func TestRepliesArriveInSendOrder(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c := dial(t, client.Config{Servers: []string{s.Addr()}, MaxInFlight: 16})
	const n = 500
	done := make(chan *client.Call, n)
	for i := range n {
		call := &client.Call{
			Op:      wire.OpCreate,
			Request: &wire.CreateRequest{Path: fmt.Sprintf("/n%d", i), ACL: client.OpenACL},
			Reply:   new(wire.CreateResponse),
			Done:    func(call *client.Call) { done <- call },
		}
		must(t, c.Send(t.Context(), call))
	}
	var last int64
	for i := range n {
		call := <-done
		if got, want := call.Reply.(*wire.CreateResponse).Path, fmt.Sprintf("/n%d", i); got != want || call.Err != nil {
			t.Fatalf("reply %d is for %q (%v), want %q", i, got, call.Err, want)
		}
		if call.Header.Zxid <= last {
			t.Fatalf("zxid %d after %d", call.Header.Zxid, last)
		}
		last = call.Header.Zxid
	}
}

// Calls in flight fail with ErrConnectionLost when the connection is cut, and the next call
// succeeds.
func TestCallsInFlightAreLostWithTheConnection(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	proxy := zktest.NewProxy(t, s.Addr())
	c := dial(t, client.Config{Servers: []string{proxy.Addr()}})
	proxy.SetMode(zktest.DropReplies)
	errs := make(chan error, 10)
	for range cap(errs) {
		must(t, c.Send(t.Context(), &client.Call{
			Op: wire.OpSync, Request: &wire.PathRequest{Path: "/"},
			Done: func(call *client.Call) { errs <- call.Err },
		}))
	}
	proxy.SetMode(zktest.Pass)
	proxy.Cut()
	for range cap(errs) {
		if err := <-errs; err != nil && !errors.Is(err, client.ErrConnectionLost) {
			t.Errorf("call = %v, want %v", err, client.ErrConnectionLost)
		}
	}
	must(t, c.Sync(t.Context(), "/"))
}

// Connections are cut in the middle of a frame with 100 calls in flight. Every call completes
// exactly once, and every acknowledged write was applied.
func TestCallsCompleteOnceAcrossDisconnects(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	proxy := zktest.NewProxy(t, s.Addr())
	c := dial(t, client.Config{Servers: []string{proxy.Addr()}, MaxInFlight: 100})
	_, err := c.Create(t.Context(), "/n", nil, wire.FlagPersistent, client.OpenACL)
	must(t, err)
	const n = 1000
	answers := make([]int, n)
	ok := 0
	done := make(chan struct{}, n)
	for i := range n {
		if i%250 == 50 {
			proxy.CutAfter(zktest.Direction(i/250%2), 1000+i)
		}
		must(t, c.Send(t.Context(), &client.Call{
			Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: "/n", Version: -1}, Reply: new(wire.StatResponse),
			Done: func(call *client.Call) { // callbacks never run concurrently
				answers[i]++
				switch {
				case call.Err == nil && call.Header.Err == wire.OK:
					ok++
				case !errors.Is(call.Err, client.ErrConnectionLost):
					t.Errorf("call %d: %v, %v", i, call.Err, call.Header.Err)
				}
				done <- struct{}{}
			},
		}))
	}
	for range n {
		<-done
	}
	for i, got := range answers {
		if got != 1 {
			t.Fatalf("call %d was answered %d times", i, got)
		}
	}
	stat, err := c.Exists(t.Context(), "/n", false)
	if must(t, err); int(stat.Version) < ok || int(stat.Version) > n || ok == 0 {
		t.Errorf("%d writes were done, %d answered OK", stat.Version, ok)
	}
}

func TestTrySendNeverWaits(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	proxy := zktest.NewProxy(t, s.Addr())
	c := dial(t, client.Config{Servers: []string{proxy.Addr()}, MaxInFlight: 1})
	proxy.SetMode(zktest.Silence)
	done := make(chan error, 1)
	call := func() *client.Call {
		return &client.Call{Op: wire.OpSync, Request: &wire.PathRequest{Path: "/"}, Done: func(call *client.Call) { done <- call.Err }}
	}
	if !c.TrySend(call()) {
		t.Fatal("TrySend rejected the first call")
	}
	if c.TrySend(call()) {
		t.Fatal("TrySend accepted a call beyond MaxInFlight")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.Send(ctx, call()); !errors.Is(err, context.Canceled) {
		t.Errorf("send = %v, want %v", err, context.Canceled)
	}
	proxy.SetMode(zktest.Pass)
	must(t, <-done)
}

// BenchmarkSend keeps 128 calls in flight by resending each call from its Done callback. The
// reported allocations come from the server, which runs in the same process.
func BenchmarkSend(b *testing.B) {
	s := zktest.NewServer(b)
	c := dial(b, client.Config{Servers: []string{s.Addr()}})
	const inFlight = 128
	left := make(chan struct{}, inFlight)
	b.ReportAllocs()
	n := 0 // accessed only by Done callbacks
	calls := make([]client.Call, inFlight)
	for i := range calls {
		calls[i] = client.Call{
			Op: wire.OpExists, Request: &wire.PathWatchRequest{Path: "/"}, Reply: new(wire.StatResponse),
			Done: func(call *client.Call) {
				if n++; n > b.N || !c.TrySend(call) {
					left <- struct{}{}
				}
			},
		}
	}
	for i := range calls {
		must(b, c.Send(b.Context(), &calls[i]))
	}
	for range inFlight {
		<-left
	}
}

// The read loop writes the requests that Done callbacks send. After a partial write, the write loop
// writes the rest. A frame from a concurrent sender must not end up between the two parts.
func TestPartialWritesKeepFrameOrder(t *testing.T) {
	t.Parallel()
	c, _ := open(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := c.Create(ctx, "/n", nil, wire.FlagPersistent, client.OpenACL)
	must(t, err)
	const rounds, atOnce = 2, 12 // the requests of one round exceed the socket buffer
	answers := make(chan *client.Call, rounds*atOnce)
	version := int32(0) // accessed only by the read loop
	var round func(*client.Call)
	round = func(*client.Call) {
		for i := 0; i < atOnce && version < rounds*atOnce; i++ {
			call := &client.Call{Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: "/n", Data: make([]byte, 900<<10), Version: version}}
			call.Done = func(*client.Call) {
				if answers <- call; i == atOnce-1 {
					round(call)
				}
			}
			if version++; !c.TrySend(call) {
				call.Err = errors.New("not sent")
				answers <- call
			}
		}
	}
	must(t, c.Send(ctx, &client.Call{Op: wire.OpSync, Request: &wire.PathRequest{Path: "/"}, Done: round}))
	for len(answers) < cap(answers) {
		_, err := c.Exists(ctx, "/n", false)
		must(t, err)
	}
	for i := range cap(answers) {
		if call := <-answers; call.Err != nil || call.Header.Err != wire.OK {
			t.Fatalf("set %d: %v, %v", i, call.Err, call.Header.Err)
		}
	}
}
