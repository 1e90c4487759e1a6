package array

import (
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/task"
)

func TestFillExpandsPlaceholders(t *testing.T) {
	tests := []struct {
		value string
		argv  string // arguments separated by |
		want  string
	}{
		{``, "sim|{}|--seed={}", "sim|12|--seed=12"},
		{`"in/a b.tar.gz"`, "{}|{.}|{/}|{//}|{/.}|{#}", "in/a b.tar.gz|in/a b.tar|a b.tar.gz|in|a b.tar|2"},
		{`"v1.2/file"`, "{.}|{/.}|{//}", "v1.2/file|file|v1.2"},
		{`"plain"`, "{//}|{.}", ".|plain"},
		{`"/a"`, "{//}|{/}", "/|a"},
		{`"a."`, "{.}|{/.}", "a|a"},
		{`"a//b"`, "{//}", "a"},
		{`"a/../b/c"`, "{//}", "a/../b"},
		{`["a/x.c","b"]`, "{}|{2}{1/.}|<{}>|{3}", "a/x.c|b|bx|<a/x.c b>|{3}"},
		{`{"lr":0.010,"in":"d/f.txt"}`, "--lr={lr}|{in/}|{2/.}|{LR}", "--lr=0.010|f.txt|f|{LR}"},
		{`"{}"`, "{}|{}{}", "{}|{}{}"},
		{`"x"`, `awk|{print $1}|{"a":{}}|{`, `awk|{print $1}|{"a":x}|{`},
		{`true`, "{}", "true"},
	}
	for _, tt := range tests {
		spec := task.Spec{Argv: strings.Split(tt.argv, "|"), Array: &task.Array{Count: 9, First: 10, Step: 2}}
		got, err := Fill(spec, 1, json.RawMessage(tt.value))
		if want := strings.Split(tt.want, "|"); err != nil || !slices.Equal(got.Argv, want) || got.Env["MW_INDEX"] != "12" {
			t.Errorf("%s with %s = %q, %v, %v, want %q", tt.argv, tt.value, got.Argv, got.Env, err, want)
		}
	}
}

// The shell must treat a value as literal text, whatever it contains.
func TestShellDoesNotInterpretValues(t *testing.T) {
	t.Parallel()
	const value = "a  *'\"`echo bad`$(echo bad);\\\n$HOME"
	encoded, _ := json.Marshal(value)
	tests := []struct{ shell, want string }{
		{`printf '<%s>' {}`, "<" + value + ">"},
		{`printf '<%s>' "{}"`, "<" + value + ">"},
		{`printf '<%s>' '{}'`, "<" + value + ">"},
		{`printf '<%s>' x{}y`, "<x" + value + "y>"},
		{`printf '<%s>' "$(printf '[%s]' {})"`, "<[" + value + "]>"},
		{`printf '<%s>' "$(printf '[%s]' "{}")" \"`, "<[" + value + "]><\">"},
		{`(printf '<%s>' {}; printf '<%s>' "it's {}")`, "<" + value + "><it's " + value + ">"},
	}
	for _, tt := range tests {
		spec, err := Fill(task.Spec{Shell: tt.shell, Array: &task.Array{Count: 1}}, 0, encoded)
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("sh", "-c", spec.Shell)
		for name, value := range spec.Env {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
		got, err := cmd.CombinedOutput()
		if diff := cmp.Diff(tt.want, string(got)); err != nil || diff != "" {
			t.Errorf("%s became %s: %v\n%s", tt.shell, spec.Shell, err, diff)
		}
	}
}

func TestHandlersGetTheValueAsPayload(t *testing.T) {
	a := &task.Array{Count: 3}
	for _, tt := range []struct{ payload, value, want string }{{"", `{"n":1}`, `{"n":1}`}, {"", "", "2"}, {"[7]", "1", "[7]"}} {
		got, err := Fill(task.Spec{Handler: "sum", Payload: json.RawMessage(tt.payload), Array: a}, 2, json.RawMessage(tt.value))
		if err != nil || string(got.Payload) != tt.want {
			t.Errorf("payload %q with value %q = %s, %v, want %s", tt.payload, tt.value, got.Payload, err, tt.want)
		}
	}
}

func FuzzFill(f *testing.F) {
	f.Add(`x {} "{1/.}" '{a}'`, `{"a":"b c"}`)
	f.Add("cat <<-'E' <<F # {}\n\t{} $\n\tE\n`a {}` ${a#{}}\nF\n!(b $'{}')", `"a"`)
	f.Fuzz(func(t *testing.T, command, value string) {
		spec := task.Spec{Argv: []string{command}, Shell: command, Array: &task.Array{Count: 1}}
		_, _ = Fill(spec, 0, json.RawMessage(value))
	})
}

func TestUnfill(t *testing.T) {
	tests := []struct{ value, text, want string }{
		{`"in/a.png"`, "convert: in/a.png: bad header in a.png", "convert: {}: bad header in {}"},
		{`"1"`, "11 of 1 at line 1", "11 of {} at line {}"},
		{`["a","a.b"]`, "a.b: no such file beside a", "{}: no such file beside {}"},
		{`{"lr":0.10,"seed":3}`, "lr 0.10 diverges with seed 3", "lr {} diverges with seed {}"},
		{"", "number 12 is bad, 123 is not", "number {} is bad, 123 is not"},
		{`""`, "empty", "empty"},
		{`"."`, "a sentence.", "a sentence."},
		{`"é"`, "été é", "été {}"},
	}
	for _, tt := range tests {
		if got := Unfill(tt.text, task.Array{Count: 5, First: 10}, 2, json.RawMessage(tt.value)); got != tt.want {
			t.Errorf("%s of %s: %q, want %q", tt.text, tt.value, got, tt.want)
		}
	}
}

func TestFillRejectsValuesThatTheShellWouldEvaluate(t *testing.T) {
	fill := func(line, value string) error {
		_, err := Fill(task.Spec{Shell: line, Array: &task.Array{Count: 1}}, 0, json.RawMessage(value))
		return err
	}
	const code = `"a[$(echo ran)]"`
	for _, line := range []string{
		`[[ "{}" -gt 1 ]]`, `(( {} ))`, `let x={}`, `echo ${a[{}]}`, `a[{}]=1`, `echo ${a:{}}`, `echo $[{}]`, `declare -i x={}`, `[[ -v {} ]]`,
		`! ! (( {} ))`, `echo >&{}`, `printf -v {} x`, `read -r {}`, `unset {}`, `[ -v {} ]`, `declare -a x={}`, "cat <<E\n$(({}))\nE", "cat <<E\n${a#{}}\nE",
	} {
		if fill(line, code) == nil || fill(line, "7") != nil {
			t.Errorf("%s: %v for code, %v for a number", line, fill(line, code), fill(line, "7"))
		}
	}
	for _, line := range []string{`[[ -f {} && {} == a ]]`, `[ {} -gt 1 ]`, `[[ $(wc -l < {}) -gt 1 ]]`, `a=({})`, `declare x={}`, `read x < {}`} {
		if err := fill(line, code); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestFillQuotesFieldsAndNumbers(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`printf '<%s>' {}`:         "<1><echo>",
		`v={}; printf '<%s>' "$v"`: "<1 echo>",
		`a=x; printf %s ${a} {a}`:  "x1",
		`printf %s $(({#} + {a}))`: "2",
	} {
		spec, err := Fill(task.Spec{Shell: line, Array: &task.Array{Count: 1}}, 0, json.RawMessage(`{"a":1,"b":"echo"}`))
		cmd := exec.Command("sh", "-c", spec.Shell)
		for name, value := range spec.Env {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
		if got, _ := cmd.CombinedOutput(); string(got) != want || err != nil {
			t.Errorf("%q printed %q, %v, want %q", line, got, err, want)
		}
	}
}

func TestOwnVariablesOverrideTheItem(t *testing.T) {
	own := map[string]string{"MW_ITEM": "i", "MW_ITEM_JSON": "", "MW_FIELD_a": "x", "MW_FIELD_c": "y", "MW_INDEX": "9"}
	spec := task.Spec{Shell: "echo $MW_FIELD_c", Env: own, Array: &task.Array{Count: 1}}
	got, err := Fill(spec, 0, json.RawMessage(`{"a":1,"b":2}`))
	want := map[string]string{"MW_ITEM": "i", "MW_ITEM_JSON": "", "MW_FIELD_a": "x", "MW_FIELD_b": "2", "MW_FIELD_c": "y", "MW_INDEX": "0"}
	if diff := cmp.Diff(want, got.Env); err != nil || diff != "" {
		t.Errorf("error = %v, environment:\n%s", err, diff)
	}
}

func TestCommandMaySetAFieldVariable(t *testing.T) {
	for line, isRejected := range map[string]bool{
		`MW_FIELD_c=1; echo $MW_FIELD_c`:                false,
		`env MW_FIELD_c=1 sh -c 'echo $MW_FIELD_c'`:     false,
		`: ${MW_FIELD_c:=1}; echo $MW_FIELD_c`:          false,
		`eval 'read MW_FIELD_c <f; ls $MW_FIELD_c'`:     false,
		`for MW_FIELD_c in 1; do ls $MW_FIELD_c; done`:  false,
		`echo "MW_FIELD_c=$MW_FIELD_c"`:                 true,
		`run -e MW_FIELD_c="${MW_FIELD_c}"`:             true,
		`export MW_FIELD_c=$MW_FIELD_c`:                 true,
		`MW_FIELD_c=${MW_FIELD_c-x}; echo $MW_FIELD_c`:  false,
		`MW_FIELD_c=${MW_FIELD_c%.csv}; ls $MW_FIELD_c`: true,
		`export c=$MW_FIELD_c`:                          true,
		`echo $MW_FIELD_c=1`:                            true,
		`MW_FIELD_cd=1; echo $MW_FIELD_c`:               true,
	} {
		_, err := Fill(task.Spec{Shell: line, Array: &task.Array{Count: 1}}, 0, json.RawMessage(`{"a":1}`))
		if (err != nil) != isRejected {
			t.Errorf("%s: error = %v, want rejection = %v", line, err, isRejected)
		}
	}
}

func TestFillNamesTransferredCopies(t *testing.T) {
	tests := []struct{ value, argv, item string }{
		{`"./logs/a.log"`, "./logs/a.log|./logs|a", `"./logs/a.log"`},
		{`"/var/log/a.log"`, "./var/log/a.log|./var/log|a", `"./var/log/a.log"`},
		{`"/-rf"`, "./-rf|.|-rf", `"./-rf"`},
		{`"../../a..b/"`, "__/__/a..b/|__/__|", `"__/__/a..b/"`},
		{`"link/../a&b"`, "link/__/a&b|link/__|a&b", `"link/__/a&b"`},
		{`["/a","b"]`, "./a|b|.|.|a|b", `["./a","b"]`},
		{`{"to":"../a","from":"/b"}`, "__/a|./b|__|.|a|b", `{"to":"__/a","from":"./b"}`},
	}
	spec := task.Spec{Argv: []string{"{}", "{//}", "{/.}"}, Array: &task.Array{Count: 1}, Inputs: &task.Inputs{Transfer: true}}
	for _, tt := range tests {
		got, err := Fill(spec, 0, json.RawMessage(tt.value))
		if argv, item := strings.Join(got.Argv, "|"), got.Env["MW_ITEM_JSON"]; err != nil || argv != tt.argv || item != tt.item {
			t.Errorf("%s: got %s and %s, %v; want %s and %s", tt.value, argv, item, err, tt.argv, tt.item)
		}
	}
	if !slices.Contains(spec.WithRequires().Requires, "transfer") {
		t.Error("an older worker may run the array, and would read its own files")
	}
}
