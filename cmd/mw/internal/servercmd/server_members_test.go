package servercmd

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// The input was recorded from /zookeeper/config of Apache ZooKeeper 3.8.0.
func TestParseMembership(t *testing.T) {
	text := "server.2=127.0.0.1:2889:3889:observer;[::1]:2182\nserver.1=127.0.0.1:2888:3888:participant;0.0.0.0:2181\nversion=10000000a"
	got, err := parseMembership(text)
	if err != nil {
		t.Fatal(err)
	}
	want := membership{Version: "10000000a", Members: []listedMember{
		{Number: 1, Address: "127.0.0.1:2888", Role: "participant", Client: "0.0.0.0:2181"},
		{Number: 2, Address: "127.0.0.1:2889", Role: "observer", Client: "[::1]:2182"},
	}}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(membership{}, listedMember{})); diff != "" {
		t.Error(diff)
	}
	if got.version != 0x10000000a {
		t.Errorf("version %#x", got.version)
	}
	for _, bad := range []string{"server.1=x", "server.x=a:1:2", "version=g"} {
		if m, err := parseMembership(bad); err == nil {
			t.Errorf("%q is taken as %+v", bad, m)
		}
	}
}

func TestLostReconfigReplyIsUnknownOutcome(t *testing.T) {
	for _, tt := range []struct {
		err     error
		unknown bool
	}{
		{client.ErrConnectionLost, true},
		{client.ErrNotFinished, true},
		{client.ErrSessionExpired, true},
		{&client.Error{Code: wire.OperationTimeout}, true},
		{client.ErrNotConnected, false},
		{&client.Error{Code: wire.ReconfigInProgress}, false},
	} {
		if got := outcomeUnknown(fmt.Errorf("reconfig: %w", tt.err)); got != tt.unknown {
			t.Errorf("%v: unknown is %v, want %v", tt.err, got, tt.unknown)
		}
	}
}

// A refused connection is reported immediately and is not retried until the timeout.
func TestDownMemberFailsFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refuse := func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		}
		m := membership{Members: []listedMember{{Number: 1, Address: "127.0.0.1:1"}}}
		start := time.Now()
		silent := m.queryStates(t.Context(), client.Config{Servers: []string{"gone:2181"}, Dial: refuse})
		if want := "gone:2181 did not respond: connect: connection refused"; len(silent) != 1 || silent[0] != want {
			t.Errorf("notes = %q, want %q", silent, want)
		}
		if took := time.Since(start); took > 0 {
			t.Errorf("a refused connection took %v", took)
		}
	})
}

// All members are queried concurrently, under one shared timeout.
func TestMembersAreQueriedConcurrently(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // never accepts
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	m := membership{Members: []listedMember{
		{Number: 1, Address: "127.0.0.1:1", Client: l.Addr().String()},
		{Number: 2, Address: "127.0.0.1:2", Client: l.Addr().String()},
		{Number: 3, Address: "127.0.0.1:3"},
	}}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	silent := strings.Join(m.queryStates(ctx, client.Config{Servers: []string{l.Addr().String()}}), "\n")
	for _, want := range []string{"member 1 did not respond", "member 2 did not respond", "member 3 was not queried", "i/o timeout"} {
		if !strings.Contains(silent, want) {
			t.Errorf("notes = %q, want %q", silent, want)
		}
	}
}

func TestNoteAboutUnfinishedMembershipChange(t *testing.T) {
	m := membership{Members: []listedMember{{Number: 1}, {Number: 2}, {Number: 3}, {Number: 4, Role: "observer"}}}
	notes := func(voters ...int64) string {
		var answers []stateReply
		for i := range voters {
			answers = append(answers, stateReply{voters: &voters[i]})
		}
		return strings.Join(m.compareVoters(append(answers, stateReply{})), "\n")
	}
	want := "the membership change is still in progress: there are 5 voters, and a majority of them must keep running"
	if got := notes(5, 5); got != want {
		t.Errorf("notes = %q, want %q", got, want)
	}
	if got := notes() + notes(3) + notes(5, 3, 5); got != "" {
		t.Errorf("notes after the change = %q, want none", got)
	}
}
