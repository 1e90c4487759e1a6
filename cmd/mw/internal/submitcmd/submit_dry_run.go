package submitcmd

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// printCommands prints the shell command line of each chosen array element.
func printCommands(to io.Writer, spec task.Spec, e submit.Elements) error {
	out := bufio.NewWriter(to)
	err := forEachElement(*spec.Array, e, func(position int, value json.RawMessage) error {
		one, err := array.Fill(spec, position, value)
		if err == nil {
			_, err = fmt.Fprintln(out, shellLine(one))
		}
		return err
	})
	return cmp.Or(err, out.Flush())
}

// shellLine formats an element's command as a user would type it. Values are inlined in place of
// the variables that [array.Fill] inserts. Where that could change the meaning, as in a here-document,
// the line starts by assigning the variables instead.
func shellLine(one task.Spec) string {
	switch {
	case one.Handler != "":
		return fmt.Sprintf("(handler %s) %s", one.Handler, one.Payload)
	case len(one.Argv) > 0:
		words, ok := jobscript.Command(one.Argv)
		if !ok {
			words = one.Argv
		}
		words = slices.Clone(words)
		for i, word := range words {
			words[i] = shellQuote(word)
		}
		return strings.Join(words, " ")
	}
	if shellsyntax.IsIntricate(valueVariable().Split(one.Shell, -1)) {
		var assignments []string
		for _, found := range valueVariable().FindAllStringSubmatch(one.Shell, -1) {
			assignments = append(assignments, found[1]+"="+shellQuote(one.Env[found[1]]))
		}
		return strings.Join(assignments, " ") + "; " + one.Shell
	}
	return quotedVariable().ReplaceAllStringFunc(one.Shell, func(found string) string {
		if found[0] == '\\' {
			return found
		}
		value := one.Env[strings.Trim(found, `"${}`)]
		if strings.HasPrefix(found, `"`) {
			return shellQuote(value)
		}
		return strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(value)
	})
}

var (
	valueVariable = lazyregexp.New(`\$\{(MW_ARG_\d+)\}`)

	// quotedVariable matches a value's variable with its own quotes, if any, or an escaped character.
	quotedVariable = lazyregexp.New(`\\.|"\$\{MW_ARG_\d+\}"|\$\{MW_ARG_\d+\}`)
)
