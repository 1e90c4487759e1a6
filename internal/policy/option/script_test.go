package option

import (
	"testing"

	"github.com/mwqueue/mw/task"
)

// Version 1.1.0 accepts these values of "run". Only a #! line that decides about failure may cause a refusal.
func TestRunWithLoginShebang(t *testing.T) {
	for options, isKept := range map[string]bool{"-l": true, "--login": true, "-le": false, "-l -o pipefail": false} {
		line := "#!/bin/bash " + options + "\n"
		for _, given := range []task.Spec{{Shell: line + "echo {}"}, {Shell: line + "cat", Stdin: task.Stdin("text")}} {
			spec := given
			err := ApplyScript(&spec, ScriptUse{HasItems: true})
			if (err == nil) != isKept || string(spec.Encode()) != string(given.Encode()) {
				t.Errorf("%q became %s, with the error %v", given.Shell, spec.Encode(), err)
			}
			if ApplyScript(&given, ScriptUse{IsScript: true, HasItems: true}) == nil {
				t.Errorf("the script %q was accepted", spec.Shell)
			}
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
