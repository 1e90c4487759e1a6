package servercmd

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/mwqueue/mw/mwtest"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// The text is what Apache ZooKeeper 3.8.0 has in /zookeeper/config.
func TestMembersAreReadFromTheConfigurationInTheTree(t *testing.T) {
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

func TestWhetherMembersHaveChangedIsUnknownAfterALostAnswer(t *testing.T) {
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

// A server that is not there used to be called again and again until the time was over.
func TestMembersThatAreGoneDelayNobody(t *testing.T) {
	gone, err := mwtest.HoldAddress() // nobody listens there
	if err != nil {
		t.Fatal(err)
	}
	defer gone.Release()
	m := membership{Members: []listedMember{{Number: 1, Address: "127.0.0.1:1"}}}
	start := time.Now()
	silent := m.askStates(t.Context(), client.Config{Servers: []string{gone.String()}})
	if want := gone.String() + " says nothing of itself: connect: connection refused"; len(silent) != 1 || silent[0] != want {
		t.Errorf("it says %q, want %q", silent, want)
	}
	if took := time.Since(start); took > statesTime/2 {
		t.Errorf("a refused connection took %v", took)
	}
}

// They used to be asked one kind after the other, each with a time of its own.
func TestSilentMembersAreAskedAtTheSameTime(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // it never accepts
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
	silent := strings.Join(m.askStates(ctx, client.Config{Servers: []string{l.Addr().String()}}), "\n")
	for _, want := range []string{"member 1 says nothing", "member 2 says nothing", "member 3 is not asked", "i/o timeout"} {
		if !strings.Contains(silent, want) {
			t.Errorf("it says %q, want %q", silent, want)
		}
	}
}

func TestMembersSayWhenTheVotesAreNotThoseOfTheList(t *testing.T) {
	m := membership{Members: []listedMember{{Number: 1}, {Number: 2}, {Number: 3}, {Number: 4, Role: "observer"}}}
	said := func(voters ...int64) string {
		var answers []answer
		for i := range voters {
			answers = append(answers, answer{voters: &voters[i]})
		}
		return strings.Join(m.compareVoters(append(answers, answer{})), "\n")
	}
	want := "the change to these members is not over: 5 servers have a vote, and more than half of them must run"
	if got := said(5, 5); got != want {
		t.Errorf("it says %q, want %q", got, want)
	}
	if got := said() + said(3) + said(5, 3, 5); got != "" {
		t.Errorf("after the change it says %q", got)
	}
}
