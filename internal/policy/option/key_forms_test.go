package option

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// The CLI derives a workflow's capabilities before the submit, and they are part of the digest.
func TestKeyFormHasItsOwnCapabilities(t *testing.T) {
	step := task.Spec{Shell: "#!/usr/bin/perl\n1", Dir: "/", Secrets: map[string]string{"S": "s"}}
	written := task.Spec{OnFailure: &task.Spec{Shell: "echo $S"}, Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: step}}}}
	spec := workflow.PrepareHooks(written)
	if err := ApplyScript(&spec.Workflow.Plan[0].Spec, ScriptUse{}); err != nil {
		t.Fatal(err)
	}
	if got, want := workflow.KeyForms(spec.WithRequires())[0].Encode(), written.WithRequires().Encode(); !bytes.Equal(got, want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestArrayScriptMatchesItsKeyWithoutTheArgument(t *testing.T) {
	const text = "set -- a b; shift $MW_INDEX; echo $1"
	bound := task.Spec{Shell: text, Array: &task.Array{Count: 2}}
	released := task.Spec{Shell: "set -eo pipefail; " + text, Array: bound.Array}
	if err := ApplyScript(&bound, ScriptUse{IsScript: true, HasNumbers: true}); err != nil {
		t.Fatal(err)
	}
	inWorkflow := func(s task.Spec) task.Spec {
		return task.Spec{Workflow: &task.Workflow{Plan: []task.Step{{Name: "a", Spec: s}}}}
	}
	for _, wrap := range []func(task.Spec) task.Spec{task.Spec.WithRequires, inWorkflow} {
		forms, want := workflow.KeyForms(wrap(bound)), wrap(released).Encode()
		if !slices.ContainsFunc(forms, func(form task.Spec) bool { return bytes.Equal(form.Encode(), want) }) {
			t.Errorf("none of %d forms is %s", len(forms), want)
		}
	}
}

func TestGNUArrayMatchesItsKeyWithoutTheCallersShell(t *testing.T) {
	released := task.Spec{Shell: "gzip {}", Array: &task.Array{Count: 2}, OnFailure: &task.Spec{Shell: "alert"}}
	for _, c := range []struct {
		shell   string
		env     map[string]string
		matches bool
	}{
		{"bash", map[string]string{records.ImpliedShellVariable: "1"}, true},
		{"sh", nil, true},
		{"bash", nil, false},
	} {
		spec := task.Spec{Shell: released.Shell, Interpreter: c.shell, Array: released.Array}
		spec.Env = map[string]string{records.GNUSequenceVariable: "", records.GNUSlotVariable: ""}
		maps.Copy(spec.Env, c.env)
		spec.OnFailure = &task.Spec{Shell: "alert", Interpreter: c.shell, Env: c.env}
		isReleased := func(form task.Spec) bool {
			return bytes.Equal(form.WithRequires().Encode(), released.WithRequires().Encode())
		}
		if got := slices.ContainsFunc(workflow.KeyForms(spec.WithRequires()), isReleased); got != c.matches {
			t.Errorf("%s with %v: matches = %v, want %v", c.shell, c.env, got, c.matches)
		}
	}
}
