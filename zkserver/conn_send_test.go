package zkserver

import (
	"crypto/tls"
	"net"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/wire"
)

func TestPartialWriteRemainderIsSentFirst(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	c := newConn(&Server{start: time.Now()}, near, netip.Addr{})
	c.queue.out, c.queue.outEvents = []byte("event, reply; "), 7
	out := c.beginSending(time.Now())
	c.queue.out = append(c.queue.out, "more"...) // appended during the send
	c.endSending(out, 3)
	if got := string(c.queue.out); got != "nt, reply; more" || c.queue.outEvents != 7 || c.writing {
		t.Errorf("output %q with %d bytes of events, writing = %v", got, c.queue.outEvents, c.writing)
	}
	out = c.beginSending(time.Now())
	c.endSending(out, len(out))
	if q := &c.queue; len(q.out)+q.outEvents+q.sending+q.sendingEvents != 0 {
		t.Errorf("%q is left", q.out)
	}
}

// The apply thread may be sending while the connection is being closed.
func TestOutputOfAClosedConnectionDoesNotCount(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	s := &Server{start: time.Now()}
	c := newConn(s, near, netip.Addr{})
	c.queue.out = make([]byte, 2*countStep)
	c.countOutput()
	out := c.beginSending(time.Now())
	c.markClosed(errClientGone)
	newReplica(&s.pendingBytes, s.clock).removeConn(c)
	c.endSending(out, 0)
	if got := s.output.Load(); got != 0 {
		t.Errorf("%d bytes of output are counted with no connection open", got)
	}
}

// Two multis produce 100 MB of events before any client can read one. The server must never buffer
// more than its limits, and must disconnect the clients that miss an event.
func TestEventsOfOneChangeStayWithinTheBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		b.cfg.MaxOutput = 1 << 20
		path := "/" + strings.Repeat("x", 100_000)
		writer := b.connect(1)
		writer.send(wire.OpCreate, &wire.CreateRequest{Path: path, ACL: []wire.ACL{{Perms: 31, Scheme: "world", ID: "anyone"}}})
		synctest.Wait()
		b.apply()
		wantReplies(t, writer, 1)

		var watchers []*peer
		for i := range 50 {
			p := b.connect(session.ID(2 + i))
			p.send(wire.OpAddWatch, &wire.AddWatchRequest{Path: path, Mode: wire.AddPersistent})
			wantReplies(t, p, 1)
			watchers = append(watchers, p)
		}
		var multi wire.MultiRequest
		for range 20 {
			multi.Ops = append(multi.Ops, wire.MultiOp{Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: path, Version: -1}})
		}
		// A frame holds ten paths of this length.
		writer.send(wire.OpMulti, &wire.MultiRequest{Ops: multi.Ops[:10]})
		writer.send(wire.OpMulti, &wire.MultiRequest{Ops: multi.Ops[10:]})
		synctest.Wait()
		b.apply()

		const bound = 2<<20 + reducedEventBytes
		if got := b.output.Load(); got > bound {
			t.Errorf("%d bytes of output wait, the bound is %d", got, bound)
		}
		wantReplies(t, writer, 2, 3)
		for i, p := range watchers {
			p.mu.Lock()
			if !p.closed || p.cause != errSlowReader {
				t.Errorf("watcher %d missed events and is not cut off", i)
			}
			p.mu.Unlock()
		}
	})
}

// An idle connection must free its large buffer, because thousands of connections may each have
// received one large reply.
func TestIdleConnectionKeepsNoLargeBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		p := b.connect(1)
		p.send(wire.OpSetData, &wire.SetDataRequest{Path: "/", Version: -1, Data: make([]byte, 50_000)})
		synctest.Wait()
		b.apply()
		wantReplies(t, p, 1)
		p.send(wire.OpGetData, getRoot)
		wantReplies(t, p, 2)
		p.send(wire.OpGetData, getRoot)
		wantReplies(t, p, 3)
		kept := func() int {
			p.mu.Lock()
			defer p.mu.Unlock()
			return cap(p.spare) + cap(p.queue.out)
		}
		if kept() < 50_000 {
			t.Errorf("%d bytes are kept for the next answers", kept())
		}
		b.trimBuffers()
		b.trimBuffers()
		if got := kept(); got > 2*maxIdleBuffer {
			t.Errorf("%d bytes are kept when idle", got)
		}
	})
}

// Closing must not block even if the client reads nothing after the TLS handshake, not even the
// close_notify alert.
func TestClosingTLSConnectionDoesNotBlock(t *testing.T) {
	other := httptest.NewTLSServer(nil)
	pair := other.TLS.Certificates[0] // any certificate will do
	other.Close()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		server := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: true})
		var shaking sync.WaitGroup
		shaking.Go(func() {
			if err := tls.Client(near, &tls.Config{InsecureSkipVerify: true}).Handshake(); err != nil {
				t.Error(err)
			}
		})
		if err := server.Handshake(); err != nil {
			t.Fatal(err)
		}
		shaking.Wait()
		c := newConn(newRig(t).Server, server, addrOf(far))
		start := time.Now()
		c.close(errMoved)
		if took := time.Since(start); took > 0 {
			t.Errorf("the apply thread would have waited %v", took)
		}
	})
}

func TestRecursiveWatcherSurvivesALargeMulti(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newRig(t)
		b.cfg.MaxFrame = 8 << 20
		path := "/" + strings.Repeat("x", 100_000)
		writer, watcher := b.connect(1), b.connect(2)
		writer.send(wire.OpCreate, &wire.CreateRequest{Path: path, ACL: []wire.ACL{{Perms: 31, Scheme: "world", ID: "anyone"}}})
		synctest.Wait()
		b.apply()
		wantReplies(t, writer, 1)
		watcher.send(wire.OpAddWatch, &wire.AddWatchRequest{Path: "/", Mode: wire.AddPersistentRecursive})
		wantReplies(t, watcher, 1)

		var multi wire.MultiRequest
		for range 60 {
			multi.Ops = append(multi.Ops, wire.MultiOp{Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: path, Version: -1}})
		}
		writer.send(wire.OpMulti, &multi)
		synctest.Wait()
		b.apply()
		wantReplies(t, writer, 2)
		watcher.mu.Lock()
		defer watcher.mu.Unlock()
		if watcher.closed {
			t.Errorf("the watcher was disconnected: %v", watcher.cause)
		}
	})
}
