package board

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/task"
)

// checkCauses verifies that an idle board has a cause for every waiting unit.
func checkCauses(b *Board) error {
	for u, r := range b.units.all() {
		if a := b.arrays.find(u); a != nil && a.Array == nil { // the array waits for a read
			continue
		}
		if r.state == waiting && r.class != unread && len(b.Causes(u)) == 0 {
			return fmt.Errorf("%v of class %+v waits without a cause", u, b.classes.of(r).classKey)
		}
	}
	return nil
}

// Each case submits three equal tasks to one worker with 8 slots and 4 GPUs, and checks the last task.
func TestCauses(t *testing.T) {
	type causes = []placement.Cause
	for _, tt := range []struct {
		spec task.Spec
		want causes
	}{
		{task.Spec{}, nil},
		{task.Spec{Queue: "paused"}, causes{placement.QueuePaused}},
		{task.Spec{Queue: "web"}, causes{placement.QueueLimit}},
		{task.Spec{Owner: "user2"}, causes{placement.OwnerLimit}},
		{task.Spec{Needs: task.Amounts{"license": 1}}, causes{placement.ClusterLimit}},
		{task.Spec{Needs: task.Amounts{task.GPUs: 2}}, causes{placement.NoCapacity}},
		{task.Spec{Needs: task.Amounts{task.GPUs: 5}}, causes{placement.NoWorker}},
		{task.Spec{Nodes: 2}, causes{placement.NoWorker}},
		{task.Spec{Queue: "web", Needs: task.Amounts{task.CPUs: 4}}, causes{placement.QueueLimit, placement.NoCapacity}},
	} {
		s := newClusterSim(1, 1, 0, nil)
		s.kinds = []task.Spec{tt.spec}
		s.b.QueueSet("paused", task.Queue{Paused: true}, 1)
		s.join(1)
		s.submit(3, 0)
		s.runFor(time.Second)
		if got := s.b.Causes(Unit{Task: 2}); !slices.Equal(got, tt.want) {
			t.Errorf("%s: causes = %q, want %q", tt.spec.Encode(), got, tt.want)
		}
	}
}
