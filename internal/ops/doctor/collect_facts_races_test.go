package doctor

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A racingConn calls a function before each request that contains a path.
type racingConn struct {
	net.Conn
	path   string
	before func()
}

func (c racingConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.path)) {
		c.before()
	}
	return c.Conn.Write(b)
}

func plainConfig(server *zktest.Server) coordinator.Config {
	return coordinator.Config{Servers: []string{"memory:1"}, Dial: server.Dial}
}

// racingConfig returns settings for a connection that calls change once, just before its first
// request that contains path.
func racingConfig(server *zktest.Server, path string, change func()) coordinator.Config {
	cfg, once := plainConfig(server), sync.OnceFunc(change)
	cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := server.Dial(ctx, network, addr)
		return racingConn{conn, path, once}, err
	}
	return cfg
}

func openSession(t *testing.T, cfg coordinator.Config) *coordinator.Session {
	t.Helper()
	s, err := coordinator.Connect(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func openClient(t *testing.T, cfg coordinator.Config) *submit.Client {
	t.Helper()
	c, err := submit.Open(submit.Config{Coordinator: cfg})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// The master resigns after its term has been read, so the query for its report fails. The facts must
// not describe the old master as active and unreachable.
func TestFailoverDuringMasterQuery(t *testing.T) {
	for name, successor := range map[string]string{"with a standby": "m2:1", "without a standby": ""} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := zktest.NewServer(t, zktest.InMemory)
				s := openSession(t, plainConfig(server))
				old, err := s.CampaignAs(t.Context(), task.Term{Master: "m1:1"})
				if err != nil {
					t.Fatal(err)
				}
				client := openClient(t, racingConfig(server, task.AssignPath, func() {
					err := old.Resign(t.Context())
					if err == nil && successor != "" {
						_, err = s.CampaignAs(t.Context(), task.Term{Master: successor})
					}
					if err != nil {
						t.Error(err)
					}
				}))
				var q Queue
				if err := q.collectMaster(t.Context(), s, client); err != nil {
					t.Fatal(err)
				}
				// The successor has no endpoint, so its error must be reported.
				if leads := successor != ""; q.Term.Master != successor || q.Leads != leads || (q.Master.Err != nil) != leads {
					t.Errorf("master = %q (active: %v, error: %v), want %q", q.Term.Master, q.Leads, q.Master.Err, successor)
				}
			})
		})
	}
}

// Resuming a queue deletes its znode. If that happens after the queues have been listed, the queue
// must not be reported as paused since the zero time.
func TestQueueResumedAfterListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := zktest.NewServer(t, zktest.InMemory)
		client := openClient(t, plainConfig(server))
		setPaused := func(paused bool) {
			if _, err := client.SetQueue(t.Context(), "web", func(q *task.Queue) { q.Paused = paused }); err != nil {
				t.Error(err)
			}
		}
		setPaused(true)
		s := openSession(t, racingConfig(server, task.QueuePath("web"), func() { setPaused(false) }))
		var q Queue
		if err := q.collectQueueSettings(t.Context(), s, client); err != nil {
			t.Fatal(err)
		}
		if i := slices.IndexFunc(q.Queues, func(s QueueState) bool { return s.Name == "web" }); i < 0 || q.Queues[i].Paused {
			t.Errorf("queues = %+v, want web, not paused", q.Queues)
		}
		if found, _ := findPausedQueues(&Facts{Now: time.Now(), Queue: &q}); len(found) > 0 {
			t.Errorf("findings = %+v, want none", found)
		}
	})
}
