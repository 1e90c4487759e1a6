package condition

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// These limits on an integer keep arithmetic cheap.
const (
	maxDigits = 1000
	maxBits   = 4096
)

var decimal = lazyregexp.New(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?$`)

func integer(n int) *big.Int { return big.NewInt(int64(n)) }

// parseNumber returns the number that a string spells. An integer is exact.
func parseNumber(text string) (number any, ok bool) {
	if text = strings.TrimSpace(text); len(text) > maxDigits || !decimal().MatchString(text) {
		return nil, false
	}
	if n, ok := new(big.Int).SetString(text, 10); ok {
		return n, true
	}
	f, err := strconv.ParseFloat(text, 64)
	return f, err == nil
}

func isNumber(value any) bool {
	switch value.(type) {
	case *big.Int, float64:
		return true
	}
	return false
}

// asNumber returns a number, or the number that a string spells.
func asNumber(value any) (number any, ok bool) {
	if text, isText := value.(string); isText {
		return parseNumber(text)
	}
	return value, isNumber(value)
}

// asIndex returns a whole number as an int.
func asIndex(value any) (index int, ok bool) {
	if !isNumber(value) {
		return 0, false
	}
	f := toFloat(value)
	return int(max(math.MinInt32, min(f, math.MaxInt32))), f == math.Trunc(f)
}

func toFloat(number any) float64 {
	if n, ok := number.(*big.Int); ok {
		f, _ := n.Float64()
		return f
	}
	return number.(float64)
}

// compareNumbers orders two numbers without rounding. It returns false if either is NaN.
func compareNumbers(a, b any) (order int, ok bool) {
	exact := func(number any) *big.Float {
		if n, ok := number.(*big.Int); ok {
			return new(big.Float).SetInt(n)
		}
		return big.NewFloat(number.(float64))
	}
	if math.IsNaN(toFloat(a)) || math.IsNaN(toFloat(b)) {
		return 0, false
	}
	return exact(a).Cmp(exact(b)), true
}

// calculate applies an arithmetic operator. The operator + also joins two strings.
func calculate(operator string, a, b any) (any, error) {
	textA, isTextA := a.(string)
	textB, isTextB := b.(string)
	if isTextA && isTextB && operator == "+" {
		return textA + textB, nil
	}
	if !isNumber(a) || !isNumber(b) {
		return nil, fmt.Errorf("cannot evaluate %s %s %s: convert strings with int() or float()", describe(a), operator, describe(b))
	}
	if n := calculateExactly(operator, a, b); n != nil {
		if n.BitLen() > maxBits {
			return nil, fmt.Errorf("an integer has more than %d bits", maxBits)
		}
		return n, nil
	}
	switch x, y := toFloat(a), toFloat(b); operator {
	case "+":
		return x + y, nil
	case "-":
		return x - y, nil
	case "*":
		return x * y, nil
	case "/":
		return x / y, nil
	case "**", "^":
		return math.Pow(x, y), nil
	}
	return nil, fmt.Errorf("cannot evaluate %s %s %s", describe(a), operator, describe(b))
}

// calculateExactly returns nil unless both operands and the result are integers.
func calculateExactly(operator string, a, b any) *big.Int {
	x, isX := a.(*big.Int)
	y, isY := b.(*big.Int)
	if !isX || !isY {
		return nil
	}
	switch n := new(big.Int); operator {
	case "+":
		return n.Add(x, y)
	case "-":
		return n.Sub(x, y)
	case "*":
		return n.Mul(x, y)
	case "%":
		if y.Sign() != 0 {
			return n.Rem(x, y)
		}
	case "/":
		if y.Sign() != 0 && n.Rem(x, y).Sign() == 0 {
			return n.Quo(x, y)
		}
	case "**", "^":
		if y.Sign() >= 0 && toFloat(y)*float64(x.BitLen()) <= maxBits {
			return n.Exp(x, y, nil)
		}
	}
	return nil
}

// satisfies reports whether an operator is true for the result of a three-way comparison.
func satisfies(operator string, order int) bool {
	switch operator {
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	}
	return order >= 0
}
