package console

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
)

// writes is a writer that records each write separately.
type writes [][]byte

func (w *writes) Write(p []byte) (int, error) {
	*w = append(*w, bytes.Clone(p))
	return len(p), nil
}

func TestLinesAreWrittenWhole(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var text []byte
		for range random.IntN(50) {
			length := random.IntN(300)
			if random.IntN(10) == 0 {
				length = random.IntN(3 * maxAtomicWrite)
			}
			text = append(text, strings.Repeat("x", length)+"\n"...)
		}
		text = append(text, "the last has no end"...)

		var got writes
		l := &LineWriter{W: &got}
		for rest := text; len(rest) > 0; {
			n := min(len(rest), 1+random.IntN(2*maxAtomicWrite))
			if written, err := l.Write(rest[:n]); written != n || err != nil {
				t.Fatalf("wrote %d of %d: %v", written, n, err)
			}
			rest = rest[n:]
		}
		for _, w := range got {
			if !bytes.HasSuffix(w, []byte("\n")) {
				t.Errorf("a write ends within a line: %q", w[max(0, len(w)-20):])
			}
			if len(w) > maxAtomicWrite && bytes.Count(w, []byte("\n")) > 1 {
				t.Errorf("%d bytes of several lines in one write", len(w))
			}
		}
		if err := l.Flush(); err != nil || !bytes.Equal(bytes.Join(got, nil), text) {
			t.Errorf("%v, or not all was written", err)
		}
	}
}

func TestIncompleteLineBufferIsBounded(t *testing.T) {
	var got writes
	l := &LineWriter{W: &got}
	for range 10 * maxHeld / 1000 {
		_, _ = l.Write(make([]byte, 1000))
	}
	if len(got) != 9 || cap(l.held) > 2*maxHeld {
		t.Errorf("%d writes, %d bytes held", len(got), cap(l.held))
	}
}
