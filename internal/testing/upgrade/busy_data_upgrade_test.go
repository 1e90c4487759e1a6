package upgrade_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/client"
)

func TestLongBusyQueueResumes(t *testing.T) {
	forEachRecording(t, withRecording("busy", releases[6:]), testBusyQueue)
}

// A busyQueue is a cluster whose history is full. Its tasks and schedules belong to the owner alice.
type busyQueue struct {
	*clustertest.Cluster
	addr  string // of the API
	token string // alice's
}

// busyEnv returns the variables of the processes of a [busyQueue]. The history of "dropper" has room for no task, and
// the history of "trimmer" for a few tasks. The process "master" deletes nothing.
func busyEnv(t *testing.T, r recorded, addr, stepLog string) func(name string) []string {
	api, history := "MW_MASTER_API_LISTEN="+addr, "MW_MASTER_HISTORY="+forever
	return withEnv(map[string][]string{
		"dropper": {api, history, "MW_MASTER_RETENTION=1ms", "MW_MASTER_HISTORY_BYTES=1"},
		"trimmer": {api, history, "MW_MASTER_RETENTION=1ms", "MW_MASTER_HISTORY_BYTES=6000"},
		"master":  {api, history, "MW_MASTER_RETENTION=" + forever},
		"worker":  {workerPath(t, r.binary(t), stepLog), "MW_WORKER_DRAIN_TIMEOUT=1ms"},
	})
}

// testBusyQueue resumes a queue with kept failures, receipts, schedules with a source, an interrupted array, and a
// durable function that has looked up a key.
func testBusyQueue(t *testing.T, r recorded) {
	program := r.program(t, "durable")
	if recording() {
		recordBusyQueue(t, r, program)
	}
	addr, tokens := holdAddress(t), r.lines(t, "busy-tokens.txt")
	q := busyQueue{r.resume(t, "busy", clustertest.Config{Via: busyEnv(t, r, addr, `echo "$@"`)}), addr, tokens[0]}
	r.compare(t, "busy.txt", dumpTree(t, q.Servers()))
	redateReceipts(t, q.Cluster)

	// A new master must recognize the kept failures before it deletes anything.
	trimmer := q.startMaster(t, "trimmer")
	q.overflowHistory(t)
	awaitDroppedFailure(t, trimmer)
	stop(t, trimmer)
	q.startMaster(t, "master")
	startWorker(t, q.Cluster, "worker", 4)
	startProgram(t, tokenEnv(addr, tokens[1]), program)

	t.Run("kept failures", func(t *testing.T) { testKeptFailures(t, q) })
	t.Run("receipts", func(t *testing.T) { testReceipts(t, r, q) })
	t.Run("schedule sources", func(t *testing.T) { testScheduleSources(t, q) })
	t.Run("interrupted array", func(t *testing.T) { testInterruptedArray(t, q) })
	t.Run("key lookup", func(t *testing.T) {
		alice := q.alice(t)
		alice("submit", "--key", "leader", "--handler", "go-child", `"leader second"`)
		alice("send", "key=follower", "approval", `"alice"`)
		alice("wait", "--timeout", "50s", "key=follower")
		if got := strings.Trim(alice("results", "key=follower"), "\"\n"); got != "first" {
			t.Errorf("result after the key has passed to another task: got %q, want first", got)
		}
	})
}

func testKeptFailures(t *testing.T, q busyQueue) {
	alice := q.alice(t)
	failure := taskID(alice, "failure")
	if got := strings.TrimSpace(alice("ps", "--state", "failed", "-o", "id")); got != failure {
		t.Errorf("failed tasks: got %q, want %s", got, failure)
	}
	alice("retry", failure)
	alice("wait", "--timeout", "50s", "key=dependent")
	if got := alice("logs", "key=dependent"); got != "dependent\n" {
		t.Errorf("output of the skipped dependent: got %q, want dependent", got)
	}
}

// awaitDroppedFailure waits until a master's metrics report the failure that the release has dropped.
func awaitDroppedFailure(t *testing.T, master *clustertest.Process) {
	dropped := regexp.MustCompile(`(?m)^mw_history_failures_dropped_timestamp_seconds [1-9]`)
	await(t, "the metric of the dropped failure", func() bool {
		response := must(http.Get("http://" + master.Addr + "/metrics"))(t)
		defer response.Body.Close()
		return dropped.Match(must(io.ReadAll(response.Body))(t))
	})
}

// receiptRequests were written for 1.5.0. Do not adapt them: the recordings hold their digests.
// The history has deleted their tasks, so only the receipts can answer a repeated request.
var receiptRequests = []apiRequest{
	{"/v1/tasks", `{"run": "true", "unique": "call", "label": {"trace/id": "first"}}`, []string{"Mw-Call: call", "Mw-Retry-For: 3600"}},
	{"/v1/tasks", `{"run": "true", "unique": "key"}`, []string{"Idempotency-Key: submit"}},
	{"/v1/schedules/orders/run", `{}`, []string{"Idempotency-Key: run"}},
}

func testReceipts(t *testing.T, r recorded, q busyQueue) {
	ids := r.lines(t, "busy-receipts.txt")
	for i, request := range receiptRequests {
		request.body = strings.Replace(request.body, "first", "another trace", 1)
		if status, id := q.post(t, request); id != ids[i] {
			t.Errorf("repeated request %v: got status %d and the task %q, want %s", request, status, id, ids[i])
		}
	}
	other := receiptRequests[1]
	other.body = `{"run": "false", "unique": "key"}`
	if status, _ := q.post(t, other); status != http.StatusConflict {
		t.Errorf("another request with a receipt's key: got status %d, want 409", status)
	}
}

// redateReceipts writes each receipt again with the same data, because a receipt expires by its modification time.
func redateReceipts(t *testing.T, c *clustertest.Cluster) {
	zk := must(client.Dial(t.Context(), client.Config{Servers: []string{c.Servers()}}))(t)
	defer zk.Close()
	children := func(path string) []string {
		names, _, err := zk.Children(t.Context(), path, false)
		check(t, err)
		return names
	}
	const root = "/groups/.receipts"
	for _, bucket := range children(root) {
		for _, name := range children(root + "/" + bucket) {
			path := root + "/" + bucket + "/" + name
			data, _, err := zk.Get(t.Context(), path, false)
			check(t, err)
			must(zk.Set(t.Context(), path, data, -1))(t)
		}
	}
}

// sourcedSchedules were written for 1.5.0. Do not adapt them: the recordings hold their schedules.
var sourcedSchedules = map[string]string{
	"orders": "version: 2\nschedule: {cron: 0 2 29 2 *, zone: UTC}\ntasks: {load: 'true'}\n",
	"report": "version: 2\nschedule: {cron: 0 6 29 2 *, zone: UTC}\nafter: schedule=orders\nwait-timeout: 100ms\ntasks: {render: 'true'}\n",
	"stock":  "version: 2\nschedule: {cron: 0 3 29 2 *, zone: UTC}\ntasks: {count: 'true'}\n",
	"clicks": "version: 2\nschedule: {cron: 0 4 29 2 *, zone: UTC}\ntasks: {sum: 'true'}\n",
}

// checkOutSchedules creates a Git checkout with some of the [sourcedSchedules], and returns their directory.
func checkOutSchedules(t *testing.T, repository string, names ...string) string {
	root := t.TempDir()
	check(t, exec.Command("git", "-C", root, "init").Run())
	check(t, exec.Command("git", "-C", root, "remote", "add", "origin", "https://example.com/"+repository).Run())
	dir := filepath.Join(root, "jobs")
	check(t, os.Mkdir(dir, 0o700))
	for _, name := range names {
		check(t, os.WriteFile(filepath.Join(dir, name+".yaml"), []byte(sourcedSchedules[name]), 0o600))
	}
	return dir
}

// testScheduleSources prunes the schedules of one repository. The schedule "clicks" is from another repository.
func testScheduleSources(t *testing.T, q busyQueue) {
	alice := q.alice(t)
	const want = "orders: unchanged\nreport: unchanged\nstock: removed\n"
	if got := alice("cron", "apply", "--prune", checkOutSchedules(t, "data/shop", "orders", "report")); got != want {
		t.Errorf("mw cron apply --prune: got %q, want %q", got, want)
	}
	if got := alice("cron", "-o", "id"); got != "clicks\norders\nreport\n" {
		t.Errorf("remaining schedules: got %q, want clicks, orders and report", got)
	}
	alice("cron", "backfill", "report", "--from", "2020-01-01", "--to", "2020-12-31")
	await(t, "the report's wait-timeout", func() bool { return alice("ps", "--name", "report", "--state", "expired", "-o", "id") != "" })
}

func testInterruptedArray(t *testing.T, q busyQueue) {
	alice := q.alice(t)
	alice("wait", "--timeout", "50s", "key=array")
	awaitStatus(t, alice, "array", `"interruptions":\[\{[^}]*"outcome":"interrupted"[^}]*"repeated_on":\["worker-`, "-o", "jsonl")
	element := taskID(alice, "array") + ".1"
	if got := alice("logs", element); got != "attempt 2\n" {
		t.Errorf("output of the repeated element: got %q, want attempt 2", got)
	}
	if files := alice("files", "-o", "jsonl", element); !strings.Contains(files, "kept.csv") || strings.Contains(files, "unused.log") {
		t.Errorf("files that --outputs selects: got %s, want only kept.csv", files)
	}
}

func recordBusyQueue(t *testing.T, r recorded, program string) {
	dir, addr := t.TempDir(), holdAddress(t)
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, Via: busyEnv(t, r, addr, "exit 1")})
	q := busyQueue{Cluster: c, addr: addr}
	master := q.startMaster(t, "master")
	worker := startWorker(t, c, "worker", 4)
	q.token = strings.TrimSpace(mw(t, c, "token", "create", "alice"))
	workerToken := mw(t, c, "token", "create", "--role", "worker", "workers")
	r.write(t, "busy-tokens.txt", q.token+"\n"+workerToken)
	alice := q.alice(t)

	alice("cron", "apply", checkOutSchedules(t, "data/shop", "orders", "report", "stock"))
	alice("cron", "apply", checkOutSchedules(t, "data/ads", "clicks"))
	for name := range sourcedSchedules {
		alice("cron", "pause", name) // so that no later leap day starts a run
	}

	var ids []string
	for _, request := range receiptRequests {
		_, id := q.post(t, request)
		alice("wait", id)
		ids = append(ids, id)
	}
	r.write(t, "busy-receipts.txt", strings.Join(ids, "\n")+"\n")

	stopProgram := startProgram(t, tokenEnv(addr, workerToken), program)
	alice("submit", "--key", "leader", "--handler", "go-child", `"leader first"`)
	ids = append(ids, taskID(alice, "leader"))
	alice("submit", "--detach", "--key", "follower", "--handler", "go-follow", `"leader"`)
	awaitStatus(t, alice, "follower", "suspended.*approval")
	stopProgram()
	alice("rm", "key=leader") // The key would outlast the history.

	stop(t, master)
	dropper := q.startMaster(t, "dropper")
	for _, id := range append(ids, submit(t, c, "dropped", "exit 1")) {
		await(t, "the deletion of "+id, func() bool { return q.isDeleted(t, id) })
	}
	stop(t, dropper)

	trimmer := q.startMaster(t, "trimmer")
	detach := func(key string, args ...string) string {
		return strings.TrimSpace(alice(append([]string{"submit", "--detach", "--key", key}, args...)...))
	}
	dependency := detach("dependency", "--hold", "true")
	detach("dependent", "--after", detach("failure", "--after", dependency, "step-log failure"), "echo dependent")
	alice("release", dependency)
	awaitStatus(t, alice, "dependent", `"state":"skipped"`, "-o", "jsonl")
	q.overflowHistory(t)
	stop(t, trimmer)
	master = q.startMaster(t, "master")

	array := detach("array", "--array", "1", "--outputs", "*.csv",
		"step-log attempt $MW_ATTEMPT || { echo started; sleep 300; }; echo 1 | tee kept.csv > unused.log")
	await(t, "the element's start", func() bool {
		output, _ := try(t, c, "logs", array+".1") // It may fail before the start.
		return output == "started\n"
	})
	stop(t, worker)
	awaitStatus(t, alice, "array", `"interruptions"`, "-o", "jsonl")

	stop(t, master)
	stop(t, c.Server())
	r.packServer(t, filepath.Join(dir, "server"), "busy")
}

func (q busyQueue) alice(t *testing.T) func(...string) string {
	return asUser(t, q.Cluster, q.addr, q.token)
}

func (q busyQueue) startMaster(t *testing.T, name string) *clustertest.Process {
	master := must(q.StartMaster(name))(t)
	awaitAPI(t, q.addr)
	return master
}

// overflowHistory submits and cancels large tasks until the trimmer has deleted the first of them.
func (q busyQueue) overflowHistory(t *testing.T) {
	var ids []string
	await(t, "a full history", func() bool {
		incompressible := make([]byte, 800) // A spec over 2 KiB would be stored apart from its history block.
		rand.Read(incompressible)
		id := submit(t, q.Cluster, "large", "--hold", fmt.Sprintf("echo %x", incompressible))
		// "mw cancel" waits for a minute if the master archives the request before the command has set its watch.
		mw(t, q.Cluster, "zk", "create", "-s", "/tasks/task-", fmt.Sprintf(`{"control":"cancel","task":%q}`, id))
		await(t, "the archival of "+id, func() bool { return !strings.Contains(mw(t, q.Cluster, "zk", "ls", "/tasks"), id) })
		ids = append(ids, id)
		return q.isDeleted(t, ids[0])
	})
}

func (q busyQueue) isDeleted(t *testing.T, id string) bool {
	_, err := try(t, q.Cluster, "status", id)
	return err != nil
}

// An apiRequest is a POST request that creates one task.
type apiRequest struct {
	path, body string
	headers    []string
}

// post sends a request as alice. It returns the response's status, and the task's ID if the response has one.
func (q busyQueue) post(t *testing.T, a apiRequest) (status int, id string) {
	request := must(http.NewRequestWithContext(t.Context(), "POST", "http://"+q.addr+a.path, strings.NewReader(a.body)))(t)
	request.Header.Set("Authorization", "Bearer "+q.token)
	for _, header := range a.headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}
	response := must(http.DefaultClient.Do(request))(t)
	defer response.Body.Close()
	var created struct{ ID string }
	check(t, json.NewDecoder(response.Body).Decode(&created))
	return response.StatusCode, created.ID
}
