package option

import (
	"bytes"
	"cmp"
	"os"
	"os/exec"
	"testing"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Each text runs as an element with the item "a b", and with "in" as its stdin.
func TestScriptOutput(t *testing.T) {
	for _, tt := range []struct {
		isScript   bool
		text, want string
	}{
		{false, "#!/bin/bash -le\nshopt -q login_shell; echo {} $(cat); false; echo unreachable", "a b in"},
		{false, "#!/bin/sh -le\necho {}; false; echo unreachable", "a b"},
		{false, "#!/usr/bin/env -S A=1 bash\necho $A {}", "1 a b"},
		{false, "#!\necho {}", "a b"},
		{false, "#!/usr/bin/env -S awk -f\nBEGIN { ARGC = 1 } { print ARGV[1], $0, \"{}\\\\n\" }", `a b in {}\n`},
		{true, "echo ${1} ${#} '[0-9]{4}x{1}'\nfalse\necho unreachable", "a b 1 [0-9]{4}x{1}"},
		{true, "#!/bin/bash -l\necho {} '{#}{4}' | awk '{print}'", "a b 1{4}"},
	} {
		spec := task.Spec{Shell: tt.text, Stdin: task.Stdin("in\n")}
		err := ApplyScript(&spec, ScriptUse{IsScript: tt.isScript, HasItems: true})
		if written := workflow.AsWritten(spec); !tt.isScript && written.Shell != tt.text {
			t.Errorf("AsWritten = %q, want %q", written.Shell, tt.text)
		}
		if err = cmp.Or(err, SetArray(&spec, task.Array{Count: 1}, []string{""})); err == nil {
			spec, err = array.Fill(spec, 0, []byte(`"a b"`))
		}
		if err != nil {
			t.Fatalf("%q: %v", tt.text, err)
		}
		if spec.Shell != "" {
			spec.Argv = []string{cmp.Or(spec.Interpreter, "bash"), "-c", spec.Shell}
		}
		cmd := exec.CommandContext(t.Context(), spec.Argv[0], spec.Argv[1:]...)
		cmd.Stdin, cmd.Env = bytes.NewReader(spec.Stdin), []string{"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH")}
		for name, value := range spec.Env {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
		if got, err := cmd.Output(); !bytes.HasSuffix(got, []byte(tt.want+"\n")) { // A profile may print text too.
			t.Errorf("%q printed %q (%v), want %q", tt.text, got, err, tt.want)
		}
	}
}

func TestScriptWithArgumentAndBracesIsRejected(t *testing.T) {
	for text, isRejected := range map[string]bool{
		`find "$1" -exec rm {} +`:   true,
		`find "$1" -exec rm \{\} +`: false,
		`echo {}`:                   false,
	} {
		err := ApplyScript(&task.Spec{Shell: text}, ScriptUse{IsScript: true, HasItems: true})
		if (err != nil) != isRejected {
			t.Errorf("%s: error = %v, want rejection = %v", text, err, isRejected)
		}
	}
}
