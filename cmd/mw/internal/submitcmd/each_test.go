package submitcmd

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// eachCommands parses words as the arguments of "mw each" and returns one line per command that
// would run. A line is either the argv joined with "|", or "sh: " and a shell command.
func eachCommands(t *testing.T, words ...string) (lines []string, err error) {
	t.Helper()
	argv := append([]string{"mw", "each"}, words...)
	app := cmdline.NewApp(cmdline.Program{}, EachCommand())
	app.Writer = io.Discard
	for _, c := range app.Commands {
		if c.Name != "each" {
			continue
		}
		c.Action = func(c *cli.Context) error {
			spec, inputs, err := parseEach(c, argv)
			if err != nil {
				return err
			}
			table, closeFiles, err := readTable(c, inputs)
			defer closeFiles()
			if err != nil {
				return err
			}
			a, blocks, err := values.Pack(table.Table)
			if err != nil {
				return err
			}
			if err := applyValues(c, &spec, a, table.Columns); err != nil {
				return err
			}
			if dir, err := os.Getwd(); err != nil || spec.Dir != dir {
				t.Errorf("working directory = %q, want %q", spec.Dir, dir)
			}
			elements, err := array.ParseValues(blocks[0])
			for i, value := range elements {
				one, err := array.Fill(spec, i, value)
				if err != nil {
					return err
				}
				line := strings.Join(one.Argv, "|")
				if one.Shell != "" {
					line = "sh: " + one.Shell
				}
				lines = append(lines, line)
			}
			return err
		}
	}
	err = app.Run(cmdline.NormalizeArgs(app, argv))
	return lines, err
}

func TestEachExpandsValues(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	names, found, runs := file("names", "a b\r\n\nc"), file("found", "a\nb\x00c\x00"), file("runs.csv", "lr;seed\n0,1;7\n0,2;8\n")
	tests := []struct {
		words []string
		want  []string
		err   string
	}{
		{words: []string{"gzip", "-k", ":::", "a b", "c"}, want: []string{"gzip|-k|a b", "gzip|-k|c"}},
		{words: []string{"gzip", ":::", "a"}, want: []string{`sh: gzip "${MW_ARG_1}"`}},
		{words: []string{"--", "gzip", ":::", "a"}, want: []string{"gzip|a"}},
		{words: []string{"wc {} > {/.}", ":::", "a"}, want: []string{`sh: wc "${MW_ARG_1}" > "${MW_ARG_2}"`}},
		{words: []string{"-j2", "--retries", "2", "--", "x", "{2}{1}", ":::", "a", "b", ":::+", "1", "2"}, want: []string{"x|1a", "x|2b"}},
		{words: []string{"-a", names, "x", "y"}, want: []string{"x|y|a b", "x|y|c"}},
		{words: []string{"-0", "-a", found, "x", "y"}, want: []string{"x|y|a\nb", "x|y|c"}},
		{words: []string{"x", "y", "::::", names, ":::", "1"}, want: []string{"x|y|a b|1", "x|y|c|1"}},
		{words: []string{"--rows", runs, "--", "x", "{lr}", "{seed}"}, want: []string{"x|0,1|7", "x|0,2|8"}},
		{words: []string{"--var", "lr=0.1,0.2", "--var", "n=1-2", "--", "x", "{lr}{n}"}, want: []string{"x|0.11", "x|0.12", "x|0.21", "x|0.22"}},
		{words: []string{"echo x > {}", "--dry-run", ":::", "a"}, err: "--dry-run follows the command line"},
		{words: []string{"echo x > {}", "--dryrun", ":::", "a"}, err: "follows the command line"},
		{words: []string{"echo {}", "-j4", ":::", "a"}, err: "-j4 follows the command line"},
		{words: []string{"--gnu", "echo {}", "--retries=2", ":::", "a"}, err: "follows the command line"},
		{words: []string{"rsync", "--dry-run", "--servers=s", ":::", "a"}, want: []string{"rsync|--dry-run|--servers=s|a"}},
		{words: []string{"x", "{}", ":::", "a", "--dry-run"}, err: "--dry-run follows a value"},
		{words: []string{"rm {}", ":::", "a", "--dry-run"}, err: "--dry-run follows the values"},
		{words: []string{"x", "--input", "{}", ":::", "a", "-n"}, want: []string{"x|--input|a", "x|--input|-n"}},
		{words: []string{"--", "x", "--dry-run", ":::", "--cpus=1", "--cpus=2"}, want: []string{"x|--dry-run|--cpus=1", "x|--dry-run|--cpus=2"}},
		{words: []string{"grep x", "-v", ":::", "a"}, want: []string{`sh: grep x -v "${MW_ARG_1}"`}},
		{words: []string{"--each", "b", "x", ":::", "a"}, err: "apply only to"},
		{words: []string{"--id-only", "x", "{}", ":::", "a"}, err: "--id-only applies only to"},
		{words: []string{"echo \xe9 {}", ":::", "a"}, err: "not valid UTF-8"},
		{words: []string{":::", "a"}, err: "each needs a command"},
		{words: []string{"x", "{}", "|", "wc", ":::", "a"}, want: []string{`sh: x "${MW_ARG_1}" | wc`}},
		{words: []string{"find", "{}", "-exec", "x", ";", ":::", "a"}, err: "the command contains the shell operator ;"},
		{words: []string{"-j", file("jobs", "2\n"), "-X", "--compress", "--wd", ".", "x", "y", ":::", "a", "b", "c"}, want: []string{"x|y|a|b", "x|y|c"}},
		{words: []string{"--gnu", "--env", "NOT_SET", "x", ":::", "a"}, want: []string{`sh: x "${MW_ARG_1}"`}},
		{words: []string{"--env", "NOT_SET", "x", ":::", "a"}, err: "is not set"},
		{words: []string{"--workdir", "{}", "x", ":::", "a"}, err: "cannot contain placeholders"},
		{words: []string{"--slf", file("hosts", "\ufeffa\r\nb\r\n"), "-Sc", "--wd", ".", "x", "y", ":::", "a"}, want: []string{"x|y|a"}},
		{words: []string{"--slf", filepath.Join(dir, "none"), "x", ":::", "a"}, err: "no such file"},
		{words: []string{"-S", "a|b", "x", ":::", "a"}, err: "does not end in a host name"},
		{words: []string{"-j", "many", "x", ":::", "a"}, err: "--jobs: got"},
		{words: []string{"-d", ",", "x", ":::", "a"}, err: `"," is not a command`},
		{words: []string{"-d,", "x", ":::", "a"}, err: "-d means --detach"},
		{words: []string{"-L1", "x", ":::", "a"}, err: "use --colsep"},
		{words: []string{"--pipe", "x"}, err: "does not split stdin"},
		{words: []string{"--bogus", "x"}, err: "mw has no equivalent"},
		{words: []string{"--follow", "x"}, err: `a flag of "mw submit" only`},
		{words: []string{"-n2", "x", "out/{}", ":::", "a"}, err: "must be a whole unquoted word"},
		{words: []string{"--colsep", "|", "x", ":::", "a"}, err: "matches the empty string"},
		{words: []string{"-I", "%", "x", "%", "{}", ":::", "a"}, err: "also contains {}"},
		{words: []string{"x", "{3}", ":::", "a"}, err: "no such value: an element has 1"},
		{words: []string{"x", "y", "::::", filepath.Join(dir, "none")}, err: "no such file"},
		{words: []string{"--stdin", "x"}, err: "--stdin cannot be used"},
		{words: []string{"x", ":::"}, err: "there are no values"},
	}
	for _, tt := range tests {
		got, err := eachCommands(t, tt.words...)
		if diff := cmp.Diff(tt.want, got); diff != "" || (err != nil) != (tt.err != "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("mw each %q: %v, want %q\n%s", tt.words, err, tt.err, diff)
		}
	}
}
