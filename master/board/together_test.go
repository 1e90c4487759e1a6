package board

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// What is held with a request to start runs once that is released, whoever is master; if it never
// is, none of it runs.
func TestTasksStartTogetherOrNotAtAll(t *testing.T) {
	tests := []struct {
		name        string
		then        func(s *sim, start seq)
		start, want string
	}{
		{"released", func(s *sim, start seq) { s.submit(simTask{control: task.ControlRelease, target: start}) }, "done", "done"},
		{"released with a cold master", func(s *sim, start seq) {
			s.b = New(simLimits, s.clock)
			clear(s.read)
			s.begin()
			s.submit(simTask{control: task.ControlRelease, target: start})
		}, "done", "done"},
		{"released before a takeover", func(s *sim, start seq) {
			s.b.StandBy()
			s.tasks[start].hold = hold{hasZnode: true}
			s.begin()
		}, "done", "done"},
		{"not yet", func(*sim, seq) {}, "", ""},
		{"cancelled", func(s *sim, start seq) { s.submit(simTask{control: task.ControlCancel, target: start}) }, "cancelled", "skipped"},
		{"never", func(s *sim, _ seq) { s.clock = s.clock.Add(2 * time.Hour) }, "expired", "skipped"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSim(t)
			s.begin()
			s.register("w1")
			start := s.submit(simTask{control: task.ControlStart, hold: hold{held: true}, expire: time.Hour})
			with := task.Spec{HeldWith: start.TaskID()}.Before()
			first := s.submit(simTask{after: with})
			second := s.submit(simTask{after: append(with, task.After{Task: first.TaskID(), If: task.IfDone})})
			s.untilIdle()
			tt.then(s, start)
			s.finishAll()
			s.wantStatus(t, start, tt.start)
			s.wantStatus(t, first, tt.want)
			s.wantStatus(t, second, tt.want)
		})
	}
}
