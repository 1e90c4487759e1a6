package remote

import "github.com/mwqueue/mw/task"

// finalOutcomes returns the value of [api.Job].FinalOutcomes.
func finalOutcomes(s *task.Spec) (final []string) {
	if !s.AtMostOnce && len(s.RetryOn)+len(s.FailOn) == 0 {
		return nil
	}
	for _, report := range []struct {
		outcome string
		record  task.Attempt // as in [Worker.newRecord]
	}{
		{"failed", task.Attempt{Outcome: task.OutcomeFailed, Exit: 1}},
		{"timed_out", task.Attempt{Outcome: task.OutcomeTimedOut}},
		{"interrupted", task.Attempt{Outcome: task.OutcomeInterrupted}},
		{"snoozed", task.Attempt{Outcome: task.OutcomeFailed, Exit: task.ExitAgain, Again: 1}},
	} {
		if _, status := s.Conclude(report.record, 1, 0, 0); status != "" {
			final = append(final, report.outcome)
		}
	}
	return final
}
