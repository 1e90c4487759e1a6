package condition

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/vm/runtime"
)

// A typedEvaluator computes a condition of version 2 from its variables. It never converts a value on its own.
type typedEvaluator map[string]any

// absent is the value of a path from the link at which ?. has found nothing.
type absent struct{}

func (e typedEvaluator) truth(node ast.Node) (bool, error) {
	value, err := e.value(node)
	isTrue, ok := value.(bool)
	if err == nil && !ok {
		err = fmt.Errorf("%.80s is %s, which is neither true nor false", node, describe(value))
	}
	return isTrue, err
}

func (e typedEvaluator) value(node ast.Node) (any, error) {
	value, err := e.lookUp(node)
	if f, isFloat := value.(float64); isFloat && (math.IsNaN(f) || math.IsInf(f, 0)) {
		return nil, fmt.Errorf("%.80s is not a finite number", node)
	}
	if _, isAbsent := value.(absent); isAbsent {
		return nil, err
	}
	return value, err
}

// lookUp is like value, but can return [absent].
func (e typedEvaluator) lookUp(node ast.Node) (any, error) {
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
	case *ast.IdentifierNode:
		return e[n.Value], nil
	case *ast.ChainNode:
		return e.lookUp(n.Node)
	case *ast.MemberNode:
		return e.member(n)
	case *ast.SliceNode:
		return e.slice(n)
	case *ast.ArrayNode:
		return e.values(n.Nodes...)
	case *ast.UnaryNode:
		return e.unary(n)
	case *ast.BinaryNode:
		return e.binary(n)
	case *ast.ConditionalNode:
		return e.choose(n)
	case *ast.BuiltinNode:
		arguments, err := e.values(n.Arguments...)
		if err != nil {
			return nil, err
		}
		return callTyped(n.Name, arguments)
	}
	return nil, fmt.Errorf("%.60s is not available in a condition", node)
}

func (e typedEvaluator) values(nodes ...ast.Node) (values []any, err error) {
	values = make([]any, len(nodes))
	for i, node := range nodes {
		if values[i], err = e.value(node); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func (e typedEvaluator) member(n *ast.MemberNode) (any, error) {
	from, err := e.lookUp(n.Node)
	if _, isAbsent := from.(absent); err != nil || isAbsent || from == nil && n.Optional {
		return absent{}, err
	}
	key, err := e.value(n.Property)
	if err != nil {
		return nil, err
	}
	fields, isObject := from.(map[string]any)
	list, isList := from.([]any)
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
	default:
		return nil, fmt.Errorf("%.80s is %s, which has no field or entry %s", n.Node, describe(from), describe(key))
	}
	if n.Optional {
		return absent{}, nil
	}
	return nil, fmt.Errorf("%.80s has no field or entry %s; if it is optional, write ?. before it", n.Node, describe(key))
}

// slice counts the characters of a string, not its bytes.
func (e typedEvaluator) slice(n *ast.SliceNode) (any, error) {
	from, err := e.lookUp(n.Node)
	if _, isAbsent := from.(absent); err != nil || isAbsent {
		return absent{}, err
	}
	bounds := [2]int{0, math.MaxInt32}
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
	switch v := from.(type) {
	case string:
		return string(runtime.Slice([]rune(v), bounds[0], bounds[1]).([]rune)), nil
	case []any:
		return runtime.Slice(v, bounds[0], bounds[1]), nil
	}
	return nil, fmt.Errorf("cannot slice %s", describe(from))
}

func (e typedEvaluator) choose(n *ast.ConditionalNode) (any, error) {
	switch isTrue, err := e.truth(n.Cond); {
	case err != nil:
		return nil, err
	case isTrue:
		return e.value(n.Exp1)
	}
	return e.value(n.Exp2)
}

func (e typedEvaluator) unary(n *ast.UnaryNode) (any, error) {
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

func (e typedEvaluator) binary(n *ast.BinaryNode) (any, error) {
	switch n.Operator {
	case "??":
		if value, err := e.value(n.Left); value != nil || err != nil {
			return value, err
		}
		return e.value(n.Right)
	case "&&", "and", "||", "or":
		decisive := n.Operator == "||" || n.Operator == "or"
		if isTrue, err := e.truth(n.Left); isTrue == decisive || err != nil {
			return isTrue, err
		}
		return e.truth(n.Right)
	}
	both, err := e.values(n.Left, n.Right)
	if err != nil {
		return nil, err
	}
	result, err := applyTyped(n.Operator, both[0], both[1])
	if err != nil {
		return nil, fmt.Errorf("%s %s %s: %w", describe(both[0]), n.Operator, describe(both[1]), err)
	}
	return result, nil
}

// applyTyped applies an operator that needs both operands.
func applyTyped(operator string, a, b any) (any, error) {
	if err := checkOperands(operator, kindOf(a), kindOf(b)); err != nil {
		return nil, err
	}
	switch operator {
	case "==", "!=":
		same, err := isSame(a, b)
		return same == (operator == "=="), err
	case "<", "<=", ">", ">=":
		return satisfies(operator, compareTyped(a, b)), nil
	case "in":
		return contains(b, a)
	case "contains", "startsWith", "endsWith", "matches":
		return matchText(operator, a, b)
	}
	return calculate(operator, a, b)
}

// isSame compares two values, and the values in them, which must have the same type unless one is nil.
func isSame(a, b any) (bool, error) {
	if err := checkOperands("==", kindOf(a), kindOf(b)); err != nil || a == nil || b == nil {
		return a == nil && b == nil, err
	}
	var failure error
	entriesEqual := func(x, y any) (same bool) {
		same, failure = isSame(x, y)
		return same
	}
	switch x := a.(type) {
	case string, bool:
		return a == b, nil
	case []any:
		same := slices.EqualFunc(x, b.([]any), entriesEqual)
		return same, failure
	case map[string]any: // The sorted names make the first error the same on every master.
		y, names := b.(map[string]any), slices.Sorted(maps.Keys(x))
		same := slices.Equal(names, slices.Sorted(maps.Keys(y))) &&
			!slices.ContainsFunc(names, func(name string) bool { return !entriesEqual(x[name], y[name]) })
		return same, failure
	}
	return compareTyped(a, b) == 0, nil
}

// contains searches a list's entries or an object's names.
func contains(collection, needle any) (bool, error) {
	if fields, isObject := collection.(map[string]any); isObject {
		name, isName := needle.(string)
		if !isName {
			return false, errors.New("the name of a field is a string")
		}
		_, found := fields[name]
		return found, nil
	}
	for _, entry := range collection.([]any) {
		if same, err := isSame(needle, entry); same || err != nil {
			return same, err
		}
	}
	return false, nil
}
