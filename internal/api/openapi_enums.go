package api

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// stringSchema returns the schema of a string. Without values, it allows any string.
func stringSchema(values []string) object {
	if values == nil {
		return ofType("string")
	}
	return object{"type": "string", "enum": values}
}

// typeEnum returns the values of a named string type, or nil if the type is not an enumeration.
func typeEnum(t reflect.Type) []string {
	switch reflect.Zero(t).Interface().(type) {
	case task.Status:
		return finalStates()
	case task.Outcome:
		return enumOf(task.OutcomeDone, task.OutcomeFailed, task.OutcomeTimedOut, task.OutcomeCancelled,
			task.OutcomeLost, task.OutcomeInterrupted, task.OutcomeExpired, task.OutcomeSkipped)
	case task.Ending:
		return enumOf(task.IfDone, task.IfAny, task.IfFailed)
	case task.Each:
		return enumOf(task.EachItem, task.EachElement)
	case ops.Group:
		return enumOf(ops.GroupWaiting, ops.GroupActive, ops.GroupDone, ops.GroupFailed, ops.GroupClosed, ops.GroupRetried)
	case submit.Stream:
		return enumOf(submit.Stdout, submit.Stderr)
	case auth.Role:
		return enumOf(auth.Roles()...)
	case records.DeliveryState:
		return enumOf(records.DeliveryStates()...)
	}
	return nil
}

// fieldEnum returns the values of a string field whose type does not determine them, or nil. A description
// that starts like "One of a, b and c." defines the values.
func fieldEnum(key, description string) []string {
	switch key {
	case "api.Problem.code":
		return problemCodes()
	case "ops.TaskStatus.state":
		return taskStates()
	case "ops.Task.phase", "ops.Explanation.phase":
		return append(taskStates(), submit.StateRunning)
	case "dashboard.TaskRow.state", "dashboard.StepRow.state":
		return append(taskStates(), submit.StateRunning, submit.StateRetried, ops.StateScheduled, ops.StateBlocked)
	case "ops.Element.state", "ops.ElementResult.state":
		return append(finalStates(), submit.StateWaiting, submit.StateRunning)
	case "ops.Worker.state", "dashboard.Lane.state":
		return enumOf(ops.WorkerAlive, ops.WorkerDraining, ops.WorkerDrained, ops.WorkerGone, ops.WorkerDown,
			ops.WorkerUnhealthy, ops.WorkerSuspect, ops.WorkerQuarantined)
	case "ops.Schedule.state":
		return enumOf(ops.ScheduleActive, ops.SchedulePaused, ops.ScheduleBroken, ops.ScheduleNever)
	case "api.ScheduleRequest.overlap", "ops.Timing.overlap", "ops.ScheduleStatus.overlap":
		return enumOf("", task.OverlapSkip, task.OverlapQueue, task.OverlapReplace) // Empty means the default.
	case "api.ScheduleRequest.missed", "ops.Timing.missed", "ops.ScheduleStatus.missed":
		return enumOf("", task.MissedRunOnce, task.MissedSkip, task.MissedAll)
	case "blobstore.StoreAccess.state":
		return enumOf(blobstore.StateOK, blobstore.StateFull, blobstore.StateUnwritable, blobstore.StateMissing,
			blobstore.StateUnavailable, blobstore.StateUnknown)
	case "submit.Event.event":
		return enumOf(submit.EventSubmitted, submit.EventAssigned, submit.EventAttempt, submit.EventEnded,
			submit.EventJoined, submit.EventLeft, submit.EventHealth, submit.EventInterrupted, submit.EventRepeated)
	}
	if !strings.HasPrefix(description, "One of ") {
		return nil
	}
	if match := regexp.MustCompile(`^One of (\w+(?:, \w+)*) and (\w+)\.`).FindStringSubmatch(description); match != nil {
		return append(strings.Split(match[1], ", "), match[2])
	}
	return nil
}

func problemCodes() []string {
	codes := []string{codeInvalid, codeRetried, codeRunning, codePartial, codeUnreachable, codeUncompared, codeRejected}
	for _, row := range sentinels {
		codes = append(codes, row.code)
	}
	return slices.Compact(slices.Sorted(slices.Values(codes)))
}

func finalStates() []string {
	return enumOf(task.StatusDone, task.StatusFailed, task.StatusTimedOut, task.StatusCancelled,
		task.StatusDead, task.StatusLost, task.StatusExpired, task.StatusSkipped)
}

func taskStates() []string {
	return append(finalStates(), submit.StateWaiting, submit.StateHeld, submit.StateAssigned, submit.StateCancelling,
		submit.StateUnreadable, ops.StateDeleted)
}

func enumOf[T ~string](values ...T) []string {
	return convert(values, func(v T) string { return string(v) })
}
