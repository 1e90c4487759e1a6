package durable

import (
	"strings"
	"testing"
)

func TestPanicOfACallReachesTheCallerOfItsBatch(t *testing.T) {
	otherHasRun := false
	defer func() {
		if text, _ := recover().(string); !strings.HasPrefix(text, "broken") || !otherHasRun {
			t.Errorf("recovered %q; the other call has run: %t", text, otherHasRun)
		}
	}()
	RunBatch(t.Context(), nil, 2, func(_ *Batch, i int) {
		if i == 0 {
			panic("broken")
		}
		otherHasRun = true
	})
}
