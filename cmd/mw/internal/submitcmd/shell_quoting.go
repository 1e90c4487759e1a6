package submitcmd

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
)

// Specs are stored as JSON, which can only hold valid UTF-8, but file names may contain arbitrary
// bytes. Such bytes are written as printf escapes, which the shell on the worker expands.

// escapeInvalidUTF8 rewrites a command that contains invalid UTF-8 as an equivalent sh command line
// that is valid UTF-8. Other commands are left unchanged.
func escapeInvalidUTF8(spec *task.Spec) {
	argv := spec.Argv
	if spec.Shell != "" {
		argv = []string{cmp.Or(spec.Interpreter, "sh"), "-c", spec.Shell}
	}
	if utf8.ValidString(strings.Join(argv, " ")) {
		return
	}
	if spec.Interpreter == "" && shellsyntax.BashFeature(spec.Shell, shellsyntax.Host{}) != "" {
		argv[0] = "bash"
	}
	spec.Argv, spec.Interpreter, spec.Shell = nil, "", "exec"
	for _, word := range argv {
		spec.Shell += " " + shellQuote(word)
	}
}

var plainWord = lazyregexp.New(`^[\w./:=,@%+-]+$`)

// shellQuote quotes word for sh. Invalid UTF-8 bytes become octal printf escapes.
func shellQuote(word string) string {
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
	return strings.ReplaceAll(b.String(), `')"''"$(printf '`, "") // Merge adjacent printf calls.
}
