// Package program_test uses each of mw's public packages as a user's program would. It was
// written for release 0.1.0. Do not adapt it to later changes: a failure here means that such a change
// breaks existing programs.
package program_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/rs/zerolog"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "guard" { // the tests' workers start this binary as their task supervisor
		os.Exit(worker.RunGuard(os.Stdin, os.Stdout))
	}
	os.Exit(m.Run())
}

// queue runs a server, a master and a worker in this process.
type queue struct {
	service coordinator.Config
	master  *master.Master
	worker  *worker.Worker
	client  *submit.Client
}

func startQueue(t *testing.T) *queue {
	server, err := zkserver.Open(zkserver.Config{Dir: t.TempDir(), Listen: "127.0.0.1:0", Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	background(t, server.Run)
	q := &queue{service: coordinator.Config{Servers: []string{server.Addr().String()}, SessionTimeout: 10 * time.Second}}
	q.master, err = master.New(master.Config{Coordinator: q.service, Listen: "127.0.0.1:0", Retention: time.Hour, RetainTasks: 1000, MaxLost: 3})
	if err != nil {
		t.Fatal(err)
	}
	background(t, q.master.Run)
	q.worker, err = worker.New(worker.Config{
		Coordinator: q.service, Name: "w1", Slots: 4, Labels: map[string]string{"disk": "ssd"}, Dir: t.TempDir(),
		Guard: []string{os.Args[0], "guard"}, StopGrace: time.Second, Version: "1",
		Handlers: map[string]worker.Handler{"shout": func(_ context.Context, task worker.Task) ([]byte, error) {
			if task.Attempt != 1 || task.Fence <= 0 || task.Name != "loud" {
				return nil, errors.New("unexpected task")
			}
			return bytes.ToUpper(task.Payload), nil
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	background(t, func(ctx context.Context) error { return q.worker.Run(ctx, nil) })
	q.client, err = submit.Open(submit.Config{Coordinator: q.service})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { q.client.Close() })
	return q
}

// background calls the run function in a goroutine, and stops it when the test ends.
func background(t *testing.T, run func(context.Context) error) {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = run(ctx)
	}()
	t.Cleanup(func() {
		stop()
		<-done
	})
}

func TestSubmit(t *testing.T) {
	q, ctx := startQueue(t), t.Context()
	h, err := q.client.Submit(ctx, coordinator.Spec{
		Shell: "echo $A; pwd; echo $MW_TASK_ID $MW_ATTEMPT $MW_NAME $MW_QUEUE ${MW_FENCE:+fenced} ${MW_WORKER%-*} $MW_DEADLINE; exit 3",
		Env:   map[string]string{"A": "b"}, Dir: "/", Key: "once", Name: "first",
	})
	if err != nil {
		t.Fatal(err)
	}
	r, err := h.Wait(ctx)
	if err != nil || r.Status != coordinator.StatusFailed || r.ExitCode() != 3 || r.Attempts != 1 || r.Last.Outcome != coordinator.OutcomeFailed {
		t.Errorf("result = %+v, %v", r, err)
	}
	var out strings.Builder
	if err := h.Output(ctx, r, submit.Stdout, &out); err != nil || out.String() != "b\n/\n"+string(h.ID())+" 1 first default fenced w1\n" {
		t.Errorf("output = %q, %v", &out, err)
	}
	if err := h.Cancel(ctx); !errors.Is(err, submit.ErrFinal) {
		t.Errorf("cancel of a finished task: %v", err)
	}
	_, err = q.client.Submit(ctx, coordinator.Spec{Shell: "another", Key: "once"})
	var used *submit.KeyUsedError
	if !errors.As(err, &used) || used.Task != h.ID() || !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("submit of a different task with the same key: %v", err)
	}
	if _, err := q.client.Handle("task-0000000999").Wait(ctx); !errors.Is(err, submit.ErrNoTask) {
		t.Errorf("wait for a missing task: %v", err)
	}
}

func TestSubmitManyToAHandler(t *testing.T) {
	q, ctx := startQueue(t), t.Context()
	specs := make([]coordinator.Spec, 50)
	for i := range specs {
		specs[i] = coordinator.Spec{Handler: "shout", Payload: json.RawMessage(`"hello"`), Name: "loud"}
	}
	handles, err := q.client.SubmitMany(ctx, specs)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range handles {
		if r, err := h.Wait(ctx); err != nil || r.Status != coordinator.StatusDone || string(r.Last.Stdout) != `"HELLO"` {
			t.Fatalf("%s = %+v, %v", h.ID(), r, err)
		}
	}
	l, err := q.client.Tasks(ctx, submit.Query{Limit: 10, States: []string{string(coordinator.StatusDone)}, Name: "loud"})
	if err != nil || len(l.Tasks) != 10 || l.Total != 50 || l.Tasks[0].State != "done" {
		t.Errorf("tasks = %+v, %v", l, err)
	}
	workers, err := q.client.Workers(ctx)
	if err != nil || len(workers) != 1 || workers[0].Name != "w1" || workers[0].Slots != 4 || workers[0].Labels["disk"] != "ssd" {
		t.Errorf("workers = %+v, %v", workers, err)
	}
}

// The output of a running task can be followed through the client and over HTTP, until the task
// is cancelled.
func TestFollowAndCancel(t *testing.T) {
	q, ctx := startQueue(t), t.Context()
	h, err := q.client.Submit(ctx, coordinator.Spec{Argv: []string{"sh", "-c", "echo begun; exec sleep 60"}, Timeout: coordinator.Duration(time.Minute)})
	if err != nil {
		t.Fatal(err)
	}
	begun, followed := io.Pipe()
	result := make(chan submit.Result, 1)
	go func() {
		r, _ := h.Follow(ctx, submit.Follower{Stdout: followed, Stderr: io.Discard})
		result <- r
	}()
	line := make([]byte, len("begun\n"))
	if _, err := io.ReadFull(begun, line); err != nil || string(line) != "begun\n" {
		t.Fatalf("followed: %q, %v", line, err)
	}
	over := get(t, "http://"+q.worker.Addr().String()+"/output/"+string(h.ID())+"/1/stdout?follow=1")
	if _, err := io.ReadFull(over, line); err != nil || string(line) != "begun\n" {
		t.Errorf("over HTTP: %q, %v", line, err)
	}
	cur, err := h.Current(ctx)
	if running, _ := h.Running(ctx); err != nil || cur.Number != 1 || !strings.HasPrefix(cur.Worker, "w1-") || !running {
		t.Errorf("current = %+v, %v", cur, err)
	}
	if err := h.Cancel(ctx); err != nil {
		t.Fatal(err)
	}
	if r := <-result; r.Status != coordinator.StatusCancelled {
		t.Errorf("result = %+v", r)
	}
	if rest, err := io.ReadAll(over); err != nil || len(rest) != 0 {
		t.Errorf("output after the cancellation: %q, %v", rest, err)
	}
}

// Dashboards and health checks can query the master over HTTP.
func TestBoardOverHTTP(t *testing.T) {
	q, ctx := startQueue(t), t.Context()
	h, err := q.client.Submit(ctx, coordinator.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := h.Wait(ctx); err != nil {
		t.Fatal(err)
	}
	at := "http://" + q.master.Addr().String()
	if text, err := io.ReadAll(get(t, at+"/healthz")); err != nil || string(text) != "leading\n" {
		t.Errorf("health = %q, %v", text, err)
	}
	io.Copy(io.Discard, get(t, "http://"+q.worker.Addr().String()+"/healthz"))

	var board map[string]any
	if err := json.NewDecoder(get(t, at+"/api/board")).Decode(&board); err != nil {
		t.Fatal(err)
	}
	has(t, "board", board, "role", "addr", "term", "tasks", "workers", "moves")
	has(t, "tasks", board["tasks"], "waiting", "unexamined", "assigned", "moving", "directives", "parked", "final", "foreign")
	has(t, "worker", board["workers"].([]any)[0], "worker", "name", "addr", "alive", "ready", "slots", "load", "ahead", "rate")
	has(t, "move", board["moves"].([]any)[0], "at", "kind", "task", "to", "attempt")
	if board["role"] != "leading" || board["term"] != 1.0 {
		t.Errorf("board = %v", board)
	}
}

func has(t *testing.T, what string, object any, fields ...string) {
	t.Helper()
	for _, name := range fields {
		if _, ok := object.(map[string]any)[name]; !ok {
			t.Errorf("%s has no %s: %v", what, name, object)
		}
	}
}

func get(t *testing.T, url string) io.Reader {
	t.Helper()
	r, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Body.Close() })
	if r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", url, r.Status)
	}
	return r.Body
}
