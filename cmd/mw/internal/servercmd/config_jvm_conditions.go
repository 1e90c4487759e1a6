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

	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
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

// addBranches adds the parts of a conditional statement that a shell might run. It returns false for
// any other node.
func (j *jvmScripts) addBranches(node syntax.Node, add func(...*syntax.Stmt)) bool {
	switch n := node.(type) {
	case *syntax.IfClause:
		for clause := n; clause != nil; clause = clause.Else {
			add(clause.Cond...)
			result := undecided
			if len(clause.Cond) == 1 {
				result = j.decide(clause.Cond[0])
			}
			if result != fails {
				add(clause.Then...)
			}
			if result == holds {
				break
			}
		}
	case *syntax.BinaryCmd:
		add(n.X)
		result := j.decide(n.X)
		skipped := n.Op == syntax.AndStmt && result == fails || n.Op == syntax.OrStmt && result == holds
		if !skipped {
			add(n.Y)
		}
	case *syntax.CaseClause:
		if slices.ContainsFunc(n.Items, func(item *syntax.CaseItem) bool { return item.Op != syntax.Break }) {
			return false // a branch falls through
		}
		for _, item := range n.Items {
			result := j.agree(func(v shellVariables) verdict { return v.matches(n.Word, item.Patterns...) }, n.Word)
			if result != fails {
				add(item.Stmts...)
			}
			if result == holds {
				break
			}
		}
	default:
		return false
	}
	return true
}

// decide evaluates a condition that compares strings or tests for a file.
func (j *jvmScripts) decide(stmt *syntax.Stmt) verdict {
	result := undecided
	switch cmd := stmt.Cmd.(type) {
	case *syntax.BinaryCmd:
		switch cmd.Op {
		case syntax.AndStmt:
			result = min(j.decide(cmd.X), j.decide(cmd.Y))
		case syntax.OrStmt:
			result = max(j.decide(cmd.X), j.decide(cmd.Y))
		}
	case *syntax.CallExpr:
		result = j.agree(func(v shellVariables) verdict { return v.decideCommand(cmd.Args) }, cmd)
	case *syntax.TestClause:
		result = j.agree(func(v shellVariables) verdict { return v.decideTest(cmd.X) }, cmd)
	}
	if stmt.Negated {
		return -result
	}
	return result
}

// startScriptVariable matches the variables that only a shell or ZooKeeper's start scripts define.
var startScriptVariable = lazyregexp.New(`^(ZOO(BIN|BINDIR|CFG|MAIN|_LOG_DIR|KEEPER_PREFIX)|BASH.*|HOSTNAME|OSTYPE|E?UID|\W|\d+)$`)

// agree returns the result of a condition if it is the same with and without the uncertain
// assignments, and if the node uses only known variables.
func (j *jvmScripts) agree(condition func(shellVariables) verdict, node syntax.Node) verdict {
	vars := j.variables(0)
	known := !j.hiddenState
	syntax.Walk(node, func(node syntax.Node) bool {
		if p, ok := node.(*syntax.ParamExp); ok && p.Param != nil && vars.get(p.Param.Value) == "" {
			known = known && !startScriptVariable().MatchString(p.Param.Value)
		}
		return known
	})
	if !known {
		return undecided
	}
	result := condition(vars)
	for n := 1; n <= j.uncertain && result != undecided && !*vars.readHidden; n++ {
		vars = j.variables(n)
		if condition(vars) != result {
			return undecided
		}
	}
	if *vars.readHidden {
		return undecided
	}
	return result
}

// decideCommand evaluates the commands true, false, test and [.
func (v shellVariables) decideCommand(words []*syntax.Word) verdict {
	args, err := expandWith(v, func(cfg *expand.Config) ([]string, error) { return expand.Fields(cfg, words...) })
	if err != nil || len(args) == 0 || strings.Contains(strings.Join(args, " "), unevaluated) {
		return undecided
	}
	switch {
	case args[0] == "true", args[0] == "false":
		return verdictOf(args[0] == "true")
	case args[0] == "test":
		return decideOperands(args[1:])
	case args[0] == "[" && args[len(args)-1] == "]":
		return decideOperands(args[1 : len(args)-1])
	}
	return undecided
}

// decideOperands evaluates the operands of the test command.
func decideOperands(args []string) verdict {
	or, and := slices.Index(args, "-o"), slices.Index(args, "-a")
	switch {
	case slices.Contains(args, "("):
		return undecided
	case or > 0:
		return max(decideOperands(args[:or]), decideOperands(args[or+1:]))
	case and > 0:
		return min(decideOperands(args[:and]), decideOperands(args[and+1:]))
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
		return -decideOperands(args[1:])
	case len(args) > 2:
		return undecided
	}
	switch args[0] {
	case "-n", "-z":
		return verdictOf((args[1] == "") == (args[0] == "-z"))
	case "=", "==", "!=":
		return fails // an unquoted variable is empty, which is a syntax error
	case "-e", "-f", "-d", "-r", "-s":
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
func (v shellVariables) decideTest(expr syntax.TestExpr) verdict {
	switch e := expr.(type) {
	case *syntax.ParenTest:
		return v.decideTest(e.X)
	case *syntax.Word:
		return v.decideTest(&syntax.UnaryTest{Op: syntax.TsNempStr, X: e})
	case *syntax.UnaryTest:
		if e.Op == syntax.TsNot {
			return -v.decideTest(e.X)
		}
		if operand, ok := v.operand(e.X); ok {
			return decideOperands([]string{e.Op.String(), operand})
		}
	case *syntax.BinaryTest:
		right, _ := e.Y.(*syntax.Word)
		switch e.Op {
		case syntax.AndTest:
			return min(v.decideTest(e.X), v.decideTest(e.Y))
		case syntax.OrTest:
			return max(v.decideTest(e.X), v.decideTest(e.Y))
		case syntax.TsMatch, syntax.TsMatchShort:
			return v.matches(e.X, right)
		case syntax.TsNoMatch:
			return -v.matches(e.X, right)
		}
	}
	return undecided
}

// operand returns the value of a word, or false if the value is unknown.
func (v shellVariables) operand(expr syntax.TestExpr) (string, bool) {
	word, ok := expr.(*syntax.Word)
	if !ok {
		return "", false
	}
	value, err := v.expand(word)
	return value, err == nil && !strings.Contains(value, unevaluated)
}

// matches evaluates whether a word matches any of the shell patterns.
func (v shellVariables) matches(expr syntax.TestExpr, patterns ...*syntax.Word) verdict {
	value, ok := v.operand(expr)
	if !ok {
		return undecided
	}
	result := fails
	for _, word := range patterns {
		glob, err := expandWith(v, func(cfg *expand.Config) (string, error) { return expand.Pattern(cfg, word) })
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
