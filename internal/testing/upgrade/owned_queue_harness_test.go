package upgrade_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// An ownedQueue is a cluster with an API, and with tokens for the owner alice and for the libraries' workers.
// Its master deletes nothing.
type ownedQueue struct {
	*clustertest.Cluster
	t      *testing.T
	master *clustertest.Process

	dir, addr          string
	token, workerToken string
}

// newOwnedQueue starts the release on an empty queue. The script step-log logs nothing, and runs the given command.
func (r recorded) newOwnedQueue(t *testing.T, stepLog string) *ownedQueue {
	q := &ownedQueue{t: t, dir: t.TempDir(), addr: holdAddress(t)}
	q.Cluster = start(t, clustertest.Config{Binary: r.binary(t), Dir: q.dir, Via: q.env(r, stepLog)})
	q.startMaster("master")
	q.token = strings.TrimSpace(q.admin("token", "create", "alice"))
	q.workerToken = strings.TrimSpace(q.admin("token", "create", "--role", "worker", "workers"))
	return q
}

// save stops the queue, and records its server's data, its tokens and its blob store, if it has one.
func (q *ownedQueue) save(r recorded, name string) {
	stop(q.t, q.master)
	stop(q.t, q.Server())
	r.packServer(q.t, filepath.Join(q.dir, "server"), name)
	r.write(q.t, name+"-tokens.txt", q.token+"\n"+q.workerToken+"\n")
	if _, err := os.Stat(q.blobs()); err == nil {
		r.packBlobs(q.t, q.blobs(), name+"-blobs")
	}
}

// openOwnedQueue starts only the server of a recording. The script step-log appends its arguments to the step log.
func (r recorded) openOwnedQueue(t *testing.T, name string) *ownedQueue {
	tokens := r.lines(t, name+"-tokens.txt")
	q := &ownedQueue{t: t, dir: t.TempDir(), addr: holdAddress(t), token: tokens[0], workerToken: tokens[1]}
	q.Cluster = r.resume(t, name, clustertest.Config{Dir: q.dir, Via: q.env(r, `echo "$@" >> `+q.stepLog())})
	if _, err := os.Stat(r.path(name + "-blobs")); err == nil {
		r.unpack(t, name+"-blobs", q.blobs())
		relocateStore(t, q.Cluster, q.blobs())
	}
	return q
}

// env returns the variables of the queue's processes. The master "archiver" moves finished tasks to the history.
func (q *ownedQueue) env(r recorded, stepLog string) func(name string) []string {
	api, history := "MW_MASTER_API_LISTEN="+q.addr, "MW_MASTER_HISTORY="+forever
	return withEnv(map[string][]string{
		"master":   {api, history, "MW_MASTER_RETENTION=" + forever},
		"archiver": {api, history, "MW_MASTER_RETENTION=1ms"},
		"worker":   {workerPath(q.t, r.binary(q.t), stepLog), "MW_WORKER_DRAIN_TIMEOUT=1ms"},
	})
}

// startMaster starts a master in place of the running master.
func (q *ownedQueue) startMaster(name string) {
	if q.master != nil {
		stop(q.t, q.master)
	}
	q.master = must(q.StartMaster(name))(q.t)
	awaitAPI(q.t, q.addr)
}

func (q *ownedQueue) blobs() string   { return filepath.Join(q.dir, "blobs") }
func (q *ownedQueue) stepLog() string { return filepath.Join(q.dir, "steps") }

func (q *ownedQueue) aliceEnv() []string  { return tokenEnv(q.addr, q.token) }
func (q *ownedQueue) workerEnv() []string { return tokenEnv(q.addr, q.workerToken) }

// admin runs a command as a direct client.
func (q *ownedQueue) admin(args ...string) string {
	q.t.Helper()
	return mw(q.t, q.Cluster, args...)
}

// alice runs a command with the owner's token.
func (q *ownedQueue) alice(args ...string) string {
	q.t.Helper()
	return asUser(q.t, q.Cluster, q.addr, q.token)(args...)
}

// run runs a program, and returns its output. Without a token in env, the program is a direct client.
func (q *ownedQueue) run(env []string, argv ...string) string {
	q.t.Helper()
	cmd := exec.CommandContext(q.t.Context(), argv[0], argv[1:]...)
	cmd.Env, cmd.Stderr = append(q.Environ(), env...), q.t.Output()
	return string(must(cmd.Output())(q.t))
}

// expectSteps compares the lines of the step log, in any order.
func (q *ownedQueue) expectSteps(want []string) {
	q.t.Helper()
	got := strings.Split(strings.TrimSpace(string(must(os.ReadFile(q.stepLog()))(q.t))), "\n")
	if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(got))); diff != "" {
		q.t.Errorf("steps that ran after the upgrade (-want +got):\n%s", diff)
	}
}

// stepsOf returns the lines that a run's steps log.
func stepsOf(run string, steps ...string) (lines []string) {
	for _, step := range steps {
		lines = append(lines, run+" "+step)
	}
	return lines
}

// yearlyAfterRecording returns a yearly cron expression in UTC whose first time comes just after the recording's end.
// A master that opens the recording on any later day has missed that time, and therefore submits exactly one run.
func yearlyAfterRecording() string {
	at := time.Now().UTC().Add(30 * time.Second)
	return fmt.Sprintf("%d %d %d %d %d *", at.Second(), at.Minute(), at.Hour(), at.Day(), at.Month())
}

// requireNoRun ends a recording if a schedule has already submitted a run.
func (q *ownedQueue) requireNoRun(schedules ...string) {
	for _, name := range schedules {
		if ids := q.alice("ps", "--name", name, "-o", "id"); ids != "" {
			q.t.Fatalf("the recording was too slow: the schedule %s has submitted %s", name, ids)
		}
	}
}
