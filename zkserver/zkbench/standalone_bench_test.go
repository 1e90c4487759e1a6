package zkbench

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A namedServer is an in-process server that poses as mw or Apache ZooKeeper, depending on its
// name.
type namedServer struct{ name, addr string }

func (s namedServer) addrs() []string       { return []string{s.addr} }
func (s namedServer) usage() (usage, error) { return usage{}, nil }
func (s namedServer) String() string        { return s.name }

// warmUpNewServer warms up a new server. It returns the number of top-level znodes created, and the
// number of their children.
func warmUpNewServer(t *testing.T, name string, op operation, d time.Duration) (folders, znodes int) {
	s := namedServer{name, zktest.NewServer(t).Addr()}
	if err := warmUp(t.Context(), s, op, d, func(string) {}); err != nil {
		t.Fatal(err)
	}
	conn, err := client.Dial(t.Context(), client.Config{Servers: s.addrs()})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	names, _, err := conn.Children(t.Context(), "/", false)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return name == "zookeeper" }) {
		stat, err := conn.Exists(t.Context(), "/"+name, false)
		if err != nil {
			t.Fatal(err)
		}
		folders, znodes = folders+1, znodes+int(stat.NumChildren)
	}
	return folders, znodes
}

func TestOnlyApacheIsWarmedUp(t *testing.T) {
	if folders, _ := warmUpNewServer(t, ours.name, operations[0], time.Millisecond); folders > 0 {
		t.Error("mw's server was warmed up")
	}
	if folders, _ := warmUpNewServer(t, apache.name, operations[0], -1); folders > 0 {
		t.Error("Apache was warmed up despite a negative duration")
	}
}

func TestAWarmUpDoesNotGrowTheTree(t *testing.T) {
	for _, op := range operations {
		if op.name != "create" && op.name != "multi" {
			continue
		}
		if folders, znodes := warmUpNewServer(t, apache.name, op, 20*time.Millisecond); folders != 64 || znodes > folders {
			t.Errorf("%s: %d znodes in %d folders, want at most one in each of 64", op.name, znodes, folders)
		}
	}
}
