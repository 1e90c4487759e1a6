package guard

import (
	"os"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

// testRoles holds the helper processes that the test binary can run as, keyed by the binary's first
// argument.
var testRoles = map[string]func(args []string) int{
	"guard": func([]string) int { return Run(os.Stdin, os.Stdout) },
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 {
		if role := testRoles[os.Args[1]]; role != nil {
			syscall.Exit(role(os.Args[2:])) // os.Exit takes a second under the race detector
		}
	}
	testenv.Reset()
	goleak.VerifyTestMain(m)
}

// guardArgv returns the command line that runs the test binary as a guard.
func guardArgv() []string { return []string{os.Args[0], "guard"} }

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
