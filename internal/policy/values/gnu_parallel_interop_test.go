package values

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/zkserver/reference"
)

// TestInteropParallel passes the same arguments to GNU parallel and to this package, and compares
// the resulting commands. It uses sh to split parallel's output into arguments.
func TestInteropParallel(t *testing.T) {
	reference.Interop(t)
	reference.Install(t, "/usr/bin/parallel", "parallel")
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a": "in/one.png\nin/two words.png\nplain", "b": "1\n2\n3\n", "c": "x y\tin/z.txt\nq\tr.s\n", "found": "two\nlines\x00b c\x00",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	names := []string{
		"a/b.c/d.e.f", "x", ".hidden", "a/.h", "/", "/a", "a/", "./x.y", "a.b/c", "a b.c", "a/b//", "//a", "/a/b/", "a.tar.gz",
		"it's", `"quoted"`, "$HOME `id` $(id)", `back\slash`, "*", "~", "-n", "ü.é", "tab\there", "a=b", "#no", ";", "{}", "{1}",
		".", "..", "a.", "a//b.c", "../x/..", "//", "a..b", "a/b.",
	}
	tests := []struct {
		name     string
		args     []string
		parallel []string // GNU parallel's arguments, if they differ from the args field
	}{
		{name: "none", args: []string{"show", ":::", "a b", "c"}},
		{name: "one value", args: append([]string{"show", "{}", "{.}", "{/}", "{//}", "{/.}", "{#}", ":::"}, names...)},
		{name: "number alone", args: []string{"show", "{#}", ":::", "a", "b", "c"}},
		{name: "within words", args: []string{"show", "--out={/.}.jpg", "{}{}", "{//}/{/}", ":::", "in/a b.png"}},
		{name: "combinations", args: []string{"show", ":::", "a", "b", ":::", "c d", "e", ":::", "f", "g"}},
		{name: "all values", args: []string{"show", "{}", "{.}", "{/}", "{//}", "{/.}", ":::", "a/b.c", ":::", "d/e.f", "g h"}},
		{name: "places", args: []string{"show", "{2}{1}", "{-1}", "{-2.}", "{1.}", "{2/}", "{1//}", "{2/.}", "{01}", ":::", "a/b.c", "x", ":::", "d/e.f", "g h"}},
		{name: "paired, then crossed", args: []string{"show", ":::", "a", "b", ":::+", "1", "2", ":::", "X", "Y"}},
		{name: "crossed, then paired", args: []string{"show", ":::", "a", "b", ":::", "X", "Y", ":::+", "1", "2"}},
		{name: "files", args: []string{"show", "::::", "a", "b"}},
		{name: "paired files", args: []string{"show", "{2}", "{1}", "::::", "a", "::::+", "b"}},
		{name: "file with words", args: []string{"show", "::::", "a", ":::", "x", "y"}},
		{name: "file paired with values", args: []string{"show", ":::", "x", "y", "z", "::::+", "b"}},
		{name: "-a", args: []string{"show", "{/}", "::::", "a"}, parallel: []string{"-a", "a", "show", "{/}"}},
		{name: "-a twice", args: []string{"show", "::::", "a", "::::", "b"}, parallel: []string{"-a", "a", "-a", "b", "show"}},
		{name: "-0", args: []string{"show", "{}", "::::", "found"}, parallel: []string{"-0", "-a", "found", "show", "{}"}},
		{name: "stdin", args: []string{"show", "{}", "::::", "-"}},
		{name: "empty value", args: []string{"show", "{}", "{/}", "{//}", ":::", "", "a"}},
		{name: "other braces", args: []string{"show", "{foo}", "{x,y}", "a{", ":::", "a"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			typed := tt.args
			if tt.parallel != nil {
				typed = tt.parallel
			}
			cmd := exec.Command("parallel", append([]string{"--will-cite", "--dry-run", "-k"}, typed...)...)
			cmd.Dir, cmd.Stdin = dir, strings.NewReader("from stdin\nline 2\n")
			cmd.Env = append(os.Environ(), "HOME="+dir, "PARALLEL=", "SHELL=/bin/sh")
			lines, err := cmd.Output()
			if err != nil {
				t.Fatal(err)
			}
			want := runShow(t, string(lines))

			words, table := parseCommandLine(t, dir, tt.args)
			argv, err := FitArgv(words, table.Columns)
			if err != nil {
				t.Fatal(err)
			}
			line, err := FitShell(strings.Join(words, " "), table.Columns)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			var script strings.Builder
			a, blocks, err := Pack(table)
			if err != nil || len(blocks) != 1 {
				t.Fatalf("%d blocks, %v", len(blocks), err)
			}
			elements, err := array.ParseValues(blocks[0])
			if err != nil {
				t.Fatal(err)
			}
			for i, value := range elements {
				one, err := array.Fill(task.Spec{Argv: argv, Array: &a}, i, value)
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, "<"+strings.Join(one.Argv[1:], "><")+">")
				if one, err = array.Fill(task.Spec{Shell: line, Array: &a}, i, value); err != nil {
					t.Fatal(err)
				}
				for name, value := range one.Env {
					script.WriteString(name + "='" + strings.ReplaceAll(value, "'", `'\''`) + "'\n")
				}
				script.WriteString(one.Shell + "\n")
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("as program and arguments (- parallel, + mw):\n%s", diff)
			}
			if diff := cmp.Diff(want, runShow(t, script.String())); diff != "" {
				t.Errorf("as a line for sh (- parallel, + mw):\n%s", diff)
			}
		})
	}
}

// parseCommandLine splits args into a command and a table, opening input files in dir.
func parseCommandLine(t *testing.T, dir string, args []string) ([]string, *Table) {
	t.Helper()
	words, inputs, err := SplitArgs(args)
	if err != nil {
		t.Fatal(err)
	}
	for i, in := range inputs {
		if in.File == "-" {
			inputs[i].Text = strings.NewReader("from stdin\nline 2\n")
		} else if in.File != "" {
			f, err := os.Open(filepath.Join(dir, in.File))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { f.Close() })
			inputs[i].Text, inputs[i].Null = f, in.File == "found"
		}
	}
	table, err := Combine(inputs)
	if err != nil {
		t.Fatal(err)
	}
	return words, table
}

// runShow runs a shell script that may call "show", a command that prints its arguments. It returns
// one string per call of "show".
func runShow(t *testing.T, script string) []string {
	t.Helper()
	cmd := exec.Command("sh", "-c", "show() { for word; do printf '<%s>' \"$word\"; done; printf '\\0'; }\n"+script)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v, of:\n%s", err, script)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
}
