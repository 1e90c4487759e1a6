package shellsyntax

import (
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// Calls returns the words of each simple command in a line, without quotes, expansions, assignments and
// redirections. It returns nil if the line does not parse.
func Calls(line string) (calls [][]string) {
	if words, ok := plainCommand(line); ok {
		return [][]string{words}
	}
	file, err := parseAnyShell(line)
	if err != nil {
		return nil
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		call, ok := node.(*syntax.CallExpr)
		if ok && len(call.Args) > 0 {
			words := make([]string, len(call.Args))
			for i, w := range call.Args {
				words[i] = strings.ReplaceAll(text(w), expansion, "")
			}
			calls = append(calls, words)
		}
		return !ok
	})
	return calls
}

// SubstitutedCommands returns each command that bash runs as $(NAME), without arguments. It returns nil if the script
// does not parse.
func SubstitutedCommands(script string) (names []string) {
	file, err := parse(standIns.Replace(script), syntax.LangBash)
	if err != nil {
		return nil
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		if s, ok := node.(*syntax.CmdSubst); ok && len(s.Stmts) == 1 {
			if call, ok := s.Stmts[0].Cmd.(*syntax.CallExpr); ok && len(call.Args) == 1 {
				names = append(names, call.Args[0].Lit())
			}
		}
		return true
	})
	return names
}
