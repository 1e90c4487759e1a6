package submit_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A worker that exits after the client has listed it is treated like a worker that exited earlier.
func TestArrayRecordsIgnoreWorkerThatExits(t *testing.T) {
	const w1, w2 = "w1-0a0a0a0a", "w2-0b0b0b0b"
	hasRecord := func() (string, error) { return `{"element":0,"attempt":1,"outcome":"failed"}` + "\n", nil }
	tests := []struct {
		name        string
		addWorkers  func(q *racingQueue)
		records     int
		unreachable bool
	}{
		{name: "another worker has the record", records: 1, addWorkers: func(q *racingQueue) {
			q.addWorker(w1, task.Registration{}, q.exitingEndpoint(w1))
			q.addWorker(w2, task.Registration{}, hasRecord)
		}},
		{name: "shared output directory", records: 1, addWorkers: func(q *racingQueue) {
			exited := false // the worker that is queried first exits
			for _, instance := range []string{w1, w2} {
				q.addWorker(instance, task.Registration{Store: "nfs", Shared: true}, func() (string, error) {
					if exited {
						return hasRecord()
					}
					exited = true
					return q.exitingEndpoint(instance)()
				})
			}
		}},
		{name: "the record is lost", addWorkers: func(q *racingQueue) {
			q.addWorker(w1, task.Registration{}, q.exitingEndpoint(w1))
		}},
		{name: "the worker is still registered", unreachable: true, addWorkers: func(q *racingQueue) {
			q.addWorker(w1, task.Registration{}, refusingEndpoint)
		}},
	}
	for _, tt := range tests {
		run := func(method string, count func(t *testing.T, a *submit.Array) (int, error)) {
			t.Run(tt.name+"/"+method, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					q := newRacingQueue(t)
					a, err := q.c.SubmitArray(t.Context(), task.Spec{Shell: "false", Array: &task.Array{Count: 1}}, submit.Elements{})
					if err != nil {
						t.Fatal(err)
					}
					tt.addWorkers(q)
					records, err := count(t, a)
					_, unreachable := errors.AsType[*submit.UnreachableError](err)
					if records != tt.records || unreachable != tt.unreachable || err != nil && !unreachable {
						t.Errorf("got %d records (%v), want %d, unreachable: %v", records, err, tt.records, tt.unreachable)
					}
				})
			})
		}
		run("Records", func(t *testing.T, a *submit.Array) (records int, err error) {
			all := []array.Range{{First: 0, Last: 0}}
			missing, err := a.Records(t.Context(), all, func(submit.Element) error { records++; return nil })
			if want := all[records:]; !slices.Equal(missing, want) {
				t.Errorf("missing = %v, want %v", missing, want)
			}
			return records, err
		})
		run("FailedAttempts", func(t *testing.T, a *submit.Array) (int, error) {
			attempts, err := a.FailedAttempts(t.Context())
			return len(attempts), err
		})
	}
}
