package option

import (
	"bytes"
	"testing"

	"github.com/mwqueue/mw/internal/policy/workflow"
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
