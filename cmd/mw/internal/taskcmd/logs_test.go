package taskcmd

import (
	"fmt"
	"strings"
	"testing"
)

func TestTailBuffer(t *testing.T) {
	for _, c := range []struct {
		n          int
		text, want string
	}{
		{2, "a\nb\nc\n", "b\nc\n"},
		{2, "a\nb\nc", "b\nc"},
		{1, "a\n\n", "\n"},
		{3, "a\nb\n", "a\nb\n"},
		{1, "", ""},
		{0, "a\n", ""},
	} {
		l := &tailBuffer{n: c.n}
		for _, b := range []byte(c.text) {
			l.Write([]byte{b})
		}
		if got := string(l.lines()); got != c.want {
			t.Errorf("last %d lines of %q = %q, want %q", c.n, c.text, got, c.want)
		}
	}
}

func TestTailBufferMemoryIsBounded(t *testing.T) {
	l := &tailBuffer{n: 2}
	for i := range 1_000_000 {
		fmt.Fprintln(l, i)
	}
	if got := string(l.lines()); got != "999998\n999999\n" {
		t.Errorf("the last two lines are %q", strings.TrimSpace(got))
	}
	if cap(l.kept) > 1<<20 {
		t.Errorf("%d bytes are kept for two short lines", cap(l.kept))
	}
}
