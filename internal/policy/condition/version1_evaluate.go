package condition

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/vm/runtime"
)

// An evaluator computes the value of a syntax tree. The library's own machine is not used, because it reads a
// missing field as nil, rounds large integers, and treats values of different types as unequal.
//
// A value is nil, a bool, a string, a number (*big.Int or float64), a []any or a map[string]any. The methods lookUp,
// member and builtin can also return a [stringByte].
type evaluator struct {
	variables map[string]any
	isStrict  bool   // a missing field, and the order of a numeric string and other text, are unknown
	warning   string // describes the first doubtful operation
}

func (e *evaluator) warn(format string, args ...any) {
	e.warning = cmp.Or(e.warning, "in its condition, "+fmt.Sprintf(format, args...))
}

func (e *evaluator) value(node ast.Node) (any, error) {
	switch n := node.(type) {
	case *ast.NilNode:
		return nil, nil
	case *ast.BoolNode:
		return n.Value, nil
	case *ast.StringNode:
		return n.Value, nil
	case *ast.IntegerNode:
		return integer(n.Value), nil
	case *ast.FloatNode:
		return n.Value, nil
	case *ast.IdentifierNode, *ast.MemberNode, *ast.SliceNode, *ast.ChainNode:
		return e.withoutByte(e.lookUp(n, false))
	case *ast.ArrayNode:
		return e.values(n.Nodes)
	case *ast.MapNode:
		return e.object(n)
	case *ast.UnaryNode:
		return e.unary(n)
	case *ast.BinaryNode:
		return e.binary(n)
	case *ast.ConditionalNode:
		return e.choose(n)
	case *ast.BuiltinNode:
		return e.withoutByte(e.builtin(n))
	case *ast.SequenceNode:
		all, err := e.values(n.Nodes)
		if err != nil {
			return nil, err
		}
		return all[len(all)-1], nil
	}
	return nil, fmt.Errorf("%.60s is not available in a condition", node)
}

func (e *evaluator) values(nodes []ast.Node) (values []any, err error) {
	values = make([]any, len(nodes))
	for i, node := range nodes {
		if values[i], err = e.value(node); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// builtin calls a function. The function int leaves a stringByte unchanged, because it does not parse the digit.
func (e *evaluator) builtin(n *ast.BuiltinNode) (any, error) {
	if n.Name == "int" && len(n.Arguments) == 1 {
		value, err := e.lookUp(n.Arguments[0], false)
		if _, isByte := value.(stringByte); isByte || err != nil {
			return value, err
		}
		return call(n.Name, []any{value})
	}
	arguments, err := e.values(n.Arguments)
	if err != nil {
		return nil, err
	}
	return call(n.Name, arguments)
}

func (e *evaluator) object(n *ast.MapNode) (any, error) {
	fields := make(map[string]any)
	for _, node := range n.Pairs {
		pair := node.(*ast.PairNode)
		both, err := e.values([]ast.Node{pair.Key, pair.Value})
		if err != nil {
			return nil, err
		}
		fields[fmt.Sprint(both[0])] = both[1]
	}
	return fields, nil
}

// lookUp is like value. If the node is a path that leads nowhere and mayBeMissing is true, it returns nil.
func (e *evaluator) lookUp(node ast.Node, mayBeMissing bool) (any, error) {
	switch n := node.(type) {
	case *ast.IdentifierNode:
		value, ok := e.variables[n.Value]
		if !ok && !mayBeMissing {
			return nil, errors.New("the run has no scheduled time, because no schedule has submitted it; test for this with scheduled != nil")
		}
		return value, nil
	case *ast.MemberNode:
		return e.member(n, mayBeMissing)
	case *ast.SliceNode:
		return e.slice(n, mayBeMissing)
	case *ast.ChainNode: // The path contains "?.".
		return e.lookUp(n.Node, true)
	case *ast.BuiltinNode:
		return e.builtin(n)
	case *ast.BinaryNode:
		if n.Operator == "??" {
			if value, err := e.lookUp(n.Left, true); value != nil || err != nil {
				return value, err
			}
			return e.lookUp(n.Right, mayBeMissing)
		}
	}
	return e.value(node)
}

func (e *evaluator) member(n *ast.MemberNode, mayBeMissing bool) (any, error) {
	from, err := e.lookUp(n.Node, mayBeMissing)
	if err != nil || from == nil && mayBeMissing {
		return nil, err
	}
	key, err := e.value(n.Property)
	if err != nil {
		return nil, err
	}
	fields, isObject := from.(map[string]any)
	list, isList := from.([]any)
	text, isText := from.(string)
	name, isName := key.(string)
	index, isIndex := asIndex(key)
	switch {
	case isObject && isName:
		if value, ok := fields[name]; ok {
			return value, nil
		}
	case isList && isIndex:
		if index < 0 {
			index += len(list)
		}
		if index >= 0 && index < len(list) {
			return list[index], nil
		}
	case isText && isIndex:
		if isEncodedList(text) {
			e.warn("%.80s is the string %s, not a list: decode it with fromJSON", n.Node, describe(text))
		}
		if index < 0 {
			index += len(text)
		}
		if index >= 0 && index < len(text) {
			return stringByte(text[index]), nil
		}
	default:
		return nil, fmt.Errorf("%.80s is %s, which has no field %s", n.Node, describe(from), describe(key))
	}
	if mayBeMissing {
		return nil, nil
	}
	err = fmt.Errorf("%.80s has no field %s; if it is optional, write ?. before it or give a default with ??", n.Node, describe(key))
	if isObject && !e.isStrict {
		e.warn("%v", err)
		return nil, nil
	}
	return nil, err
}

func (e *evaluator) slice(n *ast.SliceNode, mayBeMissing bool) (any, error) {
	from, err := e.lookUp(n.Node, mayBeMissing)
	if err != nil || from == nil && mayBeMissing {
		return nil, err
	}
	var bounds [2]int
	switch v := from.(type) {
	case string:
		bounds[1] = len(v)
	case []any:
		bounds[1] = len(v)
	default:
		return nil, fmt.Errorf("cannot slice %s", describe(from))
	}
	for i, node := range []ast.Node{n.From, n.To} {
		if node == nil {
			continue
		}
		value, err := e.value(node)
		if err != nil {
			return nil, err
		}
		var ok bool
		if bounds[i], ok = asIndex(value); !ok {
			return nil, fmt.Errorf("%s is not an index", describe(value))
		}
	}
	return runtime.Slice(from, bounds[0], bounds[1]), nil
}

func (e *evaluator) truth(node ast.Node) (bool, error) {
	value, err := e.value(node)
	isTrue, ok := value.(bool)
	if err == nil && !ok {
		err = fmt.Errorf("%.80s is %s, which is neither true nor false", node, describe(value))
	}
	return isTrue, err
}

func (e *evaluator) choose(n *ast.ConditionalNode) (any, error) {
	switch isTrue, err := e.truth(n.Cond); {
	case err != nil:
		return nil, err
	case isTrue:
		return e.value(n.Exp1)
	}
	return e.value(n.Exp2)
}

func (e *evaluator) unary(n *ast.UnaryNode) (any, error) {
	if n.Operator == "!" || n.Operator == "not" {
		isTrue, err := e.truth(n.Node)
		return !isTrue, err
	}
	value, err := e.value(n.Node)
	if err != nil {
		return nil, err
	}
	return calculate(n.Operator, integer(0), value)
}

// isEmptyString reports whether a node is the literal "".
func isEmptyString(n ast.Node) bool {
	literal, ok := n.(*ast.StringNode)
	return ok && literal.Value == ""
}

func (e *evaluator) binary(n *ast.BinaryNode) (any, error) {
	switch n.Operator {
	case "??":
		return e.withoutByte(e.lookUp(n, false))
	case "&&", "and", "||", "or":
		decisive := n.Operator == "||" || n.Operator == "or"
		isTrue, err := e.truth(n.Left)
		if err != nil && e.isStrict { // The right side can decide alone.
			if isTrue, err := e.truth(n.Right); isTrue == decisive && err == nil {
				return isTrue, nil
			}
		}
		if isTrue == decisive || err != nil {
			return isTrue, err
		}
		return e.truth(n.Right)
	}
	left, right, err := e.operands(n)
	if err != nil {
		return nil, err
	}
	switch n.Operator {
	case "==", "!=":
		return equal(left, right) == (n.Operator == "=="), nil
	case "<", "<=", ">", ">=":
		return e.isOrdered(n.Operator, left, right, isEmptyString(n.Left) || isEmptyString(n.Right))
	case "in":
		return isIn(left, right)
	case "contains", "startsWith", "endsWith", "matches":
		return matchText(n.Operator, left, right)
	}
	return calculate(n.Operator, left, right)
}

// operands returns the values on both sides of an operator.
func (e *evaluator) operands(n *ast.BinaryNode) (left, right any, _ error) {
	a, err := e.lookUp(n.Left, isNil(n.Right))
	if err != nil {
		return nil, nil, err
	}
	b, err := e.lookUp(n.Right, isNil(n.Left))
	if err != nil {
		return nil, nil, err
	}
	left, errLeft := e.resolveByte(n.Operator, a, b)
	right, errRight := e.resolveByte(n.Operator, b, a)
	return left, right, cmp.Or(errLeft, errRight)
}

// isNil reports whether an operand is the word nil, or a list with that word.
func isNil(node ast.Node) bool {
	if list, ok := node.(*ast.ArrayNode); ok {
		return slices.ContainsFunc(list.Nodes, isNil)
	}
	_, ok := node.(*ast.NilNode)
	return ok
}

func isIn(needle, collection any) (bool, error) {
	switch c := collection.(type) {
	case nil:
		return false, nil
	case []any:
		return slices.ContainsFunc(c, func(entry any) bool { return equal(needle, entry) }), nil
	case map[string]any:
		if name, isName := needle.(string); isName || needle == nil {
			_, ok := c[name]
			return ok, nil
		}
	}
	return false, fmt.Errorf("cannot search for %s in %s", describe(needle), describe(collection))
}
