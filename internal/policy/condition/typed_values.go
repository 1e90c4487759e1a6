package condition

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A kind is the type of a value in version 2, as error messages name it.
type kind string

const (
	unknownKind kind = "" // known only when the condition is evaluated
	nilKind     kind = "nil"
	boolKind    kind = "a bool"
	stringKind  kind = "a string"
	numberKind  kind = "a number"
	listKind    kind = "a list"
	objectKind  kind = "an object"
	dayKind     kind = "a date"
	instantKind kind = "a date with a time"
	versionKind kind = "a version"
)

// A day has no time zone, so it cannot be compared with an instant.
type (
	day     struct{ time.Time }
	instant struct{ time.Time }
)

func (d day) String() string     { return d.Format(time.DateOnly) }
func (i instant) String() string { return i.Format(time.RFC3339Nano) }

// A release is a version number. It is ordered as in Semantic Versioning, but can have any number of parts.
type release struct {
	text                string
	numbers, prerelease []string
}

func (r release) String() string { return fmt.Sprintf("%.40s", r.text) }

func kindOf(value any) kind {
	switch value.(type) {
	case bool:
		return boolKind
	case string:
		return stringKind
	case *big.Int, float64:
		return numberKind
	case []any:
		return listKind
	case map[string]any:
		return objectKind
	case day:
		return dayKind
	case instant:
		return instantKind
	case release:
		return versionKind
	}
	return nilKind
}

const conversionAdvice = "convert strings with int, float, date, version or fromJSON"

// checkOperands returns an error if an operator cannot accept the operands. An unknown kind fits everywhere.
func checkOperands(operator string, a, b kind) error {
	isOneOf := func(k kind, kinds ...kind) bool { return k == unknownKind || slices.Contains(kinds, k) }
	both := func(kinds ...kind) bool {
		return isOneOf(a, kinds...) && isOneOf(b, kinds...) && (a == b || a == unknownKind || b == unknownKind)
	}
	var ok bool
	switch operator {
	case "??":
		ok = true
	case "==", "!=":
		ok = a == b || isOneOf(a, nilKind) || isOneOf(b, nilKind)
	case "<", "<=", ">", ">=":
		ok = both(numberKind, dayKind, instantKind, versionKind)
	case "in":
		ok = isOneOf(b, listKind, objectKind)
	case "contains", "startsWith", "endsWith", "matches":
		ok = both(stringKind)
	case "&&", "and", "||", "or":
		ok = both(boolKind)
	case "+":
		ok = both(numberKind, stringKind)
	default:
		ok = both(numberKind)
	}
	if ok {
		return nil
	}
	err := fmt.Errorf("%s cannot be applied to %s and %s", operator, cmp.Or(a, "a value"), cmp.Or(b, "a value"))
	switch {
	case a == nilKind || b == nilKind:
		return fmt.Errorf("%w; give a default with ??", err)
	case a == stringKind || b == stringKind:
		return fmt.Errorf("%w; %s", err, conversionAdvice)
	}
	return err
}

// compareTyped orders two values of the same ordered kind.
func compareTyped(a, b any) (order int) {
	switch x := a.(type) {
	case day:
		return x.Compare(b.(day).Time)
	case instant:
		return x.Compare(b.(instant).Time)
	case release:
		return x.compare(b.(release))
	}
	order, _ = compareNumbers(a, b) // All numbers are finite.
	return order
}

func (r release) compare(other release) int {
	if order := slices.CompareFunc(r.numbers, other.numbers, compareParts); order != 0 {
		return order
	}
	if len(r.prerelease) == 0 || len(other.prerelease) == 0 { // 1.2-rc.1 precedes 1.2.
		return cmp.Compare(len(other.prerelease), len(r.prerelease))
	}
	return slices.CompareFunc(r.prerelease, other.prerelease, compareParts)
}

// compareParts orders numbers by value and before words.
func compareParts(a, b string) int {
	x, isX := new(big.Int).SetString(a, 10)
	y, isY := new(big.Int).SetString(b, 10)
	switch {
	case isX && isY:
		return x.Cmp(y)
	case isX:
		return -1
	case isY:
		return 1
	}
	return strings.Compare(a, b)
}

var releasePattern = lazyregexp.New(`^v?(\d+(?:\.\d+)*)(?:-([0-9A-Za-z]+(?:[.-][0-9A-Za-z]+)*))?(?:\+[0-9A-Za-z.-]+)?$`)

func parseRelease(text string) (any, error) {
	match := releasePattern().FindStringSubmatch(text)
	if match == nil || len(text) > maxDigits {
		return nil, fmt.Errorf("version(%s): want a version such as 1.10, v2.0.3 or 1.2.0-rc.1", describe(text))
	}
	r := release{text: text, numbers: strings.Split(match[1], ".")}
	for len(r.numbers) > 0 && strings.Trim(r.numbers[len(r.numbers)-1], "0") == "" { // 1.2.0 equals 1.2.
		r.numbers = r.numbers[:len(r.numbers)-1]
	}
	if match[2] != "" {
		r.prerelease = strings.Split(match[2], ".")
	}
	return r, nil
}

func parseDate(text string) (any, error) {
	if t, err := time.Parse(time.DateOnly, text); err == nil {
		return day{t}, nil
	}
	// RFC 3339, section 5.6, allows a lower-case t and z, and a space in place of the T.
	if t, err := time.Parse(time.RFC3339, strings.Replace(strings.ToUpper(text), " ", "T", 1)); err == nil {
		return instant{t}, nil
	}
	return nil, fmt.Errorf("date(%s): want 2027-01-05, or a time with an offset such as 2027-01-05T02:00:00+01:00", describe(text))
}

// callTyped is like [call] for version 2. [typeChecker] has checked the number of arguments.
func callTyped(name string, arguments []any) (any, error) {
	text, isText := arguments[0].(string)
	_, spellsNumber := parseNumber(text)
	switch {
	case isText && name == "date":
		return parseDate(text)
	case isText && name == "version":
		return parseRelease(text)
	case isText && name == "float" && !spellsNumber:
		return nil, fmt.Errorf("float(%s): want a decimal number", describe(text))
	}
	return call(name, arguments)
}
