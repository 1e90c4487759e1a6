package clustercmd

import (
	"strings"
	"testing"
)

func TestReadHiddenLine(t *testing.T) {
	long := strings.Repeat("x", 5000)
	for typed, want := range map[string]string{
		"hunter2\r":               "hunter2",
		"wrong\x15hunté\x7fer2\r": "hunter2",
		"\x7f" + long + "\r\n":    long,
		"first\rsecond\r":         "error",
		"hunter2\x03":             "error",
		"hunter2":                 "error",
	} {
		got, err := readHiddenLine(strings.NewReader(typed))
		if err != nil {
			got = []byte("error")
		}
		if string(got) != want {
			t.Errorf("typed %.30q: got %.30q, want %.30q", typed, got, want)
		}
	}
}
