package schedule

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

// sim simulates one schedule's znode and a master's [Book]. It can also simulate a failover.
type sim struct {
	t       *testing.T
	now     time.Time
	b       *Book
	state   State
	tasks   int
	ended   map[task.ID]time.Time
	created []string    // a log of submitted occurrences and other steps
	runs    []time.Time // the scheduled times of all tasks
}

func newSim(t *testing.T, record task.Schedule) *sim {
	s := &sim{t: t, now: time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC), ended: make(map[task.ID]time.Time)}
	record.Spec = "true"
	s.change(record)
	s.takeover()
	return s
}

func (s *sim) takeover() {
	s.b = New()
	if err := s.b.Set("s", s.state); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sim) change(r task.Schedule) {
	s.state = State{Data: r.Update(s.state.Data), Version: s.state.Version + 1, Zxid: s.state.Zxid + 1, Changed: s.now}
	if s.b != nil {
		_ = s.b.Set("s", s.state)
	}
}

// step executes all due steps. To simulate a crash, it stops at the first step of a kind listed in
// the "until" parameter. That step's write is applied, but is not reported to the [Book].
func (s *sim) step(until ...Kind) {
	for {
		steps := s.b.Steps(s.now, 10)
		if len(steps) == 0 {
			return
		}
		for _, step := range steps {
			half := slices.Contains(until, step.Kind)
			b := s.b
			if half {
				s.b = nil
			}
			switch step.Kind {
			case Look:
				b.Looked(step, s.ended[step.Task])
				continue
			case Submit:
				s.tasks++
				spec, _ := task.ParseSpec(step.Spec)
				s.runs = append(s.runs, spec.ScheduledAt)
				s.created = append(s.created, spec.ScheduledAt.Format(time.TimeOnly))
			case Pass:
				if step.Record.Skipped.Equal(step.Record.Last) {
					s.created = append(s.created, "pass "+step.Record.Last.Format(time.TimeOnly))
				}
			case Name:
				step.Record.Task = task.Seq(s.tasks).TaskID()
			case Cancel:
				s.created = append(s.created, "cancel "+string(step.Task))
			}
			if step.Kind != Cancel {
				if step.Version != s.state.Version {
					s.t.Fatalf("%v names version %d, want %d", step.Kind, step.Version, s.state.Version)
				}
				s.change(step.Record)
			}
			if half {
				return
			}
			b.Done(step, step.Record.Task, s.now, nil)
		}
	}
}

// setClock steps the clock. The master then starts a new term, in which no timestamp is in the future.
func (s *sim) setClock(by time.Duration) {
	s.now = s.now.Add(by)
	if s.state.Changed.After(s.now) {
		s.state.Changed = s.now
	}
	s.takeover()
	s.step()
}

// until advances the simulated time, second by second, to the given time of day.
func (s *sim) until(clock string) {
	for s.now.Format("15:04:05") != clock {
		s.now = s.now.Add(time.Second)
		s.step()
	}
}

func (s *sim) want(want ...string) {
	s.t.Helper()
	if !slices.Equal(s.created, want) {
		s.t.Errorf("created %q, want %q", s.created, want)
	}
	s.created = nil
}

func TestEachOccurrenceCreatesOneTask(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "*/2 * * * *"})
	s.until("03:05:30")
	s.want("03:02:00", "03:04:00")
	if wake := s.b.Wake(); wake.Format("15:04:05") != "03:06:00" {
		t.Errorf("wakes at %s", wake)
	}
	s.until("03:05:59")
	s.now = s.now.Add(time.Second)
	s.step(Submit) // the master dies after it creates the task, before it records the task's ID
	s.takeover()
	s.until("03:08:30")
	s.want("03:06:00", "03:08:00")
}

// No occurrence is missed during a short failover, even if the schedule fires every second.
func TestTakeoverCatchesUp(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "* * * * * *"})
	s.until("03:00:02")
	s.now = s.now.Add(3 * time.Second)
	s.takeover()
	s.step()
	s.want("03:00:01", "03:00:02", "03:00:03", "03:00:04", "03:00:05")
}

func TestMissedTimes(t *testing.T) {
	for _, tt := range []struct {
		cron, missed string
		want         []string
	}{
		{"*/2 * * * *", "", []string{"04:00:00"}},
		{"*/2 * * * *", task.MissedSkip, []string{"pass 03:58:00", "04:00:00"}},
		{"0 * * * *", task.MissedSkip, []string{"04:00:00"}},
		{"30 3 * * *", "", []string{"03:30:00"}},
		{"30 3 * * *", task.MissedSkip, []string{"pass 03:30:00"}},
		{"*/20 * * * *", task.MissedAll, []string{"03:20:00", "03:40:00", "04:00:00"}},
		{"@every 25m", task.MissedAll, []string{"03:25:00", "03:50:00"}},
		{"@every 25m", "", []string{"03:50:00"}},
	} {
		s := newSim(t, task.Schedule{Cron: tt.cron, Missed: tt.missed})
		s.now = s.now.Add(time.Hour + time.Second)
		s.takeover()
		s.step()
		s.want(tt.want...)
	}
}

// The clock is one hour fast for eleven minutes. Every occurrence runs once.
func TestClockIsSetBack(t *testing.T) {
	for missed, want := range map[string]struct{ whileFast, oneHourLater []string }{
		task.MissedRunOnce: {[]string{"04:10:00", "04:20:00"}, []string{"04:30:00"}},
		task.MissedSkip:    {[]string{"pass 04:10:00", "04:20:00"}, []string{"04:10:00", "04:30:00"}},
	} {
		s := newSim(t, task.Schedule{Cron: "*/10 * * * *", Missed: missed})
		s.until("03:15:00")
		s.want("03:10:00")
		s.now = s.now.Add(time.Hour)
		s.takeover()
		s.until("04:26:00")
		s.want(want.whileFast...)

		s.now = s.now.Add(-time.Hour - 5*time.Minute)
		s.state.Changed = s.now
		s.takeover()
		s.until("03:45:00")
		s.takeover()
		s.until("04:05:00")
		s.want("03:20:00", "03:30:00", "03:40:00", "03:50:00", "04:00:00")
		s.until("04:35:00")
		s.want(want.oneHourLater...)
	}
}

// The clock jumps forward twice. After its correction, only the times that have run are omitted.
func TestClockJumpsTwice(t *testing.T) {
	for name, steps := range map[string][]time.Duration{
		"further":            {2 * time.Hour, 2 * time.Hour, -4 * time.Hour},
		"after a correction": {2 * time.Hour, -2 * time.Hour, 4 * time.Hour, -4 * time.Hour},
		"less far":           {4 * time.Hour, -4 * time.Hour, 2 * time.Hour, -2 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSim(t, task.Schedule{Cron: "0 * * * *"})
			s.until("03:30:00")
			for _, by := range steps {
				s.setClock(by)
			}
			s.created = slices.DeleteFunc(s.created, func(step string) bool { return strings.HasPrefix(step, "pass") })
			slices.Sort(s.created)
			s.want("05:00:00", "07:00:00")
			s.until("08:30:00")
			s.want("04:00:00", "06:00:00", "08:00:00")
		})
	}
}

// The master writes a schedule after a correction that it has not noticed yet. The missed times do not run early.
func TestCorrectionIsNoticedLate(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "0 * * * *"})
	s.setClock(4 * time.Hour)
	s.want("07:00:00")
	s.state.Changed = s.now.Add(-4 * time.Hour)
	s.takeover()
	s.until("07:01:00")
	s.want()
	s.setClock(-4 * time.Hour)
	s.until("04:00:00")
	s.want("04:00:00")
}

// Whatever the clock and the user do, no occurrence runs twice, and the schedule recovers.
func TestNoOccurrenceRunsTwice(t *testing.T) {
	policies := []task.Schedule{{}, {Missed: task.MissedSkip}, {Overlap: task.OverlapSkip}, {Overlap: task.OverlapQueue}, {Missed: task.MissedAll}}
	for seed := range 60 {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		record := policies[seed%len(policies)]
		record.Cron = []string{"*/10 * * * *", "@every 10m"}[random.IntN(2)]
		s := newSim(t, record)
		wait := func(minutes int) {
			for range minutes {
				s.now = s.now.Add(time.Minute)
				s.ended[task.Seq(s.tasks).TaskID()] = s.now
				s.step()
			}
		}
		for range 40 {
			switch r, _ := task.ParseSchedule(s.state.Data); random.IntN(4) {
			case 0: // a timed pause, which a resume ends
				r.Last = s.now.Add(time.Hour)
				s.change(r)
				r.Last = time.Time{}
				s.change(r)
			case 1:
				wait(random.IntN(30))
			default:
				s.setClock(time.Duration(random.IntN(241)-120) * time.Minute)
			}
		}
		s.setClock(slices.MaxFunc(s.runs, time.Time.Compare).Sub(s.now))
		s.created = nil
		wait(30)
		if len(s.created) < 3 {
			t.Errorf("seed %d: the last 30 minutes had only the runs %q", seed, s.created)
		}
		slices.SortFunc(s.runs, time.Time.Compare)
		if all := len(s.runs); len(slices.CompactFunc(s.runs, time.Time.Equal)) != all {
			t.Errorf("seed %d: an occurrence ran twice", seed)
		}
	}
}

// Many short gaps on a wrong clock neither enlarge the log, nor hide the long gap that the step has caused.
func TestLogIsBounded(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "0 * * * *"})
	s.until("04:30:00")
	s.setClock(24 * time.Hour)
	for range 100 {
		s.setClock(2 * time.Hour)
	}
	if r, _ := task.ParseSchedule(s.state.Data); len(r.Log.Ran) > 16 || len(r.Log.Missed) > 16 {
		t.Errorf("the log has %d and %d entries", len(r.Log.Ran), len(r.Log.Missed))
	}
	s.created = nil
	s.setClock(-224 * time.Hour)
	s.until("06:30:00")
	s.want("05:00:00", "06:00:00")
}

func TestOverlap(t *testing.T) {
	first := task.Seq(1).TaskID()
	for _, tt := range []struct {
		overlap string
		want    []string
	}{
		{"", []string{"03:01:00", "03:02:00", "03:03:00", "03:04:00"}},
		{task.OverlapSkip, []string{"03:01:00", "pass 03:02:00", "pass 03:03:00", "03:04:00"}},
		{task.OverlapQueue, []string{"03:01:00", "03:03:00"}},
		{task.OverlapReplace, []string{"03:01:00", "cancel " + string(first), "03:03:00", "cancel " + string(task.Seq(2).TaskID())}},
	} {
		s := newSim(t, task.Schedule{Cron: "* * * * *", Overlap: tt.overlap})
		s.until("03:03:20")
		s.ended[first] = s.now
		s.until("03:04:30") // the second task is still running
		s.want(tt.want...)
	}
}

// With overlap "queue", missed runs start one at a time, and no time is merged, even across a failover.
func TestMissedRunsQueueUp(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "*/20 * * * *", Overlap: task.OverlapQueue, Missed: task.MissedAll})
	s.setClock(time.Hour)
	for _, want := range []string{"03:20:00", "03:40:00", "04:00:00", "04:20:00", "04:40:00"} {
		s.want(want)
		s.now = s.now.Add(15 * time.Minute)
		s.step()
		s.want()
		s.ended[task.Seq(s.tasks).TaskID()] = s.now
		s.takeover()
		s.step()
	}
}

// A fast clock makes the times before it run early. They do not run again after the correction.
func TestMissedRunsOfAFastClock(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "0 * * * *", Missed: task.MissedAll})
	s.setClock(3 * time.Hour)
	s.want("04:00:00", "05:00:00", "06:00:00")
	s.setClock(-3 * time.Hour)
	s.until("07:30:00")
	s.want("07:00:00")
}

// An occurrence that waited for the previous task does not count as missed, however long it waited.
func TestQueuedTimeIsNotMissed(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "0 4 * * *", Overlap: task.OverlapQueue, Missed: task.MissedSkip})
	s.until("04:00:01")
	s.now = s.now.Add(30 * time.Hour)
	s.ended[task.Seq(1).TaskID()] = s.now
	s.takeover()
	s.step()
	s.want("04:00:00", "04:00:00")
}

func TestAPauseMissesNothing(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "* * * * *"})
	s.until("03:01:10")
	r, err := task.ParseSchedule(s.state.Data)
	if err != nil {
		t.Fatal(err)
	}
	r.Paused = true
	s.change(r)
	s.until("03:10:10")
	r.Paused, r.Last = false, time.Time{}
	s.change(r)
	s.until("03:11:10")
	s.want("03:01:00", "03:11:00")
}

// Setting Last to a future time pauses the schedule until then.
func TestAPauseEndsByItself(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "* * * * *"})
	s.until("03:01:10")
	r, err := task.ParseSchedule(s.state.Data)
	if err != nil {
		t.Fatal(err)
	}
	r.Last = s.now.Add(time.Hour)
	s.change(r)
	s.until("04:02:10")
	s.want("03:01:00", "04:02:00")
}

// An invalid or rejected schedule does not affect other schedules.
func TestInvalidScheduleDoesNotAffectOthers(t *testing.T) {
	b, now := New(), time.Date(2027, 1, 5, 3, 0, 0, 0, time.UTC)
	for name, data := range map[string]string{
		"good": `{"cron":"* * * * *","spec":"true"}`, "times": `{"cron":"soon","spec":"true"}`, "zone": `{"cron":"* * * * *","zone":"Mars","spec":"true"}`,
		"spec": `{"cron":"* * * * *","spec":{"timeout":"long"}}`, "none": `{"cron":"* * * * *"}`, "key": `{"cron":"* * * * *","spec":{"shell":"true","key":"k"}}`, "json": `* * * * *`,
	} {
		if err := b.Set(name, State{Data: []byte(data), Zxid: 1, Changed: now}); (err == nil) != (name == "good") {
			t.Errorf("%s: error %v", name, err)
		}
	}
	now = now.Add(time.Minute)
	steps := b.Steps(now, 10)
	if len(steps) != 1 || steps[0].Name != "good" {
		t.Fatalf("steps %+v, want one about good", steps)
	}
	b.Done(steps[0], "", now, errors.New("refused"))
	if again := b.Wake(); !again.Equal(now.Add(errorPause)) {
		t.Errorf("tried again at %v", again)
	}
}

func TestTaskRecordsItsSchedule(t *testing.T) {
	for spec, want := range map[string]string{
		`"echo hi"`:                         `{"name":"n","schedule":"n","shell":"echo hi"}`,
		`{"argv":["x"],"name":"a","new":1}`: `{"argv":["x"],"name":"a","new":1,"schedule":"n"}`,
	} {
		s, err := task.ParseSchedule(fmt.Appendf(nil, `{"cron":"* * * * *","spec":%s}`, spec))
		if got := string(s.TaskOf("n")); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", spec, got, err, want)
		}
	}
}

// A step that completes after its schedule was deleted must not restore the schedule.
func TestDeletedScheduleStaysDeleted(t *testing.T) {
	s := newSim(t, task.Schedule{Cron: "* * * * *"})
	s.now = s.now.Add(time.Minute)
	steps := s.b.Steps(s.now, 10)
	s.b.Remove("s")
	for _, step := range steps {
		s.b.Done(step, task.Seq(1).TaskID(), s.now, nil)
	}
	if len(steps) != 1 || s.b.Has("s") || s.b.Len() != 0 || !s.b.Wake().IsZero() {
		t.Errorf("after %d steps there are %d schedules", len(steps), s.b.Len())
	}
}

func TestOutageCausesNoBurst(t *testing.T) {
	for missed, want := range map[string][]string{"": {"03:02:10"}, task.MissedSkip: {"pass 03:02:00", "03:02:10"}} {
		s := newSim(t, task.Schedule{Cron: "*/10 * * * * *", Missed: missed})
		s.now = s.now.Add(139 * time.Second) // 129 s after the first due time
		s.takeover()
		s.step()
		s.want(want...)
	}
}
