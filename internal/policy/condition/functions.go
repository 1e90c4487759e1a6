package condition

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// functions lists the built-in functions that a condition of version 1 may call.
var functions = []string{"int", "float", "len", "abs", "lower", "upper", "trim", "split", "fromJSON"}

// call applies one of the functions.
func call(name string, arguments []any) (any, error) {
	if len(arguments) == 0 || name == "split" && len(arguments) == 1 {
		return nil, fmt.Errorf("%s has too few arguments", name)
	}
	var result any
	switch first := arguments[0].(type) {
	case string:
		if name == "fromJSON" {
			return fromJSON(first)
		}
		result = callOnText(name, first, arguments[1:])
	case *big.Int, float64:
		result = callOnNumber(name, first)
	case []any:
		if name == "len" {
			result = integer(len(first))
		}
	case map[string]any:
		if name == "len" {
			result = integer(len(first))
		}
	}
	if result == nil {
		return nil, fmt.Errorf("invalid operation: %s(%s)", name, describe(arguments[0]))
	}
	return result, nil
}

// callOnText returns nil if the function does not accept its arguments.
func callOnText(name, text string, more []any) any {
	switch name {
	case "int":
		number, _ := parseNumber(text)
		if n, ok := number.(*big.Int); ok {
			return n
		}
	case "float":
		if number, ok := parseNumber(text); ok {
			return number
		}
		if f, err := strconv.ParseFloat(text, 64); err == nil { // such as Inf
			return f
		}
	case "len":
		return integer(utf8.RuneCountInString(text))
	case "lower":
		return strings.ToLower(text)
	case "upper":
		return strings.ToUpper(text)
	case "trim":
		if len(more) == 0 {
			return strings.TrimSpace(text)
		}
		if characters, ok := more[0].(string); ok {
			return strings.Trim(text, characters)
		}
	case "split":
		return split(text, more)
	}
	return nil
}

func split(text string, more []any) any {
	separator, ok := more[0].(string)
	limit := -1
	if ok && len(more) > 1 {
		limit, ok = asIndex(more[1])
	}
	if !ok {
		return nil
	}
	return toList(strings.SplitN(text, separator, limit))
}

func toList(texts []string) []any {
	list := make([]any, len(texts))
	for i, text := range texts {
		list[i] = text
	}
	return list
}

// callOnNumber returns nil if the function does not accept the number.
func callOnNumber(name string, number any) any {
	n, isInteger := number.(*big.Int)
	switch f := toFloat(number); {
	case name == "float", name == "int" && isInteger:
		return number
	case name == "int" && !math.IsNaN(f) && !math.IsInf(f, 0):
		n, _ = big.NewFloat(f).Int(nil)
		return n
	case name == "abs" && isInteger:
		return new(big.Int).Abs(n)
	case name == "abs":
		return math.Abs(f)
	}
	return nil
}

func fromJSON(text string) (value any, err error) {
	if err := json.Unmarshal([]byte(text), new(any)); err != nil { // A decoder would accept trailing data.
		return nil, fmt.Errorf("fromJSON(%s): %w", describe(text), err)
	}
	in := json.NewDecoder(strings.NewReader(text))
	in.UseNumber()
	err = in.Decode(&value)
	return withExactNumbers(value), err
}

// withExactNumbers converts each json.Number in a decoded value.
func withExactNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if number, ok := parseNumber(string(v)); ok {
			return number
		}
		f, _ := v.Float64() // fromJSON has checked the range
		return f
	case []any:
		for i := range v {
			v[i] = withExactNumbers(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = withExactNumbers(v[name])
		}
	}
	return value
}

func matchText(operator string, left, right any) (bool, error) {
	text, isText := left.(string)
	part, isPart := right.(string)
	switch {
	case left == nil || right == nil:
		return false, nil
	case !isText || !isPart:
		return false, fmt.Errorf("%s needs two strings, but got %s and %s", operator, describe(left), describe(right))
	case operator == "contains":
		return strings.Contains(text, part), nil
	case operator == "startsWith":
		return strings.HasPrefix(text, part), nil
	case operator == "endsWith":
		return strings.HasSuffix(text, part), nil
	}
	return regexp.MatchString(part, text)
}

// describe formats a value for an error message.
func describe(value any) string {
	switch v := value.(type) {
	case nil:
		return "nil"
	case string:
		return fmt.Sprintf("%.40q", v)
	case *big.Int:
		return fmt.Sprintf("%.40s", v.String())
	case []any:
		return "a list"
	case map[string]any:
		return "an object"
	}
	return fmt.Sprint(value)
}
