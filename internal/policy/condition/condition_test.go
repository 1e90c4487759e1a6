package condition

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestEvaluate(t *testing.T) {
	facts := Facts{
		Params: map[string]string{"mode": "full"},
		Steps:  map[string]Step{"count": {"done", "12"}, "load-db": {"failed", `{"rows": 3}`}},
		States: []string{"done", "failed"},
	}
	for text, want := range map[string]string{
		`params.mode == "full" && int(steps.count.result) > 9`: "true <nil>",
		`fromJSON(steps["load-db"].result).rows == 3`:          "true <nil>",
		`"failed" not in states`:                               "false <nil>",
		`states == ["done", "failed"]`:                         "true <nil>",
		`params.mode matches "^f.*l$"`:                         "true <nil>",
		`fromJSON(steps["load-db"].result).missing`:            "neither true nor false",
		`fromJSON(steps.count.result)`:                         "neither true nor false",
		`int(params.mode) > 1`:                                 "invalid operation",
		`params.mode`:                                          "expected bool",
		`params.mode == full`:                                  "unknown name full",
		`params.other == ""`:                                   "no parameter",
		`steps.count.result > 9`:                               "mismatched types",
		`steps.count.result == 12`:                             "mismatched types",
		`steps.count.status == "done"`:                         "no field status",
		`steps.other.state == "done"`:                          "not a dependency",
		`steps.count.state in ["done", "ok"]`:                  "not a state",
		`steps[params.mode].state == "done"`:                   "compare the strings",
		`$env.params.mode == ""`:                               "unknown name",
		`all(states, # == "done")`:                             "not available",
		`1 in 1..9`:                                            "not available",
		`let states = 1; true`:                                 "declare variables",
		`params.mode matches params.mode`:                      "in quotes",
		`params.mode matches "a{999}"`:                         "too large",
		`1 <`:                                                  "unexpected token",
	} {
		var value bool
		c, err := Compile(text)
		if err == nil {
			value, err = c.Evaluate(facts)
		}
		if got := fmt.Sprint(value, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestConditionCannotReadResultOfArray(t *testing.T) {
	err := CheckPlan(&task.Workflow{Plan: []task.Step{
		{Name: "a", Spec: task.Spec{Array: &task.Array{Count: 2}}},
		{Name: "b", Spec: task.Spec{If: `steps.a.result == ""`}, After: []task.StepAfter{{Step: 0}}},
	}})
	if !strings.Contains(fmt.Sprint(err), "step b: if: a is an array") {
		t.Errorf("got %v, want a refusal", err)
	}
}
