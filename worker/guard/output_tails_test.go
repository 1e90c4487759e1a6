package guard

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestTails(t *testing.T) {
	long := bytes.Repeat([]byte("0123456789abcdef"), 4096)
	var tail []byte
	for chunk := range slices.Chunk(long, 1000) {
		tail = appendTail(tail, chunk)
		if len(tail) > 2*tailBytes {
			t.Fatalf("tail grew to %d", len(tail))
		}
	}
	if !bytes.HasSuffix(long, tail) || len(tail) < tailBytes {
		t.Errorf("tail of %d bytes is not the end", len(tail))
	}

	tests := []struct {
		name               string
		a, b, keepA, keepB int
	}{
		{"both short", 10, 20, 10, 20},
		{"both long", len(tail), len(tail), tailBytes / 2, tailBytes / 2},
		{"one long", len(tail), 100, tailBytes - 100, 100},
		{"other long", 0, len(tail), 0, tailBytes},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			a, b := Tails(tail[:tt.a], tail[:tt.b])
			if len(a) != tt.keepA || len(b) != tt.keepB {
				t.Errorf("kept %d and %d, want %d and %d", len(a), len(b), tt.keepA, tt.keepB)
			}
		})
	}
	if got := string(lastBytes([]byte(strings.Repeat("é", 10)), 5)); got != "éé" {
		t.Errorf("a tail cut in a character = %q", got)
	}
}
