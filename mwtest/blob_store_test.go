package mwtest_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwtest"
)

func TestLargeArgumentsAndResultsOutlastAMonth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		upper, mux := mw.Define[string, string]("upper"), mw.NewMux()
		upper.Handle(mux, func(_ context.Context, text string) (string, error) { return strings.ToUpper(text), nil })
		q := mwtest.New(t, mux)
		const size = 2 << 20
		task, err := upper.Submit(t.Context(), q.Client(), strings.Repeat("x", size))
		if err != nil {
			t.Fatal(err)
		}
		q.Advance(30 * 24 * time.Hour)
		if got, err := task.Wait(t.Context()); err != nil || got != strings.Repeat("X", size) {
			t.Errorf("got %d bytes and %v, want %d capitals", len(got), err, size)
		}
	})
}
