package shellsyntax

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// A nodePath lists a node's ancestors, outermost first, and then the node.
type nodePath []syntax.Node

// up returns the n-th ancestor of the path's node, or nil.
func (p nodePath) up(n int) syntax.Node {
	if n >= len(p) {
		return nil
	}
	return p[len(p)-1-n]
}

// inCommand returns the part of the path from the innermost statement on. Quotes outside of a command
// substitution have no effect inside it.
func (p nodePath) inCommand() nodePath {
	for i, node := range slices.Backward(p) {
		if _, ok := node.(*syntax.Stmt); ok {
			return p[i:]
		}
	}
	return p
}

func isBackquoted(node syntax.Node) bool {
	c, ok := node.(*syntax.CmdSubst)
	return ok && c.Backquotes
}

// locate parses code, which is the template's line or a part of it, and describes the places of its markers.
func (t *Template) locate(code string) error {
	file, err := parseAnyShell(code)
	if err != nil {
		t.Unparsed = code == t.line
		return fmt.Errorf("cannot insert values into a command line that does not parse (%w): "+
			"correct it, or move it into a script that takes {} as an argument", err)
	}
	var path nodePath
	syntax.Walk(file, func(node syntax.Node) bool {
		if node == nil {
			path = path[:len(path)-1]
			return true
		}
		path = append(path, node)
		t.intricate = t.intricate || unbalancesQuotes(path)
		if err == nil {
			err = t.visit(path)
		}
		return true
	})
	return err
}

// unbalancesQuotes reports whether a node may contain quotes or parentheses that do not come in pairs.
func unbalancesQuotes(path nodePath) bool {
	switch n := path.up(0).(type) {
	case *syntax.Comment:
		return strings.ContainsAny(n.Text, `'"()`)
	case *syntax.Redirect:
		return n.Hdoc != nil
	case *syntax.SglQuoted:
		return n.Dollar && strings.Contains(n.Value, "'")
	case *syntax.CaseClause:
		return slices.ContainsFunc(path, func(n syntax.Node) bool { _, ok := n.(*syntax.DblQuoted); return ok })
	}
	return false
}

// visit describes the places of the markers that the path's node contains directly.
func (t *Template) visit(path nodePath) error {
	var content string
	switch n := path.up(0).(type) {
	case *syntax.Lit:
		content = n.Value
	case *syntax.SglQuoted:
		content = n.Value
	}
	places := t.placesIn(content)
	if len(places) == 0 {
		return nil
	}
	if slices.ContainsFunc(path, t.isMarkedDelimiter) || slices.ContainsFunc(path, isMisparsed) {
		return errDelimiter
	}
	_, isQuoted := path.up(0).(*syntax.SglQuoted)
	_, isExpansion := path.up(1).(*syntax.ParamExp)
	_, isPattern := path.up(1).(*syntax.ExtGlob)
	redirect, _ := path.up(2).(*syntax.Redirect)
	switch {
	case isQuoted:
	case isExpansion:
		path = path[:len(path)-1]
	case isPattern && strings.Contains(content, "<<"):
		return errors.New("a placeholder cannot be in !(…) together with <<: write ! (…) with a space")
	case isPattern:
		// The parser does not look inside @(a|b) or !(command). Both have the quoting rules of a pipeline.
		return t.locate(": " + content)
	case redirect != nil && path.up(1) == redirect.Hdoc && isQuotedWord(redirect.Word):
		if err := t.unquoteDocument(redirect, places, slices.ContainsFunc(path, isBackquoted)); err != nil {
			return err
		}
	default:
		return errors.New(`a placeholder is where the shell expands no variable, as after \ or $: check the line's quotes`)
	}
	for _, p := range places {
		t.describe(p, path)
	}
	return nil
}

// placesIn returns the places whose markers are in text.
func (t *Template) placesIn(text string) (places []*Place) {
	for _, rest := range strings.Split(text, t.prefix)[1:] {
		number, _, _ := strings.Cut(rest, "}")
		if i, err := strconv.ParseUint(number, 10, 31); err == nil && int(i) < len(t.Places) {
			places = append(places, &t.Places[i])
		}
	}
	return places
}

// isMarkedDelimiter reports whether the node is a here-document whose delimiter has a placeholder.
func (t *Template) isMarkedDelimiter(node syntax.Node) bool {
	r, ok := node.(*syntax.Redirect)
	return ok && (r.Op == syntax.Hdoc || r.Op == syntax.DashHdoc) && strings.Contains(text(r.Word), t.prefix)
}

// describe completes a place. The path leads to the part of a word that has the place's marker.
func (t *Template) describe(p *Place, path nodePath) {
	for _, node := range path[:len(path)-1] {
		_, isExpansion := node.(*syntax.ParamExp)
		t.intricate = t.intricate || isExpansion || isBackquoted(node)
	}
	path = path.inCommand()
	p.InComment, p.Arithmetic, p.reexpanded = false, arithmeticConstruct(path), reexpandingConstruct(path)
	p.isGlob = isDocumentPattern(path)
	single, _ := path.up(0).(*syntax.SglQuoted)
	switch {
	case isProtected(path):
	case single != nil && single.Dollar:
		p.before, p.after, t.intricate = `'"`, `"$'`, true
	case single != nil:
		p.before, p.after = `'"`, `"'`
	case p.Arithmetic != "": // Dash allows no quotes here, and an integer needs none.
		t.intricate = true
	default:
		p.before, p.after, p.isList = `"`, `"`, takesWords(path.up(2))
	}
}

// isProtected reports whether the shell neither splits a variable at the path nor uses it as a pattern.
// Single quotes are ordinary characters in such a place.
func isProtected(path nodePath) bool {
	for i := 1; i < len(path); i++ {
		switch n := path.up(i).(type) {
		case *syntax.DblQuoted:
			return true
		case *syntax.Redirect:
			return path.up(i-1) == n.Hdoc
		case *syntax.ParamExp: // Outer quotes apply to the word in "${a:-word}", but not in "${a#word}".
			if n.Exp == nil || !strings.ContainsAny(n.Exp.Op.String(), "-=+") {
				return false
			}
		}
	}
	return false
}

// isDocumentPattern reports whether the path leads to the pattern of ${a#…} or ${a%…} in a here-document.
func isDocumentPattern(path nodePath) bool {
	r, ok := path[1].(*syntax.Redirect)
	return ok && path[2] == r.Hdoc && slices.ContainsFunc(path, func(node syntax.Node) bool {
		n, ok := node.(*syntax.ParamExp)
		return ok && n.Exp != nil && strings.ContainsAny(n.Exp.Op.String(), "#%")
	})
}

// takesWords reports whether the node accepts several words in place of one. After an assignment, for
// example, a second word would run as a command.
func takesWords(node syntax.Node) bool {
	switch n := node.(type) {
	case *syntax.CallExpr, *syntax.WordIter:
		return true
	case *syntax.ArrayElem:
		return n.Index == nil
	case *syntax.Assign:
		return n.Naked
	}
	return false
}

// arithmeticConstruct implements [Place].Arithmetic.
func arithmeticConstruct(path nodePath) string {
	for i, node := range path[:len(path)-1] {
		var construct string
		switch child := path[i+1]; n := node.(type) {
		case *syntax.ArithmCmd, *syntax.CStyleLoop:
			construct = "(( … ))"
		case *syntax.ArithmExp:
			construct = "$(( … ))"
		case *syntax.LetClause:
			construct = "let"
		case *syntax.BinaryTest:
			op := n.Op.String()
			construct = when(slices.Contains([]string{"-eq", "-ne", "-lt", "-le", "-gt", "-ge"}, op), "[[ … "+op+" … ]]")
		case *syntax.UnaryTest:
			construct = when(n.Op == syntax.TsVarSet, "[[ -v … ]]")
		case *syntax.Assign:
			construct = when(child == n.Index, "an array index")
		case *syntax.ArrayElem:
			construct = when(child == n.Index, "an array index")
		case *syntax.DeclClause:
			construct = when(hasOption(n, "in"), n.Variant.Value+" -i or -n")
		case *syntax.ParamExp:
			construct = when(child == n.Index, "an array index")
			if n.Slice != nil && child != n.Index {
				construct = "${name:offset:length}"
			}
		}
		if construct != "" {
			return construct
		}
	}
	return ""
}

// hasOption reports whether a declaration has an option with one of the letters.
func hasOption(d *syntax.DeclClause, letters string) bool {
	return slices.ContainsFunc(d.Args, func(a *syntax.Assign) bool {
		return a.Naked && strings.HasPrefix(text(a.Value), "-") && strings.ContainsAny(text(a.Value), letters)
	})
}

// reexpandingConstruct implements [Place].reexpanded.
func reexpandingConstruct(path nodePath) string {
	for i, node := range path[:len(path)-1] {
		switch n := node.(type) {
		case *syntax.Redirect:
			return when(n.Op == syntax.DplOut, "after >&: write > {} 2>&1")
		case *syntax.CallExpr:
			word, _ := path[i+1].(*syntax.Word)
			return when(isVariableName(n, slices.Index(n.Args, word)), "in the name of a variable")
		case *syntax.DeclClause:
			a, _ := path[i+1].(*syntax.Assign)
			isParsed := a != nil && a.Array == nil && (hasOption(n, "aA") || a.Naked && n.Variant.Value != "export")
			return when(isParsed, "after "+n.Variant.Value+": write name={} or name=({})")
		}
	}
	return ""
}

// isVariableName reports whether argument i of a builtin names a variable. Such a name may have an index.
func isVariableName(call *syntax.CallExpr, i int) bool {
	if i < 1 {
		return false
	}
	switch previous := call.Args[i-1].Lit(); call.Args[0].Lit() {
	case "unset":
		return true
	case "read":
		return previous == "-r" || !strings.HasPrefix(previous, "-")
	case "printf", "test", "[":
		return previous == "-v" && i == 2
	}
	return false
}
