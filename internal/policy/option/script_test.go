package option

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/jobscript"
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
		`sql "$MW_ITEM, '{}'"`:      false,
	} {
		err := ApplyScript(&task.Spec{Shell: text}, ScriptUse{IsScript: true, HasItems: true})
		if (err != nil) != isRejected {
			t.Errorf("%s: error = %v, want rejection = %v", text, err, isRejected)
		}
	}
}

func TestScriptWithItemVariableAndBracesRunsWithAWarning(t *testing.T) {
	for text, warns := range map[string]bool{
		`echo "$MW_ITEM" {}`:                  true,
		`sql "$MW_ITEM, '{ }'"`:               false,
		`echo {}`:                             false,
		"#!/bin/perl\n$x = {}; $ENV{MW_ITEM}": false,
	} {
		for _, isScript := range []bool{false, true} {
			if got := ScriptWarning(task.Spec{Shell: text}, ScriptUse{IsScript: isScript, HasItems: true}); (got != "") != warns {
				t.Errorf("%q: warning = %q, want a warning = %v", text, got, warns)
			}
		}
	}
	if got := runElement(t, `echo "$MW_ITEM" {}`, `"a"`); got != "a a\n<nil>" {
		t.Errorf("the script printed %q, want the item twice", got)
	}
}

// runElement runs a script as the first element of a fan-out over the given JSON, or of "array: 7" if that is empty.
func runElement(t *testing.T, text, item string) string {
	t.Helper()
	spec := task.Spec{Shell: text}
	err := ApplyScript(&spec, ScriptUse{IsScript: true, HasItems: item != "", HasNumbers: item == ""})
	var columns []string
	if item != "" {
		columns = workflow.ItemFields(spec)
	}
	if err = cmp.Or(err, SetArray(&spec, task.Array{First: 7, Count: 1}, columns)); err == nil {
		spec, err = array.Fill(spec, 0, []byte(item))
	}
	if err != nil {
		return err.Error()
	}
	if shell := cmp.Or(spec.Interpreter, "bash"); spec.Shell != "" {
		spec.Argv = append([]string{shell}, shellsyntax.Arguments(shell, spec.Shell)...)
	}
	cmd := exec.CommandContext(t.Context(), spec.Argv[0], spec.Argv[1:]...)
	cmd.Stdin, cmd.Env = bytes.NewReader(spec.Stdin), []string{"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH")}
	for name, value := range spec.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	return fmt.Sprint(string(out), err)
}

func TestScriptReceivesItsItem(t *testing.T) {
	const awk, object = "#!/usr/bin/awk -f\n", `{"to":"b c","from-dir":["a"]}`
	padding := strings.Repeat("# it's {é: "+strings.Repeat("x", 1000)+"}\n", 140)
	for _, tt := range []struct{ text, item, want string }{
		{`echo "$1 $MW_ITEM $MW_ITEM_JSON $MW_INDEX"`, "", "7 7 7 7"},
		{`echo {} x | awk '{print $1}'; echo $#`, "", "7\n0"},
		{`echo "$MW_ITEM $MW_ITEM_JSON"`, `"a b"`, `a b "a b"`},
		{`echo "$MW_FIELD_to $MW_FIELD_from_dir ${MW_FIELD_x:-none} $MW_ITEM"`, object, `b c ["a"] none ` + object},
		{`echo ${1:-0.1} $# "$@" $MW_INDEX`, "", "0.1 0 7"},
		{`echo "${1}" "$@"`, "", "7 7"},
		{awk + `BEGIN { print ARGV[1], ENVIRON["MW_ITEM"] }`, `"a b"`, "a b a b"},
		{awk + `BEGIN { print ARGC }`, "", "1"},
		{awk + `BEGIN { print ARGC, ENVIRON["MW_INDEX"] }`, "", "1 7"},
		{awk + `BEGIN { print ARGC, ENVIRON["MW_FIELD_to"] }`, object, "3 b c"},
		{padding + `echo $# "$1"`, `"a b"`, "1 a b"},
		{"#!/bin/sh\n" + padding + `echo $# $MW_ITEM`, "", "0 7"},
		{"#!/bin/bash --norc\n" + padding + `echo $# "$1"`, "", "1 7"},
		{awk + padding + padding + `BEGIN { print ARGC, ARGV[1] }`, `"a b"`, "2 a b"},
	} {
		if got := runElement(t, tt.text, tt.item); got != tt.want+"\n<nil>" {
			t.Errorf("%.200q printed %.300q, want %q", strings.ReplaceAll(tt.text, padding, "…"), got, tt.want)
		}
	}
	if got := runElement(t, `ls "/$MW_FIELD_dir"`, object); !strings.Contains(got, "no such field") {
		t.Errorf("a missing field gave %q, want an error", got)
	}
}

func TestArrayScriptThatLacksItsArgumentIsReported(t *testing.T) {
	for text, isReported := range map[string]bool{
		`echo $1`:                                 false,
		`f() { echo $1; }; f $MW_INDEX`:           false,
		`echo ${1:-0}`:                            true,
		`./train "$@"`:                            true,
		"#!/bin/perl\nprint shift":                true,
		"#!/bin/perl\nprint $ENV{MW_INDEX}":       false,
		"#!/bin/perl\nprint $ENV{MW_ITEM}, @ARGV": true,
	} {
		if got := ScriptWarning(task.Spec{Shell: text}, ScriptUse{IsScript: true, HasNumbers: true}); (got != "") != isReported {
			t.Errorf("%q: warning = %q, want a warning = %v", text, got, isReported)
		}
	}
}

func TestOnlyAReferenceReplacesTheAppendedItem(t *testing.T) {
	for _, tt := range []struct {
		spec       task.Spec
		isAppended bool
	}{
		{task.Spec{Shell: `cp "$MW_FIELD_a" ${MW_ITEM}`}, false},
		{task.Spec{Shell: "grep MW_ITEM"}, true},
		{task.Spec{Argv: []string{"grep", "$MW_ITEM"}}, true},
		{task.Spec{Argv: []string{"tee"}, Stdin: task.Stdin("$MW_ITEM")}, true},
	} {
		got := tt.spec
		err := SetArray(&got, task.Array{Count: 1}, []string{""})
		if command := got.Shell + strings.Join(got.Argv, " "); err != nil || strings.HasSuffix(command, " {}") != tt.isAppended {
			t.Errorf("the command is %q (%v), want an appended item = %v", command, err, tt.isAppended)
		}
	}
}

func TestObjectsByPositionNeedOneOrder(t *testing.T) {
	items := []json.RawMessage{[]byte(`{"a":1,"b":2}`), []byte(`{"b":2,"a":1}`)}
	for text, isRejected := range map[string]bool{
		`cp "$1" "$2"`:                              true,
		`echo $2`:                                   true,
		`cp {}`:                                     true,
		"#!/bin/python3\nprint(sys.argv)":           true,
		`cp {a} {b} | awk '{ print $1 }'`:           false,
		"#!/bin/perl\n$ENV{MW_ITEM}, @ARGV":         true,
		`grep -E '[0-9]{4}' f | awk '{ print $1 }'`: false,
		`f() { echo "${1}"; }; f x`:                 false,
		`echo 'a' "${2}"`:                           true,
		`./copy`:                                    false,
		`. ./env.sh; ./job $MW_INDEX`:               false,
		`f() { getopts x o; }; f -x`:                false,
		`. ./copy.sh`:                               true,
		`. ./env.sh; cp {a} {b}`:                    false,
		`. ./env.sh; cp $MW_FIELD_a $MW_FIELD_b`:    false,
		`cp $MW_FIELD_a $MW_FIELD_b`:                false,
		"#!/bin/python3\nenv['MW_FIELD_a']":         false,
	} {
		spec := task.Spec{Shell: text}
		if err := ApplyScript(&spec, ScriptUse{IsScript: true, HasItems: true}); err != nil {
			t.Fatal(err)
		}
		if err := workflow.CheckItems(spec, items); (err != nil) != isRejected {
			t.Errorf("%q: error = %v, want rejection = %v", text, err, isRejected)
		}
		if _, err := ParseArray(Input{Values: map[string]any{"each": items}}, new(spec)); (err != nil) != isRejected {
			t.Errorf("%q with each: error = %v, want rejection = %v", text, err, isRejected)
		}
		if err := workflow.CheckItems(spec, []json.RawMessage{items[0], items[0]}); err != nil {
			t.Errorf("%q with one order: %v", text, err)
		}
	}
}

func TestOwnVariableIsNoPlaceholder(t *testing.T) {
	for line, want := range map[string]string{
		"load $MW_ITEM":             "load $MW_ITEM {}",
		"load $MW_ITEM {}":          "load $MW_ITEM {}",
		"load $MW_ITEM $MW_FIELD_a": "load $MW_ITEM $MW_FIELD_a",
	} {
		got, err := FitShell(task.Spec{Shell: line, Env: map[string]string{"MW_ITEM": "own"}}, []string{""})
		if got != want || err != nil {
			t.Errorf("%s became %q, %v, want %q", line, got, err, want)
		}
	}
}

func TestShellThatIgnoresItsArgumentsAcceptsAnyObjects(t *testing.T) {
	items := []json.RawMessage{[]byte(`{"a":1,"b":2}`), []byte(`{"c":2}`)}
	file := func(text string, interpreter ...string) task.Spec {
		return task.Spec{Argv: jobscript.Script{Name: "job", Interpreter: interpreter}.Argv(nil, "{}"), Stdin: task.Stdin(text)}
	}
	for _, tt := range []struct {
		spec       task.Spec
		isRejected bool
	}{
		{task.Spec{Argv: []string{"sh", "-c", "echo $MW_INDEX", "{}"}}, false},
		{task.Spec{Argv: []string{"/bin/bash", "-ec", "echo $0", "name", "{}"}}, false},
		{task.Spec{Argv: []string{"sh", "-c", "echo $0", "{}"}}, true},
		{task.Spec{Argv: []string{"sh", "-c", "echo $2", "name", "{}"}}, true},
		{task.Spec{Argv: []string{"sh", "-c", "echo {1}", "name"}}, true},
		{task.Spec{Argv: []string{"sh", "-c", ". ./copy.sh", "name", "{}"}}, true},
		{task.Spec{Argv: []string{"python3", "-c", "pass", "{}"}}, true},
		{file("echo $MW_INDEX", "/bin/sh"), false},
		{file("echo $MW_INDEX", "/usr/bin/env", "bash"), false},
		{file("echo $1", "bash"), true},
		{file("pass", "python3"), true},
	} {
		if err := workflow.CheckItems(tt.spec, items); (err != nil) != tt.isRejected {
			t.Errorf("%q with stdin %q: error = %v, want rejection = %v", tt.spec.Argv, tt.spec.Stdin, err, tt.isRejected)
		}
	}
}
