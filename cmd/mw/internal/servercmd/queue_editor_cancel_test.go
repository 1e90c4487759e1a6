package servercmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A queue is a server and a master in virtual time. Its worker accepts one task, and never runs it.
type queue struct {
	*coordinator.Session
	t      *testing.T
	cfg    coordinator.Config
	server *zkserver.Server
}

// startQueue starts a queue with the data of a backup, which may be nil.
func startQueue(t *testing.T, b *zkserver.Backup, worker string) queue {
	listener := zktest.NewListener()
	q := queue{t: t, cfg: coordinator.Config{Servers: []string{listener.Addr().String()}, Dial: listener.Dial}}
	dir := t.TempDir()
	if b != nil {
		check(t, b.Restore(dir))
	}
	q.server = must(zkserver.Open(zkserver.Config{Listener: listener, Dir: dir, SegmentBytes: 1 << 20}))(t)
	q.inBackground(q.server.Run)
	q.Session = must(coordinator.Connect(t.Context(), q.cfg))(t)
	t.Cleanup(func() { q.Close() })
	check(t, q.EnsureTree(t.Context()))
	must(q.Create(t.Context(), task.WorkersPath+"/"+worker, []byte("127.0.0.1:1"), coordinator.Ephemeral))(t)
	must(q.Create(t.Context(), task.AssignPath+"/"+worker, nil, coordinator.Persistent))(t)
	q.inBackground(must(master.New(master.Config{Coordinator: q.cfg, Listener: zktest.NewListener()}))(t).Run)
	return q
}

func (q queue) inBackground(run func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- run(ctx) }()
	q.t.Cleanup(func() {
		cancel()
		<-done
	})
}

func (q queue) backUp() []byte {
	var file bytes.Buffer
	check(q.t, q.server.Backup(q.t.Context(), &file))
	return file.Bytes()
}

func (q queue) children(dir string) string {
	names, _, err := q.Children(q.t.Context(), dir)
	slices.Sort(must(names, err)(q.t))
	return strings.Join(names, " ")
}

// restored returns the result of restoring a backup beside a server's own data, and its description.
func restored(t *testing.T, file, ownData []byte) (*zkserver.Backup, string) {
	b, own := must(zkserver.ReadBackup(bytes.NewReader(file)))(t), must(zkserver.ReadBackup(bytes.NewReader(ownData)))(t)
	older, newer := must(enroll.NewRestoreSource("the backup", b.Tree, b.Time))(t), must(enroll.NewRestoreSource("own data", own.Tree, own.Time))(t)
	p := must(enroll.NewRestorePlan(older, newer, nil))(t)
	stopped := p.StopTasks(UnfinishedTasks(b))
	effects := fmt.Sprint(p.Effects("h1", "h1.test"))
	b.Zxid = max(b.Zxid, own.Zxid)
	b.EndSessions()
	b.Tree = must(p.Tree(b.Tree, b.Zxid))(t)
	check(t, CancelTasks(b, stopped, own.Time))
	return b, effects
}

func TestStoppedWorkStaysStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, live := t.Context(), startQueue(t, nil, "w")
		create := func(znode string, data []byte) { must(live.Create(ctx, znode, data, coordinator.Persistent))(t) }
		create(enroll.Path, must(json.Marshal(must(enroll.NewCluster("h1", "h1.test", time.Hour))(t)))(t))
		_, _ = live.Create(ctx, secret.PrivatePath, nil, coordinator.Persistent) // It may exist.
		sessions := coordinator.NewClient(live.cfg)
		defer sessions.Close()
		tokens, key := auth.Store{Sessions: sessions}, seal.Key("key")

		// The token "plain" is revoked without its work, and has the same owner as the token "leak".
		tasks := make(map[string]task.ID)
		for _, token := range []auth.Token{{Name: "leak", Owner: "ann"}, {Name: "bob", Owner: "bob"}, {Name: "plain", Owner: "ann"}} {
			token.Role = auth.User
			must(tokens.CreateToken(ctx, token))(t)
			id := tokenID(t, live, token.Name)
			spec := task.Spec{Owner: token.Owner, Shell: "true"}
			znode := must(live.Create(ctx, task.PathPrefix, key.Seal(spec, nil, id).Encode(), coordinator.Sequential))(t)
			tasks[token.Name] = task.ID(path.Base(znode))
			schedule := key.SealSchedule(token.Name, task.Schedule{Cron: "0 0 1 6 *", Spec: task.Inline(spec.Encode())}, token.Owner, id)
			create(task.SchedulePath(token.Name), must(json.Marshal(schedule))(t))
		}
		create(task.SchedulePath("obsolete"), []byte(`{"cron":"0 0 1 6 *","spec":"true"}`))
		for _, owner := range []string{"ann", "bob"} {
			create(secret.PrivatePath+"/"+owner, nil)
			create(secret.PrivatePath+"/"+owner+"/PW", []byte("password"))
		}
		time.Sleep(time.Second) // virtual time
		if got := live.children(task.AssignPath + "/w"); got != string(tasks["leak"]) {
			t.Fatalf("before the backup, the worker has %q", got)
		}
		file := live.backUp()

		time.Sleep(time.Second)
		admin := must(ops.Open(submit.Config{Coordinator: live.cfg}))(t)
		defer admin.Close()
		must(admin.RemoveOwner(ctx, "bob"))(t)
		must(admin.RevokeWithWork(ctx, "leak"))(t)
		check(t, tokens.RevokeToken(ctx, "plain"))
		check(t, admin.DeleteSchedule(ctx, "obsolete"))

		// The second round restores the same backup beside the result of the first round.
		for round := range 2 {
			b, effects := restored(t, file, live.backUp())
			wantEffects := []string{"stay deleted: bob}", "for the owner bob, the token leak; tasks cancelled: 2}", "stay deleted: bob, leak}"}
			if round == 0 {
				wantEffects = append(wantEffects, "run again: obsolete}")
			}
			for _, want := range wantEffects {
				if !strings.Contains(effects, want) {
					t.Errorf("round %d: the effects lack %q: %s", round, want, effects)
				}
			}
			worker := fmt.Sprint("w", round)
			live = startQueue(t, b, worker)
			time.Sleep(time.Second)
			for dir, want := range map[string]string{
				task.SchedulesPath: "obsolete plain", secret.PrivatePath: "ann", task.AssignPath + "/" + worker: string(tasks["plain"]),
			} {
				if got := live.children(dir); got != want {
					t.Errorf("round %d: %s has %q, want %q", round, dir, got, want)
				}
			}
			for _, name := range []string{"leak", "bob"} {
				if status, _, err := live.Get(ctx, task.StatusPath(tasks[name])); string(status) != "cancelled" {
					t.Errorf("round %d: the task of %s has the status %q, %v", round, name, status, err)
				}
			}
			const want = "token revoke bob, owner rm bob, token revoke leak, token revoke plain, and later"
			if got := auditSummary(live); !strings.HasSuffix(got, want+strings.Repeat(", and later", round)) {
				t.Errorf("round %d: the audit log has %s", round, got)
			}
		}
	})
}

// auditSummary appends the entry "and later" to the audit log, and returns the changes of credentials and settings.
func auditSummary(q queue) string {
	log := audit.Log{Sessions: coordinator.NewClient(q.cfg)}
	defer log.Sessions.Close()
	check(q.t, log.Append(q.t.Context(), audit.Entry{Action: "and", Target: "later"}))
	var lines []string
	for _, e := range must(log.Read(q.t.Context(), audit.Query{}))(q.t) {
		lines = append(lines, e.Action+" "+e.Target)
	}
	return strings.Join(lines, ", ")
}

func tokenID(t *testing.T, q queue, name string) seal.TokenID {
	data, _, err := q.Get(t.Context(), task.TokensPath+"/"+name)
	var record struct{ SHA256 string }
	check(t, json.Unmarshal(must(data, err)(t), &record))
	return seal.NewTokenID(record.SHA256)
}
