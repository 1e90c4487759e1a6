package server

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A remoteWorker is a worker on the API that a test drives step by step.
type remoteWorker struct {
	*fixture
	instance string
}

func (f *fixture) register(body string) remoteWorker {
	var out api.WorkerLease
	for deadline := time.Now().Add(time.Minute); out.Instance == ""; {
		r := f.send("worker", "POST /v1/remote-workers", body)
		if must(0, json.Unmarshal([]byte(r.text), &out)); r.StatusCode != 201 && (r.StatusCode != 503 || time.Now().After(deadline)) {
			f.t.Fatalf("register: %s", r.text)
		}
	}
	return remoteWorker{f, out.Instance}
}

func (w remoteWorker) route(name string) string {
	return "POST /v1/remote-workers/" + w.instance + "/" + name
}

// next waits for one job.
func (w remoteWorker) next() api.Job {
	w.t.Helper()
	var out api.Fetched
	r := w.send("worker", w.route("fetch"), `{"max":1,"wait":50}`)
	if json.Unmarshal([]byte(r.text), &out) != nil || len(out.Jobs) != 1 {
		w.t.Fatalf("fetch: %s", r.text)
	}
	return out.Jobs[0]
}

func reportOf(j api.Job, fields string) string {
	return `{"reports":[{"id":"` + j.ID + `",` + fields + `}]}`
}

func (w remoteWorker) report(j api.Job, fields string) {
	w.t.Helper()
	w.expect(200, `"stale":[]`, "worker", w.route("reports"), reportOf(j, fields))
}

// ended waits for a job's task, and checks parts of its description.
func (w remoteWorker) ended(j api.Job, state string, parts ...string) {
	w.t.Helper()
	r := w.expect(200, `"state":"`+state+`"`, "alice", "GET /v1/tasks/"+j.Task.Short()+"?wait=1m", "")
	for _, part := range parts {
		if !strings.Contains(r.text, part) {
			w.t.Errorf("the task lacks %s: %.2000s", part, r.text)
		}
	}
}

func TestRemoteWorker(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	w := f.register(`{"name":"r","handlers":["remote"],"ttl":"1h"}`)
	f.expect(403, "another token", "admin", w.route("fetch"), `{}`)
	f.expect(400, "not a job ID", "worker", w.route("fetch"), `{"held":["task-0000000001/status:1:1"]}`)
	f.expect(400, "handlers", "worker", "POST /v1/remote-workers", `{"name":"r"}`)
	f.expect(204, "", "alice", "PUT /v1/secrets/KEY", `{"value":"hunter22"}`)

	for _, c := range []struct {
		task    string
		reports []string
		state   string
		part    string
	}{
		{``, []string{`"outcome":"returned"`, `"outcome":"interrupted"`, `"outcome":"snoozed"`, `"outcome":"done","result":"seven"`}, "done", "seven"},
		{`,"retries":1`, []string{`"outcome":"failed","retry_after":0.001`, `"outcome":"failed","error":"second"`}, "failed", "second"},
		{`,"retries":1`, []string{`"outcome":"failed","permanent":true`}, "failed", ""},
		{`,"timeout":"1m"`, []string{`"outcome":"timed_out"`}, "timed_out", ""},
		{`,"at-most-once":true`, []string{`"outcome":"interrupted"`}, "lost", ""},
		{`,"retries":1,"secret":{"KEY":"KEY"}`, []string{`"outcome":"done","result":"is hunter22"`}, "failed", "the secret $KEY"},
		{``, []string{`"outcome":"done","result":"` + strings.Repeat("x", 70_000) + `"`}, "done", `"result_bytes":70000`},
		{``, []string{`"outcome":"done","stdout":"` + strings.Repeat("x", 70_000) + `"`}, "done", `"stdout_bytes":70000`},
	} {
		f.submit("alice", `{"handler":"remote"`+c.task+`}`)
		var j api.Job
		for _, fields := range c.reports {
			earlier := j
			if j = w.next(); earlier.ID != "" { // A repeated report must not affect the next attempt.
				f.expect(200, earlier.ID, "worker", w.route("reports"), reportOf(earlier, `"outcome":"done"`))
			}
			if again := w.next(); again.ID != j.ID {
				t.Errorf("after a lost response, got the job %s, want %s", again.ID, j.ID)
			}
			w.report(j, fields)
		}
		w.ended(j, c.state, c.part)
	}

	f.submit("alice", `{"handler":"remote"}`)
	j := w.next()
	f.send("alice", "POST /v1/tasks/"+j.Task.Short()+"/cancel-requests", "")
	f.expect(200, `"reason":"cancelled"`, "worker", w.route("fetch"), `{"wait":50,"held":["`+j.ID+`"]}`)
	w.report(j, `"outcome":"cancelled"`)
	w.ended(j, "cancelled")

	f.expect(204, "", "worker", "DELETE /v1/remote-workers/"+w.instance, "")
	f.expect(410, "lease_expired", "worker", w.route("heartbeat"), `{}`)
}

// A worker stops its heartbeats. Its task moves to another worker, and its late report is rejected.
func TestLongRemoteWorkerStopsHeartbeats(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.submit("alice", `{"handler":"remote"}`)
	silent := f.register(`{"name":"silent","handlers":["remote"],"ttl":4}`)
	first := silent.next()
	other := f.register(`{"name":"other","handlers":["remote"],"ttl":"1h"}`)
	second := other.next()
	if second.Task != first.Task || second.Attempt != 2 || second.Fence <= first.Fence || second.IdempotencyKey != first.IdempotencyKey {
		t.Errorf("the job %+v does not follow %+v", second, first)
	}
	f.expect(410, "lease_expired", "worker", silent.route("reports"), reportOf(first, `"outcome":"failed"`))
	other.report(second, `"outcome":"done","result":"second"`)
	other.ended(second, "done", "second")
}

// The API server stops and the master's term ends while a job runs. The job does not restart.
func TestRemoteJobSurvivesFailover(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	survivor := f.url
	_, url, stop := f.serve(Config{})
	f.url = url
	w := f.register(`{"name":"r","handlers":["remote"],"slots":2,"ttl":"1h"}`)
	f.submit("alice", `{"handler":"remote"}`)
	j := w.next()
	stop()
	f.url = survivor
	must(must(f.server.sessions.Session(t.Context())).Set(t.Context(), task.AssignPath, nil, coordinator.AnyVersion))
	f.run("alice", `{"handler":"echo"}`) // A new term has begun.
	f.expect(200, `"draining":false`, "worker", w.route("heartbeat"), `{"progress":[{"id":"`+j.ID+`","part":0.5}]}`)
	f.expect(200, `{"jobs":[],"stop":[]`, "worker", w.route("fetch"), `{"max":1,"held":["`+j.ID+`"]}`)
	w.report(j, `"outcome":"done"`)
	w.ended(j, "done")
}

// The host of the active master and its API goes silent. A worker that registered there continues on the standby's API,
// with the same lease and the same job.
func TestLongRemoteWorkerSurvivesSilentMaster(t *testing.T) {
	t.Parallel()
	addr := zktest.NewServer(t).Addr()
	link := zktest.NewProxy(t, addr)
	f := &fixture{t: t, http: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, tokens: make(map[string]string)}
	startHost := func(server string) {
		f.queue = testQueue{addr: server}
		background(t, must(master.New(master.Config{Coordinator: f.queue.Coordinator()})).Run)
		f.server, f.url, _ = f.serve(Config{})
	}
	startHost(link.Addr())
	for name, role := range map[string]auth.Role{"alice": auth.User, "worker": auth.Worker} {
		f.tokens[name] = must(f.server.tokens.CreateToken(t.Context(), auth.Token{Name: name, Role: role}))
	}
	w := f.register(`{"name":"r","handlers":["remote"],"slots":2,"ttl":"1h"}`)
	f.submit("alice", `{"handler":"remote"}`)
	first := w.next()
	startHost(addr)

	link.SetMode(zktest.Silence)
	defer link.Cut()
	defer link.SetMode(zktest.Pass)
	second := f.submit("alice", `{"handler":"remote"}`) // Only the standby can assign it.
	fetched := f.expect(200, `"stop":[]`, "worker", w.route("fetch"), `{"max":1,"wait":50,"held":["`+first.ID+`"]}`)
	if !strings.Contains(fetched.text, string(second)) {
		t.Fatalf("the worker has not received %s: %s", second, fetched.text)
	}
	f.expect(200, `"draining":false`, "worker", w.route("heartbeat"), `{}`)
	w.report(first, `"outcome":"done"`)
	w.ended(first, "done", `"attempts":1`)
}

func TestInteropRemoteWorkerExample(t *testing.T) {
	if !interop {
		t.Skip("needs Python; set MW_INTEROP=1")
	}
	f := newFixture(t)
	f.run("alice", `{"handler":"echo"}`) // The master is ready.
	python := exec.CommandContext(t.Context(), "python3", "../../../examples/python/remote_worker.py")
	python.Env, python.Stderr = append(os.Environ(), "MW_URL="+f.url, "MW_TOKEN="+f.tokens["worker"]), os.Stderr
	must(0, python.Start())
	t.Cleanup(func() { _ = python.Wait() })
	id := f.submit("alice", `{"handler":"square","run":"111"}`)
	remoteWorker{fixture: f}.ended(api.Job{Task: id}, "done", "12321")
}

// interop is read before TestMain resets the environment.
var interop = os.Getenv("MW_INTEROP") != ""
