package durable

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// noBlobs is a store that is missing, or unavailable if err is set.
type noBlobs struct{ err error }

func (b noBlobs) PutValue(context.Context, task.ID, []byte) (string, error) { return "", b.err }

func (b noBlobs) GetValue(context.Context, string) ([]byte, error) { return nil, b.err }

const testTask task.ID = "task-0000000000"

type fixture struct {
	*testing.T
	s     *coordinator.Session
	tally zktest.Tally
}

func withTask(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f, server := &fixture{T: t}, zktest.NewServer(t, zktest.InMemory)
		f.s = must(coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{server.Addr()}, Dial: f.tally.Through(server.Dial)}))
		defer f.s.Close()
		must(0, f.s.EnsureTree(t.Context()))
		f.create(task.Path(testTask), task.AssignmentsPath("w"))
		test(f)
	})
}

func (f *fixture) create(paths ...string) {
	for _, path := range paths {
		must(f.s.Create(f.Context(), path, nil, coordinator.Persistent))
	}
}

func attemptOf(id task.ID, spec *task.Spec, fence int64) Attempt {
	return Attempt{
		Task: id, Spec: spec, Instance: "w", Fence: fence, Mask: secret.NewMasker(nil), Blobs: noBlobs{}, IdempotencyKey: "key",
	}
}

// assign starts a new attempt on the same worker.
func (f *fixture) assign() *Writer {
	path := task.AssignmentPath("w", testTask)
	isFirst := f.s.Delete(f.Context(), path, coordinator.AnyVersion) != nil
	f.create(path)
	stat, _, err := f.s.Exists(f.Context(), path)
	a := attemptOf(testTask, new(task.Spec), must(stat, err).Czxid)
	a.Mask = secret.NewTaskMasker(map[string]string{"PW": "hunter2-hunter2"})
	return NewWriter(a, isFirst)
}

func (f *fixture) step(w *Writer, n int, value string, want error) journal.Reply {
	f.Helper()
	reply, err := w.Apply(f.Context(), f.s, journal.Request{Key: journal.Key{Kind: journal.Step, Name: "a", N: n}, Value: []byte(value)})
	if !errors.Is(err, want) {
		f.Errorf("step %d: %v, want %v", n, err, want)
	}
	return reply
}

func TestLaterAttemptOnTheSameWorkerFencesTheEarlier(t *testing.T) {
	for steps := range 2 {
		withTask(t, func(f *fixture) {
			old := f.assign()
			if steps > 0 {
				f.step(old, 1, "", nil)
			}
			current := f.assign()
			if entries := must(current.Load(f.Context(), f.s)); len(entries) != steps {
				f.Errorf("loaded %v", entries)
			}
			f.step(old, 2, "old", journal.ErrStale)
			f.step(current, 2, "new", nil)
		})
	}
}

func TestStepCostsOneRequest(t *testing.T) {
	withTask(t, func(f *fixture) {
		w := f.assign()
		f.step(w, 1, "", nil)
		f.tally.Counts() // resets the counts
		for n := range 100 {
			f.step(w, n+2, "x", nil)
		}
		got := f.tally.Counts()
		if got[wire.OpSync] < 10 { // The session renews its lease in the background.
			delete(got, wire.OpSync)
		}
		if len(got) != 1 || got[wire.OpMulti] != 100 {
			f.Errorf("requests: %v, want 100 multis", got)
		}
	})
}

func TestFirstAttemptOpensItsJournalWithoutARead(t *testing.T) {
	withTask(t, func(f *fixture) {
		earlier := f.resume("task-0000000001")
		earlier.Spec, earlier.id = new(task.Spec), earlier.Task
		must(earlier.Open(f.Context(), f.s))
		w := f.assign()
		f.tally.Counts() // resets the counts
		l := must(w.Open(f.Context(), f.s))
		got := f.tally.Counts()
		delete(got, wire.OpSync) // The session renews its lease in the background.
		if len(got) != 1 || got[wire.OpMulti] != 1 || l.Origin != "key" {
			f.Errorf("requests: %v, want 1 multi; journal: %+v", got, l)
		}
	})
}

// A worker that reloads its program, or repeats its request, opens the journal of a first attempt again.
func TestFirstAttemptFindsAJournalThatExists(t *testing.T) {
	withTask(t, func(f *fixture) {
		w := f.assign()
		must(w.Open(f.Context(), f.s))
		must(w.Apply(f.Context(), f.s, journal.Request{Key: journal.Key{Kind: journal.Step, Name: "a", N: 1}, Durable: true}))
		f.create(journal.CancellingPath(testTask))
		if l := must(NewWriter(w.Attempt, true).Open(f.Context(), f.s)); len(l.Entries) != 1 || !l.Cancelling {
			f.Errorf("journal: %+v, want one entry and the cancellation", l)
		}
	})
}

func TestValuesWithSecrets(t *testing.T) {
	const value = `"is hunter2-hunter2"`
	for key, isRefused := range map[journal.Key]bool{
		{Kind: journal.Step, Name: "a", N: 1}: true,
		journal.StateKey:                      true,
		journal.NextRun:                       true,
		{Kind: journal.Result, Name: "task-0000000007", N: 1}: false,
	} {
		withTask(t, func(f *fixture) {
			w := f.assign()
			must(w.Open(f.Context(), f.s))
			reply, err := w.Apply(f.Context(), f.s, journal.Request{Key: key, Value: []byte(value), Durable: true})
			if !isRefused {
				if err != nil || string(reply.Value) != value {
					f.Errorf("%s: got %s, %v, want the unchanged value", key, reply.Value, err)
				}
				return
			}
			if !errors.Is(err, journal.ErrRefused) || !strings.Contains(err.Error(), "$PW") {
				f.Errorf("%s: got %v, want a refusal that names $PW", key, err)
			}
			if _, exists, _ := f.s.Exists(f.Context(), journal.EntryPath(testTask, key)); exists {
				f.Errorf("%s was stored", key)
			}
		})
	}
}

func TestJournalWithAMaskedValueIsNotReplayed(t *testing.T) {
	withTask(t, func(f *fixture) {
		e := f.step(f.assign(), 1, "***_orders", nil).Entry
		must(f.assign().Load(f.Context(), f.s))
		e.Masked = true
		must(f.s.Set(f.Context(), journal.EntryPath(testTask, e.Key), encode(record{Entry: e}), coordinator.AnyVersion))
		_, undeclared := f.assign().Load(f.Context(), f.s)
		_, declared := f.assign().Open(f.Context(), f.s)
		if !errors.Is(undeclared, journal.ErrRefused) || !errors.Is(declared, journal.ErrRefused) {
			f.Errorf("got %v and %v, want refusals", undeclared, declared)
		}
	})
}

func TestValuesAndLimits(t *testing.T) {
	withTask(t, func(f *fixture) {
		w, largest := f.assign(), strings.Repeat("\x01", task.MaxResult)
		f.step(w, 1, "small", nil)
		f.step(w, 2, largest+"x", journal.ErrRefused)
		w.Blobs = noBlobs{coordinator.ErrTryLater}
		f.step(w, 2, largest+"x", coordinator.ErrTryLater)
		f.step(w, 2, largest, nil)
		for _, full := range []head{{Entries: journal.MaxEntries}, {Bytes: journal.MaxBytes}} {
			must(f.s.Set(f.Context(), journal.Path(testTask), encode(full), coordinator.AnyVersion))
			f.step(w, 3, "", journal.ErrRefused)
			f.step(w, 1, "", nil)
		}
		for n := range journal.MaxUnread + 1 {
			err := Send(f.Context(), f.s, w.Blobs, testTask, w.Spec, Message{Topic: "t", Key: fmt.Sprint(n)})
			if (err == nil) != (n < journal.MaxUnread) {
				f.Fatalf("message %d: %v", n, err)
			}
		}
		if found := must(FindShortages(f.Context(), f.s)); len(found) != 2 {
			f.Errorf("shortages: %v", found)
		}
	})
}

func TestSweepKeepsJournalWhileARetryExists(t *testing.T) {
	withTask(t, func(f *fixture) {
		f.step(f.assign(), 1, "", nil)
		sweeper, link := Sweeper{Session: f.s, Term: must(f.s.Campaign(f.Context(), "master:1"))}, task.RetriesPath+"/"+string(testTask)
		expect := func(want int) {
			f.Helper()
			must(sweeper.Sweep(f.Context()))
			must(sweeper.Sweep(f.Context()))
			if got := must(sweeper.Sweep(f.Context())); got != want {
				f.Errorf("%d journals, want %d", got, want)
			}
		}
		expect(1)
		f.create(task.RetriesPath, link)
		must(0, f.s.Delete(f.Context(), task.Path(testTask), coordinator.AnyVersion))
		expect(1)
		must(0, f.s.Delete(f.Context(), link, coordinator.AnyVersion))
		expect(0)
	})
}

// resume starts a new task with the journal of testTask.
func (f *fixture) resume(id task.ID) *Writer {
	f.create(task.Path(id), task.AssignmentPath("w", id))
	stat, _, err := f.s.Exists(f.Context(), task.AssignmentPath("w", id))
	spec := &task.Spec{Journal: testTask, RetryRoot: testTask}
	return NewWriter(attemptOf(id, spec, must(stat, err).Czxid), false)
}

func TestOnlyOneOfTwoResumesUsesTheJournal(t *testing.T) {
	withTask(t, func(f *fixture) {
		ctx, first, second := f.Context(), f.resume("task-0000000001"), f.resume("task-0000000002")
		must(second.Load(ctx, f.s))
		f.step(second, 1, "", nil)
		if _, err := first.Load(ctx, f.s); !errors.Is(err, journal.ErrRefused) {
			f.Errorf("the other task has loaded the journal: %v", err)
		}
		f.step(first, 2, "", journal.ErrRefused)
		must(0, Send(ctx, f.s, nil, first.Task, first.Spec, Message{Topic: "t", Key: "k"}))
		if names, _, err := f.s.Children(ctx, journal.WakeupsPath); !strings.HasPrefix(must(names, err)[0], string(second.Task)) {
			f.Errorf("the message wakes %v", names)
		}
		f.create(task.StatusPath(second.Task))
		if entries := must(first.Load(ctx, f.s)); len(entries) != 1 {
			f.Errorf("after the holder has finished, the entries are %v", entries)
		}
	})
}

func TestBeginStoresASubmitBeforeItsOutcome(t *testing.T) {
	withTask(t, func(f *fixture) {
		key := journal.Key{Kind: journal.Child, Name: "mail", N: 1}
		for _, value := range []string{"", "", "id"} { // The first two attempts crash after their submits.
			w := f.assign()
			must(w.Apply(f.Context(), f.s, journal.Request{Key: key, Durable: true, Begin: true}))
			if value != "" {
				must(w.Apply(f.Context(), f.s, journal.Request{Key: key, Durable: true, Value: []byte(value)}))
			}
			entries := must(List(f.Context(), f.s, testTask)).Entries
			if len(entries) != 1 || entries[0].Key != key || entries[0].Done != (value != "") || w.head.Entries != 1 {
				t.Errorf("entries = %+v, head = %+v", entries, w.head)
			}
		}
	})
}
