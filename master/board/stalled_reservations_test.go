package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// A large job waits for a service without a time limit. Small jobs run meanwhile, but do not starve it afterwards.
func TestEndlessTaskDoesNotIdleReservedCapacity(t *testing.T) {
	for name, needs := range map[string]struct{ service, large, small task.Amounts }{
		"slots":            {nil, task.Amounts{task.CPUs: 8}, nil},
		"GPUs":             {task.Amounts{task.GPUs: 1}, task.Amounts{task.GPUs: 4}, task.Amounts{task.GPUs: 1}},
		"limit":            {task.Amounts{"seat": 1}, task.Amounts{"seat": 4}, task.Amounts{"seat": 1}},
		"limit and worker": {task.Amounts{task.GPUs: 1}, task.Amounts{task.GPUs: 4, "seat": 4}, task.Amounts{"seat": 1}},
		"quota":            {task.Amounts{"disk": 1}, task.Amounts{"disk": 4}, task.Amounts{"disk": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			node := gpuNode(8, 4)
			node.Offers["disk"] = 100
			l := newLab(t, node)
			l.b.LimitSet("seat", task.Limit{Most: 4}, 1)
			l.b.OwnerSet("ann", limits.Owner{Quota: &map[string]int64{"disk": 4}}, 1)
			spec := func(needs task.Amounts) task.Spec { return task.Spec{Owner: "ann", Needs: needs} }
			service := l.submit(spec(needs.service), 100*week)
			l.run(time.Hour)
			large := l.submit(spec(needs.large), time.Hour)
			l.run(reserveAfter + time.Second)
			small := l.submit(spec(needs.small), time.Second)
			l.wantStarted(false, time.Second, small)
			l.wantStarted(true, time.Hour, small)
			if waited := small.started.Sub(small.submitted); waited > stallAfter {
				t.Errorf("the small job waited for %v", waited)
			}

			l.stream(10, spec(needs.small), 10*time.Minute)
			l.wantStarted(false, time.Hour, large)
			l.stop(service, true)
			l.wantStarted(true, 11*time.Minute, large)
		})
	}
}

func TestStalledReservationDoesNotStarveItsJob(t *testing.T) {
	l := newLab(t, gpuNode(8, 4))
	l.stream(6, gpuJob("bob", 1, 0), time.Hour)
	l.run(time.Minute)
	l.wantStarted(true, 3*time.Hour, l.submit(gpuJob("ann", 4, 0), time.Hour))
}
