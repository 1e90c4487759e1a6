package condition

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/syntax/lazyregexp"
)

// equal reports whether two values are equal. Parameters and results are always strings, so a string equals
// the number or the bool that it spells. Two strings are equal only if their text is equal.
func equal(a, b any) bool {
	if _, isText := b.(string); isText {
		a, b = b, a
	}
	switch x := a.(type) {
	case string:
		if y, isBool := b.(bool); isBool {
			return strings.EqualFold(x, strconv.FormatBool(y))
		}
		if isNumber(b) {
			number, ok := parseNumber(x)
			return ok && equal(number, b)
		}
	case []any:
		y, ok := b.([]any)
		return ok && slices.EqualFunc(x, y, equal)
	case map[string]any:
		y, ok := b.(map[string]any)
		return ok && maps.EqualFunc(x, y, equal)
	}
	if isNumber(a) && isNumber(b) {
		order, ok := compareNumbers(a, b)
		return ok && order == 0
	}
	return a == b
}

// isOrdered applies one of the operators <, <=, > and >=. With asText, the condition asks for text order, as in the
// test for emptiness `result > ""`.
func isOrdered(operator string, a, b any, asText bool) (bool, error) {
	x, isX := asNumber(a)
	y, isY := asNumber(b)
	textA, isTextA := a.(string)
	textB, isTextB := b.(string)
	var order int
	switch {
	case isX && isY:
		var ok bool
		if order, ok = compareNumbers(x, y); !ok {
			return false, nil
		}
	case isTextA && isTextB && (asText || isYearAndDate(textA, textB) || isYearAndDate(textB, textA)):
		order = compareTexts(textA, textB)
	case areVersions(textA, textB) && (isX || isY || !dependsOnSuffix(textA, textB)):
		return isOrderedVersion(operator, textA, textB)
	case isTextA && isTextB && !isX && !isY:
		order = compareTexts(textA, textB)
	default:
		return false, fmt.Errorf("cannot evaluate %s %s %s: compare two numbers, two dates or two words", describe(a), operator, describe(b))
	}
	return satisfies(operator, order), nil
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

// version matches digits and dots with an optional "v" and suffix. Without a dot, the suffix must start with a letter, which
// excludes dates such as 2027-01-05.
var version = lazyregexp.New(`^v?\d+((\.\d+)+([-+]\S+)?|-[A-Za-z]\S*)?$`)

func areVersions(a, b string) bool { return version().MatchString(a) && version().MatchString(b) }

// isOrderedVersion compares two versions as text. It returns an error unless their numeric parts give the same answer.
// If only a suffix distinguishes the versions, they have no known order: 1.2-rc1 precedes 1.2, but 1.2-1 follows it.
func isOrderedVersion(operator, a, b string) (bool, error) {
	answer := satisfies(operator, strings.Compare(a, b))
	if answer != satisfies(operator, compareVersions(a, b)) || dependsOnSuffix(a, b) {
		return false, fmt.Errorf(`cannot evaluate %s %s %s: text order is unreliable for these versions; `+
			`compare their parts, as in int(split(params.version, ".")[1])`, describe(a), operator, describe(b))
	}
	return answer, nil
}

// dependsOnSuffix reports whether only a suffix can order two versions, because their numeric parts are equal.
func dependsOnSuffix(a, b string) bool {
	return compareVersions(a, b) == 0 && strings.ContainsAny(a+b, "-+")
}

// compareVersions orders two versions by their numeric parts. A missing part counts as 0.
func compareVersions(a, b string) int {
	return slices.CompareFunc(versionParts(a), versionParts(b), func(x, y string) int {
		return cmp.Or(cmp.Compare(len(x), len(y)), strings.Compare(x, y))
	})
}

// versionParts returns the numbers before a version's suffix, without leading zeros and without trailing parts that are 0.
func versionParts(text string) []string {
	if suffix := strings.IndexAny(text, "-+"); suffix >= 0 {
		text = text[:suffix]
	}
	parts := strings.Split(strings.TrimPrefix(text, "v"), ".")
	for i, part := range parts {
		parts[i] = strings.TrimLeft(part, "0")
	}
	for len(parts) > 0 && parts[len(parts)-1] == "" {
		parts = parts[:len(parts)-1]
	}
	return parts
}

var datePrefix = lazyregexp.New(`^\d{4}[-/]\w`)

func isYearAndDate(year, date string) bool { return len(year) == 4 && datePrefix().MatchString(date) }

// compareTexts orders two timestamps by their instants, because their offsets may differ, and other strings
// by their bytes.
func compareTexts(a, b string) int {
	x, errX := time.Parse(time.RFC3339, a)
	y, errY := time.Parse(time.RFC3339, b)
	if errX == nil && errY == nil {
		return x.Compare(y)
	}
	return strings.Compare(a, b)
}
