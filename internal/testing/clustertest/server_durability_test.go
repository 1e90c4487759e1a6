package clustertest_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

var kills = flag.Int("kills", 25, "number of times TestLongAcknowledgedCreatesSurviveKill kills the server")

// The server is repeatedly killed with SIGKILL while clients create znodes. After the restarts,
// every acknowledged znode exists exactly once.
func TestLongAcknowledgedCreatesSurviveKill(t *testing.T) {
	t.Parallel()
	c := startCluster(t, clustertest.Config{SessionTimeout: longSession})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	s := openSession(t, c)
	must(s.Create(ctx, "/load", nil, coordinator.Persistent))(t)

	l := &createLoad{acked: make(map[string]string)}
	defer l.closing.Wait()
	for round := range *kills {
		l.create(ctx, t, c, round)
		if err := c.Server().Start(); err != nil {
			t.Fatal(err)
		}
		if err := c.AwaitServer(ctx); err != nil {
			t.Fatal(err)
		}
	}
	l.verify(ctx, t, openSession(t, c))
}

// A createLoad creates sequential znodes with unique data, and records which create requests the
// server acknowledged.
type createLoad struct {
	closing sync.WaitGroup // counts sessions that are still closing

	mu    sync.Mutex        // protects the fields below
	acked map[string]string // maps each acknowledged znode's data to its path
	sent  int
}

// create runs 16 goroutines that create znodes, and kills the server while they run.
func (l *createLoad) create(ctx context.Context, t *testing.T, c *clustertest.Cluster, round int) {
	t.Helper()
	s, err := coordinator.Connect(ctx, coordinatorConfig(c))
	if err != nil {
		t.Fatal(err)
	}
	// Close blocks while the server is down, so it runs concurrently with the next round.
	defer func() { l.closing.Go(func() { s.Close() }) }()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	for creator := range 16 {
		wg.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				data := fmt.Sprintf("%d/%d/%d", round, creator, i)
				path, err := s.Create(ctx, "/load/n-", []byte(data), coordinator.Sequential)
				l.note(data, path, err)
				if err != nil {
					return // the server was killed; a retry could legitimately create a second znode
				}
			}
		})
	}
	select {
	case <-ctx.Done():
	case <-time.After(rand.N(150 * time.Millisecond)):
	}
	if err := c.Server().Kill(); err != nil {
		t.Error(err)
	}
	stop()
	wg.Wait()
}

func (l *createLoad) note(data, path string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent++
	if err == nil {
		l.acked[data] = path
	}
}

// verify reads all znodes and compares them with the acknowledgements.
func (l *createLoad) verify(ctx context.Context, t *testing.T, s *coordinator.Session) {
	t.Helper()
	names, _, err := s.Children(ctx, "/load")
	if err != nil {
		t.Fatal(err)
	}
	found := make(map[string]string, len(names))
	for _, name := range names {
		path := "/load/" + name
		data, _, err := s.Get(ctx, path)
		if err != nil {
			t.Fatal(err)
		}
		if other, twice := found[string(data)]; twice {
			t.Errorf("%q was created twice: %s and %s", data, other, path)
		}
		found[string(data)] = path
	}
	for data, path := range l.acked {
		if found[data] != path {
			t.Errorf("%s was acknowledged for %q but is missing", path, data)
		}
	}
	if len(l.acked) < *kills {
		t.Error(errors.New("too few creates were acknowledged for a meaningful test"))
	}
	t.Logf("%d kills, %d creates sent, %d acknowledged, %d found", *kills, l.sent, len(l.acked), len(found))
}
