package board

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// Each case lists the task numbers that wait in each class. A task's number is also the hour of its
// submission.
func TestCandidateOrder(t *testing.T) {
	for _, test := range []struct {
		name     string
		waiting  [][]seq
		unknown  int // index of a class that this master does not support; 0 means none
		priority int // priority of the first class
		want     []seq
	}{
		{name: "nothing waits", waiting: [][]seq{nil, nil}},
		{name: "one class", waiting: [][]seq{{3, 4}}, want: []seq{3, 4}},
		{name: "by age", waiting: [][]seq{{3, 6}, nil, {1, 2, 5, 7}, {4}}, want: []seq{1, 2, 3, 4, 5, 6, 7}},
		{name: "omits an unsupported class", waiting: [][]seq{{3, 6}, {1, 2}, {4}}, unknown: 1, want: []seq{3, 4, 6}},
		{name: "urgent", waiting: [][]seq{{50, 60}, {1, 55}}, priority: 3, want: []seq{50, 60, 1, 55}},
		{name: "one priority level equals one day", waiting: [][]seq{{30, 60}, {5, 7, 40}}, priority: 1, want: []seq{5, 30, 7, 60, 40}},
		{name: "low priority", waiting: [][]seq{{1, 2}, {24, 25, 26}}, priority: -1, want: []seq{24, 1, 25, 2, 26}},
	} {
		t.Run(test.name, func(t *testing.T) {
			b := New(simLimits, time.Unix(0, 0))
			b.classes.all = b.classes.all[:plain]
			for n, numbers := range test.waiting {
				c := new(class)
				if n == 0 {
					c.priority = int8(test.priority)
				}
				if n == test.unknown && n > 0 {
					c.unsupported = []string{"time travel"}
				}
				for _, s := range numbers {
					u := Unit{Task: s}
					b.units.add(u).class = plain + classID(n)
					*b.units.submitted(u) = 3600 * uint32(s)
					c.waiting.units = append(c.waiting.units, s)
				}
				b.classes.all = append(b.classes.all, c)
			}
			var got []seq
			for ts := inOrder(b.ready.candidates(b.classes.all[plain:], regularQueue)); len(ts) > 0; ts = b.ready.advance(ts) {
				got = append(got, ts[0].units.first().Task)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("order = %v, want %v", got, test.want)
			}
		})
	}
}

// A high-priority task overtakes older tasks, including unread tasks.
func TestUrgentTaskOvertakes(t *testing.T) {
	s := newSim(t)
	s.slots = 1
	s.startTerm()
	s.register("w1")
	first := s.submit(simTask{})
	s.untilIdle()
	second := s.submit(simTask{})
	s.submit(simTask{priority: -1})
	s.untilIdle()
	urgent := s.submit(simTask{priority: 1})
	s.untilIdle()
	for _, want := range []seq{first, urgent, second} {
		if s.workerWith(want) != "w1" {
			t.Fatalf("w1 has %v, want %d", s.assign["w1"], want)
		}
		s.report("w1", want, "done", "done")
		s.untilIdle()
	}
}

// Many unplaceable tasks precede the tasks that can be placed.
func TestUnplaceableClassDoesNotBlockOthers(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	for range 3 * readAhead {
		s.submit(simTask{requires: []string{"a"}})
		s.submit(simTask{requires: []string{"b", "a"}})
	}
	plain := s.submit(simTask{})
	c := s.submit(simTask{requires: []string{"c"}})
	s.knows["w1"] = []string{"c"}
	s.register("w1")
	s.untilIdle()
	if s.workerWith(plain) != "w1" || s.workerWith(c) != "w1" {
		t.Errorf("w1 has %v, want %d and %d", s.assign["w1"], plain, c)
	}
	s.knows["w2"] = []string{"a"}
	s.register("w2")
	s.untilIdle()
	if s.workerWith(1) != "w2" || s.workerWith(3) != "w2" {
		t.Errorf("w2 has %v, want 1 and 3, the oldest that it can run", s.assign["w2"])
	}
}

// Workers get only the tasks of the queues that they serve. Workers of release 0.1.0 do not
// register their capabilities.
func TestWorkersServeTheQueuesThatTheyName(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	gpu := task.Spec{Queue: "gpu"}.WithRequires().Requires
	s.serves["gpu"], s.serves["web"], s.serves["plain"] = []string{"gpu"}, []string{"web"}, []string{task.DefaultQueue}
	s.knows["gpu"], s.knows["web"] = gpu, gpu
	s.submit(simTask{queue: "gpu", requires: gpu})
	s.submit(simTask{})
	s.register("web")
	s.untilIdle()
	if len(s.assign["web"]) > 0 {
		t.Errorf("web has %v, want nothing", s.assign["web"])
	}
	s.register("plain")
	s.register("gpu")
	s.untilIdle()
	if s.workerWith(1) != "gpu" || s.workerWith(2) != "plain" {
		t.Errorf("1 is with %q, 2 with %q, want gpu and plain", s.workerWith(1), s.workerWith(2))
	}
	s.register("old")
	s.submit(simTask{queue: "none", requires: gpu})
	s.untilIdle()
	if s.workerWith(3) != "old" {
		t.Errorf("3 is with %q, want old, which serves all queues", s.workerWith(3))
	}
	var names []string
	for _, q := range s.b.Queues() {
		names = append(names, q.Name)
	}
	if !slices.Contains(names, "web") { // the queue is empty, but a worker serves it
		t.Errorf("queues = %q, want web among them", names)
	}
}

func TestUnsupportedCapabilityFailsTask(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	strange := s.submit(simTask{requires: []string{"a", "time travel"}})
	s.untilIdle()
	s.wantStatus(t, strange, "failed")
	if got := s.tasks[strange].attempts; len(got) != 1 || !strings.Contains(got[0], `"time travel", which the master does not support`) {
		t.Errorf("attempts = %q, want one attempt with the reason", got)
	}
}

func TestTaskWaitsForCapabilityOfEarlierMaster(t *testing.T) {
	s := newSim(t)
	s.knew = []string{"time travel"}
	s.startTerm()
	s.knows["w1"] = s.knew
	s.register("w1")
	id := s.submit(simTask{requires: s.knew})
	s.untilIdle()
	if got := s.tasks[id]; got.status != "" || got.ran != 0 {
		t.Errorf("status %q, ran %d times, want it to wait", got.status, got.ran)
	}
	s.knew = nil // real masters never remove a capability from this list
	s.startTerm()
	s.untilIdle()
	s.wantStatus(t, id, "failed")
}

// The oldest tasks are waiting for a master with more capabilities. They must not reduce how many
// of the younger, assignable tasks are read ahead.
func TestUnsupportedTasksDoNotShrinkReadAhead(t *testing.T) {
	s := newSim(t)
	s.knew = []string{"time travel"}
	s.startTerm()
	s.register("w1")
	for range 2 * readAhead {
		s.submit(simTask{requires: s.knew})
	}
	s.untilIdle()
	for range MaxQuestions {
		s.submit(simTask{})
	}
	s.deliverListings()
	s.runRound()
	if got := len(s.questions); got < readAhead {
		t.Errorf("%d new tasks are read at a time, want at least %d", got, readAhead)
	}
}

// Thousands of tasks each have a class of their own.
func TestUnusedClassesAreFreed(t *testing.T) {
	s := newSim(t)
	s.startTerm()
	s.register("w1")
	kept := s.submit(simTask{requires: []string{"a"}})
	for n := range 3 * compactThreshold {
		s.submit(simTask{requires: []string{fmt.Sprint("typo", n)}}) // fails immediately
		if n%10 == 0 {
			s.step()
			s.clock = s.clock.Add(time.Second)
		}
	}
	if got := len(s.b.classes.all); got > 2*compactThreshold {
		t.Errorf("%d classes, want at most %d", got, 2*compactThreshold)
	}
	s.knows["w2"] = []string{"a", "b"}
	s.register("w2")
	next := s.submit(simTask{requires: []string{"b"}})
	s.untilIdle()
	if s.workerWith(kept) != "w2" || s.workerWith(next) != "w2" {
		t.Errorf("w2 has %v, want %d and %d", s.assign["w2"], kept, next)
	}
}
