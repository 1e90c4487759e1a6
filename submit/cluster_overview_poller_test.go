package submit_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// describeTasks formats each task's number, state and worker.
func describeTasks(o submit.Overview) (all []string) {
	for _, t := range o.Tasks {
		text := t.ID.Short() + " " + t.State
		if t.Running {
			text = fmt.Sprintf("%s running on %s, assigned %t", t.ID.Short(), t.Worker, !t.Assigned.IsZero())
		}
		all = append(all, text)
	}
	return all
}

func TestMonitorTracksStateChanges(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	handles, err := c.SubmitMany(t.Context(), numbered(3))
	if err != nil {
		t.Fatal(err)
	}
	// No master is running, so the cancel request stays in the queue.
	if _, err := c.Handle(handles[0].ID()).RequestCancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	m := c.Monitor()
	look := func(want ...string) submit.Overview {
		t.Helper()
		o, err := m.Look(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := describeTasks(o); !slices.Equal(got, want) {
			t.Errorf("tasks = %q, want %q", got, want)
		}
		return o
	}
	if o := look("2 waiting", "1 waiting", "0 waiting"); o.Counted || o.Leads || o.Total != 4 {
		t.Errorf("without a master: counted %t, leads %t, %d tasks", o.Counted, o.Leads, o.Total)
	}

	const worker = "w1-00000001"
	id := handles[1].ID()
	for _, node := range [][2]string{
		{task.WorkerPath(worker), `{"name":"w1","slots":2}`}, {task.AssignmentsPath(worker), ""}, {task.AssignmentPath(worker, id), ""},
	} {
		if _, err := s.Create(t.Context(), node[0], []byte(node[1]), coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	if o := look("2 waiting", "1 running on "+worker+", assigned true", "0 waiting"); len(o.Workers) != 1 {
		t.Errorf("workers = %+v", o.Workers)
	}
	if err := s.Delete(t.Context(), task.AssignmentPath(worker, id), coordinator.AnyVersion); err != nil {
		t.Fatal(err)
	}
	if err := finish(s, id, task.StatusFailed, task.Attempt{Outcome: task.OutcomeFailed, Exit: 3, Stdout: []byte("long")}); err != nil {
		t.Fatal(err)
	}
	o := look("2 waiting", "1 failed", "0 waiting")
	if last := o.Tasks[1].Last; last.Exit != 3 || last.Stdout != nil {
		t.Errorf("last attempt = %+v, want exit code 3 and no stdout", last)
	}
}

func TestMonitorCountsFinishedTasks(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	handles, err := c.SubmitMany(t.Context(), numbered(5))
	if err != nil {
		t.Fatal(err)
	}
	for i, status := range []task.Status{task.StatusDone, task.StatusFailed, task.StatusDead, task.StatusCancelled} {
		if err := finish(s, handles[i].ID(), status); err != nil {
			t.Fatal(err)
		}
	}
	lead, err := master.New(master.Config{Coordinator: coordinator.Config{Servers: []string{addr}}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), 20*time.Second)
	ended := make(chan error, 1)
	go func() { ended <- lead.Run(ctx) }()
	m := c.Monitor()
	for {
		o, err := m.Look(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if o.Counted && o.Ended == 4 && o.Failed == 2 && o.Unread == 0 && o.Queues[0].Waiting == 1 {
			break
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
