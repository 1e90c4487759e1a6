package values

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A snippet is shell code in two forms: with placeholders, and with the value in the variable V.
type snippet struct{ typed, reference string }

// in replaces the @ in a form with the snippet.
func (s snippet) in(form string) snippet {
	return snippet{strings.ReplaceAll(form, "@", s.typed), strings.ReplaceAll(form, "@", s.reference)}
}

func (s snippet) then(next snippet) snippet {
	return snippet{s.typed + next.typed, s.reference + next.reference}
}

// A scriptGenerator makes random scripts. Their variable W holds the value twice, and U is not set.
type scriptGenerator struct{ *rand.Rand }

func (g scriptGenerator) pick(options ...string) string { return options[g.IntN(len(options))] }

func (g scriptGenerator) value() (v string) {
	for range g.IntN(5) {
		v += g.pick("a", "é", "  ", "\t", "\n", "*", "?", "[a]", "'", `"`, `\`, `\n`, "$W", "$(echo ran)", "`echo ran`",
			";", "&", "#", "{}", "}", ")", "~", "\nEOF\n", "%s")
	}
	return v
}

func (g scriptGenerator) word(depth int) snippet {
	switch n := g.IntN(4 + 6*min(depth, 1)); n {
	case 0:
		return snippet{"{}", `"$V"`}.in(g.pick("@", "a@b", `\'@`, `\"@`, `\\@`, "$U@", "a#@", `$'\''@`))
	case 1:
		return snippet{"{}", `'"$V"'`}.in(g.pick("'@'", `'"@'`, "'$(@) #'"))
	case 2:
		return snippet{"{}", `'"$V"$'`}.in(g.pick(`$'@\t'`, `$'\'@\x41'`))
	case 3, 4, 5:
		return g.text(depth).in(g.pick(`"@"`, `"it's @"`, `"\"@"`, `"(@ #"`))
	case 6:
		return g.word(depth - 1).then(g.word(depth - 1))
	case 7:
		return snippet{"{}", `"$V"`}.in(g.pick("${U:-@}", "${W:+@}", "${U:-'a '@}"))
	}
	return g.command(depth - 1).in(`"$( @)"`)
}

// text returns content for double quotes or a here-document.
func (g scriptGenerator) text(depth int) snippet {
	switch g.IntN(1 + 5*min(depth, 1)) {
	case 1:
		return snippet{"{}", "${V}"}.in(g.pick("${U:-@}", "${U:-'@'}", `${W:+"@"}`, "${U-${U-@}}"))
	case 2:
		return snippet{"{}", `"$V"`}.in(g.pick("${W#@}", "${W%%@}", "${W/@/x}", "${W/-/@}", "${U:-${W##@}}"))
	case 3:
		return snippet{"{}", `"$V"`}.in(g.pick("`printf '[%s]' @`", "`x=\\`printf '[%s]' @\\`; printf %s \"$x\"`",
			"$((1 + $(printf %s @ | wc -c)))"))
	case 4:
		return g.command(depth - 1).in("$( @)")
	}
	return snippet{"{}", "${V}"}.in(g.pick("@", "$U@x", "@ @", `\$ @`))
}

// command returns commands that end with a newline.
func (g scriptGenerator) command(depth int) snippet {
	end := fmt.Sprint("EOF", depth)
	switch g.IntN(7) {
	case 0:
		comment := g.pick("# don't", `: # 5" disk`, "# 1) {}", "# $(( `", `# a \`, ": <<'X'\nit's\nX")
		return g.command(depth).in(comment + "\n@")
	case 1:
		form := g.pick("cat <<E\n@\nE\n", "cat <<-E\n\t'@\"\n\tE\n", "cat <<E | cat # it's\n\"@\"\nE\n")
		return g.text(depth).in(strings.ReplaceAll(form, "E", end))
	case 2:
		noise := func() string {
			return g.pick("", "$W ", "`echo ran`", `\\`, "\\\n", `'"`, "é\n", `\$(`, "\n", "x"+end)
		}
		before, after := noise(), g.pick(noise(), end)
		form := g.pick("cat <<'E'\n@\nE\n", "cat <<\"E\"\n@\nE\n", "cat <<\\E\n@\nE\n", "cat <<-'E $x'\n\t@\n\tE $x\n",
			"cat 3<<X <<'E'\n{}\nX\n@\nE\n")
		typed := strings.NewReplacer("E", end, "@", before+"{}"+after).Replace(form)
		return snippet{typed, `printf '%s\n' ` + singleQuoted(before) + `"$V"` + singleQuoted(after) + "\n"}
	case 3:
		return g.word(0).in(g.pick(`case a in @) echo same;; *) printf '<%s>' @;; esac`, `[[ a == @ ]]; echo $?`,
			`[[ $W =~ ^@ ]]; echo $?`, `[[ a == +(b|@) ]]; echo $?`, `a=(@ b); printf '<%s>' "${a[0]}"`, "cat <<< @") + "\n")
	}
	return g.word(depth).in(g.pick("printf '<%s>' @", "x=@\nprintf '<%s>' \"$x\"", "(printf '<%s>' \\\n@)",
		`for x in @; do printf '<%s>' "$x"; done`, "f() { printf '<%s>' @; }; f", "cat <(printf '<%s>' @)") + "\n")
}

// singleQuoted also separates a backslash from a newline, because an enclosing here-document would remove the pair.
func singleQuoted(text string) string {
	return "'" + strings.NewReplacer("'", `'\''`, "\\\n", "\\''\n").Replace(text) + "'"
}

func runShell(shell, script string, env map[string]string) (string, error) {
	cmd := exec.Command(shell, "-c", script)
	cmd.Env = cmd.Environ()
	for name, value := range env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestPlaceholdersMatchBashVariables(t *testing.T)     { compareWithBash(t, 0, 100) }
func TestLongPlaceholdersMatchBashVariables(t *testing.T) { compareWithBash(t, 100, 1000) }

// compareWithBash runs a script for each seed in the shell that a worker would choose. The output must
// match that of bash with the value in a variable.
func compareWithBash(t *testing.T, first, end uint64) {
	for seed := first; seed < end; seed++ {
		g := scriptGenerator{rand.New(rand.NewPCG(seed, 0))}
		script, value := g.command(g.IntN(3)), g.value()
		isUnparsed := seed%4 == 3
		if isUnparsed {
			script = script.in("declare -A m=([a b]=1)\n@")
		}
		env := map[string]string{"V": value, "W": value + "-" + value}
		want, err := runShell("bash", script.reference, env)
		if err != nil {
			t.Errorf("seed %d: the reference failed: %v: %s\n%s", seed, err, want, script.reference)
			continue
		}
		spec := task.Spec{Array: &task.Array{Count: 1}, Env: env}
		if spec.Shell, err = FitShell(script.typed, []string{""}); err == nil {
			encoded, _ := json.Marshal(value)
			spec, err = array.Fill(spec, 0, encoded)
		}
		if err != nil {
			if !strings.Contains(err.Error(), "as a pattern") && (!isUnparsed || !strings.Contains(err.Error(), "not parse")) {
				t.Errorf("seed %d: %v\n%s", seed, err, script.typed)
			}
			continue
		}
		shell := "sh"
		if isUnparsed || shellsyntax.BashFeature(spec.Shell, shellsyntax.Host{}) != "" {
			shell = "bash"
		}
		if got, err := runShell(shell, spec.Shell, spec.Env); got != want || err != nil {
			t.Errorf("seed %d, value %q: %s printed %q, %v, want %q\n%sbecame\n%s", seed, value, shell, got, err, want, script.typed, spec.Shell)
		}
	}
}
