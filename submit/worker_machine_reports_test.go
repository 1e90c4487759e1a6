package submit_test

import (
	"net"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/output"
)

func TestAskWorkersReturnsMachineReports(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	here := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	l, err := direct.Listen(here, here, "")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.SetInstance("w1")
	dir := t.TempDir()
	mux := http.NewServeMux()
	mux.Handle("GET "+machine.Path, output.JSON(func() any { return machine.Report{Machine: machine.Here(dir), RunAs: "ann"} }))
	go func() { _ = http.Serve(l.HTTP(), mux) }()
	other, err := direct.Listen(here, here, "")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	other.SetInstance("w2")
	go func() { _ = http.Serve(other.HTTP(), http.NotFoundHandler()) }()
	for instance, r := range map[string]task.Registration{"w1": {Direct: l.Record()}, "w2": {Direct: other.Record()}, "w3": {}} {
		if _, err := s.Create(t.Context(), task.WorkerPath(instance), r.Encode(), coordinator.Ephemeral); err != nil {
			t.Fatal(err)
		}
	}
	answers, err := open(t, addr).AskWorkers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if a := answers["w1"]; a.Err != nil || a.RunAs != "ann" || a.Disk == nil || a.Time.Sub(a.Asked).Abs() > a.Took {
		t.Errorf("w1: %+v", a)
	}
	if a := answers["w2"]; a.Err == nil {
		t.Errorf("w2 serves no report: got %+v, want an error", a)
	}
	if a := answers["w3"]; a.Err == nil {
		t.Errorf("w3 has no address: got %+v, want an error", a)
	}
}

// A worker that exits after the client has listed it must not be reported as unreachable.
func TestAskWorkersOmitsWorkerThatExits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const exits, blocked = "w1-0a0a0a0a", "w2-0b0b0b0b"
		q := newRacingQueue(t)
		q.addWorker(exits, task.Registration{}, q.exitingEndpoint(exits))
		q.addWorker(blocked, task.Registration{}, refusingEndpoint)
		answers, err := q.c.AskWorkers(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if a, found := answers[exits]; found {
			t.Errorf("the worker that exited has an answer with the error %v", a.Err)
		}
		if answers[blocked].Err == nil {
			t.Error("the unreachable worker has no error")
		}
	})
}
