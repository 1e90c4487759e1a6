package condition

import (
	"cmp"
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"
)

// maxPatternSize limits the instructions of all regular expressions in a condition.
const maxPatternSize = 300

// An inspector collects the names that an expression uses, and rejects unsupported syntax.
type inspector struct {
	functions   []string // the functions that the expression may call
	found       Condition
	unresolved  int // uses of "params" and "steps" that have no constant name
	patternSize int
	err         error
}

func inspect(root ast.Node, functions []string) (*Condition, error) {
	in := inspector{functions: functions}
	if ast.Walk(&root, &in); in.err == nil && in.unresolved > 0 {
		return nil, errors.New(usage)
	}
	return &in.found, in.err
}

// Visit implements [ast.Visitor].
func (in *inspector) Visit(node *ast.Node) { in.err = cmp.Or(in.err, in.check(*node)) }

func (in *inspector) check(node ast.Node) error {
	switch n := node.(type) {
	case *ast.IdentifierNode:
		if n.Value == "params" || n.Value == "steps" {
			in.unresolved++
		} else if n.Value != "states" && n.Value != "scheduled" {
			return fmt.Errorf("unknown name %.60s: put text in quotes, and %s", n.Value, usage)
		}
	case *ast.MemberNode:
		in.noteName(pathOf(n))
		if a, ok := accessOf(n); ok {
			in.found.accesses = append(in.found.accesses, a)
		}
	case *ast.BuiltinNode:
		if !slices.Contains(in.functions, n.Name) {
			return fmt.Errorf("the function %s is not available: use one of %s", n.Name, strings.Join(in.functions, ", "))
		}
	case *ast.BinaryNode:
		return in.checkOperator(n)
	case *ast.VariableDeclaratorNode, *ast.CallNode:
		return errors.New("a condition can neither declare variables nor call methods")
	}
	return nil
}

func (in *inspector) noteName(path []string) {
	switch {
	case len(path) == 2 && path[0] == "params":
		in.unresolved--
		in.found.Params = append(in.found.Params, path[1])
	case len(path) == 3 && path[0] == "steps":
		in.unresolved--
		in.found.Steps = append(in.found.Steps, path[1])
		if path[2] != "state" {
			in.found.Results = append(in.found.Results, path[1])
		}
	}
}

// pathOf returns the names in an expression such as a.b["c"], or nil for any other expression.
func pathOf(node ast.Node) []string {
	switch n := node.(type) {
	case *ast.IdentifierNode:
		return []string{n.Value}
	case *ast.ChainNode:
		return pathOf(n.Node)
	case *ast.MemberNode:
		name, isConstant := n.Property.(*ast.StringNode)
		if path := pathOf(n.Node); isConstant && path != nil {
			return append(path, name.Value)
		}
	}
	return nil
}

func (in *inspector) checkOperator(n *ast.BinaryNode) error {
	switch n.Operator {
	case "..":
		return errors.New("ranges are not available: compare with < and >")
	case "==", "!=", "in":
		return cmp.Or(checkWord(n.Left, n.Right), checkWord(n.Right, n.Left))
	case "matches":
		return in.checkPattern(n.Right)
	}
	return nil
}

var weekdays = []string{"Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"}

// checkWord rejects the comparison of a state or a weekday with any other word, which would skip a step silently.
func checkWord(variable, value ast.Node) (err error) {
	kind, words := "state", states
	switch path := pathOf(variable); {
	case len(path) == 3 && path[2] == "state", len(path) == 1 && path[0] == "states":
	case slices.Equal(path, []string{"scheduled", "weekday"}):
		kind, words = "weekday", weekdays
	default:
		return nil
	}
	switch v := value.(type) {
	case *ast.ArrayNode:
		for _, entry := range v.Nodes {
			err = cmp.Or(err, checkWord(variable, entry))
		}
	case *ast.StringNode:
		if !slices.Contains(words, v.Value) {
			err = fmt.Errorf("%.40q is not a %s: use one of %s", v.Value, kind, strings.Join(words, ", "))
		}
	}
	return err
}

func (in *inspector) checkPattern(node ast.Node) error {
	pattern, ok := node.(*ast.StringNode)
	if !ok {
		return errors.New("the pattern after matches must be a string in quotes")
	}
	parsed, err := syntax.Parse(pattern.Value, syntax.Perl)
	if err != nil {
		return err
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return err
	}
	if in.patternSize += len(program.Inst); in.patternSize > maxPatternSize {
		return errors.New("the regular expression is too large: match it in an earlier step")
	}
	return nil
}
