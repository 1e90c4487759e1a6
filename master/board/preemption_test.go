package board

import (
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

func TestPreemptionStopsOnlyWhatIsNeeded(t *testing.T) {
	wide, exclusive := gpuJob("ann", 1, 0), task.Spec{Exclusive: true}
	wide.Nodes = 2
	for name, tt := range map[string]struct {
		waiting []task.Spec
		victims []task.Seq // even tasks run on the first worker; task 0 runs at most once
	}{
		"youngest":      {[]task.Spec{gpuJob("ann", 1, 0)}, []task.Seq{3}},
		"one worker":    {[]task.Spec{gpuJob("ann", 2, 0)}, []task.Seq{1, 3}},
		"several tasks": {slices.Repeat([]task.Spec{gpuJob("ann", 1, 0)}, 3), []task.Seq{1, 2, 3}},
		"multi-node":    {[]task.Spec{wide}, []task.Seq{2, 3}},
		"exclusive":     {[]task.Spec{exclusive}, []task.Seq{1, 3}},
		"fits already":  {[]task.Spec{{}}, nil},
		"never fits":    {[]task.Spec{gpuJob("ann", 3, 0)}, nil},
		"paused":        {[]task.Spec{inQueue("paused", gpuJob("ann", 1, 0))}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, gpuNode(8, 2), gpuNode(8, 2))
			l.b.QueueSet("spare", task.Queue{Preemptible: true}, 1)
			l.b.QueueSet("paused", task.Queue{Paused: true}, 1)
			var victims []task.Seq
			l.onRound = func() {
				for _, v := range l.b.Preemptions() {
					victims = append(victims, v.Unit.Task)
				}
			}
			for i := range 6 {
				s := inQueue("spare", gpuJob("bob", 1, 0))
				s.AtMostOnce = i == 0
				l.submit(s, day)
				l.run(time.Minute)
			}
			for _, s := range tt.waiting {
				l.submit(s, day)
			}
			l.run(2 * time.Second)
			for _, v := range victims { // a victim must not return while the others are stopping
				l.stop(l.jobs[v], false)
				l.run(500 * time.Millisecond)
			}
			if l.run(time.Minute); !slices.Equal(victims, tt.victims) {
				t.Errorf("victims = %v, want %v", victims, tt.victims)
			}
			if len(victims) > 0 {
				l.wantStarted(true, 0, l.jobs[6:]...)
			}
		})
	}
}

func TestPreemptionCancelsOnlyIfAllowedAndNeeded(t *testing.T) {
	for name, tt := range map[string]struct {
		mayCancel, isOldWorker bool
		gpus                   int64
		victims                []task.Seq // task 1 runs at most once, and is the youngest
	}{
		"not allowed": {gpus: 2},
		"needed":      {mayCancel: true, gpus: 2, victims: []task.Seq{0, 1}},
		"avoidable":   {mayCancel: true, gpus: 1, victims: []task.Seq{0}},
		"old worker":  {mayCancel: true, isOldWorker: true, gpus: 2},
	} {
		t.Run(name, func(t *testing.T) {
			node := gpuNode(8, 2)
			if tt.isOldWorker {
				node.Knows = slices.DeleteFunc(node.Knows, func(word string) bool { return word == records.PreemptionCapability })
			}
			l := newLab(t, node)
			l.b.QueueSet("spare", task.Queue{Preemptible: true, PreemptCancel: tt.mayCancel, PreemptNotice: task.Duration(time.Minute)}, 1)
			var victims []task.Seq
			l.onRound = func() {
				for _, v := range l.b.Preemptions() {
					victims = append(victims, v.Unit.Task)
					if r := l.b.PreemptionRequest(v.Unit); !r.Cancel || r.Notice != time.Minute {
						t.Errorf("request = %+v, want the queue's settings", r)
					}
				}
			}
			for i := range 2 {
				s := inQueue("spare", gpuJob("bob", 1, 0))
				s.AtMostOnce = i == 1
				l.submit(s, day)
				l.run(time.Minute)
			}
			l.submit(gpuJob("ann", tt.gpus, 0), day)
			l.run(2 * time.Second)
			if !slices.Equal(victims, tt.victims) {
				t.Errorf("victims = %v, want %v", victims, tt.victims)
			}
		})
	}
}

func TestPreemptionSparesTasksWithAbsentNodes(t *testing.T) {
	for name, tt := range map[string]struct {
		node           int // the absent node's position in the multi-node task
		isSilent       bool
		isAfterRequest bool
		victims        []task.Seq // task 1 has two nodes, and is the youngest
	}{
		"silent first node":        {isSilent: true, victims: []task.Seq{0}},
		"silent second node":       {node: 1, isSilent: true, victims: []task.Seq{0}},
		"disconnected second node": {node: 1, victims: []task.Seq{0}},
		"during the stop":          {node: 1, isSilent: true, isAfterRequest: true, victims: []task.Seq{1, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, gpuNode(8, 2), gpuNode(8, 2), gpuNode(8, 2))
			l.b.QueueSet("spare", task.Queue{Preemptible: true}, 1)
			var victims []task.Seq
			l.onRound = func() {
				for _, v := range l.b.Preemptions() {
					victims = append(victims, v.Unit.Task)
				}
			}
			spec := inQueue("spare", gpuJob("bob", 2, 0))
			healthy := l.submit(spec, day)
			l.run(time.Minute)
			spec.Nodes = 2
			wide := l.submit(spec, day)
			l.run(time.Minute)

			urgent := l.submit(gpuJob("ann", 2, 0), day)
			if tt.isAfterRequest {
				l.run(2 * time.Second)
			}
			if absent := wide.nodes[tt.node]; tt.isSilent {
				l.b.WorkerSilent(absent, true)
			} else {
				l.zxid++
				l.b.WorkersListed([]string{healthy.nodes[0], wide.nodes[0]}, l.zxid)
				l.b.workers.byName[absent].noteTolerance(wide.Unit, task.Assignment{LostAfter: task.Duration(time.Hour)}, 0)
			}
			l.run(2 * time.Second)
			if !slices.Equal(victims, tt.victims) {
				t.Fatalf("victims = %v, want %v", victims, tt.victims)
			}
			l.stop(healthy, false)
			l.run(2 * time.Second)
			l.wantStarted(true, 0, urgent)
		})
	}
}
