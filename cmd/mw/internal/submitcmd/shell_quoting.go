package submitcmd

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// A task is JSON, which has no bytes that are not UTF-8, but names of files do. Where a
// command has some, the shell on the worker puts them in.

// spellOut makes a command that is not UTF-8 a line for sh that is, and runs the same.
func spellOut(spec *task.Spec) {
	argv := spec.Argv
	if spec.Shell != "" {
		argv = []string{"sh", "-c", spec.Shell}
	}
	if utf8.ValidString(strings.Join(argv, " ")) {
		return
	}
	spec.Argv, spec.Shell = nil, "exec"
	for _, word := range argv {
		spec.Shell += " " + shellWord(word)
	}
}

var plainWord = lazyregexp.New(`^[\w./:=,@%+-]+$`)

// shellWord is a word as sh takes it, with bytes that are not UTF-8 in octal.
func shellWord(word string) string {
	if plainWord().MatchString(word) {
		return word
	}
	var b strings.Builder
	b.WriteString("'")
	for len(word) > 0 {
		r, n := utf8.DecodeRuneInString(word)
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `'"$(printf '\%o')"'`, word[0])
		case r == '\'':
			b.WriteString(`'\''`)
		default:
			b.WriteString(word[:n])
		}
		word = word[n:]
	}
	b.WriteString("'")
	return strings.ReplaceAll(b.String(), `')"''"$(printf '`, "") // one printf for neighbours
}
