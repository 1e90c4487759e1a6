package clustertest_test

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/task"
)

func TestAuditDistinguishesRetriesFromDuplicateOutcomes(t *testing.T) {
	failed := task.Attempt{Outcome: task.OutcomeFailed, Exit: 1}
	tried := failed
	tried.Again = task.Duration(time.Second)
	lost, interrupted, done := task.Attempt{Outcome: task.OutcomeLost}, task.Attempt{Outcome: task.OutcomeInterrupted}, task.Attempt{Outcome: task.OutcomeDone}
	tests := []struct {
		name         string
		attempts     []task.Attempt
		moved, twice int
	}{
		{name: "retried", attempts: []task.Attempt{tried, tried, done}},
		{name: "retried without success", attempts: []task.Attempt{tried, failed}},
		{name: "moved and retried", attempts: []task.Attempt{lost, tried, interrupted, done}, moved: 2},
		{name: "recorded twice", attempts: []task.Attempt{failed, done}, twice: 1},
	}
	for _, tt := range tests {
		a := clustertest.NewAudit([]clustertest.Record{{ID: "task-0000000001", Status: task.StatusDone, Attempts: tt.attempts}})
		if a.Moved != tt.moved || len(a.Twice) != tt.twice {
			t.Errorf("%s: %d moved, twice %v; want %d and %d", tt.name, a.Moved, a.Twice, tt.moved, tt.twice)
		}
	}
}
