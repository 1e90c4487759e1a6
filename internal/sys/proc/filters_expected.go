package proc

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// expectsFilters computes [FilterWait].Expected for one argument. Quoted text counts, because another shell may run it.
func expectsFilters(code string) bool {
	opensSubstitution := func(before rune) bool { return strings.Contains(code, string(before)+">(") }
	if !strings.ContainsFunc(" \t\n=", opensSubstitution) {
		return false
	}
	hasServer, waits := false, false
	if file, err := syntax.NewParser().Parse(strings.NewReader(code), ""); err == nil {
		syntax.Walk(file, func(node syntax.Node) bool {
			switch n := node.(type) {
			case *syntax.Stmt:
				hasServer = hasServer || n.Background && readsFixedText(n)
			case *syntax.CallExpr:
				waits = waits || len(n.Args) > 0 && n.Args[0].Lit() == "wait"
			}
			return true
		})
	}
	return !hasServer || waits
}

// readsFixedText reports whether a statement gets input that ends immediately, as in "echo password | server".
func readsFixedText(s *syntax.Stmt) bool {
	if pipe, ok := s.Cmd.(*syntax.BinaryCmd); ok {
		call, ok := pipe.X.Cmd.(*syntax.CallExpr)
		printsText := ok && len(call.Args) > 0 && slices.Contains([]string{"echo", "printf"}, call.Args[0].Lit())
		return pipe.Op == syntax.Pipe && printsText || readsFixedText(pipe.X) || readsFixedText(pipe.Y)
	}
	return slices.ContainsFunc(s.Redirs, func(r *syntax.Redirect) bool { return r.Hdoc != nil || r.Op == syntax.WordHdoc })
}

// mayStartJob reports whether shell code has an ampersand that is not part of a longer operator.
func mayStartJob(code string) bool {
	return strings.Contains(strings.NewReplacer("&&", "", ">&", "", "<&", "", "&>", "", "|&", "").Replace(code), "&")
}
