package ops

import (
	"strings"
	"testing"
	"unsafe"
)

func TestLastLineDoesNotRetainItsInput(t *testing.T) {
	stderr := strings.Repeat("x", maxFailureLine) + "\nrow 7 is invalid\n\n"
	line := LastLine(stderr)
	if want := "row 7 is invalid"; line != want {
		t.Fatalf("LastLine = %q, want %q", line, want)
	}
	if unsafe.StringData(line) == unsafe.StringData(stderr[maxFailureLine+1:]) {
		t.Error("the line shares memory with the whole input")
	}
}
