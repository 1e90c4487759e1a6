package task_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestCopiesOfParametersAreLimited(t *testing.T) {
	for _, tc := range []struct {
		steps, params, valueBytes int
		hook                      *task.Spec
		valid                     bool
	}{
		{steps: 10, params: 100, valueBytes: 1000, valid: true},
		{steps: 10_000, params: 1, valueBytes: 100_000},
		{steps: 10_000, params: 1000},
		{steps: 10_000, params: 1, valueBytes: 2000, hook: &task.Spec{Shell: "true"}},
	} {
		w := &task.Workflow{Params: make(map[string]string)}
		for i := range tc.params {
			w.Params["p"+strconv.Itoa(i)] = strings.Repeat("x", tc.valueBytes)
		}
		for i := range tc.steps {
			w.Plan = append(w.Plan, task.Step{Name: strconv.Itoa(i), Spec: task.Spec{Shell: "true", OnFailure: tc.hook}})
		}
		err := task.Spec{Workflow: w}.Validate()
		if tc.valid != (err == nil) || err != nil && !strings.Contains(err.Error(), "the parameters take") {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}
