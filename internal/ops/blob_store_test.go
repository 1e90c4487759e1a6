package ops

import (
	"errors"
	"fmt"
	"testing"

	"github.com/mwqueue/mw/submit"
)

// A rewordedError has its own text, like an error that has crossed the HTTP API.
type rewordedError struct {
	text string
	kind error
}

func (e rewordedError) Error() string { return e.text }
func (e rewordedError) Unwrap() error { return e.kind }

func TestIsPartial(t *testing.T) {
	const conflict = `the elements 1 and 2 have different files named "out"`
	for _, tt := range []struct {
		name string
		err  error
		want bool
	}{
		{"success", nil, false},
		{"other error", errors.New("broken"), false},
		{"missing files", submit.ErrFilesIncomplete, true},
		{"conflict", fmt.Errorf("%s: %w", conflict, submit.ErrFilesConflict), true},
		{"conflict from 1.4.0", rewordedError{conflict + ": each element needs its own directory", submit.ErrFilesConflict}, false},
	} {
		if got := IsPartial(tt.err); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
