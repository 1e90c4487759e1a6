package clustertest_test

import (
	"bytes"
	"context"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// steps is a task kind whose handler loops, appending its attempt number to a file in each step.
// The second attempt stops after 100 steps.
var steps = mw.Define[string, int]("steps")

func step(ctx context.Context, path string) (int, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	attempt := mw.FromContext(ctx).Attempt
	for n := 0; ctx.Err() == nil; n++ {
		if attempt > 1 && n == 100 {
			return attempt, nil
		}
		if _, err := f.Write([]byte{'0' + byte(attempt)}); err != nil {
			return 0, err
		}
		time.Sleep(100 * time.Microsecond)
	}
	return 0, context.Cause(ctx)
}

// init runs a worker for the "steps" task kind if this process was started by the test below.
func init() {
	servers := os.Getenv("MW_TEST_STEPS")
	if servers == "" {
		return
	}
	timeout, err := time.ParseDuration(os.Getenv("MW_TEST_SESSION"))
	if err != nil {
		log.Fatal(err)
	}
	client, err := mw.Open(mw.ClientConfig{Servers: servers, Access: "none", Coordinator: coordinator.Config{SessionTimeout: timeout}})
	if err != nil {
		log.Fatal(err)
	}
	mux := mw.NewMux()
	steps.Handle(mux, step)
	log.Fatal(mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 1}).Run(context.Background()))
}

// A worker process is suspended in the middle of a handler until its task is reassigned. After the
// process resumes, the handler may complete its current step but must not start another.
func TestPausedHandlerStopsAfterResume(t *testing.T) {
	t.Parallel()
	c := startCluster(t, clustertest.Config{SessionTimeout: longSession})
	must(c.StartMaster("m1"))(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cache := t.TempDir()
	worker := func(session time.Duration) *os.Process {
		cmd := exec.Command(os.Args[0])
		cmd.Env = append(os.Environ(), "MW_TEST_STEPS="+c.Servers(), "MW_TEST_SESSION="+session.String(), "XDG_CACHE_HOME="+cache)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
		return cmd.Process
	}
	client := must(mw.Open(mw.ClientConfig{Servers: c.Servers(), Access: "none"}))(t)
	defer client.Close()
	path := filepath.Join(t.TempDir(), "steps")
	made := func(attempt string) bool {
		data, _ := os.ReadFile(path)
		return bytes.Contains(data, []byte(attempt))
	}

	first := worker(2 * time.Second)
	submitted := must(steps.Submit(ctx, client, path))(t)
	await(t, ctx, "the first attempt to begin", func() bool { return made("1") })
	if err := first.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	worker(longSession) // if this worker lost its session too, there would be a third attempt
	await(t, ctx, "the second attempt to begin", func() bool { return made("2") })
	if err := first.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if attempt, err := submitted.Wait(ctx); attempt != 2 || err != nil {
		t.Errorf("done by attempt %d, %v; want the second", attempt, err)
	}
	data := must(os.ReadFile(path))(t)
	if late := bytes.Count(data[bytes.IndexByte(data, '2'):], []byte("1")); late > 1 {
		t.Errorf("the first attempt made %d steps after the second had begun", late)
	}
}
