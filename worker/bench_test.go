package worker_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

// BenchmarkTasks measures tasks from assignment to recorded status, with fsync. The benchmark acts
// as the master and keeps a few hundred tasks assigned.
func BenchmarkTasks(b *testing.B) {
	b.Run("handler", func(b *testing.B) { benchmarkTasks(b, `{"handler":"nop"}`) })
	b.Run("command", func(b *testing.B) { benchmarkTasks(b, `{"argv":["/bin/true"]}`) })
}

func benchmarkTasks(b *testing.B, spec string) {
	cfg, p := serverAndDriver(b)
	startWorker(b, worker.Config{
		Coordinator: cfg, Slots: 16,
		Handlers: map[string]worker.Handler{"nop": func(context.Context, worker.Task) ([]byte, error) { return nil, nil }},
	})
	inst := p.instance("w1")
	const batch = 100
	var ids []task.ID
	for len(ids) < b.N {
		var ops []coordinator.Op
		for range batch {
			ops = append(ops, coordinator.CreateOp(task.PathPrefix, []byte(spec), coordinator.Sequential))
		}
		made, err := p.s.Multi(b.Context(), ops...)
		if err != nil {
			b.Fatal(err)
		}
		for _, m := range made {
			ids = append(ids, task.ID(filepath.Base(m.Path)))
		}
	}
	ids = ids[:b.N]
	b.ResetTimer()
	given := 0
	for c := range p.s.FollowChildren(b.Context(), task.AssignmentsPath(inst)) {
		if given == len(ids) && len(c.Names) == 0 {
			break
		}
		for len(c.Names) < 2*batch && given < len(ids) {
			var ops []coordinator.Op
			for _, id := range ids[given:min(given+batch, len(ids))] {
				ops = append(ops, coordinator.CreateOp(task.AssignmentPath(inst, id), nil, coordinator.Persistent))
			}
			if _, err := p.s.Multi(b.Context(), ops...); err != nil {
				b.Fatal(err)
			}
			given += len(ops)
			c.Names = append(c.Names, make([]string, len(ops))...)
		}
	}
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "tasks/s")
}

// BenchmarkElements measures array elements from the assignment of their ranges to their reports.
func BenchmarkElements(b *testing.B) {
	b.Run("handler", func(b *testing.B) { benchmarkElements(b, 10_000, `{"handler":"nop","array":{"count":%d}}`) })
	b.Run("command", func(b *testing.B) { benchmarkElements(b, 20, `{"argv":["/bin/true"],"array":{"count":%d}}`) })
}

func benchmarkElements(b *testing.B, together int, spec string) {
	const slots = 4 // additional units would be handed back after maxSlotWait
	cfg, p := serverAndDriver(b)
	startWorker(b, worker.Config{
		Coordinator: cfg, Slots: slots,
		Handlers: map[string]worker.Handler{"nop": func(context.Context, worker.Task) ([]byte, error) { return nil, nil }},
	})
	inst := p.instance("w1")
	id := p.submit(fmt.Sprintf(spec, max(b.N, 1)))
	seq, _ := id.Seq()
	b.ResetTimer()
	given := 0
	for c := range p.s.FollowChildren(b.Context(), task.AssignmentsPath(inst)) {
		if given >= b.N && len(c.Names) == 0 {
			break
		}
		for n := len(c.Names); n < slots && given < b.N; n++ {
			u := array.Unit{Task: seq, Range: array.Range{First: given, Last: min(given+together, b.N) - 1}}
			p.assign(inst, task.ID(u.Name()), "")
			given = u.Last + 1
		}
	}
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "elements/s")
	if got, want := string(p.letters(id, b.N)), string(array.Letters(nil).Add(array.Done, b.N)); got != want {
		b.Errorf("reported %.100s, want %s", got, want)
	}
}
