package servercmd

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/pattern"
	"mvdan.cc/sh/v3/syntax"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A verdict is the result of a shell condition. The order of the values makes min a logical "and",
// max a logical "or", and negation a logical "not".
type verdict int

const (
	fails verdict = iota - 1
	undecided
	holds
)

func verdictOf(b bool) verdict {
	if b {
		return holds
	}
	return fails
}

// certainIf returns holds if b is true, and undecided otherwise.
func certainIf(b bool) verdict {
	return max(verdictOf(b), undecided)
}

// agree returns the result of a condition if it is the same for all possible values of the
// variables in a node.
func (in *scriptInterpreter) agree(node syntax.Node, condition func(binding) verdict) verdict {
	if in.lost {
		return undecided
	}
	var names []string
	if _, assigned := in.values["IFS"]; assigned {
		names = append(names, "IFS")
	}
	bindings, exact := in.bindings(node, names...)
	if !exact {
		return undecided
	}
	result := undecided
	for i, b := range bindings {
		if in.filesChanged {
			b[filesChangedKey] = ""
		}
		next := condition(b)
		if next == undecided || i > 0 && next != result {
			return undecided
		}
		result = next
	}
	return result
}

// filesChangedKey is in a binding if tests for files are undecided. It is not a valid variable name.
const filesChangedKey = "files changed"

// decideCommand evaluates the commands true, false, test and [.
func (b binding) decideCommand(words []*syntax.Word) verdict {
	args, err := expandWith(b, func(cfg *expand.Config) ([]string, error) { return expand.Fields(cfg, words...) })
	if err != nil || len(args) == 0 || strings.Contains(strings.Join(args, " "), unevaluated) {
		return undecided
	}
	switch {
	case args[0] == "true", args[0] == "false":
		return verdictOf(args[0] == "true")
	case args[0] == "test":
		args = args[1:]
	case args[0] == "[" && args[len(args)-1] == "]":
		args = args[1 : len(args)-1]
	default:
		return undecided
	}
	if strings.ContainsAny(strings.Join(args, " "), "*?[(") { // a glob or a group
		return undecided
	}
	if missingOperand().MatchString(strings.Join(args, "\n")) {
		return fails
	}
	return b.decideOperands(args)
}

// missingOperand matches the operands, one per line, of a comparison that starts with an empty,
// unquoted variable. That is a syntax error.
var missingOperand = lazyregexp.New(`^(=|==|!=)\n\w+($|\n-[ao]\n)`)

// decideOperands evaluates the operands of the test command.
func (b binding) decideOperands(args []string) verdict {
	or, and := slices.Index(args, "-o"), slices.Index(args, "-a")
	switch {
	case or >= 0 || and >= 0:
		at := or
		if or < 0 {
			at = and
		}
		if at < 2 || at > len(args)-3 { // the operator may be an operand
			return undecided
		}
		x, y := b.decideOperands(args[:at]), b.decideOperands(args[at+1:])
		if or < 0 {
			return min(x, y)
		}
		if x == undecided || y == undecided { // either side may be a syntax error
			return undecided
		}
		return max(x, y)
	case len(args) < 2:
		return verdictOf(len(args) == 1 && args[0] != "")
	case len(args) == 3 && slices.Contains([]string{"=", "==", "!="}, args[1]):
		return verdictOf((args[0] == args[2]) == (args[1] != "!="))
	case len(args) == 3 && args[1] == "-eq":
		x, errX := strconv.Atoi(args[0])
		y, errY := strconv.Atoi(args[2])
		if errX != nil || errY != nil {
			return undecided
		}
		return verdictOf(x == y)
	case args[0] == "!":
		return -b.decideOperands(args[1:])
	case len(args) > 2:
		return undecided
	}
	switch args[0] {
	case "-n", "-z":
		return verdictOf((args[1] == "") == (args[0] == "-z"))
	case "-e", "-f", "-d", "-r", "-s":
		if _, changed := b[filesChangedKey]; changed {
			return undecided
		}
		info, err := os.Stat(args[1])
		if errors.Is(err, fs.ErrNotExist) {
			return fails
		}
		if err == nil && (args[0] == "-e" || args[0] == "-f" && info.Mode().IsRegular()) {
			return holds
		}
	}
	return undecided
}

// decideTest evaluates an expression between [[ and ]].
func (b binding) decideTest(expr syntax.TestExpr) verdict {
	switch e := expr.(type) {
	case *syntax.ParenTest:
		return b.decideTest(e.X)
	case *syntax.Word:
		return b.decideTest(&syntax.UnaryTest{Op: syntax.TsNempStr, X: e})
	case *syntax.UnaryTest:
		if e.Op == syntax.TsNot {
			return -b.decideTest(e.X)
		}
		if operand, ok := b.operand(e.X); ok {
			return b.decideOperands([]string{e.Op.String(), operand})
		}
	case *syntax.BinaryTest:
		right, _ := e.Y.(*syntax.Word)
		switch e.Op {
		case syntax.AndTest:
			return min(b.decideTest(e.X), b.decideTest(e.Y))
		case syntax.OrTest:
			return max(b.decideTest(e.X), b.decideTest(e.Y))
		case syntax.TsMatch, syntax.TsMatchShort:
			return b.matches(e.X, right)
		case syntax.TsNoMatch:
			return -b.matches(e.X, right)
		}
	}
	return undecided
}

// operand returns the value of a word, or false if the value is unknown.
func (b binding) operand(expr syntax.TestExpr) (string, bool) {
	word, ok := expr.(*syntax.Word)
	if !ok {
		return "", false
	}
	value, err := b.expand(word)
	return value, err == nil && !strings.Contains(value, unevaluated)
}

// matches evaluates whether a word matches any of the shell patterns.
func (b binding) matches(expr syntax.TestExpr, patterns ...*syntax.Word) verdict {
	value, ok := b.operand(expr)
	if !ok {
		return undecided
	}
	result := fails
	for _, word := range patterns {
		glob, err := expandWith(b, func(cfg *expand.Config) (string, error) { return expand.Pattern(cfg, word) })
		if err != nil || strings.Contains(glob, "(") { // an extended pattern, or a command's output
			return undecided
		}
		source, err := pattern.Regexp(glob, pattern.EntireString)
		if err != nil {
			return undecided
		}
		matched, err := regexp.MatchString(source, value)
		if err != nil {
			return undecided
		}
		result = max(result, verdictOf(matched))
	}
	return result
}
