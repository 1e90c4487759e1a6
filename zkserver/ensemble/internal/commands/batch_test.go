package commands

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestBatchRoundTrip(t *testing.T) {
	for _, commands := range [][]Command{
		{},
		{{Origin: 1<<64 - 1, Seq: 1<<64 - 1, Data: []byte("x")}},
		{{Origin: 1, Seq: 0, Data: []byte{}}, {Origin: 2, Seq: 300, Data: bytes.Repeat([]byte("long"), 1000)}},
	} {
		b := EncodeBatch(7, -5, commands)
		got, err := DecodeBatch(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(Batch{Term: 7, Time: -5, Commands: commands}, got, cmp.AllowUnexported(Batch{})); diff != "" {
			t.Error(diff)
		}
		for n := range b {
			if _, err := DecodeBatch(b[:n]); err == nil {
				t.Errorf("%d of %d bytes were decoded", n, len(b))
			}
		}
		if _, err := DecodeBatch(append(b, 0)); err == nil {
			t.Error("trailing bytes were accepted")
		}
	}
}

func TestLaterBatchFormatIsRefused(t *testing.T) {
	b := EncodeBatch(7, 1, nil)
	b[0] = 2
	if _, err := DecodeBatch(b); err == nil || !strings.Contains(err.Error(), "later version") {
		t.Errorf("err = %v", err)
	}
}

func TestBatchIsCutAtItsLimits(t *testing.T) {
	of := func(n, size int) []Command {
		commands := make([]Command, n)
		for i := range commands {
			commands[i].Data = make([]byte, size)
		}
		return commands
	}
	tests := []struct {
		name     string
		commands []Command
		want     int
	}{
		{"none", nil, 0},
		{"few", of(10, 100), 10},
		{"too many", of(5000, 10), maxCommands},
		{"too many bytes", of(1000, 1<<10), 498},
		{"one too large", of(3, 1<<20), 1},
		{"a large command last", append(of(2, 10), of(1, 1<<20)...), 2},
	}
	for _, tt := range tests {
		if got := Cut(tt.commands, MaxBatchBytes); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}

func FuzzBatch(f *testing.F) {
	f.Add(EncodeBatch(7, 1, []Command{{Origin: 1, Seq: 2, Data: []byte("data")}, {}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		first, err := DecodeBatch(b)
		if err != nil {
			return
		}
		// A varint may have a non-minimal encoding, so compare the decoded values instead of the
		// bytes.
		again, err := DecodeBatch(EncodeBatch(first.Term, first.Time, first.Commands))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(first, again, cmp.AllowUnexported(Batch{})); diff != "" {
			t.Error(diff)
		}
	})
}
