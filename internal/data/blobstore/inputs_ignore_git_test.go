package blobstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

var (
	fileNames = []string{"a", "b", "ab", "A", "a.o", "a-1", "a_1", "7", "]", "[a]", "!a", "#a", "a b", "a ", "*", `a\`, "é", ".a", "^", "-"}
	globParts = []string{
		"a", "b", ".o", "1", "é", "*", "*", "*", "**", "?", "?", "[ab]", "[!a]", "[^a]", "[a-z]", "[z-a]", "[-_]", "[_-]", "[]a]", "[!]]", "[é]",
		"[[:digit:]]", "[[:upper:][:punct:]]", "[![:alpha:]]", "[[:nope:]]", `[\]]`, "[a-b-z]", "[", "]", `\*`, `\[`, `\!`, `\#`, `\ `, `\\`, `\`, " ", "#", "{a,b}",
		"[^/]", "[/a]", "[+-/]", "[/-9]", `a\/a`,
	}

	// Git 2.39 treats "a**/b" like "a*/**/b", although its manual states that these asterisks are regular.
	starsAfterText = regexp.MustCompile(`[^/*!]\*\*|.!\*\*`)
)

func pick(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

func randomIgnoreFile(r *rand.Rand) string {
	text := pick(r, "", "", "\uFEFF")
	for range 1 + r.IntN(6) {
		elements := make([]string, 1+r.IntN(2)*r.IntN(3))
		for i := range elements {
			for range 1 + r.IntN(3) {
				elements[i] += pick(r, globParts...)
			}
			elements[i] = pick(r, elements[i], elements[i], elements[i], pick(r, fileNames...), pick(r, "*", "**"))
		}
		line := pick(r, "", "", "!") + pick(r, "", "", "/") + strings.Join(elements, "/") + pick(r, "", "", "", "/", " ")
		if !starsAfterText.MatchString(line) {
			text += line + pick(r, "\n", "\r\n")
		}
	}
	return text
}

// writeRandomTree creates files and ignore files in dir, and returns the paths of the former.
func writeRandomTree(t *testing.T, r *rand.Rand, dir string, depth int) (paths []string) {
	check(t, os.Mkdir(dir, 0o700))
	if depth == 0 || r.IntN(3) == 0 {
		rules := []byte(randomIgnoreFile(r))
		check(t, errors.Join(os.WriteFile(dir+"/"+ignoreFile, rules, 0o600), os.WriteFile(dir+"/.gitignore", rules, 0o600)))
	}
	for i, n := range r.Perm(len(fileNames))[:14>>depth] {
		name := dir + "/" + fileNames[n]
		if paths = append(paths, name); i < 2-depth {
			paths = append(paths, writeRandomTree(t, r, name, depth+1)...)
		} else {
			check(t, os.WriteFile(name, nil, 0o600))
		}
	}
	return paths
}

func TestInteropIgnoreRulesMatchGit(t *testing.T) {
	reference.Need(t)
	reference.Install(t, "/usr/bin/git", "git")
	t.Chdir(t.TempDir())
	git := func(stdin string, args ...string) string {
		cmd := exec.Command("git", args...)
		cmd.Env, cmd.Stdin = []string{"GIT_CONFIG_NOSYSTEM=1"}, strings.NewReader(stdin)
		out, err := cmd.Output()
		check(t, err)
		return string(out)
	}
	var paths []string
	uploaded := make(map[string]bool)
	for seed := range uint64(300) {
		dir := fmt.Sprint("seed", seed)
		paths = append(paths, writeRandomTree(t, rand.New(rand.NewPCG(seed, 0)), dir, 0)...)
		var s InputScanner
		check(t, s.Add(t.Context(), dir))
		for _, e := range s.entries {
			uploaded[string(e.Path)] = true
		}
	}
	git("", "init")
	answers := strings.Split(git(strings.Join(paths, "\x00"), "check-ignore", "--no-index", "--stdin", "-z", "-v", "-n"), "\x00")
	for i, name := range paths {
		rule := answers[4*i+2] // after the rule's file and line
		if want := rule == "" || rule[0] == '!'; uploaded[name] != want {
			dir, _, _ := strings.Cut(name, "/")
			rules, _ := os.ReadFile(dir + "/" + ignoreFile)
			t.Errorf("%q: uploaded = %t, but Git applies the rule %q; the top rules are %q", name, !want, rule, rules)
		}
	}
}
