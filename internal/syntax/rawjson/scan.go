// Package rawjson handles JSON values that mw passes on without interpreting them, such as payloads. It does no I/O.
//
// Package encoding/json makes a function call for each byte of such a value, every time it validates, decodes or encodes
// the enclosing document. This package accepts exactly the same texts, but is 13 times faster for long strings and 3
// times faster for small objects; see BenchmarkValid. [Detach] and [Fill] keep the values away from encoding/json.
package rawjson

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"math/bits"
)

// maxDepth is the nesting limit of encoding/json.
const maxDepth = 10000

// Valid is like [json.Valid].
func Valid(data []byte) bool {
	data = trimSpace(data)
	n, _ := Scan(data, 0)
	return n > 0 && n == len(data)
}

// Compact returns a JSON text without its white space, like [json.Compact]. The result shares the memory of data if
// there is nothing to remove between the tokens. The ok result is false if data is not JSON.
func Compact(data []byte) (compact []byte, ok bool) {
	data = trimSpace(data)
	n, hasSpace := Scan(data, 0)
	if n == 0 || n < len(data) {
		return nil, false
	}
	if !hasSpace {
		return data, true
	}
	out := bytes.NewBuffer(make([]byte, 0, len(data)))
	_ = json.Compact(out, data) // The text is valid.
	return out.Bytes(), true
}

// Scan validates the value at the start of data, which lies inside depth objects and lists. It returns the value's
// length, or 0 if the value is invalid. It also reports whether there is white space between the value's tokens.
func Scan(data []byte, depth int) (n int, hasSpace bool) {
	closers := make([]byte, 0, 32) // of the open objects and lists; recursion would let a short text claim a large stack
	next := func() byte {          // skips white space, and returns 0 at the end
		for ; n < len(data); n++ {
			if c := data[n]; !isSpace(c) {
				return c
			}
			hasSpace = true
		}
		return 0
	}
	for {
		if len(closers) > 0 && closers[len(closers)-1] == '}' {
			name := StringLength(data[n:])
			if n += name; name == 0 || next() != ':' {
				return 0, false
			}
			n++
			next()
		}
		if n == len(data) {
			return 0, false
		}
		if c := data[n]; c == '{' || c == '[' {
			closer := c + ('}' - '{')
			closers, n = append(closers, closer), n+1
			if depth+len(closers) > maxDepth {
				return 0, false
			}
			if next() != closer {
				continue
			}
		} else if length := scalarLength(data[n:]); length > 0 {
			n += length
		} else {
			return 0, false
		}
		for len(closers) > 0 && next() == closers[len(closers)-1] {
			closers, n = closers[:len(closers)-1], n+1
		}
		if len(closers) == 0 {
			return n, hasSpace
		}
		if next() != ',' {
			return 0, false
		}
		n++
		next()
	}
}

func isSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r') }

func skipSpace(data []byte) []byte {
	for len(data) > 0 && isSpace(data[0]) {
		data = data[1:]
	}
	return data
}

func trimSpace(data []byte) []byte {
	for len(data) > 0 && isSpace(data[len(data)-1]) {
		data = data[:len(data)-1]
	}
	return skipSpace(data)
}

// scalarLength returns the length of the string, number or literal at the start of data, or 0. Data is not empty.
func scalarLength(data []byte) int {
	var literal string
	switch data[0] {
	case '"':
		return StringLength(data)
	case 't':
		literal = "true"
	case 'f':
		literal = "false"
	case 'n':
		literal = "null"
	default:
		return numberLength(data)
	}
	if len(data) < len(literal) || string(data[:len(literal)]) != literal {
		return 0
	}
	return len(literal)
}

// StringLength returns the length of the string at the start of data, with its quotes, or 0 if there is no valid string.
// Like encoding/json, it accepts invalid UTF-8.
func StringLength(data []byte) int {
	if len(data) == 0 || data[0] != '"' {
		return 0
	}
	for n := 1; ; {
		n += plainLength(data[n:])
		switch {
		case n == len(data) || data[n] < ' ':
			return 0
		case data[n] == '"':
			return n + 1
		}
		escape := escapeLength(data[n:])
		if escape == 0 {
			return 0
		}
		n += escape
	}
}

// plainLength returns the number of bytes before the first quote, backslash or control character. It tests eight bytes
// at a time: subtracting from a smaller byte sets its high bit. A borrow can only mark further bytes after the first.
func plainLength(data []byte) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(data); n += 8 {
		word := binary.LittleEndian.Uint64(data[n : n+8])
		quoteOrControl := (word ^ ones*('"'^' ')) - ones*(' '+1) // The quote trades places with the space.
		backslash := (word ^ ones*'\\') - ones
		if found := (quoteOrControl | backslash) &^ word & highBits; found != 0 {
			return n + bits.TrailingZeros64(found)/8
		}
	}
	for n < len(data) && data[n] >= ' ' && data[n] != '"' && data[n] != '\\' {
		n++
	}
	return n
}

// escapeLength returns the length of the escape sequence at the start of data, with its backslash, or 0.
func escapeLength(data []byte) int {
	if len(data) < len(`\n`) {
		return 0
	}
	switch data[1] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return len(`\n`)
	case 'u':
		if len(data) >= len(`\u0000`) && isHex(data[2]) && isHex(data[3]) && isHex(data[4]) && isHex(data[5]) {
			return len(`\u0000`)
		}
	}
	return 0
}

func isHex(c byte) bool { return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F' }

// numberLength returns the length of the number at the start of data, or 0.
func numberLength(data []byte) (n int) {
	consume := func(a, b byte) bool {
		if n == len(data) || data[n] != a && data[n] != b {
			return false
		}
		n++
		return true
	}
	digits := func() bool {
		start := n
		for n < len(data) && '0' <= data[n] && data[n] <= '9' {
			n++
		}
		return n > start
	}
	consume('-', '-')
	if !consume('0', '0') && !digits() || consume('.', '.') && !digits() {
		return 0
	}
	if consume('e', 'E') {
		consume('-', '+')
		if !digits() {
			return 0
		}
	}
	return n
}
