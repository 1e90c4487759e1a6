package clustertest_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// "make test-python" and "make test-typescript" run the workers that need more than Go.
var ledgerWorkers = flag.String("ledger.workers", "command,go-direct,go-token",
	"the kinds of workers in TestLongMetricsEqualLedger; the others are python and typescript")

// A ledgerRow is a task, and what it adds to the metrics. Every element of an array adds the same.
type ledgerRow struct {
	handler  string
	retries  int
	timeout  time.Duration
	isCancel bool // the test cancels the task during its first attempt

	status  task.Status
	retried map[task.Outcome]int
}

var ledgerRows = []ledgerRow{
	{handler: "succeed", status: task.StatusDone},
	{handler: "fail", status: task.StatusFailed},
	{handler: "flaky", retries: 3, status: task.StatusDone, retried: map[task.Outcome]int{task.OutcomeFailed: 1}},
	{handler: "fail", retries: 2, status: task.StatusFailed, retried: map[task.Outcome]int{task.OutcomeFailed: 2}},
	{handler: "block", timeout: 100 * time.Millisecond, status: task.StatusTimedOut},
	{handler: "block", timeout: 100 * time.Millisecond, retries: 1, status: task.StatusTimedOut, retried: map[task.Outcome]int{task.OutcomeTimedOut: 1}},
	{handler: "block", retries: 1, isCancel: true, status: task.StatusCancelled},
}

// ledgerCommands are the handlers as shell commands. Go's are in ledgerMux, and the others are in testdata/ledger.
var ledgerCommands = map[string]string{
	"succeed": "true",
	"fail":    "false",
	"flaky":   `test "$MW_ATTEMPT" != 1`,
	"block":   `: > "$MARKER"; exec sleep 3600`,
}

type ledgerArgs struct {
	Marker string `json:"marker"` // the file that "block" creates when it starts
}

func ledgerMux() *mw.Mux {
	mux, broken := mw.NewMux(), errors.New("broken")
	handle := func(name string, f func(context.Context, ledgerArgs) error) {
		mw.Define[ledgerArgs, mw.None](name).Do(mux, f)
	}
	handle("succeed", func(context.Context, ledgerArgs) error { return nil })
	handle("fail", func(context.Context, ledgerArgs) error { return broken })
	handle("flaky", func(ctx context.Context, _ ledgerArgs) error {
		if mw.FromContext(ctx).Attempt == 1 {
			return broken
		}
		return nil
	})
	handle("block", func(ctx context.Context, args ledgerArgs) error {
		if err := os.WriteFile(args.Marker, nil, 0o600); err != nil {
			return err
		}
		<-ctx.Done()
		return context.Cause(ctx)
	})
	return mux
}

// Every kind of worker runs the same tasks, singly and as arrays. The metrics of all processes must add up to the
// test's ledger. Workers with a token report to the standby master.
func TestLongMetricsEqualLedger(t *testing.T) {
	for kind := range strings.SplitSeq(*ledgerWorkers, ",") {
		t.Run(kind, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			c := startLedgerCluster(ctx, t)
			c.startWorker(ctx, kind)
			want := make(ledger)
			for _, row := range ledgerRows {
				for queue, elements := range map[string]int{"single": 0, "array": 3} {
					c.run(ctx, kind, queue, row, elements)
					want.add(queue, row, elements)
				}
			}
			// A process counts an outcome when the server's reply arrives, which may be after the client's wait.
			got := c.scrape()
			for deadline := time.Now().Add(30 * time.Second); !maps.Equal(got, want) && time.Now().Before(deadline); {
				time.Sleep(50 * time.Millisecond)
				got = c.scrape()
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("sums of the metrics (-ledger +metrics):\n%s", diff)
			}
		})
	}
}

// A ledger holds the counts that are not zero, by series.
type ledger map[string]int

func (l ledger) add(queue string, row ledgerRow, elements int) {
	n := max(1, elements)
	if row.isCancel { // Only one element has started.
		n = 1
	}
	labels, attempts := fmt.Sprintf("queue=%q,name=%q", queue, row.handler), n
	for outcome, times := range row.retried {
		l[fmt.Sprintf("mw_task_retries_total{%s,outcome=%q}", labels, outcome)] += n * times
		attempts += n * times
	}
	l[fmt.Sprintf("mw_tasks_ended_total{%s,status=%q}", labels, row.status)] += n
	l["mw_task_wait_seconds_count{"+labels+"}"] += n
	l["mw_task_duration_seconds_count{"+labels+"}"] += attempts
}

// A ledgerCluster has an active master, a standby and one worker.
type ledgerCluster struct {
	*clustertest.Cluster
	t         *testing.T
	client    *submit.Client
	standby   string   // the URL of its API
	exporters []string // the addresses that serve /metrics

	workerMetrics string // the address for "mw worker"
}

func startLedgerCluster(ctx context.Context, t *testing.T) *ledgerCluster {
	hold := func() string {
		held := must(clustertest.HoldAddress())(t)
		t.Cleanup(held.Release)
		return held.String()
	}
	standby := hold()
	c := &ledgerCluster{t: t, standby: "http://" + standby, workerMetrics: hold()}
	apis := map[string]string{"m1": "none", "m2": standby}
	c.Cluster = startCluster(t, clustertest.Config{SessionTimeout: longSession, Via: func(name string) []string {
		return []string{"env", "MW_MASTER_API_LISTEN=" + apis[name], "MW_WORKER_METRICS=" + c.workerMetrics}
	}})
	c.client = openClient(t, c.Cluster)
	active := must(c.StartMaster("m1"))(t)
	await(t, ctx, "an active master", func() bool { return must(c.client.Leads(ctx))(t) })
	second := must(c.StartMaster("m2"))(t)
	await(t, ctx, "the standby's API", func() bool { return logged(second, "serving the HTTP API") })
	c.exporters = []string{active.Addr, second.Addr}
	return c
}

func (c *ledgerCluster) startWorker(ctx context.Context, kind string) {
	t := c.t
	path := func(name string) string { return must(filepath.Abs(name))(t) }
	switch kind {
	case "command":
		must(c.StartWorker("w1", 2))(t)
		c.exporters = append(c.exporters, c.workerMetrics)
	case "go-direct":
		listener := must(net.Listen("tcp", "127.0.0.1:0"))(t)
		c.startGoWorker(mw.ClientConfig{Coordinator: coordinatorConfig(c.Cluster)}, listener)
		c.exporters = append(c.exporters, listener.Addr().String())
	case "go-token":
		lease := coordinator.Config{SessionTimeout: longSession}
		c.startGoWorker(mw.ClientConfig{URL: c.standby, Token: c.workerToken(ctx), Coordinator: lease}, nil)
	case "python":
		c.startProgram(ctx, "PYTHONPATH="+path("../../../python/src")+":"+path("testdata/ledger"),
			"python3", "-B", "-m", "mwqueue", "worker", "handlers", "--concurrency=1")
	case "typescript":
		c.startProgram(ctx, "node", path("../../../typescript/bin/mwqueue.js"), "worker", path("../../../typescript/build/test/programs/ledger.js"))
	default:
		t.Fatalf("-ledger.workers: unknown kind %q", kind)
	}
}

func (c *ledgerCluster) workerToken(ctx context.Context) string {
	cmd := exec.CommandContext(ctx, c.Binary(), "token", "create", "--role", "worker", "workers")
	cmd.Env = c.Environ()
	return strings.TrimSpace(string(must(cmd.Output())(c.t)))
}

func (c *ledgerCluster) startGoWorker(cfg mw.ClientConfig, listener net.Listener) {
	t := c.t
	cfg.Log = slog.New(slog.DiscardHandler)
	client := must(mw.Open(cfg))(t)
	w := mw.NewWorker(mw.WorkerConfig{
		Client: client, Mux: ledgerMux(), Slots: 2, Grace: time.Millisecond,
		Worker: worker.Config{Name: "w1", Dir: t.TempDir(), Listener: listener},
	})
	var running sync.WaitGroup
	running.Go(func() {
		if err := w.Run(t.Context()); t.Context().Err() == nil {
			t.Errorf("the worker has stopped: %v", err)
		}
	})
	t.Cleanup(func() {
		running.Wait()
		client.Close()
	})
}

// startProgram starts a worker with a token. The arguments are those of env(1).
func (c *ledgerCluster) startProgram(ctx context.Context, args ...string) {
	t := c.t
	cmd := exec.CommandContext(t.Context(), "env", args...)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + cmd.Dir, "MW_URL=" + c.standby, "MW_TOKEN=" + c.workerToken(ctx)}
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 10*time.Second
	must(0, cmd.Start())(t)
	var running sync.WaitGroup
	running.Go(func() {
		if err := cmd.Wait(); t.Context().Err() == nil {
			t.Errorf("the worker has stopped: %v", err)
		}
	})
	t.Cleanup(func() {
		running.Wait()
		if t.Failed() {
			t.Logf("the worker logged:\n%s", &output)
		}
	})
}

// run submits a row as a single task or as an array, and waits for its end.
func (c *ledgerCluster) run(ctx context.Context, kind, queue string, row ledgerRow, elements int) {
	t := c.t
	marker := filepath.Join(t.TempDir(), "started")
	spec := task.Spec{Queue: queue, Retries: row.retries, Timeout: task.Duration(row.timeout)}
	if row.retries > 0 {
		spec.Backoff.First = task.Duration(time.Millisecond)
	}
	if kind == "command" {
		spec.Name, spec.Shell, spec.Env = row.handler, ledgerCommands[row.handler], map[string]string{"MARKER": marker}
	} else {
		spec.Handler, spec.Payload = row.handler, must(json.Marshal(ledgerArgs{marker}))(t)
	}
	if kind == "go-direct" { // Only masters list a task without a name under its handler.
		spec.Name = row.handler
	}
	var h *submit.Handle
	if elements == 0 {
		h = must(c.client.Submit(ctx, spec))(t)
	} else {
		spec.Array = &task.Array{Count: elements}
		if row.isCancel {
			spec.Array.Together = 1
		}
		h = must(c.client.SubmitArray(ctx, spec, submit.Elements{}))(t).Handle
	}
	if row.isCancel {
		await(t, ctx, "the start of the task", func() bool {
			_, err := os.Stat(marker)
			return err == nil
		})
		must(0, h.Cancel(ctx))(t)
	}
	must(h.Wait(ctx))(t)
}

var ledgerSeries = regexp.MustCompile(`^mw_task(s_ended_total|_retries_total|_warnings_total|_(wait|duration)_seconds_count)\{`)

// scrape sums the pages of all processes. It fails if a page repeats a metric or a series.
func (c *ledgerCluster) scrape() ledger {
	t, sums := c.t, make(ledger)
	for _, addr := range c.exporters {
		response := must(http.Get("http://" + addr + "/metrics"))(t)
		page := string(must(io.ReadAll(response.Body))(t))
		response.Body.Close()
		seen := make(map[string]bool)
		for line := range strings.Lines(page) {
			split := strings.LastIndexByte(line, ' ')
			series, value := line[:split], strings.TrimSpace(line[split:])
			if seen[series] {
				t.Fatalf("%s repeats %q", addr, series)
			}
			seen[series] = true
			if ledgerSeries.MatchString(series) && value != "0" {
				sums[series] += must(strconv.Atoi(value))(t)
			}
		}
	}
	return sums
}
