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

	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Each text runs as an element with the item "a b", and with "in" as its stdin.
func TestScriptOutput(t *testing.T) {
	t.Parallel()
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

func TestScriptWithItemVariableAndBracesRuns(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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

// fanOut returns the spec and the warning of a step that fans out over the items, as "each-from" or "each" does.
func fanOut(text string, isScript bool, option string, items []json.RawMessage) (task.Spec, string, error) {
	spec := task.Spec{Shell: text}
	if err := ApplyScript(&spec, ScriptUse{IsScript: isScript, HasItems: true}); err != nil {
		return spec, "", err
	}
	value := map[string]any{"each": items, "each-from": "list"}[option]
	if _, err := ParseArray(Input{Values: map[string]any{option: value}}, &spec); err != nil || option == "each" {
		return spec, "", err
	}
	spec.Array = &task.Array{Count: len(items)}
	return spec, workflow.FieldOrderWarning(spec, items), workflow.CheckItems(spec, items)
}

func TestObjectsMayDifferInFieldsThatAreNotRead(t *testing.T) {
	items := []json.RawMessage{[]byte(`{"table":"a","full":true}`), []byte(`{"table":"b","since":"2026"}`)}
	for _, tt := range []struct {
		text              string
		isScript, isDoubt bool
	}{
		{`load {1}`, false, false},
		{`load "$1"`, true, false},
		{`load "${1}" | awk '{ print $2 }'`, true, false},
		{`load {}`, false, true},
		{`load "$1" "$2"`, true, true},
		{`load "$1"; shift; load "$1"`, true, true},
	} {
		if _, warning, err := fanOut(tt.text, tt.isScript, "each-from", items); err != nil || (warning != "") != tt.isDoubt {
			t.Errorf("%s: got %v and the warning %q, want a warning = %v", tt.text, err, warning, tt.isDoubt)
		}
	}
}

func TestCommentDoesNotFailAStep(t *testing.T) {
	t.Parallel()
	items := []json.RawMessage{[]byte(`{"table":"a"}`), []byte(`{"table":"b"}`)}
	comments := []string{"$MW_FIELD_old", "it's ${MW_FIELD_old}", "{old}", "{}", "$1 {}", "{3}", `\{}`, "{= s/a/b/ =}"}
	for code, isScript := range map[string]bool{
		`echo "$MW_FIELD_table"`: true, `echo "$1"`: true, `echo "${1}"`: true, `echo {table}`: true,
		`echo {table} | grep -E '.{1}'`: true, `echo $MW_FIELD_table`: false, `echo "{table}"`: false, `echo {}`: false,
	} {
		for _, comment := range comments {
			for _, option := range []string{"each", "each-from"} {
				text := "# " + comment + "\nif true; then # " + comment + "\n" + code + "\nfi # " + comment
				spec, _, err := fanOut(text, isScript, option, items)
				if err == nil {
					spec, err = array.Fill(spec, 0, items[0])
				}
				// protectText binds the placeholders of comments too. Omitting them would change released specs.
				if comment == "{old}" && strings.Contains(code, "{1}") {
					if err == nil || !strings.Contains(err.Error(), "{old}") {
						t.Errorf("%s with %q: got %v, want an error that names {old}", option, text, err)
					}
					continue
				}
				if err != nil {
					t.Errorf("%s with %q: %v", option, text, err)
					continue
				}
				cmd := exec.CommandContext(t.Context(), "bash", "-c", spec.Shell)
				for name, value := range spec.Env {
					cmd.Env = append(cmd.Env, name+"="+value)
				}
				if out, err := cmd.CombinedOutput(); string(out) != "a\n" {
					t.Errorf("%s with %q printed %q, %v", option, text, out, err)
				}
			}
		}
	}
}

func TestCommentDecidesWhetherTheItemIsAppended(t *testing.T) {
	for text, want := range map[string]string{"date # {}": "date # {}", "gzip # compress": "gzip {}"} {
		spec, _, err := fanOut(text, false, "each", []json.RawMessage{[]byte(`"a"`)})
		if spec.Shell != want || err != nil {
			t.Errorf("%q became %q, %v, want %q", text, spec.Shell, err, want)
		}
	}
}
