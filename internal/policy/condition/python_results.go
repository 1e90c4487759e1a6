package condition

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"
)

// taggedStart begins a result that the Python package has stored with its type, in the form
// {"$mwqueue":1,"value":…,"type":…}. The source of a fan-out stores a list of such items.
const taggedStart = `{"$mwqueue":`

// An access is a chain of fields that a condition reads from fromJSON(steps.NAME.result).
type access struct {
	step   string
	fields []string // "" stands for an index or a computed name
}

func accessOf(node ast.Node) (a access, ok bool) {
	switch n := node.(type) {
	case *ast.ChainNode:
		return accessOf(n.Node)
	case *ast.MemberNode:
		var field string
		if name, isConstant := n.Property.(*ast.StringNode); isConstant {
			field = name.Value
		}
		a, ok = accessOf(n.Node)
		a.fields = append(a.fields, field)
	case *ast.BuiltinNode:
		if n.Name != "fromJSON" || len(n.Arguments) != 1 {
			break
		}
		if path := pathOf(n.Arguments[0]); len(path) == 3 && path[0] == "steps" {
			return access{step: path[1]}, true
		}
	}
	return a, ok
}

// resultOf returns a step's result as the condition reads it, which is without Python's type tags.
// A condition that 1.6.0 has stored can select the tags' field "value" itself, and then gets the tags.
func (c *Condition) resultOf(step, result string) string {
	isList := strings.HasPrefix(result, "["+taggedStart)
	if !isList && !strings.HasPrefix(result, taggedStart) {
		return result
	}
	list := result
	if !isList {
		list = "[" + result + "]"
	}
	var items []struct{ Value json.RawMessage }
	if json.Unmarshal([]byte(list), &items) != nil {
		return result
	}
	var chains [][]string // relative to an item
	for _, a := range c.accesses {
		if a.step == step && isList {
			chains = append(chains, a.fields[1:])
		} else if a.step == step {
			chains = append(chains, a.fields)
		}
	}
	var values [][]byte
	for _, item := range items {
		values = append(values, item.Value)
	}
	if !slices.ContainsFunc(values, func(value []byte) bool { return !selectsValue(chains, value) }) {
		return result
	}
	if !isList {
		return string(values[0])
	}
	return "[" + string(bytes.Join(values, []byte(","))) + "]"
}

// selectsValue reports whether a chain of fields begins with the tags' field "value". If the value has its own
// field with that name, the chain must continue with a field that only the value has.
func selectsValue(chains [][]string, value []byte) bool {
	fields := fieldsOf(value)
	own, hasOwn := fields["value"]
	return slices.ContainsFunc(chains, func(chain []string) bool {
		if len(chain) == 0 || chain[0] != "value" {
			return false
		}
		return !hasOwn || len(chain) > 1 && fields[chain[1]] != nil && fieldsOf(own)[chain[1]] == nil
	})
}

// fieldsOf returns nil unless the JSON is an object.
func fieldsOf(value []byte) (fields map[string]json.RawMessage) {
	if json.Unmarshal(value, &fields) != nil {
		return nil
	}
	return fields
}
