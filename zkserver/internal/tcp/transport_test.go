package tcp_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/tcp"
)

func TestConfigIsChecked(t *testing.T) {
	t.Parallel()
	if _, err := tcp.New(tcp.Config{}); err == nil {
		t.Error("no listener was accepted")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	twice := []ensemble.Member{{Number: 2}, {Number: 2}}
	if _, err := tcp.New(tcp.Config{Listener: l, Number: 1, Members: twice}); err == nil {
		t.Error("a member was accepted twice")
	}
}

func TestMessagesArriveInOrder(t *testing.T) {
	t.Parallel()
	p := start(t, nil)
	// Messages and frames have separate connections. Whatever is sent before its connection is open may be dropped.
	p.logs[0].wait(t, "member reached")
	sender := p.got[0]
	sender.wait(t, "the connection for frames", func() bool { return len(sender.reached) > 0 })
	var want []string
	for i := range 100 {
		p.ends[0].SendFrame(2, fmt.Appendf(nil, "frame %d", i))
		want = append(want, fmt.Sprintf("1: frame %d", i))
		data := make([]byte, i*1000)
		p.ends[0].SendRaft(2, &pb.Message{Type: pb.MsgApp.Enum(), Index: new(uint64(i)), Entries: []*pb.Entry{{Index: new(uint64(i + 1)), Data: data}}})
	}
	r := p.got[1]
	r.wait(t, "the last frame", func() bool {
		return len(r.frames) > 0 && r.frames[len(r.frames)-1] == want[99] && len(r.messages) > 0 && r.messages[len(r.messages)-1].GetIndex() == 99
	})
	if !slices.Equal(r.frames, want) {
		t.Errorf("frames: %q", r.frames)
	}
	for i, m := range r.messages {
		if m.GetIndex() != uint64(i) || len(m.GetEntries()[0].GetData()) != i*1000 {
			t.Errorf("message %d has index %d", i, m.GetIndex())
		}
	}
}

func TestMemberThatComesBackIsReachedAgain(t *testing.T) {
	t.Parallel()
	p := start(t, func(number int, c *tcp.Config, _ *receiver) {
		if number == 1 {
			dial, n := (&net.Dialer{}).DialContext, 0
			var mu sync.Mutex
			c.Dial = func(ctx context.Context, to ensemble.Member) (net.Conn, error) {
				mu.Lock()
				defer mu.Unlock()
				if n++; n < 6 {
					return nil, errors.New("no route")
				}
				return dial(ctx, "tcp", to.Address)
			}
		}
	})
	p.logs[0].wait(t, "no route")
	p.logs[0].wait(t, "member reached")
	arrives(t, p)
}

func TestConfiguredAddressIsUsedIfAdvertisedNameDoesNotResolve(t *testing.T) {
	t.Parallel()
	const advertised = "self.test:2888"
	p := start(t, func(_ int, c *tcp.Config, _ *receiver) {
		c.Dial = func(ctx context.Context, to ensemble.Member) (net.Conn, error) {
			if to.Address == advertised {
				return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Name: "self.test", IsNotFound: true}}
			}
			return tcp.Dial(ctx, to)
		}
	})
	p.ends[0].SetMembers([]ensemble.Member{{Number: 2, Address: advertised}})
	arrives(t, p)
}

// arrives sends heartbeats to the second member until a new message arrives.
func arrives(t *testing.T, p *pair) {
	t.Helper()
	r := p.got[1]
	came := func() int {
		r.mu.Lock()
		defer r.mu.Unlock()
		return len(r.messages)
	}
	stop := time.After(2 * time.Minute)
	for before := came(); came() == before; {
		p.ends[0].SendRaft(2, &pb.Message{Type: pb.MsgHeartbeat.Enum()})
		select {
		case <-r.changed:
		case <-time.After(10 * time.Millisecond):
		case <-stop:
			t.Fatal("no message arrived")
		}
	}
}

// ReceiveGone is called once when a member's host starts refusing connections. It is not called
// again until the member has been reconnected.
func TestMemberWhoseMachineRefusesConnectionsIsGone(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex // protects the conns and refuse variables
	var conns []net.Conn
	refuse := false
	p := start(t, func(number int, c *tcp.Config, _ *receiver) {
		if number == 2 {
			return
		}
		c.Dial = func(ctx context.Context, to ensemble.Member) (net.Conn, error) {
			mu.Lock()
			defer mu.Unlock()
			if refuse {
				return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
			}
			nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", to.Address)
			conns = append(conns, nc)
			return nc, err
		}
	})
	p.logs[0].wait(t, "member reached")
	r := p.got[0]
	for times := 1; times <= 2; times++ {
		mu.Lock()
		refuse = true
		for _, nc := range conns {
			nc.Close()
		}
		mu.Unlock()
		r.wait(t, "ReceiveGone", func() bool { return len(r.gone) >= times })
		mu.Lock()
		refuse, conns = false, nil
		mu.Unlock()
		arrives(t, p)
	}
	if !slices.Equal(r.gone, []int{2, 2}) {
		t.Errorf("gone: %v, want member 2 twice", r.gone)
	}
}
