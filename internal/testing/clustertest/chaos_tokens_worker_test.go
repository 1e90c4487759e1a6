package clustertest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/worker"
)

// tokenWorkerCommand is the first argument that turns the test binary into a worker of TestLongTokenTasksSurviveKills.
const tokenWorkerCommand = "token-worker"

const tokenLease = 4 * time.Second

var chaosSquare = mw.Define[squareArgs, squareResult]("square")

type squareArgs struct {
	N     int
	Takes time.Duration
	Gate  gate // optional
}

type squareResult struct {
	Square int
	Fence  int64
}

// A gate is a directory that keeps a task running until the test opens it, so that a kill cannot miss the task.
type gate string

// await publishes the worker's process ID, and blocks until the gate is open.
func (g gate) await(ctx context.Context) error {
	if err := os.WriteFile(filepath.Join(string(g), "pid"), fmt.Append(nil, os.Getpid()), 0o600); err != nil {
		return err
	}
	for {
		if _, err := os.Stat(filepath.Join(string(g), "open")); err == nil {
			return nil
		}
		if err := async.Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
}

// pid returns the process ID of the last worker that has reached the gate, or 0.
func (g gate) pid() int {
	text, _ := os.ReadFile(filepath.Join(string(g), "pid"))
	pid, _ := strconv.Atoi(string(text))
	return pid
}

func (g gate) open() error { return os.WriteFile(filepath.Join(string(g), "open"), nil, 0o600) }

// An attemptEvent is a line of an attemptTrace.
type attemptEvent struct {
	Kind  string // "start", "end", "kill worker" or "kill master"
	PID   int
	N     int
	ID    string
	Fence int64
}

// An attemptTrace is a file to which the test and all workers append. Its lines are in the order of time.
type attemptTrace struct{ *os.File }

func openAttemptTrace(dir string) (attemptTrace, error) {
	f, err := os.OpenFile(filepath.Join(dir, "trace"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	return attemptTrace{f}, err
}

// record appends an event. A kill can cut a write at a page boundary, so the size of a line divides the page size.
func (a attemptTrace) record(e attemptEvent) {
	line, err := json.Marshal(e)
	if err == nil {
		_, err = fmt.Fprintf(a, "%-127s\n", line)
	}
	if err != nil {
		panic(err)
	}
}

// runTokenWorker runs a worker with MW_URL and MW_TOKEN until the process is killed.
func runTokenWorker(dir, name string) error {
	trace, err := openAttemptTrace(dir)
	if err != nil {
		return err
	}
	client, err := mw.Open(mw.ClientConfig{URL: os.Getenv("MW_URL"), Coordinator: coordinator.Config{SessionTimeout: tokenLease}})
	if err != nil {
		return err
	}
	mux := mw.NewMux()
	chaosSquare.Handle(mux, func(ctx context.Context, args squareArgs) (squareResult, error) {
		info := mw.FromContext(ctx)
		trace.record(attemptEvent{"start", os.Getpid(), args.N, info.ID, info.Fence})
		defer trace.record(attemptEvent{"end", os.Getpid(), args.N, info.ID, info.Fence})
		result := squareResult{args.N * args.N, info.Fence}
		switch {
		case args.Gate != "":
			return result, args.Gate.await(ctx)
		case args.Takes > 0:
			return result, async.Sleep(ctx, args.Takes)
		}
		return result, nil
	})
	cfg := mw.WorkerConfig{Client: client, Mux: mux, Slots: 4, Worker: worker.Config{Name: name, Dir: filepath.Join(dir, name)}}
	return mw.NewWorker(cfg).Run(context.Background())
}
