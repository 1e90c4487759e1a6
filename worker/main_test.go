package worker

import (
	"os"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "guard" { // these tests use the test binary as Config.Guard
		syscall.Exit(RunGuard(os.Stdin, os.Stdout)) // os.Exit takes a second under the race detector
	}
	testenv.Reset()
	goleak.VerifyTestMain(m)
}

func await[T any](tb testing.TB, what string, ch <-chan T) T {
	tb.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(10 * time.Second):
		tb.Fatalf("%s: nothing after 10s", what)
		panic("unreachable")
	}
}
