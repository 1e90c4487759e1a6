package secret

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
)

// This file replaces secret values in text and in streams with "***". It does no I/O.
//
// It also replaces the JSON-escaped and URL-escaped forms of a value, and the individual lines of a
// value. It does not recognize other encodings, such as base64. Overlapping occurrences become one
// replacement. The search uses the Aho-Corasick algorithm, so its time is linear in the input.

const (
	// MaskReplacement stands for a secret value in masked text.
	MaskReplacement = "***"

	// MinMaskedLength is the length in bytes of the shortest text that is masked. Masking shorter text
	// would garble ordinary output.
	MinMaskedLength = 4

	// minLine is the length of the shortest line of a value that is masked on its own.
	minLine = 8
)

// A Masker masks a fixed set of values. It is safe for concurrent use. A nil Masker masks nothing.
type Masker struct {
	nodes []node     // a trie of the patterns; nodes[0] is the root
	first [256]int32 // the root's children, by byte

	secrets map[string]string // the values by variable, if they are known
}

type node struct {
	child, sibling int32 // 0 if there is none
	fallback       int32 // the node of the longest proper suffix of this node's text
	depth          int32 // the length of this node's text
	match          int32 // the length of the longest pattern that ends this node's text
	char           byte
}

// NewMasker returns a Masker for the values, or nil if there are none.
func NewMasker(values []string) *Masker {
	if len(values) == 0 {
		return nil
	}
	m := &Masker{nodes: make([]node, 1)}
	for _, value := range values {
		for _, pattern := range patterns(value) {
			m.insert(pattern)
		}
	}
	m.link()
	return m
}

// patterns returns the forms in which programs commonly print a value.
func patterns(value string) []string {
	trimmed := strings.TrimSpace(value)
	inJSON, _ := json.Marshal(trimmed)
	quoted := strconv.Quote(trimmed)
	inPath := strings.ReplaceAll(url.QueryEscape(trimmed), "+", "%20")
	all := []string{
		inPath, strings.ReplaceAll(inPath, "%2F", "/"), asciiJSON(quoted[1 : len(quoted)-1]),
		value, trimmed, string(inJSON[1 : len(inJSON)-1]), quoted[1 : len(quoted)-1], url.QueryEscape(trimmed),
		strings.Join(strings.Fields(value), " "), // as printed by an unquoted "echo $VALUE"
	}
	for line := range strings.Lines(value) {
		if line = strings.TrimSpace(line); len(line) >= minLine {
			all = append(all, line)
		}
	}
	return slices.DeleteFunc(all, func(pattern string) bool { return len(pattern) < MinMaskedLength })
}

// asciiJSON escapes the characters outside ASCII, as Python's json module does by default.
func asciiJSON(text string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit < 0x80 {
			b.WriteByte(byte(unit))
		} else {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}

func (m *Masker) insert(pattern string) {
	var at int32
	for _, c := range []byte(pattern) {
		next := m.child(at, c)
		if next == 0 {
			next = int32(len(m.nodes))
			m.nodes = append(m.nodes, node{sibling: m.nodes[at].child, depth: m.nodes[at].depth + 1, char: c})
			if m.nodes[at].child = next; at == 0 {
				m.first[c] = next
			}
		}
		at = next
	}
	m.nodes[at].match = m.nodes[at].depth
}

// child returns the child of a node for the byte c, or 0.
func (m *Masker) child(of int32, c byte) int32 {
	if of == 0 {
		return m.first[c]
	}
	at := m.nodes[of].child
	for at != 0 && m.nodes[at].char != c {
		at = m.nodes[at].sibling
	}
	return at
}

// link sets the fallback of every node, in breadth-first order.
func (m *Masker) link() {
	for queue := []int32{0}; len(queue) > 0; queue = queue[1:] {
		parent := queue[0]
		for at := m.nodes[parent].child; at != 0; at = m.nodes[at].sibling {
			if n := &m.nodes[at]; parent != 0 {
				n.fallback = m.step(m.nodes[parent].fallback, n.char)
				n.match = max(n.match, m.nodes[n.fallback].match)
			}
			queue = append(queue, at)
		}
	}
}

// step returns the node that the search reaches from a node by reading c.
func (m *Masker) step(from int32, c byte) int32 {
	for {
		if next := m.child(from, c); next != 0 || from == 0 {
			return next
		}
		from = m.nodes[from].fallback
	}
}

// Bytes returns the masked form of b. It does not modify b.
func (m *Masker) Bytes(b []byte) []byte {
	if m == nil || len(b) == 0 {
		return b
	}
	s := m.Stream()
	return s.Flush(s.Append(nil, b))
}

// Excerpt returns the masked form of a text that may have been truncated. It also masks the start
// of a value at the end of the text.
func (m *Masker) Excerpt(text string) string {
	if m == nil {
		return text
	}
	s := m.Stream()
	masked := s.Append(nil, []byte(text))
	if len(s.held) >= MinMaskedLength {
		s.cover(0, len(s.held))
	}
	return string(s.Flush(masked))
}

// A MaskStream masks data that arrives in chunks. The result does not depend on the chunk boundaries,
// because the Stream holds back trailing bytes that may be the start of a value.
type MaskStream struct {
	m     *Masker
	state int32
	held  []byte
	spans []span // the parts of held to replace, in order and without overlaps
	found bool
}

// A span is a range of Stream.held. A negative start means that its replacement was already emitted.
type span struct{ start, end int }

// Stream returns a new Stream, or nil for a nil Masker.
func (m *Masker) Stream() *MaskStream {
	if m == nil {
		return nil
	}
	return &MaskStream{m: m}
}

// Append consumes a chunk, and appends the masked data that is ready to dst.
func (s *MaskStream) Append(dst, chunk []byte) []byte {
	end := len(s.held)
	s.held = append(s.held, chunk...)
	for _, c := range chunk {
		end++
		s.state = s.m.step(s.state, c)
		if n := s.m.nodes[s.state].match; n > 0 {
			s.cover(end-int(n), end)
		}
	}
	return s.emit(dst, len(s.held)-int(s.m.nodes[s.state].depth))
}

// Flush ends the stream, and appends the remaining masked data to dst.
func (s *MaskStream) Flush(dst []byte) []byte {
	s.state = 0
	return s.emit(dst, len(s.held))
}

// Changed reports whether the stream has masked a value. It is false for a nil Stream.
func (s *MaskStream) Changed() bool { return s != nil && s.found }

// cover adds a span that ends no earlier than the existing spans, and merges those that it overlaps.
func (s *MaskStream) cover(start, end int) {
	for n := len(s.spans); n > 0 && s.spans[n-1].end > start; n-- {
		start, s.spans = min(start, s.spans[n-1].start), s.spans[:n-1]
	}
	s.spans, s.found = append(s.spans, span{start, end}), true
}

// emit appends the masked form of the first n held bytes to dst, and discards those bytes.
func (s *MaskStream) emit(dst []byte, n int) []byte {
	at, open := 0, s.spans[:0]
	for _, one := range s.spans {
		if one.start < n {
			if one.start >= 0 {
				dst = append(append(dst, s.held[at:one.start]...), MaskReplacement...)
			}
			at = min(one.end, n)
		}
		if one.end > n {
			open = append(open, span{one.start - n, one.end - n})
		}
	}
	dst = append(dst, s.held[at:n]...)
	s.held, s.spans = append(s.held[:0], s.held[n:]...), open
	return dst
}
