package shellsyntax

import (
	"slices"

	"mvdan.cc/sh/v3/syntax"
)

// An Outline lists the programs that a script runs and the files that its shell opens.
type Outline struct {
	Programs []string // the first word of each command, also in a substitution; "" if it is not plain text
	Files    []string // the word after each redirection from or to a file, as written

	// IsOneCommand is true if the script is a single simple command, on which options such as -e have no effect.
	IsOneCommand bool
}

// OutlineOf returns the outline of a script. It reports false if the script does not parse.
func OutlineOf(script string) (o Outline, ok bool) {
	file, err := parseAnyShell(script)
	if err != nil {
		return o, false
	}
	fileOperators := []syntax.RedirOperator{syntax.RdrIn, syntax.RdrOut, syntax.AppOut, syntax.RdrInOut, syntax.RdrClob, syntax.RdrAll, syntax.AppAll}
	statements := 0
	syntax.Walk(file, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.Stmt:
			statements++
		case *syntax.CallExpr:
			if len(n.Args) > 0 {
				o.Programs = append(o.Programs, n.Args[0].Lit())
			}
		case *syntax.Redirect:
			if slices.Contains(fileOperators, n.Op) {
				o.Files = append(o.Files, script[n.Word.Pos().Offset():n.Word.End().Offset()])
			}
		}
		return true
	})
	o.IsOneCommand = statements == 1 && len(o.Programs) == 1 && !slices.Contains([]string{"", ".", "source", "eval"}, o.Programs[0])
	return o, true
}
