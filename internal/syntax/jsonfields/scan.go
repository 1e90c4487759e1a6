// Package jsonfields relates the fields of a JSON text to the Go type that decodes it. It preserves the
// fields that a type does not declare when a record is rewritten. It does no I/O.
package jsonfields

import (
	"bytes"
	"encoding/json"
	"iter"

	"github.com/mwqueue/mw/internal/syntax/rawjson"
)

// Members yields the name and the encoded value of each member of an object, including duplicates. The
// data must be valid JSON. Other values have no members.
func Members(data []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		rest, ok := bytes.CutPrefix(skipSeparators(data), []byte("{"))
		for rest = skipSeparators(rest); ok && rest[0] != '}'; {
			var name, value []byte
			name, rest = cutValue(rest)
			value, rest = cutValue(rest)
			ok = yield(unquote(name), value)
		}
	}
}

// Items yields the encoded items of a list. The data must be valid JSON. Other values have no items.
func Items(data []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		rest, ok := bytes.CutPrefix(skipSeparators(data), []byte("["))
		for rest = skipSeparators(rest); ok && rest[0] != ']'; {
			var item []byte
			item, rest = cutValue(rest)
			ok = yield(item)
		}
	}
}

// skipSeparators skips white space, commas and colons.
func skipSeparators(data []byte) []byte {
	for len(data) > 0 && (data[0] <= ' ' || data[0] == ',' || data[0] == ':') {
		data = data[1:]
	}
	return data
}

// cutValue splits off the first value of data, which lies inside an object or a list.
func cutValue(data []byte) (value, rest []byte) {
	end := 0
	for depth := 0; ; {
		switch data[end] {
		case '"':
			end += rawjson.StringLength(data[end:])
		case '{', '[':
			depth, end = depth+1, end+1
		case '}', ']':
			depth, end = depth-1, end+1
		default:
			if end++; depth == 0 {
				end = bytes.IndexAny(data, ",]} \t\r\n")
			}
		}
		if depth == 0 {
			return data[:end], skipSeparators(data[end:])
		}
	}
}

func unquote(quoted []byte) string {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1 : len(quoted)-1])
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // The string is valid.
	return text
}
