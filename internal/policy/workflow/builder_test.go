package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/condition"
	"github.com/mwqueue/mw/task"
)

// builtWorkflow returns a workflow with the settings that the Go library converts.
func builtWorkflow() task.Spec {
	after := func(step int, each task.Each) []task.StepAfter {
		return []task.StepAfter{{Step: step, If: task.IfDone, Each: each}}
	}
	return task.Spec{
		Name: "report", Timeout: task.Duration(time.Hour), Secrets: map[string]string{"DB": "DB"}, OnFailure: &task.Spec{Handler: "alert"},
		Workflow: &task.Workflow{Plan: []task.Step{
			{Name: "list", Spec: task.Spec{Handler: "list", Queue: "first"}},
			{Name: "each", After: after(0, task.EachItem), Spec: task.Spec{
				Handler: "each", Queue: "second", Delay: task.Duration(time.Minute), OnFailure: &task.Spec{Handler: "alert"},
			}},
			{Name: "clean", After: after(0, ""), Spec: task.Spec{Handler: "clean", Finally: true}},
		}},
	}
}

func TestBuiltOptionsKeepTheirMeaning(t *testing.T) {
	built := builtWorkflow()
	spec, err := PrepareBuilt(built)
	if err == nil {
		err = spec.Validate()
	}
	if err != nil {
		t.Fatal(err)
	}
	list, each, clean := spec.Workflow.Plan[0].Spec, spec.Workflow.Plan[1].Spec, spec.Workflow.Plan[2].Spec
	for rule, holds := range map[string]bool{
		"the version is 2":                        spec.Version == 2 && list.Version == 2,
		"a handler's items are JSON":              each.ItemFormat == "json",
		"a delay counts from the submit":          each.Delay == task.Duration(time.Minute) && each.DelayAfter == 0,
		"a teardown undoes its setup":             slices.Equal(clean.Undoes, []string{"list"}) && clean.If == "",
		"a step needs the workflow's secret":      list.Secrets["DB"] == "DB" && !CanLackSecret(&list, "DB"),
		"a cleanup runs without the secret":       clean.Secrets["DB"] == "DB" && CanLackSecret(&clean, "DB"),
		"an alert runs without the secret":        spec.OnFailure.Secrets["DB"] == "DB" && CanLackSecret(spec.OnFailure, "DB"),
		"a step's hook runs in the step's queue":  each.OnFailure.Queue == "",
		"an alert runs in the first step's queue": spec.OnFailure.Queue == "" && spec.Queue == "first",
		"the argument is unchanged":               string(built.Encode()) == string(builtWorkflow().Encode()),
	} {
		if !holds {
			t.Errorf("want that %s: %s", rule, spec.Encode())
		}
	}
}

// withShellHooks gives a [builtWorkflow] hooks that mention the secrets of the workflow and of a step.
func withShellHooks(built task.Spec) task.Spec {
	step := &built.Workflow.Plan[0].Spec
	step.Secrets = map[string]string{"TOKEN": "TOKEN"}
	built.OnSuccess, step.OnFailure = &task.Spec{Shell: "notify $TOKEN"}, &task.Spec{Shell: "alert $DB $TOKEN"}
	return built
}

func TestBuiltKeyFormHasTheReleasedDigest(t *testing.T) {
	for want, built := range map[string]task.Spec{ // The digests are from release 1.6.0.
		"f7d1f75c35a7732ad9b8e75d2cf50cfd": builtWorkflow(),
		"7792c6ebe551411edd381c3868789058": withShellHooks(builtWorkflow()),
	} {
		form, err := BuiltKeyForm(built)
		if got := task.DigestSpec(form.Encode()); got != want || err != nil {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
	}
}

func TestTeardownOfAllStepsHasAShortCondition(t *testing.T) {
	for name, tt := range map[string]struct {
		change  func(plan []task.Step)
		isShort bool
	}{
		"all listed":      {func([]task.Step) {}, true},
		"one unlisted":    {func(plan []task.Step) { plan[3].After = plan[3].After[1:] }, false},
		"any outcome":     {func(plan []task.Step) { plan[3].After[0].If = task.IfAny }, false},
		"allowed failure": {func(plan []task.Step) { plan[0].Spec.AllowFailure = true }, false},
	} {
		setup := task.Spec{Handler: "create"}
		after := []task.StepAfter{{Step: 0, If: task.IfDone}, {Step: 1, If: task.IfDone}, {Step: 2, If: task.IfDone}}
		plan := []task.Step{
			{Name: "a", Spec: setup}, {Name: "b", Spec: setup}, {Name: "c", Spec: setup},
			{Name: "drop", Spec: task.Spec{Handler: "drop", Finally: true}, After: after},
		}
		tt.change(plan)
		spec, err := PrepareBuilt(task.Spec{Workflow: &task.Workflow{Plan: plan}})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := spec.Workflow.Plan[3].Spec.If; (got == `states == ["done"]`) != tt.isShort {
			t.Errorf("%s: the condition is %s", name, got)
		}
	}
}

func TestTeardownCanHaveManySetups(t *testing.T) {
	prepare := func(condition string) (task.Spec, error) {
		plan := []task.Step{{Name: "drop", Spec: task.Spec{Handler: "drop", Finally: true, If: condition}}, {Name: "unlisted", Spec: task.Spec{Handler: "load"}}}
		for i := range 1500 {
			plan[0].After = append(plan[0].After, task.StepAfter{Step: len(plan), If: task.IfDone})
			plan = append(plan, task.Step{Name: fmt.Sprintf(`create "%d"`, i), Spec: task.Spec{Handler: "create", AllowFailure: i == 1}})
		}
		spec, err := PrepareBuilt(task.Spec{Workflow: &task.Workflow{Plan: plan}})
		return spec, cmp.Or(err, spec.Validate())
	}
	for _, own := range []string{"", "true ||\nfalse"} {
		spec, err := prepare(own)
		if err == nil {
			err = condition.CheckPlan(spec.Workflow)
		}
		if err != nil {
			t.Errorf("with the condition %q: %v", own, err)
		}
	}
	if _, err := prepare(strings.Repeat("true && ", 300) + "true"); err == nil || !strings.Contains(err.Error(), "if has 2404 bytes") {
		t.Errorf("got %v, want the size of the author's condition", err)
	}
}
