package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/completion"
)

// completed lists command lines and the expected completions of their last word. bash splits words
// at "=" and ":".
var completed = []struct {
	line string
	// want is a candidate that must be offered. With the prefix "only ", it is the complete list of
	// candidates.
	want string
}{
	{"mw su", "only submit"},
	{"mw submit --det", "only --detach"},
	{"mw --servers a:2181,b:2181 cron ad", "only add"},
	{"mw cron add nightly now --overlap=", "only queue replace skip"},
	{"mw ps --output=js", "only json jsonl"},
	{"mw ps -s fa", "only failed"},
	{"mw submit --env A=1 --na", "only --name"},
	{"mw submit --file data/", "data/a.yaml"},
	{"mw submit cat data/", "data/a.yaml"},
	{"mw lock x --no", "only --nowait"},
	{"mw lock x -- cat data/", "data/a.yaml"},
	{"mw server backup data/", "data/a.yaml"},
	{"mw completion ", "only bash fish zsh"},
	{"mw help comp", "only completion"},
	{"mw cancel ", "only "},
}

// shellOffers runs a shell's completion for each line in the "completed" table, and checks the
// candidates.
func shellOffers(t *testing.T, script string, argv ...string) {
	t.Helper()
	shell, err := exec.LookPath(argv[0])
	if err != nil {
		t.Skipf("no %s here", argv[0])
	}
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "data"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"script": script, "data/a.yaml": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command(shell, argv[1:]...)
	for _, c := range completed {
		cmd.Args = append(cmd.Args, c.line)
	}
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir)
	out, err := cmd.CombinedOutput()
	answers := strings.Split(string(out), "\n")
	if err != nil || len(answers) != len(completed)+1 {
		t.Fatalf("%s: %v\n%s", argv[0], err, out)
	}
	for i, c := range completed {
		words := strings.Fields(answers[i])
		slices.Sort(words)
		all, only := strings.CutPrefix(c.want, "only ")
		if only && strings.Join(words, " ") != all || !only && !slices.Contains(words, c.want) {
			t.Errorf("%s: %q is completed by %q, want %s", argv[0], c.line, words, c.want)
		}
	}
}

func TestBashCompletes(t *testing.T) {
	shellOffers(t, completion.Bash(completion.Commands(newApp())), "bash", "--norc", "-c", `. ./script
for line; do
	COMP_WORDS=(); rest=${line//=/ = }; rest=${rest//:/ : }
	read -ra COMP_WORDS <<< "$rest"
	[[ $line == *' ' ]] && COMP_WORDS+=('')
	COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
	_mw 2>&1
	echo "${COMPREPLY[*]}"
done`, "bash")
}

func TestFishCompletes(t *testing.T) {
	shellOffers(t, completion.Fish(completion.Commands(newApp())), "fish", "--no-config", "-c", `source script
for line in $argv
	set -l words (complete -C $line | string replace -r '\t.*' '' | string replace -r '^--\w+=' '')
	echo "$words"
end`)
}

// zsh's completion needs a terminal, so only the script's syntax is checked.
func TestZshReadsItsCompletion(t *testing.T) {
	shell, err := exec.LookPath("zsh")
	if err != nil {
		t.Skip("no zsh here")
	}
	cmd := exec.Command(shell, "-f", "-n")
	cmd.Stdin = strings.NewReader(completion.Zsh(completion.Commands(newApp())))
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("zsh -n: %v\n%s", err, out)
	}
}
