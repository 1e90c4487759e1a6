package values

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPlaceholdersAreCanonicalized(t *testing.T) {
	columns := []string{"lr", "Seed", "file", "", "a."}
	tests := []struct{ words, want string }{
		{words: "sim {lr} {seed}", want: "sim {lr} {Seed}"},
		{words: "sim --f={file/.}.jpg {3//} {file.} {#}{/}", want: ""},
		{words: "sim --f={file/.}.jpg {3//} {file.} {#} {/}", want: "sim --f={file/.}.jpg {file//} {file.} {#} {/}"},
		{words: "sim {04} {-1} {a.} {a..}", want: "sim {4} {5} {5} {5.}"},
		{words: "sim", want: "sim {}"},
		{words: `sim {"lr":{lr}} {a,b} {1..3} {{lr}} { print } {print $1} {`, want: `sim {"lr":{lr}} {a,b} {1..3} {{lr}} { print } {print $1} {`},
	}
	for _, tt := range tests {
		words, err := FitArgv(strings.Fields(tt.words), columns)
		if diff := cmp.Diff(strings.Fields(tt.want), words); diff != "" && tt.want != "" || (err != nil) != (tt.want == "") {
			t.Errorf("%s: %v\n%s", tt.words, err, diff)
		}
		line, err := FitShell(tt.words+" \n", columns)
		if tt.want != "" && (line != tt.want || err != nil) {
			t.Errorf("%s, for sh, is %s, %v", tt.words, line, err)
		}
	}
}

func TestInvalidPlaceholdersAreRejected(t *testing.T) {
	tests := []struct {
		word    string
		columns []string
		want    string
	}{
		{word: "{3}", columns: []string{"", ""}, want: "{3}: no such value: an element has 2. To pass {3} to the command literally, as in a regular expression, write {3,3}"},
		{word: "{0}", columns: []string{""}, want: "an element has 1"},
		{word: "{-2/.}", columns: []string{""}, want: "{-2/.}: no such value: an element has 1"},
		{word: "{99999999999999999999}", columns: []string{""}, want: "an element has 1"},
		{word: "{sed}", columns: []string{"lr", "seed"}, want: "there is no column for {sed}, only lr, seed. To pass {sed} to the command literally, write { sed }"},
		{word: "{lr}", columns: []string{"lr", "lr"}, want: "{lr}: columns 1 and 2 both have this name: rename one, or write {1}"},
		{word: "{1}", columns: []string{"", "1"}, want: "name of column 2 and the position of another"},
		{word: "{= s/a/b/ =}", columns: []string{""}, want: "Perl"},
		{word: "a{}", columns: []string{"", ""}, want: `"a{}" has room for one value, but each element has 2: write {1}, {2}, …`},
	}
	for _, tt := range tests {
		if _, err := FitArgv([]string{"x", tt.word}, tt.columns); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: error %v, want %q", tt.word, err, tt.want)
		}
	}
}

func TestFitShellRejectsUnsafePositions(t *testing.T) {
	for line, want := range map[string]string{
		"echo ${lr}":               "${lr} is ambiguous: it is a shell variable, and {lr} is also a placeholder",
		`echo \{}`:                 `\{} does not escape`,
		"echo $((2 * {lr}))":       "{lr} is inside $(( … ))",
		"echo $((2 * 3)) {lr}":     "",
		"sleep 1;":                 `cannot be appended to "sleep 1;": write {} where it belongs`,
		"gzip # all":               "cannot be appended",
		"gzip # don't":             "cannot be appended",
		"cat <<E\nx\nE":            "cannot be appended",
		"(echo a)":                 "cannot be appended",
		"for i (1 2) echo":         "",
		"if [[ -n {} ]] { x }":     "",
		"wc -l <":                  "",
		"echo '$((' {}":            "",
		"echo $(({#} + {%})) {}":   "",
		"echo $(( ((1)) + {} ))":   "is inside $(( … ))",
		"echo '{}":                 "does not parse",
		"cat <<'{}'\nx\n{}":        "does not parse",
		"cat <<'E'F\n{}\nEF":       "simple delimiter",
		"x=`cat <<'E'\n{}\nE\n`":   "write $(…) instead",
		"gzip a#b":                 "",
		"grep '#' ${HOME} $(date)": "",
		"  ":                       "there is no command",
	} {
		if _, err := FitShell(line, []string{"lr"}); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: error %v, want %q", line, err, want)
		}
	}
}

// For an array without values, the element number is substituted only where a placeholder requests
// it. It is never appended.
func TestElementNumberIsNotAppended(t *testing.T) {
	for line, want := range map[string]string{"./sim": "./sim", "./sim {} {1}x": "./sim {} {1}x", "x {2}": ""} {
		words, _ := FitArgv(strings.Fields(line), nil)
		got, _ := FitShell(line, nil)
		if got != want || strings.Join(words, " ") != want {
			t.Errorf("%s = %q, for sh %q, want %q", line, words, got, want)
		}
	}
}
