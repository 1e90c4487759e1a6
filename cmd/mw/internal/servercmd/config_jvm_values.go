package servercmd

import (
	"maps"
	"os"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// This file has the variables and the words of a [scriptInterpreter]. A set of possible values is a
// sorted slice that is never modified. Within a value, [unevaluated] stands for unknown text.

const (
	unsetValue = "\x00" // the value of a variable that is not set
	maxValues  = 16     // a larger set of values is widened
	maxLength  = 16384  // a set with a longer value is widened
)

// anyValue is the set of values of a variable about which nothing is known.
var anyValue = []string{"", unsetValue, unevaluated}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// concatenate returns each value of a followed by each value of b.
func concatenate(a, b []string) (values []string) {
	for _, x := range a {
		for _, y := range b {
			values = append(values, strings.ReplaceAll(x+y, unsetValue, ""))
		}
	}
	return bounded(union(values, nil))
}

func bounded(values []string) []string {
	if len(values) > maxValues || slices.ContainsFunc(values, func(v string) bool { return len(v) > maxLength }) {
		return widen(values)
	}
	return values
}

// widen returns a set that allows any value, and keeps only the ZooKeeper flags of the given values.
// A flag with too many values gets an unknown value, so that the set cannot grow exponentially.
func widen(values []string) []string {
	properties := map[string][]string{}
	for _, value := range values {
		if !strings.Contains(value, "-Dzookeeper.") {
			continue
		}
		for name, value := range maps.Collect(systemProperties(separateFlags(value))) {
			if strings.HasPrefix(name, "zookeeper.") {
				properties[name] = append(properties[name], value)
			}
		}
	}
	var flags []string
	for name, values := range properties {
		values = union(values, nil)
		if len(values) > maxValues || strings.Contains(strings.Join(values, " "), unevaluated) {
			values = []string{unevaluated}
		}
		for _, value := range values {
			flags = append(flags, unevaluated+" -D"+name+"="+value)
		}
	}
	return union(flags, anyValue)
}

// separateFlags inserts a space before each ZooKeeper flag, because unknown text may end with a space.
func separateFlags(value string) string {
	return strings.ReplaceAll(value, "-Dzookeeper.", " -Dzookeeper.")
}

// These patterns match the variables that ZooKeeper's start scripts or the shell define if the
// environment does not, and the variables that the shell maintains itself.
var (
	startScriptVariable = lazyregexp.New(`^(ZOO(BIN|BINDIR|CFG|MAIN|_LOG_DIR|KEEPER_PREFIX)|HOSTNAME|` +
		`(OS|HOST|MACH)TYPE|PATH|SHELL|TERM|PS4)$`)
	shellVariable = lazyregexp.New(`^(BASH.*|E?UID|PPID|GROUPS|S?RANDOM|SECONDS|EPOCH.*|LINENO|HISTCMD|FUNCNAME|` +
		`PIPESTATUS|DIRSTACK|PWD|SHLVL|SHELLOPTS|OPTIND|OPTERR|COMP_WORDBREAKS|_|\W|\d+)$`)
)

// get returns the possible values of a variable.
func (in *scriptInterpreter) get(name string) []string {
	values, assigned := in.values[name]
	known := !in.lost && !shellVariable().MatchString(name)
	if !assigned {
		value, ok := os.LookupEnv(name)
		known = known && !in.forgotten && (value != "" || !startScriptVariable().MatchString(name))
		values = []string{value}
		if !ok {
			values = []string{unsetValue}
		}
	}
	if !known {
		return union(values, anyValue)
	}
	return values
}

// set assigns one of several values to a variable.
func (in *scriptInterpreter) set(name string, values []string) {
	if in.readonly[name] {
		in.loseTrack() // the error aborts a part of the script
	}
	if !in.isCertain() {
		values = union(values, in.get(name))
	}
	in.values[name] = bounded(values)
	in.history[name] = bounded(union(in.history[name], values))
}

// assignedValues returns the values that an assignment may give to its variable.
func (in *scriptInterpreter) assignedValues(a *syntax.Assign) []string {
	in.scan(a)
	values := in.expand(a.Value)
	if a.Array != nil {
		for _, element := range a.Array.Elems {
			values = concatenate(concatenate(values, []string{" "}), in.expand(element.Value))
		}
	}
	if a.Append || a.Index != nil {
		values = concatenate(in.get(a.Name.Value), values)
	}
	if a.Array != nil || a.Index != nil {
		return union(values, anyValue) // elements are not tracked
	}
	return values
}

// scan records the side effects of expanding the words in a node.
func (in *scriptInterpreter) scan(root syntax.Node) {
	syntax.Walk(root, func(node syntax.Node) bool {
		switch n := node.(type) {
		case nil, *syntax.Word, *syntax.Lit, *syntax.SglQuoted, *syntax.DblQuoted, *syntax.ExtGlob,
			*syntax.Redirect, *syntax.ArrayExpr, *syntax.ParenTest, *syntax.UnaryTest,
			*syntax.BinaryArithm, *syntax.UnaryArithm, *syntax.ParenArithm:
		case *syntax.Assign:
			in.arithmetic(root, n.Index)
		case *syntax.ArrayElem:
			in.arithmetic(root, n.Index)
		case *syntax.ArithmExp:
			in.arithmetic(root, n.X)
		case *syntax.BinaryTest:
			if slices.Contains([]string{"-eq", "-ne", "-lt", "-le", "-gt", "-ge"}, n.Op.String()) {
				x, _ := n.X.(syntax.ArithmExpr)
				y, _ := n.Y.(syntax.ArithmExpr)
				in.arithmetic(root, x, y)
			}
		case *syntax.ParamExp:
			in.scanParameter(n)
		case *syntax.CmdSubst:
			if n.TempFile || n.ReplyVar { // these forms run in the current shell
				in.unknown(n)
			}
			in.subshell(n)
			return false
		case *syntax.ProcSubst:
			in.subshell(n)
			return false
		default:
			in.loseTrack()
		}
		return true
	})
}

func (in *scriptInterpreter) scanParameter(p *syntax.ParamExp) {
	if p.Param == nil || p.Excl || p.Exp != nil && p.Exp.Op == syntax.OtherParamOps {
		in.forget(p)
		return
	}
	if index, ok := p.Index.(*syntax.Word); !ok || index.Lit() != "@" && index.Lit() != "*" {
		in.arithmetic(p, p.Index)
	}
	if p.Slice != nil {
		in.arithmetic(p, p.Slice.Offset, p.Slice.Length)
	}
	if p.Exp != nil && (p.Exp.Op == syntax.AssignUnset || p.Exp.Op == syntax.AssignUnsetOrNull) {
		in.when(undecided, func() { in.set(p.Param.Value, in.expandPart(p, true)) })
	}
}

// arithmetic records the side effects of arithmetic expressions within a node.
func (in *scriptInterpreter) arithmetic(node syntax.Node, exprs ...syntax.ArithmExpr) {
	for _, expr := range exprs {
		if expr != nil && !in.onlyComputes(expr) {
			in.forget(node)
		}
	}
}

// onlyComputes reports whether an expression certainly assigns nothing. Its operands must be
// numbers, because the shell evaluates any other value as an expression.
func (in *scriptInterpreter) onlyComputes(expr syntax.ArithmExpr) bool {
	switch e := expr.(type) {
	case *syntax.ParenArithm:
		return in.onlyComputes(e.X)
	case *syntax.UnaryArithm:
		return (e.Op == syntax.Minus || e.Op == syntax.Plus || e.Op == syntax.Not) && in.onlyComputes(e.X)
	case *syntax.BinaryArithm:
		pure := slices.Contains(strings.Fields("+ - * / % < > <= >= == != && || << >> ? :"), e.Op.String())
		return pure && in.onlyComputes(e.X) && in.onlyComputes(e.Y)
	case *syntax.Word:
		values := in.expand(e)
		if syntax.ValidName(e.Lit()) {
			values = in.get(e.Lit())
		}
		return !slices.ContainsFunc(values, func(v string) bool { return v != unsetValue && !isNumber(v) })
	}
	return false
}

func isNumber(s string) bool {
	return strings.Trim(s, "0123456789") == ""
}

// subshell records the effects of a substitution. It cannot change a variable, but it may write
// files or print a flag.
func (in *scriptInterpreter) subshell(substitution syntax.Node) {
	in.mention(substitution)
	for node := range syntax.Preorder(substitution) {
		switch n := node.(type) {
		case *syntax.CallExpr:
			if len(n.Args) > 0 {
				name := n.Args[0].Lit()
				reads := slices.Contains(readingCommands, name) || slices.Contains(assigningBuiltins, name)
				in.filesChanged = in.filesChanged || !reads || in.functions[name] != nil
			}
		case *syntax.Redirect:
			in.filesChanged = in.filesChanged || !isHarmlessRedirect(n) && !isInputRedirect(n)
		}
	}
}

// expand returns the possible values of a word, without splitting or globbing.
func (in *scriptInterpreter) expand(word *syntax.Word) []string {
	values := []string{""}
	if word != nil {
		for _, part := range word.Parts {
			values = concatenate(values, in.expandPart(part, false))
		}
	}
	return values
}

func (in *scriptInterpreter) expandPart(part syntax.WordPart, quoted bool) []string {
	switch p := part.(type) {
	case *syntax.DblQuoted:
		values := []string{""}
		for _, part := range p.Parts {
			values = concatenate(values, in.expandPart(part, true))
		}
		return values
	case *syntax.Lit, *syntax.SglQuoted:
	case *syntax.ParamExp:
		if p.Param == nil || p.Excl {
			return anyValue
		}
	default:
		return anyValue
	}
	word := &syntax.Word{Parts: []syntax.WordPart{part}}
	bindings, exact := in.bindings(word)
	if quoted {
		_, isLiteral := part.(*syntax.Lit)
		exact = exact || isLiteral
		word.Parts = []syntax.WordPart{&syntax.DblQuoted{Parts: word.Parts}}
	}
	var values []string
	for _, b := range bindings {
		value, err := b.expand(word)
		values, exact = append(values, value), exact && err == nil
	}
	if p, ok := part.(*syntax.ParamExp); ok && !exact {
		values = append(values, in.get(p.Param.Value)...)
		if p.Exp != nil {
			values = append(values, in.expand(p.Exp.Word)...)
		}
	}
	if !exact {
		return union(values, anyValue)
	}
	return union(values, nil)
}

// bindings returns every combination of the possible values of the variables in a node. The result
// is exact if expanding the node with these bindings yields all of its values.
func (in *scriptInterpreter) bindings(root syntax.Node, names ...string) (list []binding, exact bool) {
	exact = true
	transforms, hasUnknownText := false, false // a transformation may remove the mark of unknown text
	syntax.Walk(root, func(node syntax.Node) bool {
		switch n := node.(type) {
		case *syntax.CmdSubst, *syntax.ProcSubst:
			hasUnknownText = true
			return false
		case *syntax.ArithmExp, *syntax.ExtGlob:
			exact = false
		case *syntax.Lit:
			exact = exact && !strings.ContainsAny(n.Value, `~\`)
		case *syntax.ParamExp:
			if n.Param == nil || n.Excl || n.Index != nil || n.Slice != nil {
				exact = false
				return false
			}
			names = append(names, n.Param.Value)
			selects := n.Exp == nil || slices.Contains(strings.Fields("- :- + :+ = := ? :?"), n.Exp.Op.String())
			transforms = transforms || n.Length || n.Repl != nil || !selects
		}
		return true
	})
	list = []binding{{}}
	for _, name := range union(names, nil) {
		values := in.get(name)
		if len(list) > 1 && len(list)*len(values) > maxValues*maxValues {
			return nil, false
		}
		var extended []binding
		for _, value := range values {
			hasUnknownText = hasUnknownText || strings.Contains(value, unevaluated)
			for _, b := range list {
				b = maps.Clone(b)
				b[name] = value
				extended = append(extended, b)
			}
		}
		list = extended
	}
	return list, exact && !(transforms && hasUnknownText)
}

// A binding gives one value to each of some variables. It implements [expand.WriteEnviron].
type binding map[string]string

func (b binding) Get(name string) expand.Variable {
	value, ok := b[name]
	if !ok || value == unsetValue {
		return expand.Variable{}
	}
	return expand.Variable{Set: true, Kind: expand.String, Str: value}
}

// Set does nothing, because [scriptInterpreter.scan] records the assignments within words.
func (b binding) Set(string, expand.Variable) error { return nil }

func (b binding) Each(func(string, expand.Variable) bool) {}

func (b binding) expand(word *syntax.Word) (string, error) {
	return expandWith(b, func(cfg *expand.Config) (string, error) { return expand.Literal(cfg, word) })
}
