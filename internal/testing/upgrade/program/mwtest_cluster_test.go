package program_test

import (
	"os"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
)

// A program can use package mwtest to check that its tasks survive a worker crash.
func TestTaskSurvivesKilledWorker(t *testing.T) {
	c, err := clustertest.Start(clustertest.Config{Binary: os.Getenv("MW_PROGRAM"), Dir: t.TempDir(), SessionTimeout: 30 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.StartMaster("m1"); err != nil {
		t.Fatal(err)
	}
	w1, err := c.StartWorker("w1", 1)
	if err != nil {
		t.Fatal(err)
	}
	ctx, s := t.Context(), connect(t, c.Servers())
	client, err := submit.Open(submit.Config{Coordinator: coordinator.Config{Servers: []string{c.Servers()}, SessionTimeout: c.SessionTimeout()}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := s.EnsureTree(ctx); err != nil {
		t.Fatal(err)
	}
	h, err := client.Submit(ctx, coordinator.Spec{Shell: "test $MW_ATTEMPT = 2 || sleep 60"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := clustertest.AwaitAssignmentAfter(ctx, s, 0); err != nil {
		t.Fatal(err)
	}
	if err := w1.Kill(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.StartWorker("w2", 1); err != nil {
		t.Fatal(err)
	}
	if _, err := h.Wait(ctx); err != nil {
		t.Fatal(err)
	}
	records, err := clustertest.ReadRecords(ctx, s, []coordinator.TaskID{h.ID()})
	if a := clustertest.NewAudit(records); err != nil || a.Tasks != 1 || len(a.Lost)+len(a.Twice)+len(a.Dead) != 0 {
		t.Errorf("audit = %+v, %v", a, err)
	}
}

func TestEmbeddedQueue(t *testing.T) {
	q, err := local.Open(local.Config{Dir: t.TempDir(), Masters: 2, Workers: 2, Slots: 2, Guard: []string{os.Args[0], "guard"}})
	if err != nil {
		t.Fatal(err)
	}
	background(t, q.Run)
	c, err := submit.Open(submit.Config{Coordinator: q.Coordinator()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	h, err := c.Submit(t.Context(), coordinator.Spec{Shell: "echo hi"})
	if err != nil {
		t.Fatal(err)
	}
	if r, err := h.Wait(t.Context()); err != nil || string(r.Last.Stdout) != "hi\n" {
		t.Errorf("result = %+v, %v", r, err)
	}
}
