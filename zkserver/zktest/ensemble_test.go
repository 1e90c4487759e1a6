package zktest_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestEnsembleSurvivesLeaderFailure(t *testing.T) {
	t.Parallel()
	e := zktest.NewEnsemble(t, 3)
	leader := e.Leader()
	for _, s := range e.Servers() {
		conn, _ := connect(t, s.Addr(), net.DialTimeout, 10*time.Second)
		if _, err := conn.Create("/by-", nil, zk.FlagSequence, zk.WorldACL(zk.PermAll)); err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
	leader.Stop()
	if next := e.Leader(); next == leader {
		t.Fatal("the stopped server is still the leader")
	}
	leader.Restart()
	e.Leader()
	conn, _ := connect(t, leader.Addr(), net.DialTimeout, 10*time.Second)
	if _, err := conn.Sync("/"); err != nil {
		t.Fatal(err)
	}
	names, _, err := conn.Children("/")
	slices.Sort(names)
	if want := []string{"by-0000000000", "by-0000000001", "by-0000000002", "zookeeper"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("children %v, %v; want %v", names, err, want)
	}
}

func TestEnsembleRunsInSynctest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := zktest.NewEnsemble(t, 3, zktest.InMemory)
		leader := e.Leader()
		follower := e.Servers()[0]
		if follower == leader {
			follower = e.Servers()[1]
		}
		conn, _ := connect(t, follower.Addr(), follower.Listener().DialTimeout, 10*time.Second)
		if _, err := conn.Create("/here", nil, 0, zk.WorldACL(zk.PermAll)); err != nil {
			t.Fatal(err)
		}
		conn.Close()
		leader.PowerCut()
		e.Leader()
		leader.Restart()
		e.Leader()
		conn, _ = connect(t, leader.Addr(), leader.Listener().DialTimeout, 10*time.Second)
		if ok, _, err := conn.Exists("/here"); err != nil || !ok {
			t.Errorf("Exists of an acknowledged znode = %v, %v; want true", ok, err)
		}
	})
}

// An authorized client can change the membership, and watches on /zookeeper/config fire, as in
// Apache ZooKeeper (Administrator's Guide, "Dynamic Reconfiguration").
func TestReconfigChangesMembers(t *testing.T) {
	t.Parallel()
	e := zktest.NewEnsemble(t, 4, func(c *zkserver.Config) {
		c.ReconfigEnabled = true
		c.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=" // super:test
	})
	e.Leader()
	first, _ := connect(t, e.Servers()[0].Addr(), net.DialTimeout, 10*time.Second)
	second, _ := connect(t, e.Servers()[1].Addr(), net.DialTimeout, 10*time.Second)
	text, _, fired, err := second.GetW("/zookeeper/config")
	if err != nil || strings.Count(string(text), "server.") != 4 || !strings.HasSuffix(string(text), "\nversion=0") {
		t.Fatalf("%q, %v", text, err)
	}
	lines := strings.Split(string(text), "\n")

	if _, err := first.IncrementalReconfig(nil, []string{"4"}, -1); !errors.Is(err, zk.ErrNoAuth) {
		t.Errorf("reconfig without permission = %v, want ErrNoAuth", err)
	}
	if err := first.AddAuth("digest", []byte("super:test")); err != nil {
		t.Fatal(err)
	}
	if _, err := first.IncrementalReconfig(nil, []string{"4"}, 77); !errors.Is(err, zk.ErrBadVersion) {
		t.Errorf("reconfig with a wrong version = %v, want ErrBadVersion", err)
	}
	if _, err := first.IncrementalReconfig(nil, []string{"2", "3", "4"}, -1); !errors.Is(err, zk.ErrBadArguments) {
		t.Errorf("reconfig down to one voter = %v, want ErrBadArguments", err)
	}
	// Code -5 is a marshalling error, for which the client library has no constant.
	if _, err := first.IncrementalReconfig(nil, []string{"four"}, -1); err == nil || !strings.Contains(err.Error(), "-5") {
		t.Errorf("reconfig with a non-numeric member = %v, want code -5", err)
	}

	stat, err := first.IncrementalReconfig(nil, []string{"4"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Join(lines[:3], "\n") + fmt.Sprintf("\nversion=%x", stat.Mzxid)
	if got, _, err := first.Get("/zookeeper/config"); err != nil || string(got) != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
	select {
	case ev := <-fired:
		if ev.Type != zk.EventNodeDataChanged {
			t.Errorf("%v", ev)
		}
	case <-time.After(time.Minute):
		t.Error("the watch did not fire")
	}

	// The removed server is still running. Add it back to the ensemble.
	back, err := first.IncrementalReconfig([]string{lines[3] + ";127.0.0.1:2181"}, nil, -1)
	if err != nil {
		t.Fatal(err)
	}
	if got, _, err := first.Get("/zookeeper/config"); err != nil || !strings.Contains(string(got), lines[3]+";127.0.0.1:2181\n") || back.Mzxid <= stat.Mzxid {
		t.Errorf("%q, %v", got, err)
	}
}
