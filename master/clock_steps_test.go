package master_test

import (
	"fmt"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
)

// noticeTime is how long a master may take to notice that the clock of another machine has stepped.
const noticeTime = 2*time.Minute + time.Second

// withServerClock runs a test in virtual time. The function setClock sets how far the server's clock is ahead.
func withServerClock(t *testing.T, test func(q *cluster, setClock func(ahead time.Duration))) {
	var offset atomic.Int64
	inBubble(t, func(q *cluster, _ *faultyLink) {
		test(q, func(ahead time.Duration) { offset.Store(int64(ahead)) })
	}, func(c *zkserver.Config) {
		c.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
	})
}

// hasEnded checks whether a task has a final status.
func (q *cluster) hasEnded(when string, id task.ID, want bool) {
	q.t.Helper()
	_, ended, err := q.s.Exists(q.t.Context(), task.StatusPath(id))
	q.must(err)
	if ended != want {
		q.t.Errorf("%s, %s has ended: %t, want %t", when, id, ended, want)
	}
}

const timerLength = 6 * time.Minute

// timers has functions that create a task which ends after timerLength.
var timers = map[string]func(q *cluster) task.ID{
	"start time": func(q *cluster) task.ID {
		return q.submit(1, string(task.Spec{Shell: "true", At: time.Now().Add(timerLength)}.WithRequires().Encode()))[0]
	},
	"delay": func(q *cluster) task.ID {
		return q.submit(1, string(task.Spec{Shell: "true", Delay: task.Duration(timerLength)}.WithRequires().Encode()))[0]
	},
	"expiry": func(q *cluster) task.ID {
		return q.submit(1, string(task.Spec{Shell: "true", Needs: task.Amounts{"gpus": 1}, Expire: task.Duration(timerLength)}.WithRequires().Encode()))[0]
	},
	"sleep": func(q *cluster) task.ID {
		id := task.Seq(0).TaskID()
		key := journal.Key{Kind: journal.Sleep, Name: "nap", N: 1}
		var sleep task.Attempt
		journal.Suspend(key.String(), timerLength).Record(&sleep)
		entry := fmt.Appendf(nil, `{"seconds":%v}`, timerLength.Seconds())
		_, err := q.s.Multi(q.t.Context(),
			coordinator.CreateOp(task.PathPrefix, []byte("true"), coordinator.Sequential),
			coordinator.CreateOp("/groups", nil, coordinator.Persistent),
			coordinator.CreateOp(path.Dir(journal.JournalsPath), nil, coordinator.Persistent),
			coordinator.CreateOp(journal.JournalsPath, nil, coordinator.Persistent),
			coordinator.CreateOp(journal.Path(id), nil, coordinator.Persistent),
			coordinator.CreateOp(journal.EntryPath(id, key), entry, coordinator.Persistent),
			coordinator.CreateOp(task.AttemptPath(id, 1), sleep.Encode(), coordinator.Persistent))
		q.must(err)
		return id
	},
}

func TestTimersFollowACorrectedClock(t *testing.T) {
	for name, submit := range timers {
		for _, wrongBy := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
			t.Run(fmt.Sprint(name, " ", wrongBy), func(t *testing.T) {
				withServerClock(t, func(q *cluster, setClock func(time.Duration)) {
					setClock(wrongBy)
					q.leads(q.master(inMemory))
					q.registered("w1", string(task.Registration{Name: "w1", Slots: 1, Knows: task.Words()}.Encode())).work()
					time.Sleep(10 * time.Second)
					setClock(0)
					id := submit(q)
					time.Sleep(timerLength - time.Second)
					q.hasEnded("before its time", id, false)
					time.Sleep(3 * time.Second)
					q.hasEnded("after its time", id, true)

					data, _, err := q.s.Get(q.t.Context(), records.ClockStepPath)
					q.must(err)
					if got := records.ParseClockStep(data).Size().Round(time.Second); got != -wrongBy {
						q.t.Errorf("the recorded step is %v, want %v", got, -wrongBy)
					}
				})
			})
		}
	}
}

func TestAStepMovesPendingTimers(t *testing.T) {
	for name, submit := range timers {
		for _, step := range []time.Duration{2 * time.Minute, -2 * time.Minute} {
			t.Run(fmt.Sprint(name, " ", step), func(t *testing.T) {
				withServerClock(t, func(q *cluster, setClock func(time.Duration)) {
					q.leads(q.master(inMemory))
					q.registered("w1", string(task.Registration{Name: "w1", Slots: 1, Knows: task.Words()}.Encode())).work()
					id := submit(q)
					time.Sleep(time.Minute)
					setClock(step)
					time.Sleep(timerLength - step - time.Minute - time.Second)
					q.hasEnded("before its time", id, false)
					time.Sleep(3 * time.Second)
					q.hasEnded("after its time", id, true)
				})
			})
		}
	}
}

func TestRetentionAndKeysFollowACorrectedClock(t *testing.T) {
	for _, wrongBy := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		withServerClock(t, func(q *cluster, setClock func(time.Duration)) {
			setClock(wrongBy)
			q.leads(q.master(inMemory, func(c *master.Config) { c.Retention, c.History = 20*time.Minute, time.Second }))
			w := q.worker("w1", 2)
			w.work()
			time.Sleep(70 * time.Second) // The first trim of the history has just checked the clock.
			setClock(0)
			plain := q.submit(1, "true")[0]
			keyed := q.submit(1, `{"shell":"true","key":"k","key_for":"40m"}`)[0]
			time.Sleep(19 * time.Minute)
			q.keeps("within the retention", plain, keyed)
			time.Sleep(10 * time.Minute)
			q.keeps(fmt.Sprint(wrongBy, ": within the key's lifetime"), keyed)
			time.Sleep(20 * time.Minute)
			q.keeps("after both")
		})
	}
}

func TestScheduleResumesAfterACorrectedClock(t *testing.T) {
	withServerClock(t, func(q *cluster, setClock func(time.Duration)) {
		began := time.Now() // midnight
		q.leads(q.master(inMemory))
		q.schedule("s", `{"cron":"0 * * * *","spec":"true"}`)
		time.Sleep(90 * time.Minute)
		setClock(3 * time.Hour)
		time.Sleep(noticeTime)
		setClock(0)
		time.Sleep(4 * time.Hour)
		var minutes []int
		for _, seconds := range q.times(began) {
			minutes = append(minutes, (seconds+60)/600*10) // The test may have begun a moment after midnight.
		}
		// The run of 04:00 happens at 04:30 on the wrong clock, and is not repeated.
		if want := []int{60, 270, 120, 180, 300}; !slices.Equal(minutes, want) {
			q.t.Errorf("tasks were created at minutes %v, want %v", minutes, want)
		}
	})
}

func TestScheduleFromTheFutureStartsNow(t *testing.T) {
	withServerClock(t, func(q *cluster, setClock func(time.Duration)) {
		setClock(7 * 24 * time.Hour)
		q.leads(q.master(inMemory))
		q.schedule("s", `{"cron":"0 * * * *","spec":"true"}`)
		time.Sleep(time.Minute)
		setClock(0)
		time.Sleep(2 * time.Hour)
		q.children(task.TasksPath, 2)
	})
}

func TestSmallStepKeepsTheTerm(t *testing.T) {
	withServerClock(t, func(q *cluster, setClock func(time.Duration)) {
		q.leads(q.master(inMemory))
		q.schedule("s", `{"cron":"@daily","spec":"true"}`)
		before, _, err := q.s.Exists(q.t.Context(), task.AssignPath)
		q.must(err)
		for _, ahead := range []time.Duration{3 * time.Second, 0, -3 * time.Second} {
			setClock(ahead)
			time.Sleep(noticeTime)
		}
		after, _, err := q.s.Exists(q.t.Context(), task.AssignPath)
		q.must(err)
		if after.Version != before.Version {
			q.t.Errorf("the term went from %d to %d", before.Version, after.Version)
		}
	})
}
