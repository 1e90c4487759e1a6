package mw

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestIncompleteResultIsAnError(t *testing.T) {
	for want, a := range map[string]task.Attempt{
		"4000 bytes was discarded":  {ResultBytes: 4000},
		"only 2 of the 20000 bytes": {Stdout: task.Tail("42"), StdoutBytes: 20_000},
	} {
		var n int
		if err := decodeResult(nil, a, &n); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %d and the error %v, want %q", n, err, want)
		}
	}
}
