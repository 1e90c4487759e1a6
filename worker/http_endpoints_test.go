package worker_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

func get(t testing.TB, url, host string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(testContext(t), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host = host
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if got := resp.Header.Get("X-Content-Type-Options"); resp.StatusCode == 200 && got != "nosniff" {
		t.Errorf("X-Content-Type-Options = %q", got)
	}
	return resp.StatusCode, string(body)
}

func TestOutputOverHTTP(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	r := startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	dir := t.TempDir()
	id := p.submit("echo one; touch " + dir + "/up; while [ ! -e " + dir + "/go ]; do sleep 0.05; done; echo two")
	p.assign(inst, id, "")
	awaitFile(t, dir+"/up")
	url := fmt.Sprintf("http://%s/output/%s/1/", r.Addr(), id)

	followed := make(chan string, 1)
	go func() {
		_, body := get(t, url+"stdout?follow=1", "")
		followed <- body
	}()
	if code, body := get(t, url+"stderr", ""); code != 200 || body != "" {
		t.Errorf("a stream without output of a running attempt: %d %q", code, body)
	}
	if err := os.WriteFile(dir+"/go", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := <-followed; got != "one\ntwo\n" {
		t.Errorf("followed = %q", got)
	}
	p.attempt(id, 1)

	tests := []struct {
		name, url, host string
		code            int
		body            string
	}{
		{"all", url + "stdout", "", 200, "one\ntwo\n"},
		{"finished without output", url + "stderr", "", 404, "no such output here\n"},
		{"another attempt", strings.Replace(url, "/1/", "/2/", 1) + "stdout", "", 404, "no such output here\n"},
		{"bad stream", url + "lock", "", 400, "want /output/<task>/<attempt>/<stdout|stderr>\n"},
		{"path traversal", fmt.Sprintf("http://%s/output/..%%2f..%%2flock/1/stdout", r.Addr()), "", 400, "want /output/<task>/<attempt>/<stdout|stderr>\n"},
		{"health", fmt.Sprintf("http://%s/healthz", r.Addr()), "localhost:1", 200, `{"name":"w1","running":0,"slots":1,"version":""}` + "\n"},
		{"foreign host name", url + "stdout", "evil.example", 421,
			`unknown host name "evil.example": use this server's IP address, localhost or ` + r.Addr().String() + "\n"},
		{"a name that ends in a dot", url + "stdout", "localhost.", 200, "one\ntwo\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if code, body := get(t, tt.url, tt.host); code != tt.code || body != tt.body {
				t.Errorf("got %d %q, want %d %q", code, body, tt.code, tt.body)
			}
		})
	}
}

func TestMetricsCountAttempts(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	r := startWorker(t, worker.Config{Coordinator: cfg, Slots: 3})
	inst := p.instance("w1")
	for _, spec := range []string{`{"shell":"exit 3","name":"report","queue":"night"}`, `{"shell":"exit 3","name":"report","queue":"night","retries":1}`, "true"} {
		id := p.submit(spec)
		p.assign(inst, id, `{"attempt":1,"waited":20}`)
		p.attempt(id, 1)
	}
	var text string
	for _, line := range []string{
		`mw_worker_slots{state="free"} 3`,
		"# TYPE go_goroutines gauge",
		`mw_tasks_ended_total{queue="night",name="report",status="failed"} 1`,
		`mw_task_retries_total{queue="night",name="report",outcome="failed"} 1`,
		`mw_tasks_ended_total{queue="default",name="",status="done"} 1`,
		`mw_task_warnings_total{queue="night",name="report"} 0`,
		`mw_task_duration_seconds_count{queue="night",name="report"} 2`,
		`mw_task_wait_seconds_bucket{queue="night",name="report",le="10"} 0`,
		`mw_task_wait_seconds_bucket{queue="night",name="report",le="60"} 2`,
	} {
		// The worker counts an attempt when the server's reply arrives.
		for deadline := time.Now().Add(time.Minute); !strings.Contains(text, "\n"+line+"\n"); {
			if time.Now().After(deadline) {
				t.Fatalf("missing: %s, got:\n%s", line, text)
			}
			_, text = get(t, "http://"+r.Addr().String()+"/metrics", "")
		}
	}
}

// A waiting client fetches the output after the task has finished. A draining worker exits only
// after that fetch.
func TestDrainingWorkerServesAwaitedOutput(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	r := startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	id := p.submit("head -c 100000 /dev/zero")
	p.assign(inst, id, "")
	p.attempt(id, 1)
	r.drain()

	if got := p.read(inst, id); got != strings.Repeat("\x00", 100000) {
		t.Errorf("got %d bytes", len(got))
	}
	if err := r.wait(t); err != nil {
		t.Error(err)
	}
}

// read fetches the stdout of a task's first attempt over a direct connection, as clients do.
func (p driver) read(instance string, id task.ID) string {
	p.t.Helper()
	data, _, err := p.s.Get(p.t.Context(), task.WorkerPath(instance))
	if err != nil {
		p.t.Fatal(err)
	}
	at := task.ParseRegistration(data).Direct
	client := http.Client{Transport: direct.Transport(at, at.Addr)}
	resp, err := client.Get(fmt.Sprintf("http://%s/output/%s/1/stdout", at.Addr, id))
	if err != nil {
		p.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	return string(b)
}

// Output in a shared directory remains available after its worker is gone.
func TestEveryWorkerServesASharedDirectory(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	shared := t.TempDir()
	r := startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Keep: shared})
	inst := p.instance("w1")
	id := p.submit("echo precious")
	p.assign(inst, id, "")
	a, _ := p.attempt(id, 1)
	r.stop()
	_ = r.wait(t)
	startWorker(t, worker.Config{Coordinator: cfg, Name: "w2", Slots: 1, Keep: shared})
	if got := p.read(p.instance("w2"), id); got != "precious\n" {
		t.Errorf("w2 has %q of %s", got, a.Worker)
	}
}

// The registration advertises that progress is available, and the worker serves it while the task
// runs.
func TestProgressOfRunningTaskIsServed(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	reported, over := make(chan struct{}), make(chan struct{})
	r := startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Handlers: map[string]worker.Handler{
		"pages": func(ctx context.Context, _ worker.Task) ([]byte, error) {
			worker.Report(ctx, 0.2, "page 1")
			worker.Report(ctx, 0.4, "page 2")
			close(reported)
			<-over
			return nil, nil
		},
	}})
	inst := p.instance("w1")
	id := p.submit(`{"handler":"pages"}`)
	p.assign(inst, id, "")
	for c := range p.s.FollowData(testContext(t), task.WorkerPath(inst)) {
		if task.ParseRegistration(c.Bytes).Reports {
			break
		}
	}
	select {
	case <-reported: // The first report already changes the registration.
	case <-testContext(t).Done():
		t.Fatal("the handler does not report its progress")
	}
	url := fmt.Sprintf("http://%s/progress", r.Addr())
	want := `"part":0.4,"text":"page 2","at":"`
	if code, body := get(t, url, ""); code != 200 || !strings.HasPrefix(body, `[{"task":"task-0000000000","attempt":1,"started":"`) || !strings.Contains(body, want) {
		t.Errorf("%d %s, want %s", code, body, want)
	}
	metrics, inAll := fmt.Sprintf("http://%s/metrics", r.Addr()), `mw_task_progress_ratio{queue="default",name=""} 0.4`
	if _, body := get(t, metrics, ""); !strings.Contains(body, inAll) {
		t.Errorf("missing: %s, got:\n%s", inAll, body)
	}
	close(over)
	p.attempt(id, 1)
	if _, body := get(t, url, ""); body != "[]\n" {
		t.Errorf("progress after the task finished = %s, want none", body)
	}
	if _, body := get(t, metrics, ""); strings.Contains(body, "mw_task_progress_ratio{") {
		t.Errorf("metrics contain progress after the task finished: %s", body)
	}
	worker.Report(t.Context(), 1, "ignored")
}
