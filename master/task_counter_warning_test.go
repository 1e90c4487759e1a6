package master_test

import (
	"io"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// One task number is left before the limit for Apache ZooKeeper. The master treats a server without
// mw's protocol extensions as Apache ZooKeeper.
func TestLongMasterAtTheCounterLimit(t *testing.T) {
	const next = 1<<31 - 10_000_001
	for name, isApache := range map[string]bool{"apache": true, "mw": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := clusterWithCounter(t, next)
				var warnings atomic.Int32
				m := q.master(inMemory, func(c *master.Config) {
					if isApache {
						c.Coordinator.Dial = zktest.Plain(c.Coordinator.Dial)
					}
					c.Log = zerolog.New(io.Discard).Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
						if strings.HasPrefix(message, "the task counter is at") {
							warnings.Add(1)
						}
					}))
				})
				q.leads(m)
				before := idsLeft(m)
				q.worker("w1", 1).work()
				q.schedule("s", `{"cron":"@every 25s","spec":"true"}`)
				time.Sleep(61 * time.Second)
				r, after := q.scheduled("s"), idsLeft(m)
				if !isApache {
					if r.Task != task.Seq(next+1).TaskID() || before != -1 || after != -1 || warnings.Load() != 0 {
						t.Errorf("schedule %+v, metric %v and %v, %d warnings; want two tasks, no metric and no warning", r, before, after, warnings.Load())
					}
					return
				}
				if r.Error != records.ErrCounterExhausted.Error() || before != 1 || after != 0 || warnings.Load() != 1 {
					t.Errorf("schedule %+v, metric %v and %v, %d warnings; want a refusal, 1 and 0, and one warning", r, before, after, warnings.Load())
				}
				q.children(task.TasksPath, 1)
			})
		})
	}
}

// A task that was submitted more than 2³¹ numbers ago still runs.
func TestLongTaskOutlivesHalfOfTheCounter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := task.Seq(7).TaskID()
		q := clusterWithCounter(t, 1<<31+1000, old)
		q.master(inMemory)
		recent := q.submit(1, "true")[0]
		q.worker("w1", 1).work()
		q.ends(old, task.StatusDone)
		q.ends(recent, task.StatusDone)
	})
}

// clusterWithCounter returns a cluster in virtual time that has the given next task number and waiting tasks.
func clusterWithCounter(t *testing.T, next task.Seq, waiting ...task.ID) *cluster {
	q := &cluster{t: t}
	open := []tree.ACL{{Perms: tree.PermAll, Scheme: "world", ID: "anyone"}}
	now := time.Now().UnixMilli()
	tasks, err := tree.Load(1, func(yield func(tree.Record) bool) {
		keyed := task.Keyed{Version: 1, Below: next}
		yield(tree.Record{Path: task.TasksPath, ACL: open, Czxid: 1, Ctime: now, Creates: int32(next), Version: 1, Data: keyed.Encode()})
		for _, id := range waiting {
			yield(tree.Record{Path: task.Path(id), ACL: open, Czxid: 1, Ctime: now, Data: []byte("true")})
		}
	})
	q.must(err)
	server := zktest.NewServer(t, zktest.InMemory, func(cfg *zkserver.Config) {
		cfg.FS, cfg.Dir, cfg.SegmentBytes = nil, t.TempDir(), 1<<20
		q.must(zkserver.Import(cfg.Dir, tasks))
	})
	q.cfg = coordinator.Config{Servers: []string{server.Addr()}, Dial: server.Dial, SessionTimeout: virtualTimeout}
	q.s = q.connect(q.cfg)
	q.must(q.s.EnsureTree(t.Context()))
	return q
}

// idsLeft returns the value of mw_task_ids_left, or -1 if the master does not export it.
func idsLeft(m *candidate) float64 {
	synctest.Wait()
	page := httptest.NewRecorder()
	m.Metrics().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	_, rest, _ := strings.Cut(page.Body.String(), "\nmw_task_ids_left ")
	value, _, _ := strings.Cut(rest, "\n")
	if n, err := strconv.ParseFloat(value, 64); err == nil {
		return n
	}
	return -1
}
