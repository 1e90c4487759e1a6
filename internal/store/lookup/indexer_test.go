package lookup

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// An indexedQueue is a queue in virtual time. The test plays the clients and the scheduler.
type indexedQueue struct {
	t     *testing.T
	s     *coordinator.Session
	sent  zktest.Tally
	next  task.Seq
	index *Indexer
}

func withQueue(t *testing.T, test func(q *indexedQueue)) {
	synctest.Test(t, func(t *testing.T) {
		q, server := &indexedQueue{t: t}, zktest.NewServer(t, zktest.InMemory)
		var err error
		q.s, err = coordinator.Connect(q.t.Context(), coordinator.Config{Servers: []string{server.Addr()}, Dial: q.sent.Through(server.Dial)})
		q.must(err)
		defer q.s.Close()
		q.commit(create(task.TasksPath, nil), create(task.AssignPath, nil), create(task.HistoryPath, nil))
		test(q)
	})
}

func create(path string, data []byte) coordinator.Op {
	return coordinator.CreateOp(path, data, coordinator.Persistent)
}

func remove(path string) coordinator.Op { return coordinator.DeleteOp(path, coordinator.AnyVersion) }

func (q *indexedQueue) must(err error) {
	q.t.Helper()
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *indexedQueue) commit(ops ...coordinator.Op) {
	q.t.Helper()
	_, err := q.s.Multi(q.t.Context(), ops...)
	q.must(err)
}

// lead starts a term with an Indexer.
func (q *indexedQueue) lead() *coordinator.Term {
	term, err := q.s.Campaign(q.t.Context(), "master")
	q.must(err)
	q.index = NewIndexer(q.s, term)
	go q.index.Run(zerolog.Nop())
	time.Sleep(time.Second)
	return term
}

// submit creates a failed task.
func (q *indexedQueue) submit(retryOf task.ID, isObserved bool) task.ID {
	id, spec := q.next.TaskID(), task.Spec{Shell: "false", RetryOf: retryOf}.Encode()
	q.commit(create(task.Path(id), spec), create(task.StatusPath(id), []byte(task.StatusFailed)))
	if isObserved {
		q.index.Observe(q.next, spec)
	}
	q.next++
	return id
}

func (q *indexedQueue) delete(id task.ID) {
	q.commit(remove(task.StatusPath(id)), remove(task.Path(id)))
}

// expect checks the family of the first task, and how many of its retries are in the index.
func (q *indexedQueue) expect(indexed int, want ...task.ID) {
	q.t.Helper()
	asking := &Finder{AskMaster: func(context.Context, *coordinator.Session) Coverage { return q.index.Coverage() }}
	for _, f := range []*Finder{asking, new(Finder)} {
		family, err := f.Family(q.t.Context(), q.s, want[0], Nearby)
		if err != nil || !slices.EqualFunc(family, want, func(r retries.Run, id task.ID) bool { return r.ID == id }) {
			q.t.Errorf("family = %v, %v, want %v", family, err, want)
		}
	}
	if links, err := Indexed(q.t.Context(), q.s, want[0]); err != nil || len(links) != indexed {
		q.t.Errorf("indexed = %v, %v, want %d links", links, err, indexed)
	}
}

func TestIndexCoversOldDataAndTermsWithoutIndex(t *testing.T) {
	withQueue(t, func(q *indexedQueue) {
		first := q.submit("", false)
		archived := q.submit(first, false)
		history := task.ParseHistory(0, nil)
		history.Add(task.Finished{ID: archived, Status: task.StatusFailed, Spec: task.InlineSpec(task.Spec{Shell: "false", RetryOf: first}.Encode())})
		q.commit(create(task.HistoryBlockPath(0), history.Encode()))
		q.delete(archived)
		q.submit("../not a task", false)
		term := q.lead()
		q.expect(1, first, archived)

		q.must(term.Resign(q.t.Context()))
		late := q.submit(archived, false)
		q.expect(1, first, archived, late)
		q.lead()
		q.expect(2, first, archived, late)
	})
}

func TestIndexCoversTasksThatTheSchedulerSkips(t *testing.T) {
	withQueue(t, func(q *indexedQueue) {
		q.lead()
		family := []task.ID{q.submit("", true)}
		for i := range linksPerWrite + 1 {
			family = append(family, q.submit(family[0], i > 0))
		}
		q.expect(0, family...)
		time.Sleep(2 * gapTimeout)
		q.expect(linksPerWrite+1, family...)
	})
}

func TestPlainTasksCostTheIndexNoRequests(t *testing.T) {
	withQueue(t, func(q *indexedQueue) {
		q.lead()
		q.sent.Counts()
		for n := range task.Seq(maxStoredLag + 100) {
			q.index.Observe(n, []byte("true"))
			time.Sleep(time.Millisecond)
		}
		if sent := q.sent.Counts(); sent[wire.OpMulti] != 1 || sent[wire.OpGetData] > 0 {
			q.t.Errorf("requests = %v, want one write and no reads", sent)
		}
	})
}

func TestLinksLastAsLongAsTheirRetries(t *testing.T) {
	withQueue(t, func(q *indexedQueue) {
		q.lead()
		expired, kept := q.submit("", true), q.submit("", true)
		orphan, removed := q.submit(expired, true), q.submit(kept, true)
		time.Sleep(time.Second)
		q.delete(expired)
		q.delete(removed)
		q.expect(0, kept)
		time.Sleep(sweepInterval)
		links, err := readLinks(q.t.Context(), q.s, []task.ID{expired, kept})
		if err != nil || len(links) != 1 || !slices.Equal(links[expired], []task.ID{orphan}) {
			q.t.Errorf("links = %v, %v, want only %s", links, err, orphan)
		}
	})
}

func TestShortTermsDeleteLinks(t *testing.T) {
	withQueue(t, func(q *indexedQueue) {
		original := q.submit("", false)
		retry := q.submit(original, false)
		q.must(q.lead().Resign(q.t.Context()))
		q.expect(1, original, retry)
		q.delete(retry)
		q.lead()
		time.Sleep(sweepInterval / 10)
		if links, err := readLinks(q.t.Context(), q.s, []task.ID{original}); err != nil || len(links) > 0 {
			q.t.Errorf("links = %v, %v, want none", links, err)
		}
	})
}

func TestIndexOfEarlierTasksZnodeHasNoEffect(t *testing.T) {
	withQueue(t, func(q *indexedQueue) {
		first := q.submit("", false)
		second := q.submit("", false)
		third := q.submit(first, false)
		q.must(q.lead().Resign(q.t.Context()))
		for _, id := range []task.ID{first, second, third} {
			q.delete(id)
		}
		q.commit(remove(task.TasksPath), create(task.TasksPath, nil))
		q.next = 0
		q.submit(q.submit("", false), false)
		q.submit("", false)
		q.expect(0, first, second)
		q.lead()
		q.expect(1, first, second)
	})
}
