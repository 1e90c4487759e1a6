package abilities

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/testenv"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
)

func TestMain(m *testing.M) {
	if slices.Contains(os.Args, gatedWorkerArgument) {
		runGatedWorker()
		return
	}
	testenv.Reset()
	otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{}))
	m.Run()
}

// patience limits every wait.
const patience = time.Minute

func timeLimit(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// await polls until a condition holds.
func await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// check panics on an error, so that a Go scenario reads like its Python and TypeScript versions.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

// must is like check for a call that also returns a value.
func must[T any](value T, err error) T {
	check(err)
	return value
}
