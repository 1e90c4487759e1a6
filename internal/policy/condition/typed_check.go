package condition

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/conf"
	"github.com/expr-lang/expr/parser"

	"github.com/mwqueue/mw/task"
)

// typedFunctions describes the functions of version 2.
var typedFunctions = map[string]struct {
	arguments [2]int // the least and the most
	result    kind
}{
	"int": {[2]int{1, 1}, numberKind}, "float": {[2]int{1, 1}, numberKind}, "abs": {[2]int{1, 1}, numberKind},
	"len": {[2]int{1, 1}, numberKind}, "lower": {[2]int{1, 1}, stringKind}, "upper": {[2]int{1, 1}, stringKind},
	"trim": {[2]int{1, 2}, stringKind}, "split": {[2]int{2, 3}, listKind}, "version": {[2]int{1, 1}, versionKind},
	"date": {[2]int{1, 1}, unknownKind}, "fromJSON": {[2]int{1, 1}, unknownKind},
}

// maxNodes limits the syntax tree of a condition. A teardown can test the state of every step of its workflow.
const maxNodes = 11 * task.MaxSteps

// compileTyped implements [CompileVersion] for version 2.
func compileTyped(text string) (*Condition, error) {
	tree, err := parser.ParseWithConfig(text, &conf.Config{MaxNodes: maxNodes})
	if err != nil {
		return nil, withoutExcerpt(err)
	}
	ast.Walk(&tree.Node, callRewriter{})
	c, err := inspect(tree.Node, slices.Sorted(maps.Keys(typedFunctions)))
	if err != nil {
		return nil, err
	}
	types := typeChecker{kinds: make(map[ast.Node]kind)}
	ast.Walk(&tree.Node, &types)
	c.root, c.isTyped = tree.Node, true
	return c, cmp.Or(types.err, types.wantBool(c.root))
}

// A callRewriter makes every call of a plain name a built-in function, because the parser does not know "version".
type callRewriter struct{}

// Visit implements [ast.Visitor].
func (callRewriter) Visit(node *ast.Node) {
	if call, ok := (*node).(*ast.CallNode); ok {
		if name, ok := call.Callee.(*ast.IdentifierNode); ok {
			*node = &ast.BuiltinNode{Name: name.Value, Arguments: call.Arguments}
		}
	}
}

// A typeChecker finds the errors that do not depend on the values of the variables. It visits children first.
type typeChecker struct {
	kinds map[ast.Node]kind
	err   error
}

// Visit implements [ast.Visitor].
func (c *typeChecker) Visit(node *ast.Node) {
	k, err := c.check(*node)
	c.kinds[*node], c.err = k, cmp.Or(c.err, err)
}

func (c *typeChecker) wantBool(node ast.Node) error {
	if k := c.kinds[node]; k != boolKind && k != unknownKind {
		return fmt.Errorf("%.80s is %s, which is neither true nor false; compare it with ==", node, k)
	}
	return nil
}

func (c *typeChecker) check(node ast.Node) (kind, error) {
	switch n := node.(type) {
	case *ast.NilNode:
		return nilKind, nil
	case *ast.BoolNode:
		return boolKind, nil
	case *ast.StringNode:
		return stringKind, nil
	case *ast.IntegerNode, *ast.FloatNode:
		return numberKind, nil
	case *ast.ArrayNode:
		return listKind, nil
	case *ast.ChainNode:
		return c.kinds[n.Node], nil
	case *ast.SliceNode:
		return c.kinds[n.Node], nil
	case *ast.IdentifierNode, *ast.MemberNode:
		return c.checkPath(node)
	case *ast.ConditionalNode:
		return unknownKind, c.wantBool(n.Cond)
	case *ast.UnaryNode:
		if n.Operator == "!" || n.Operator == "not" {
			return boolKind, c.wantBool(n.Node)
		}
		return numberKind, checkOperands("-", numberKind, c.kinds[n.Node])
	case *ast.BinaryNode:
		return c.checkBinary(n)
	case *ast.BuiltinNode:
		f := typedFunctions[n.Name]
		if len(n.Arguments) < f.arguments[0] || len(n.Arguments) > f.arguments[1] {
			return f.result, fmt.Errorf("%.80s has the wrong number of arguments", node)
		}
		return f.result, nil
	}
	return unknownKind, fmt.Errorf("%.60s is not available in a condition", node)
}

func (c *typeChecker) checkBinary(n *ast.BinaryNode) (kind, error) {
	left := c.kinds[n.Left]
	err := checkOperands(n.Operator, left, c.kinds[n.Right])
	if list, isList := n.Right.(*ast.ArrayNode); isList && n.Operator == "in" {
		for _, entry := range list.Nodes {
			err = cmp.Or(err, checkOperands("==", left, c.kinds[entry]))
		}
	}
	if err != nil {
		return unknownKind, fmt.Errorf("%.80s: %w", n, err)
	}
	switch n.Operator {
	case "??":
		return unknownKind, nil
	case "+":
		return cmp.Or(left, c.kinds[n.Right]), nil
	case "-", "*", "/", "%", "**", "^":
		return numberKind, nil
	}
	return boolKind, nil
}

// checkPath returns the kind of a variable or of one of its fields.
func (c *typeChecker) checkPath(node ast.Node) (kind, error) {
	if member, ok := node.(*ast.MemberNode); ok && c.kinds[member.Node] == stringKind {
		return unknownKind, fmt.Errorf("%.80s is a string, which has no fields or entries; decode it with fromJSON, or take a slice such as [0:1]", member.Node)
	}
	var fields map[string]any
	path := pathOf(node)
	switch {
	case slices.Equal(path, []string{"states"}):
		return listKind, nil
	case len(path) == 2 && path[0] == "params":
		return stringKind, nil
	case len(path) == 3 && path[0] == "steps":
		fields = Step{}.fields()
	case len(path) == 2 && path[0] == "scheduled":
		fields = new(Scheduled).fields()
	default:
		return unknownKind, nil
	}
	value, exists := fields[path[len(path)-1]]
	if !exists {
		return unknownKind, fmt.Errorf("%.80s does not exist: use one of %s", node, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
	}
	return kindOf(value), nil
}
