package condition

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
)

// A stringByte is the value of an index into a string. Authors often expect a character, a digit or a list entry
// instead, so a stringByte causes a warning unless a condition treats it as a character code.
//
// The type checker rejects an index into a parameter or a result, so the string usually comes from fromJSON.
type stringByte byte

// isEncodedList reports whether a string is a JSON array, whose index was meant for the entries.
func isEncodedList(text string) bool {
	return strings.HasPrefix(strings.TrimSpace(text), "[") && json.Valid([]byte(text))
}

const byteAdvice = "an index into a string is a character code, here %d: use a slice such as [0:1] for the character"

// withoutByte passes on a value and an error, but converts a stringByte to a number, with a warning.
func (e *evaluator) withoutByte(value any, err error) (any, error) {
	if b, isByte := value.(stringByte); isByte {
		e.warn(byteAdvice, b)
		return integer(int(b)), nil
	}
	return value, err
}

// resolveByte is like withoutByte for an operand. It does not warn if the other operand is a character code, nil or
// the divisor of a remainder, and it fails if the other operand is text.
func (e *evaluator) resolveByte(operator string, operand, other any) (any, error) {
	switch b, isByte := operand.(stringByte); {
	case isByte && (other == nil || operator == "%" || isCharacterCode(other)):
		return integer(int(b)), nil
	case isByte && isOnlyText(other):
		return nil, fmt.Errorf(byteAdvice, b)
	}
	return e.withoutByte(operand, nil)
}

// isOnlyText reports whether a value is a string, or a list of strings.
func isOnlyText(value any) bool {
	if list, isList := value.([]any); isList {
		return !slices.ContainsFunc(list, func(entry any) bool { return !isOnlyText(entry) })
	}
	_, isText := value.(string)
	return isText
}

// isCharacterCode reports whether a value is a byte's value, or a list of such values. A number below 10 is more likely
// the digit that the author expects in the string.
func isCharacterCode(value any) bool {
	switch v := value.(type) {
	case stringByte:
		return true
	case *big.Int, float64:
		code, isWhole := asIndex(v)
		return isWhole && code >= 10 && code <= 255
	case []any:
		return !slices.ContainsFunc(v, func(entry any) bool { return !isCharacterCode(entry) })
	}
	return false
}
