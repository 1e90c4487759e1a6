package condition

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// The comparisons of version 1.
//
// Parameters and results are strings, so the operators must decide what a string stands for. A comparison whose
// answer would be wrong is an error, and a doubtful comparison gives its answer with a warning.
//
// For ==, != and in, two strings are equal only as text, so "05" != "5". A string equals the number or the bool that
// it spells. Integers are exact. For <, <=, > and >=, the first matching row applies:
//
//	two numbers, or strings that spell numbers    by value, so "900" < "1000"
//	a string and the literal ""                   as text
//	a year and a date                             as text
//	a version with and without its suffix         as text, with a warning
//	two versions, such as "1.2.1" or "v1.3-rc1"   as text; an error if their numbers contradict the answer
//	two RFC 3339 timestamps                       by instant
//	two strings that are not numbers              as text
//	two strings, of which one is a number         false with a warning if text order gives false, else an error
//	any other operands                            an error
//
// A step never runs because a value is not a number, so !(steps.count.result > "1000") is an error for an empty
// result. If the types are known in advance, as in params.limit == 5, [Compile] rejects the condition.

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
func (e *evaluator) isOrdered(operator string, a, b any, asText bool) (bool, error) {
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
	case version().MatchString(textA) && version().MatchString(textB):
		return e.isOrderedVersion(operator, textA, textB)
	case isTextA && isTextB && !isX && !isY:
		order = compareTexts(textA, textB)
	case isTextA && isTextB && !e.isStrict && !satisfies(operator, strings.Compare(textA, textB)):
		e.warn("%s %s %s counts as false, because only one side is a number", describe(a), operator, describe(b))
		return false, nil
	default:
		return false, fmt.Errorf("cannot evaluate %s %s %s: compare two numbers, two dates or two words", describe(a), operator, describe(b))
	}
	return satisfies(operator, order), nil
}

// version matches digits and dots with an optional "v" and suffix. Without a dot, the suffix must start with a letter, which
// excludes dates such as 2027-01-05.
var version = lazyregexp.New(`^v?\d+((\.\d+)+([-+]\S+)?|-[A-Za-z]\S*)?$`)

// isOrderedVersion compares two versions as text. It returns an error if their natural order gives another answer.
func (e *evaluator) isOrderedVersion(operator, a, b string) (bool, error) {
	answer := satisfies(operator, strings.Compare(a, b))
	numbersA, suffixA := versionKeys(a)
	numbersB, suffixB := versionKeys(b)
	switch {
	case numbersA == numbersB && (suffixA == "") != (suffixB == ""): // 1.2-rc1 precedes 1.2, but 1.2-1 follows it.
		e.warn("%s %s %s is %t in text order, but a suffix can mark an earlier or a later version", describe(a), operator, describe(b), answer)
	case answer != satisfies(operator, cmp.Or(strings.Compare(numbersA, numbersB), strings.Compare(suffixA, suffixB))):
		return false, fmt.Errorf(`cannot evaluate %s %s %s: text order is unreliable for these versions; `+
			`compare their parts, as in int(split(params.version, ".")[1])`, describe(a), operator, describe(b))
	}
	return answer, nil
}

var (
	digitRun      = lazyregexp.New(`\d+`)
	trailingZeros = lazyregexp.New(`(\.0+)+$`)
)

// versionKeys returns the sort keys of a version's numeric parts and of its suffix. A missing part counts as 0.
func versionKeys(text string) (numbers, suffix string) {
	if i := strings.IndexAny(text, "-+"); i >= 0 {
		text, suffix = text[:i], text[i:]
	}
	return naturalKey(trailingZeros().ReplaceAllString(strings.TrimPrefix(text, "v"), "")), naturalKey(suffix)
}

// naturalKey prefixes each run of digits with its length, so that text order compares the runs by value.
func naturalKey(text string) string {
	return digitRun().ReplaceAllStringFunc(text, func(digits string) string {
		digits = strings.TrimLeft(digits, "0")
		return fmt.Sprintf("%09d%s", len(digits), digits)
	})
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
