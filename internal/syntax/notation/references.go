package notation

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A Piece is a literal text, followed by a reference of a version 2 workflow.
type Piece struct {
	Text      string
	Reference string // "item", "item.NAME" or "params.NAME"; empty in the last piece
}

const referenceStart = "(mw."

var (
	referenceRest = lazyregexp.New(`^(item|item\.[\pL\pN_-]+|params\.\w+)\)`)
	startsInText  = lazyregexp.New(`\$+\(mw\.`)
	jsonString    = lazyregexp.New(`"(?:[^"\\]|\\.)*"`)
)

// SplitReferences splits a text at references such as $(mw.item). Directly before "(mw.", each $$ stands for one $.
func SplitReferences(text string) (pieces []Piece, _ error) {
	var literal strings.Builder
	for {
		before, after, found := strings.Cut(text, referenceStart)
		if !found {
			return append(pieces, Piece{Text: literal.String() + text}), nil
		}
		dollars := trailingDollars(before)
		literal.WriteString(before[:len(before)-dollars+dollars/2])
		if dollars%2 == 0 {
			literal.WriteString(referenceStart)
			text = after
			continue
		}
		match := referenceRest().FindStringSubmatch(after)
		if match == nil {
			const format = "invalid reference %.40q: write $(mw.params.NAME), $(mw.item) or $(mw.item.NAME), or $$(mw. for the text itself"
			return nil, fmt.Errorf(format, "$"+referenceStart+after)
		}
		pieces, text = append(pieces, Piece{literal.String(), match[1]}), after[len(match[0]):]
		literal.Reset()
	}
}

// JoinReferences is the inverse of [SplitReferences].
func JoinReferences(pieces []Piece) string {
	var b strings.Builder
	for _, p := range pieces {
		b.WriteString(startsInText().ReplaceAllStringFunc(p.Text, func(start string) string {
			return strings.TrimSuffix(start, referenceStart) + start
		}))
		if p.Reference != "" {
			b.WriteString(strings.Repeat("$", trailingDollars(p.Text)+1) + referenceStart + p.Reference + ")")
		}
	}
	return b.String()
}

func trailingDollars(text string) int { return len(text) - len(strings.TrimRight(text, "$")) }

// MapStrings applies a function to each string of a valid JSON value. The other bytes stay the same.
func MapStrings(value json.RawMessage, f func(string) string) json.RawMessage {
	return jsonString().ReplaceAllFunc(value, func(quoted []byte) []byte {
		var text string
		_ = json.Unmarshal(quoted, &text) // The value is valid.
		if changed := f(text); changed != text {
			quoted, _ = json.Marshal(changed) // A string always has an encoding.
		}
		return quoted
	})
}
