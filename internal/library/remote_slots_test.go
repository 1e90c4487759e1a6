package library

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
)

func TestSlotQueue(t *testing.T) {
	const ms = time.Millisecond
	type job struct {
		cpus, bytes int
		waited      time.Duration
	}
	type outcome struct{ returned, started, room int }
	tests := []struct {
		name  string
		queue slotQueue
		jobs  []job
		want  outcome
	}{
		{"unknown run time", slotQueue{size: 4}, []job{{}}, outcome{started: 1, room: 3}},
		{"short jobs", slotQueue{size: 2, average: 10 * ms}, []job{{}, {}, {}}, outcome{started: 2, room: 19}},
		{"long jobs", slotQueue{size: 2, average: 101 * ms}, []job{{}, {}, {}}, outcome{started: 2}},
		{"prefetch limit", slotQueue{size: 2, average: time.Microsecond}, nil, outcome{room: 2 + maxPrefetch}},
		{"large inputs", slotQueue{size: 1, busy: 1, average: ms}, []job{{bytes: maxPrefetchBytes}}, outcome{}},
		{"lent slot", slotQueue{size: 1, busy: 1, lent: 1}, []job{{}, {}}, outcome{started: 1}},
		{"no overtaking", slotQueue{size: 2, busy: 1}, []job{{cpus: 2}, {}}, outcome{}},
		{"more CPUs than slots", slotQueue{size: 2}, []job{{cpus: 8}, {}}, outcome{started: 1}},
		{"almost overdue", slotQueue{size: 1, busy: 1, average: ms}, []job{{waited: slotWait - 1}}, outcome{room: 99}},
		{"overdue", slotQueue{size: 1, busy: 1, average: ms}, []job{{waited: slotWait}, {}}, outcome{returned: 1}},
	}
	now := time.Unix(1000, 0)
	for _, tt := range tests {
		q := tt.queue
		q.lastElement = now
		for _, j := range tt.jobs {
			q.add(&remoteJob{Job: api.Job{CPUs: j.cpus, Payload: make([]byte, j.bytes)}, received: now.Add(-j.waited)})
		}
		got := outcome{returned: len(q.removeOverdue(now))}
		for q.next() != nil {
			got.started++
		}
		if got.room = q.room(now); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

func TestPrefetchedParentsStopAtTheLimitOfLoans(t *testing.T) {
	q, child := slotQueue{size: 2}, &remoteJob{Job: api.Job{Depth: 1}}
	for range 100 {
		q.add(&remoteJob{})
	}
	q.add(child)
	parents, returned, j := 0, 0, q.next()
	for ; j != nil && j != child; j = q.next() {
		parents, returned = parents+1, returned+len(q.lend(j))
	}
	if parents != 32 || returned != 68 || j != child {
		t.Errorf("started %d parents and returned %d, want 32 and 68; started the child: %v", parents, returned, j == child)
	}
}

func TestMasterLimitsThePrefetchingOfSingleTasks(t *testing.T) {
	q, now := slotQueue{size: 1, average: time.Hour}, time.Unix(1000, 0)
	q.add(&remoteJob{Job: api.Job{Index: new(1)}, received: now})
	q.next()
	if during, after := q.room(now), q.room(now.Add(2*elementMemory)); during != 0 || after != maxPrefetch {
		t.Errorf("room for %d jobs after an element and for %d later, want 0 and %d", during, after, maxPrefetch)
	}
}
