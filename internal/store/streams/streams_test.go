package streams

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

const first, second, third task.ID = "task-0000000001", "task-0000000002", "task-0000000003"

// A fixture has three tasks that run on the worker w.
type fixture struct {
	*testing.T
	s        *coordinator.Session
	sequence int64
}

func withTasks(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f, server := &fixture{T: t}, zktest.NewServer(t, zktest.InMemory)
		f.s = must(coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{server.Addr()}, Dial: server.Dial}))
		defer f.s.Close()
		must(0, f.s.EnsureTree(t.Context()))
		f.create(task.AssignmentsPath("w"))
		for _, id := range []task.ID{first, second, third} {
			f.create(task.Path(id))
			f.create(task.AssignmentPath("w", id))
		}
		test(f)
	})
}

func (f *fixture) create(path string) {
	must(f.s.Create(f.Context(), path, nil, coordinator.Persistent))
}

func (f *fixture) sweeper(maxBytes int) *Sweeper {
	return &Sweeper{Session: f.s, Term: must(f.s.Campaign(f.Context(), "master:1")), MaxBytes: maxBytes}
}

// writeOf returns a write with one item: the number, padded to the given size.
func writeOf(id task.ID, n, size int) Write {
	text := json.RawMessage(fmt.Sprintf(`"%-*d"`, size, n))
	return Write{Task: id, Assignment: task.AssignmentPath("w", id), Part: stream.Part{Attempt: 1, Items: []stream.Emission{{Value: text}}}}
}

func (f *fixture) send(writes ...Write) {
	f.sequence++
	must(0, Append(f.Context(), f.s, stream.Request{Sender: "w", Sequence: f.sequence}, writes))
}

// newReader returns a reader that collects the numbers of its items, and -1 for a gap.
func newReader(id task.ID, numbers *[]int) *Reader {
	return &Reader{Task: id, Deliver: func(item stream.Item) error {
		n := -1
		if !item.Gap {
			n = must(strconv.Atoi(strings.Trim(string(item.Value), `" `)))
		}
		*numbers = append(*numbers, n)
		return nil
	}}
}

func (f *fixture) read(id task.ID) (numbers []int) {
	must(0, newReader(id, &numbers).Finish(f.Context(), f.s, false))
	return numbers
}

func (f *fixture) expect(id task.ID, want ...int) {
	f.Helper()
	if got := f.read(id); !slices.Equal(got, want) {
		f.Errorf("%s has the items %v, want %v", id, got, want)
	}
}

func TestRepeatedRequestHasNoEffect(t *testing.T) {
	withTasks(t, func(f *fixture) {
		f.send(writeOf(first, 1, 0))
		f.sequence-- // The first request has reached only one of its streams.
		f.send(writeOf(first, 1, 0), writeOf(second, 2, 0))
		f.expect(first, 1)
		f.expect(second, 2)
	})
}

func TestOnlyAnAssignedOrCancelledAttemptCanAppend(t *testing.T) {
	withTasks(t, func(f *fixture) {
		must(0, f.s.Delete(f.Context(), task.AssignmentPath("w", first), coordinator.AnyVersion))
		must(0, f.s.Delete(f.Context(), task.AssignmentPath("w", second), coordinator.AnyVersion))
		f.create(task.CancelPath("w", second))
		f.send(writeOf(first, 1, 0), writeOf(second, 2, 0), writeOf(third, 3, 0))
		f.expect(first)
		f.expect(second, 2)
		f.expect(third, 3)
	})
}

func TestFollowerReceivesEachItemOfConcurrentWorkersOnce(t *testing.T) {
	withTasks(t, func(f *fixture) {
		var got, want []int
		reader, finished := newReader(first, &got), make(chan struct{})
		var following, workers sync.WaitGroup
		following.Go(func() { must(0, reader.Follow(f.Context(), f.s, finished)) })
		for w := range 4 {
			for n := range 50 {
				want = append(want, 50*w+n)
			}
			workers.Go(func() {
				for n := range 50 {
					write := writeOf(first, 50*w+n, 300)
					write.Element = &w
					request := stream.Request{Sender: strconv.Itoa(w), Sequence: int64(n)}
					for err := coordinator.ErrTryLater; errors.Is(err, coordinator.ErrTryLater); {
						err = Append(f.Context(), f.s, request, []Write{write})
					}
				}
			})
		}
		workers.Wait()
		time.Sleep(time.Second)
		close(finished)
		following.Wait()
		if !slices.Equal(got, f.read(first)) || !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			f.Errorf("the follower received %v", got)
		}
	})
}

func TestCursorBeyondTheEndIsRefused(t *testing.T) {
	withTasks(t, func(f *fixture) {
		f.send(writeOf(first, 1, 0))
		reader := Reader{Task: first, Position: 1000}
		if err := reader.Finish(f.Context(), f.s, false); !errors.Is(err, ErrCursor) {
			f.Errorf("got %v, want %v", err, ErrCursor)
		}
	})
}

func TestStreamKeepsItsNewestMegabyte(t *testing.T) {
	withTasks(t, func(f *fixture) {
		const size, count = 10_000, 300
		for n := range count {
			f.send(writeOf(first, n, size))
		}
		got := f.read(first)
		kept := len(got) - 1
		if got[0] != -1 || got[1] != count-kept || got[kept] != count-1 || kept*size > stream.MaxTask || kept*size < stream.MaxTask*9/10 {
			f.Errorf("got the items %v", got)
		}
	})
}

func TestSweepEvictsTheOldestItemsOfTheCluster(t *testing.T) {
	withTasks(t, func(f *fixture) {
		const size = 10_000
		for n, id := range []task.ID{first, second, third, third, first, third, third} {
			f.send(writeOf(id, n, size))
		}
		var followed []int
		follower := newReader(second, &followed)
		must(0, follower.Finish(f.Context(), f.s, false))

		sweeper := f.sweeper(5 * (size + 500))
		if usage := must(sweeper.Sweep(f.Context(), time.Now())); usage.Streams != 3 || usage.Evicted < 2*size || usage.Bytes > sweeper.MaxBytes {
			f.Errorf("usage = %+v", usage)
		}
		f.expect(second, -1)
		f.expect(third, -1, 3, 5, 6)

		f.send(writeOf(second, 7, 0)) // The task is unfinished, so a reader that has kept up misses nothing.
		if must(0, follower.Finish(f.Context(), f.s, false)); !slices.Equal(followed, []int{1, 7}) {
			f.Errorf("the follower received %v", followed)
		}
		sweeper.MaxBytes = 0
		must(sweeper.Sweep(f.Context(), time.Now()))
		must(sweeper.Sweep(f.Context(), time.Now()))
		if usage := must(sweeper.Sweep(f.Context(), time.Now())); usage != (Usage{Streams: 3}) {
			f.Errorf("empty streams have the usage %+v", usage)
		}
	})
}

func TestSweepDeletesAStreamAfterItsRetention(t *testing.T) {
	withTasks(t, func(f *fixture) {
		for n := range 3 {
			f.send(writeOf(first, n, 2000), writeOf(second, n, 2000))
		}
		f.create(task.StatusPath(second))
		sweeper, ended := f.sweeper(stream.MaxCluster), time.Now()
		must(sweeper.Sweep(f.Context(), ended))
		must(sweeper.Sweep(f.Context(), ended.Add(stream.Retention-time.Second)))
		f.expect(second, 0, 1, 2)

		must(sweeper.Sweep(f.Context(), ended.Add(stream.Retention)))
		f.expect(first, 0, 1, 2)
		f.expect(second, -1)
		f.expect(third)
		if usage := must(sweeper.Sweep(f.Context(), ended.Add(stream.Retention))); usage.Streams != 1 || usage.Evicted != 0 {
			f.Errorf("usage = %+v", usage)
		}
	})
}

func TestFollowerThatOutlastsItsStreamGetsAGap(t *testing.T) {
	withTasks(t, func(f *fixture) {
		var got []int
		f.send(writeOf(first, 1, 0))
		reader, finished := newReader(first, &got), make(chan struct{})
		var following sync.WaitGroup
		following.Go(func() {
			if err := reader.Follow(f.Context(), f.s, finished); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		f.create(task.StatusPath(first))
		must(f.sweeper(0).Sweep(f.Context(), time.Now()))
		time.Sleep(time.Second)
		close(finished)
		following.Wait()
		if must(0, reader.Finish(f.Context(), f.s, false)); !slices.Equal(got, []int{1, -1}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestItemsBecomeGapsAboveTheMemoryBudget(t *testing.T) {
	withTasks(t, func(f *fixture) {
		f.send(writeOf(first, 1, checkedBytes))
		record := limits.Backlog{Scopes: limits.MemoryUsage{Used: 120 << 20, Budget: 100 << 20}.Entries()}
		must(f.s.Create(f.Context(), limits.BacklogPath, record.Encode(), coordinator.Persistent))
		f.sequence++
		for _, want := range []error{stream.ErrFull, nil} { // A worker of 1.6.0 repeats the request.
			err := Append(f.Context(), f.s, stream.Request{Sender: "w", Sequence: f.sequence}, []Write{writeOf(first, 2, checkedBytes)})
			if !errors.Is(err, want) {
				f.Errorf("got %v, want %v", err, want)
			}
		}
		must(0, f.s.Delete(f.Context(), limits.BacklogPath, coordinator.AnyVersion))
		f.send(writeOf(first, 3, checkedBytes))
		f.expect(first, 1, -1, 3)
		f.expectCauses(&Reader{Task: first}, stream.CauseMemory)
	})
}

// expectCauses checks the causes of a stream's gaps.
func (f *fixture) expectCauses(r *Reader, want ...string) {
	f.Helper()
	var got []string
	r.Deliver = func(item stream.Item) error {
		if item.Gap {
			got = append(got, item.Cause)
		}
		return nil
	}
	if must(0, r.Finish(f.Context(), f.s, false)); !slices.Equal(got, want) {
		f.Errorf("the gaps of %s have the causes %q, want %q", r.Task, got, want)
	}
}

func TestOnlyEvictedItemsHaveTheCauseMemory(t *testing.T) {
	withTasks(t, func(f *fixture) {
		f.send(writeOf(second, 0, 2000), writeOf(third, 0, 0))
		f.send(writeOf(second, 1, 0))
		f.create(task.StatusPath(third))
		for n := range 50 {
			f.send(writeOf(first, n, 30_000))
		}
		f.expectCauses(&Reader{Task: first}, "")

		must(f.sweeper(200_000).Sweep(f.Context(), time.Now()))
		for _, id := range []task.ID{first, second, third} {
			f.expectCauses(&Reader{Task: id, Ended: time.Now()}, stream.CauseMemory)
		}
		f.expectCauses(&Reader{Task: third, Ended: time.Now().Add(-stream.Retention)}, "")
	})
}
