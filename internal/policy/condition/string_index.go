package condition

import (
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
)

// A stringByte is the value of an index into a string. Authors often expect a character, a digit or a list entry
// instead, so a stringByte becomes a number only where a condition treats it as a character code.
//
// The type checker rejects an index into a parameter or a result, so the string usually comes from fromJSON.
type stringByte byte

// isEncodedList reports whether a string is a JSON array, whose index was meant for the entries.
func isEncodedList(text string) bool {
	return strings.HasPrefix(strings.TrimSpace(text), "[") && json.Valid([]byte(text))
}

// withoutByte passes on a value and an error, but rejects a stringByte.
func withoutByte(value any, err error) (any, error) {
	if b, isByte := value.(stringByte); isByte {
		return nil, fmt.Errorf("an index into a string is a character code, here %d: "+
			"compare it with a code from 10 to 255, or use a slice such as [0:1] for the character", b)
	}
	return value, err
}

// resolveByte converts an operand that is a stringByte to a number. The other operand must be a character code or nil,
// or the divisor of a remainder. Any other value is returned unchanged.
func resolveByte(operator string, operand, other any) (any, error) {
	if b, isByte := operand.(stringByte); isByte && (other == nil || operator == "%" || isCharacterCode(other)) {
		return integer(int(b)), nil
	}
	return withoutByte(operand, nil)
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
