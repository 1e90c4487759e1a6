package submit_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// archiveTasks moves tasks to the history, as a master would.
func archiveTasks(t *testing.T, s *coordinator.Session, tasks ...task.Finished) {
	t.Helper()
	for _, f := range tasks {
		seq, _ := f.ID.Seq()
		n := task.HistoryOf(seq)
		data, _, err := s.Get(t.Context(), task.HistoryBlockPath(n))
		ops := []coordinator.Op{coordinator.DeleteOp(task.Path(f.ID), coordinator.AnyVersion)}
		if errors.Is(err, coordinator.ErrNoNode) {
			ops = append(ops, coordinator.CreateOp(task.HistoryBlockPath(n), nil, coordinator.Persistent))
		}
		block := task.ParseHistory(n, data)
		block.Add(f)
		ops = append(ops, coordinator.SetOp(task.HistoryBlockPath(n), block.Encode(), coordinator.AnyVersion))
		if _, err := s.Multi(t.Context(), ops...); err != nil {
			t.Fatal(err)
		}
	}
}

// The history has three blocks, interleaved with tasks that are still in /tasks.
func TestListingsIncludeHistory(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	if _, err := s.Create(t.Context(), task.HistoryPath, task.HistoryTotal{Tasks: 6}.Encode(), coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	const n = 600
	if _, err := c.SubmitMany(t.Context(), numbered(n)); err != nil {
		t.Fatal(err)
	}
	failed := task.Attempt{Worker: "w1-0badcafe", Outcome: task.OutcomeFailed, Exit: 7, Stdout: task.Tail("oh\n"), StdoutBytes: 3}
	var past []task.Seq
	for _, seq := range []task.Seq{0, 3, 255, 256, 511, 599} {
		spec := task.Spec{Shell: fmt.Sprintf("exit %d", seq), Name: "past"}
		if seq == 3 {
			spec.Shell = strings.Repeat("x", 3000)
		}
		if seq == 599 {
			spec.RetryOf = "task-0000000000"
		}
		archiveTasks(t, s, task.Finished{ID: seq.TaskID(), Spec: task.Inline(spec.Encode()), Status: task.StatusFailed, Ended: time.Now(), Attempts: 2, Last: failed})
		past = append([]task.Seq{seq}, past...)
	}

	seqs := func(tasks []submit.Task) (found []task.Seq) {
		for _, one := range tasks {
			seq, _ := one.ID.Seq()
			found = append(found, seq)
		}
		return found
	}
	var all []submit.Task
	for one, err := range c.All(t.Context(), submit.Query{}) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, one)
	}
	want := make([]task.Seq, n)
	for i := range want {
		want[i] = task.Seq(n - 1 - i)
	}
	if got := seqs(all); !slices.Equal(got, want) {
		t.Errorf("all tasks are %v", got)
	}
	if last := all[n-1]; last.RetriedAs != "task-0000000599" || last.State != "failed" || last.Last.Exit != 7 {
		t.Errorf("the oldest is %+v", last)
	}
	for _, test := range []struct {
		query submit.Query
		want  []task.Seq
		more  bool
	}{
		{submit.Query{Limit: 3}, []task.Seq{599, 598, 597}, true},
		{submit.Query{Name: "past"}, past, false},
		{submit.Query{States: []string{"failed"}, Limit: 3}, past[:3], true},
		{submit.Query{States: []string{"retried"}}, []task.Seq{0}, false},
		{submit.Query{States: []string{"assigned"}}, nil, false},
	} {
		l, err := c.Tasks(t.Context(), test.query)
		if got := seqs(l.Tasks); err != nil || !slices.Equal(got, test.want) || l.More != test.more || l.Total != n {
			t.Errorf("%+v: %v of %d, more %v (%v), want %v", test.query, got, l.Total, l.More, err, test.want)
		}
	}
	if as, err := c.Repairer().Successor(t.Context(), "task-0000000000"); as != "task-0000000599" || err != nil {
		t.Errorf("retried as %q, %v", as, err)
	}
	again, err := open(t, addr).Submit(t.Context(), task.Spec{Shell: "true", RetryOf: "task-0000000000"})
	if err != nil {
		t.Fatal(err)
	}
	if as, err := c.Repairer().Successor(t.Context(), "task-0000000000"); as != again.ID() || err != nil {
		t.Errorf("retried by another client as %q, %v, want %s", as, err, again.ID())
	}
}

func TestSearchCoversWholeHistory(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	const blocks = 22
	ops := []coordinator.Op{coordinator.CreateOp(task.HistoryPath, task.HistoryTotal{Tasks: blocks * task.HistoryBlock}.Encode(), coordinator.Persistent)}
	for n := range task.Seq(blocks) {
		block := task.ParseHistory(n, nil)
		for i := range task.Seq(task.HistoryBlock) {
			f := task.Finished{ID: (n*task.HistoryBlock + i).TaskID(), Spec: "true", Status: task.StatusDone}
			if n+i == 0 {
				f.Spec, f.Status = `{"name":"nightly","queue":"reports","shell":"false"}`, task.StatusFailed
			}
			block.Add(f)
		}
		ops = append(ops, coordinator.CreateOp(task.HistoryBlockPath(n), block.Encode(), coordinator.Persistent))
	}
	if _, err := s.Multi(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		query submit.Query
		found int
	}{
		{query: submit.Query{Name: "nightly"}, found: 1},
		{query: submit.Query{States: []string{"failed"}}, found: 1},
		{query: submit.Query{Queue: "reports"}, found: 1},
	} {
		l, err := c.Tasks(t.Context(), test.query)
		if err != nil || len(l.Tasks) != test.found || l.More {
			t.Errorf("%+v: found %d of %d tasks read, More = %v (%v)", test.query, len(l.Tasks), l.Read, l.More, err)
		}
	}
}

func TestHandleReadsTaskFromHistory(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	if _, err := s.Create(t.Context(), task.HistoryPath, nil, coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	handles, err := c.SubmitMany(t.Context(), numbered(2))
	if err != nil {
		t.Fatal(err)
	}
	id := handles[0].ID()
	h := c.Handle(id)
	last := task.Attempt{Outcome: task.OutcomeDone, Stdout: task.Tail("hi\n"), StdoutBytes: 3}
	archiveTasks(t, s,
		task.Finished{ID: id, Spec: `{"shell":"echo hi"}`, Status: task.StatusDone, Attempts: 2, Last: last},
		task.Finished{ID: handles[1].ID(), Spec: task.Inline(strings.Repeat("x", 3000)), Status: task.StatusDone})

	r, err := h.Wait(t.Context())
	if err != nil || r.Status != task.StatusDone || r.Attempts != 2 || r.ExitCode() != 0 {
		t.Errorf("result %+v, %v", r, err)
	}
	for _, output := range []func(w *bytes.Buffer) error{
		func(w *bytes.Buffer) error { return h.Output(t.Context(), r, submit.Stdout, w) },
		func(w *bytes.Buffer) error { return h.AttemptOutput(t.Context(), 2, submit.Stdout, w) },
	} {
		var out bytes.Buffer
		if err := output(&out); err != nil || out.String() != "hi\n" {
			t.Errorf("output %q, %v", out.String(), err)
		}
	}
	err = h.AttemptOutput(t.Context(), 1, submit.Stdout, &bytes.Buffer{})
	if !errors.Is(err, submit.ErrNoAttempt) || !strings.Contains(err.Error(), "attempt 1 is no longer stored; the last attempt is 2") {
		t.Errorf("output of attempt 1: %v", err)
	}
	one, attempts, err := c.Task(t.Context(), id)
	if err != nil || one.State != "done" || len(attempts) != 1 || attempts[0].Number != 2 {
		t.Errorf("the task is %+v with %+v, %v", one, attempts, err)
	}
	if err := h.Cancel(t.Context()); !errors.Is(err, submit.ErrFinal) {
		t.Errorf("cancel: %v", err)
	}
	tasks, err := c.Specs(t.Context(), []task.ID{handles[1].ID(), "task-0000000002", id})
	if err != nil || len(tasks) != 2 || !tasks[0].SpecGone || tasks[1].SpecGone || tasks[1].Spec.Shell != "echo hi" {
		t.Errorf("Specs = %+v, %v, want a task with SpecGone, then the spec of %s", tasks, err, id)
	}
	if _, err := c.Handle("task-0000000002").Result(t.Context()); !errors.Is(err, submit.ErrNoTask) {
		t.Errorf("missing task: %v, want ErrNoTask", err)
	}
}

// A submit with an unknown outcome is repeated with its generated key after the task has moved to
// the history.
func TestRepeatedSubmitFindsTaskInHistory(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	if _, err := s.Create(t.Context(), task.HistoryPath, nil, coordinator.Persistent); err != nil {
		t.Fatal(err)
	}
	h, err := c.Submit(t.Context(), task.Spec{Shell: "true"})
	if err != nil {
		t.Fatal(err)
	}
	data, _, err := s.Get(t.Context(), task.Path(h.ID()))
	if err != nil {
		t.Fatal(err)
	}
	spec, err := task.ParseSpec(data)
	if err != nil {
		t.Fatal(err)
	}
	archiveTasks(t, s, task.Finished{ID: h.ID(), Spec: task.Inline(data), Status: task.StatusDone})
	if again, err := c.Submit(t.Context(), task.Spec{Shell: "true", Key: spec.Key}); err != nil || again.ID() != h.ID() {
		t.Errorf("the task is %v (%v), want %s", again, err, h.ID())
	}
	if _, err := c.Submit(t.Context(), task.Spec{Shell: "false", Key: spec.Key}); !errors.Is(err, submit.ErrKeyUsed) {
		t.Errorf("different spec with the same key: %v, want ErrKeyUsed", err)
	}
	if other, err := c.Submit(t.Context(), task.Spec{Shell: "true", Key: task.MakeKey()}); err != nil || other.ID() == h.ID() {
		t.Errorf("submit with a new key = %v (%v), want a new task", other, err)
	}
}

// Three masters lead in succession over more than a day.
func TestHistorySurvivesMasterChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		zk := zktest.NewServer(t, zktest.InMemory, zktest.OnDisk(waltest.New(1)))
		service := coordinator.Config{Servers: []string{zk.Addr()}, Dial: zk.Dial, SessionTimeout: time.Minute}
		s, err := coordinator.Connect(t.Context(), service)
		if err != nil {
			t.Fatal(err)
		}
		c, err := submit.Open(submit.Config{Coordinator: service})
		if err != nil {
			t.Fatal(err)
		}
		spec := task.Spec{Shell: "exit 7", Key: "nightly"}
		h, err := c.Submit(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		if err := finish(s, h.ID(), task.StatusFailed, task.Attempt{Outcome: task.OutcomeFailed, Exit: 7}); err != nil {
			t.Fatal(err)
		}
		s.Close()
		c.Close()
		for _, turn := range []time.Duration{time.Minute, 62 * time.Minute, 2 * time.Minute} {
			m, err := master.New(master.Config{Coordinator: service, Listener: zktest.NewListener()})
			if err != nil {
				t.Fatal(err)
			}
			leading, stop := context.WithTimeout(t.Context(), turn)
			if err := m.Run(leading); err != nil {
				t.Fatal(err)
			}
			stop()
			zk.Stop() // simulating hours of an idle server would take seconds of real time
			time.Sleep(8 * time.Hour)
			zk.Restart()
		}

		c, err = submit.Open(submit.Config{Coordinator: service})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if one, _, err := c.Task(t.Context(), h.ID()); err != nil || one.State != "failed" || time.Since(one.Ended) < 24*time.Hour {
			t.Errorf("Task = %+v, %v, want a task that failed a day ago", one, err)
		}
		if again, err := c.Submit(t.Context(), spec); err != nil || again.ID() != h.ID() {
			t.Errorf("repeated submit = %v, %v, want the original task", again, err)
		}
		if tasks, err := c.Specs(t.Context(), []task.ID{h.ID()}); err != nil || len(tasks) != 1 || tasks[0].Spec.Shell != spec.Shell {
			t.Errorf("Specs = %+v, %v, want the original command", tasks, err)
		}
	})
}
