package attempts

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
)

func TestResultWithASecretIsRejected(t *testing.T) {
	mask, spec := secret.NewTaskMasker(map[string]string{"PW": "postgres"}), task.Spec{Retries: 3}
	for _, tt := range []struct {
		name     string
		record   task.Attempt
		status   task.Status // empty if the task runs again
		rejected bool
	}{
		{"ordinary data", task.Attempt{Outcome: task.OutcomeDone, Result: task.Tail("*** users")}, task.StatusDone, false},
		{"a success", task.Attempt{Outcome: task.OutcomeDone, Result: task.Tail("postgres_orders")}, task.StatusFailed, true},
		{"a failure", task.Attempt{Outcome: task.OutcomeFailed, Exit: 1, Error: "no postgres", Result: task.Tail("postgres")}, "", true},
		{"a cancellation", task.Attempt{Outcome: task.OutcomeCancelled, Result: task.Tail("postgres")}, task.StatusCancelled, true},
	} {
		MaskRecord(mask, &tt.record)
		r, status := spec.Conclude(tt.record, 1, 0, 0)
		if status != tt.status || (len(r.Result) == 0) != tt.rejected || strings.Contains(r.Error, "$PW") != tt.rejected {
			t.Errorf("%s: got the status %q and the record %s", tt.name, status, r.Encode())
		}
		if strings.Contains(string(r.Encode()), "postgres") {
			t.Errorf("%s: the record has the secret: %s", tt.name, r.Encode())
		}
	}
}
