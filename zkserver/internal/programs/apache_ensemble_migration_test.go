package programs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A member is the directory and the client address of an ensemble member.
type member struct{ dir, addr string }

func (m member) config() string { return filepath.Join(m.dir, "zoo.cfg") }

// configureMembers writes the zoo.cfg files of three members, which have free ports and a dataLogDir.
func configureMembers(t *testing.T) (members []member) {
	var servers string
	for n := 1; n <= 3; n++ {
		servers += fmt.Sprintf("server.%d=%s:%s\n", n, reference.FreeAddr(t), port(reference.FreeAddr(t)))
	}
	for range 3 {
		m := member{t.TempDir(), reference.FreeAddr(t)}
		writeFile(t, m.dir, "zoo.cfg", fmt.Sprintf("tickTime=500\ninitLimit=60\nsyncLimit=20\ndataDir=%[1]s/data\ndataLogDir=%[1]s/logs\n"+
			"clientPort=%s\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\npreAllocSize=6144\n%s", m.dir, port(m.addr), servers))
		members = append(members, m)
	}
	return members
}

// runApacheEnsemble lets Apache ZooKeeper create /first, and then /last while member 1 is down. It stops the
// followers and then the leader, and returns the leader's index.
func runApacheEnsemble(t *testing.T, members []member) (leader int) {
	servers := make([]*reference.Server, 3)
	launch := func(indexes ...int) {
		for _, i := range indexes {
			must(t, os.Mkdir(members[i].dir+"/data", 0o700))
			writeFile(t, members[i].dir, "data/myid", fmt.Sprint(i+1))
			servers[i] = reference.LaunchFile(t, members[i].config(), members[i].addr)
		}
		for _, i := range indexes {
			if !servers[i].Serves() {
				t.Fatal(servers[i].Log())
			}
		}
	}
	create := func(i int, path string) {
		c := dial(t, members[i].addr)
		defer c.Close()
		_, err := c.Create(t.Context(), path, nil, 0, []wire.ACL{{Perms: wire.PermAll, Scheme: "world", ID: "anyone"}})
		must(t, err)
	}
	launch(1, 2) // Member 1 starts late, so that it is not the leader.
	launch(0)
	create(0, "/first")
	servers[0].Kill()
	create(1, "/last")
	if leader = 2; servers[1].Mode() == "leader" {
		leader = 1
	}
	servers[3-leader].Kill()
	servers[leader].Kill()
	return leader
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pollTree lists a member's root until the test ends, and fails the test if a znode is missing. The result is set
// after the first list.
func pollTree(t *testing.T, m member) (served *atomic.Bool) {
	served = new(atomic.Bool)
	list := func() ([]string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		c, err := client.Dial(ctx, client.Config{Servers: []string{m.addr}})
		if err != nil {
			return nil, err
		}
		defer c.Close()
		names, _, err := c.Children(ctx, "/", false)
		return names, err
	}
	var polling sync.WaitGroup
	t.Cleanup(polling.Wait)
	polling.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
			names, err := list()
			if err != nil {
				continue
			}
			if served.Store(true); !slices.Contains(names, "first") || !slices.Contains(names, "last") {
				t.Errorf("%s serves the znodes %q", m.addr, names)
				return
			}
		}
	})
	return served
}

// TestInteropEnsembleMigration migrates three Apache ZooKeeper members as in docs/operations/from-zookeeper.md.
func TestInteropEnsembleMigration(t *testing.T) {
	reference.Need(t)
	t.Parallel()
	mw, err := filepath.Abs("../../../bin/mw")
	must(t, err)
	stopped := configureMembers(t)
	leader := runApacheEnsemble(t, stopped)

	importOn := func(t *testing.T, imported int) []member {
		members := configureMembers(t)
		for i, m := range members {
			for _, dir := range []string{"/data", "/logs"} {
				must(t, os.CopyFS(m.dir+dir, os.DirFS(stopped[i].dir+dir)))
			}
		}
		m := members[imported]
		start(t, m.dir, "import", mw, "server", "import", "--config", m.config()).waitForSuccess()
		return members
	}
	serve := func(t *testing.T, m member) *program {
		return start(t, m.dir, "mw", mw, "server", "--config", m.config())
	}
	awaitStatus := func(t *testing.T, m member, want string) {
		eventually(t, "the status "+want, func() error {
			if out, _ := exec.Command(mw, "server", "status", "--server", m.addr).CombinedOutput(); !strings.Contains(string(out), want) {
				return errors.New(string(out))
			}
			return nil
		})
	}

	for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
		t.Run(fmt.Sprintf("Order%d%d%d", order[0]+1, order[1]+1, order[2]+1), func(t *testing.T) {
			t.Parallel()
			members := importOn(t, leader)
			served := []*atomic.Bool{pollTree(t, members[0]), pollTree(t, members[1]), pollTree(t, members[2])}
			for i, next := range order {
				if i == 2 && next == leader {
					time.Sleep(12 * time.Second) // two new members would found an ensemble after 10 s
				}
				serve(t, members[next])
				switch {
				case !slices.Contains(order[:i+1], leader):
					awaitStatus(t, members[next], "waiting for the member with the imported data")
				case i == 0:
					awaitStatus(t, members[next], "not serving clients")
				default:
					eventually(t, "the running members serve the tree", func() error {
						if slices.ContainsFunc(order[:i+1], func(j int) bool { return !served[j].Load() }) {
							return errors.New("a member has not answered")
						}
						return nil
					})
				}
			}
		})
	}

	t.Run("ImportOnLaggingFollower", func(t *testing.T) {
		t.Parallel()
		members := importOn(t, 0)
		pollTree(t, members[0])
		serve(t, members[3-leader])
		err := serve(t, members[0]).cmd.Wait()
		if log, _ := os.ReadFile(members[0].dir + "/mw.log"); err == nil || !strings.Contains(string(log), "import on the member that has those transactions") {
			t.Errorf("the member exited with %v:\n%s", err, log)
		}
	})
}
