package workflow

import (
	"cmp"
	"strings"

	"github.com/mwqueue/mw/task"
)

// BuiltKeyForm returns the spec that the Go library of release 1.6.0 submits for the argument of [PrepareBuilt]. Stored
// idempotency keys have its digest, and the key of a child derives from it, so the result must never change.
func BuiltKeyForm(built task.Spec) (task.Spec, error) {
	form := withOwnPlan(built)
	for i := range form.Workflow.Plan { // That release has no option for these fields.
		step := &form.Workflow.Plan[i].Spec
		step.Undoes, step.Teardown = nil, nil
	}
	return Prepare(form)
}

// Version1Step returns the spec that version 1 has for a prepared step. An idempotency key that such a spec holds
// stands for the same work.
func Version1Step(s task.Spec) task.Spec {
	if len(s.RunWith) == 1 && !strings.HasPrefix(s.Shell, "#!") {
		s.Interpreter = s.RunWith[0]
	}
	s.Version, s.RunWith, s.ItemFormat, s.ResultRequired = 0, nil, "", false
	s.Undoes, s.OptionalSecrets = nil, nil
	s.Delay, s.DelayAfter = cmp.Or(s.Delay, s.DelayAfter), 0
	for _, hook := range []**task.Spec{&s.OnSuccess, &s.OnFailure} {
		if *hook != nil {
			h := Version1Step(**hook)
			h.Queue, *hook = "", &h
		}
	}
	return s
}
