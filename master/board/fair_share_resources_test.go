package board

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

func TestOwnersShareTheirDominantResource(t *testing.T) {
	for _, resource := range []string{task.GPUs, task.Memory, "license"} {
		node := gpuNode(128, 0)
		node.Offers[resource] = 8
		l := newLab(t, node)
		l.stream(10, task.Spec{Owner: "alice", Needs: task.Amounts{resource: 1, task.CPUs: 8}}, day)
		l.stream(10, task.Spec{Owner: "bob", Needs: task.Amounts{resource: 1}}, day)
		l.run(time.Second)
		if got := l.b.Owners(); got[0].Assigned != 4 || got[1].Assigned != 4 {
			t.Errorf("%s: owners = %+v, want 4 tasks each", resource, got)
		}
	}
}

func TestUsageDecaysAcrossFailover(t *testing.T) {
	l, settings := newLab(t, gpuNode(16, 4)), task.Queue{HalfLife: task.Duration(day)}
	l.wantStarted(true, time.Hour, l.submit(task.Spec{Owner: "bob"}, time.Second))
	if _, due := l.b.DueUsages(); due {
		t.Error("a plain task causes a write")
	}
	l.b.QueueSet(task.DefaultQueue, settings, 1)
	l.wantStarted(true, 0, l.submit(gpuJob("alice", 4, 0), 2*day))
	saved, _ := l.b.DueUsages()
	written := l.now
	l.run(day)
	l.newMaster()
	l.b.QueueSet(task.DefaultQueue, settings, 1)
	l.b.UsagesRead(limits.ParseOwnerUsages(limits.EncodeOwnerUsages(saved)), written)
	for _, want := range []float64{12, 6, 3} {
		if l.run(day); l.b.Owners()[0].Usage != want {
			t.Errorf("owners = %+v, want a usage of %v", l.b.Owners(), want)
		}
	}
}

func TestQuotaBoundsAllQueuesAndNodes(t *testing.T) {
	l := newLab(t, gpuNode(16, 8), gpuNode(16, 8))
	l.b.OwnerSet(limits.DefaultOwner, limits.Owner{Quota: &map[string]int64{task.GPUs: 4}}, 1)
	l.b.OwnerSet("bob", limits.Owner{Quota: &map[string]int64{task.GPUs: 0}}, 1)
	wide := inQueue("other", gpuJob("ann", 2, 0))
	wide.Nodes = 2
	l.wantStarted(true, 0, l.submit(wide, time.Hour), l.submit(gpuJob("bob", 5, 0), day), l.submit(task.Spec{Owner: "ann"}, day))
	tooLarge := l.submit(gpuJob("ann", 5, 0), day)
	share := l.submit(task.Spec{Owner: "ann", Needs: task.Amounts{task.MilliGPUs: 100}}, time.Second)
	l.wantStarted(false, time.Minute, share)
	if r := l.b.Report(share.Unit); !slices.Contains(r.Causes, placement.OwnerQuota) || r.Quota.Used != 4000 {
		t.Errorf("report = %+v, want an exhausted quota", r)
	}
	l.wantStarted(true, time.Hour, share)

	l.stream(8, gpuJob("ann", 1, 0), time.Minute)
	l.wantStarted(true, 5*time.Minute, l.submit(gpuJob("ann", 4, 0), time.Hour))
	l.wantStarted(false, 0, tooLarge)
}

func TestGPUSharesArePacked(t *testing.T) {
	for _, interval := range []time.Duration{0, time.Second} {
		l := newLab(t, gpuNode(16, 2))
		submit := func(share int64) *labJob { return l.submit(task.Spec{Needs: task.Amounts{task.MilliGPUs: share}}, day) }
		for _, share := range []int64{500, 250, 600, 250, 400} {
			if submit(share); interval > 0 {
				l.run(interval)
			}
		}
		l.wantStarted(true, 0, l.jobs...)
		l.stop(l.jobs[1], true)
		l.wantStarted(false, 0, submit(251))
		l.wantStarted(true, 0, submit(250))
	}
}
