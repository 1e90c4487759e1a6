package cmdline

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

func TestErrorsAreOneLineWithAHintAndACode(t *testing.T) {
	tests := []struct {
		name string
		err  error
		code int
		want string
	}{
		{name: "none", err: nil, code: 0},
		{name: "a task's code", err: Exit(3), code: 3},
		{name: "usage", err: Usagef(nil, "--slots is %d", 0), code: 64, want: "mw: --slots is 0\nmw: hint: run \"mw help\" to list the commands\n"},
		{name: "from the cli package", err: cli.Exit("No help topic", 3), code: 64, want: "mw: No help topic\n"},
		{
			name: "no server", err: fmt.Errorf("submit: %w: refused", coordinator.ErrNoServer), code: 69,
			want: "mw: no server: refused\nmw: hint: start a server with \"mw dev\" (all in one process) or \"mw server\", or select yours with \"mw login\" or --servers\n",
		},
		{
			name: "a server that hangs up", err: fmt.Errorf("submit: %w: %w", coordinator.ErrNoServer, io.EOF), code: 69,
			want: "mw: no server: EOF\nmw: hint: the server closed the connection: it is not ready, or it requires an access file (see \"mw access --help\"); run \"mw doctor\" for a diagnosis\n",
		},
		{
			name: "a server that is silent", err: fmt.Errorf("submit: %w: %w", coordinator.ErrNoServer, &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}), code: 69,
			want: "mw: no server: read: i/o timeout\nmw: hint: the port is open but does not respond: the server is paused or overloaded, or another program uses the port\n",
		},
		{
			name: "unknown outcome", err: &submit.UnknownError{Key: "k1", Err: fmt.Errorf("%w: timeout", coordinator.ErrUnknownOutcome)}, code: 75,
			want: "mw: outcome unknown: timeout\nmw: hint: repeat the command with --key k1: if the task was created and is still retained, mw reuses it\n",
		},
		{name: "not permitted", err: fmt.Errorf("create: %w", coordinator.ErrNoAuth), code: 77, want: "mw: create: not permitted\n"},
		{name: "a file not permitted", err: &os.PathError{Op: "open", Path: "/x", Err: syscall.EACCES}, code: 77, want: "mw: open /x: permission denied\n"},
		{
			name: "too large", err: fmt.Errorf("create: %w: 9 bytes, at most 1", coordinator.ErrTooLarge), code: 64,
			want: "mw: create: too large: 9 bytes, at most 1\nmw: hint: a task, including its flags, is limited to half a megabyte; put long input in a file\n",
		},
		{
			name: "a worker on another machine", err: &submit.UnreachableError{Addr: "127.0.0.1:1", Err: syscall.ECONNREFUSED}, code: 125,
			want: "mw: worker at 127.0.0.1:1: connection refused\nmw: hint: " + ListenHint + "\n",
		},
		{name: "no such worker", err: fmt.Errorf("submit: undrain w9: %w", submit.ErrNoWorker), code: 125, want: "mw: undrain w9: no such worker\nmw: hint: \"mw workers\" lists the workers\n"},
		{name: "no such limit", err: fmt.Errorf("submit: remove limit x: %w", submit.ErrNoLimit), code: 125, want: "mw: remove limit x: no such limit\nmw: hint: \"mw limit\" lists the limits\n"},
		{name: "anything else", err: errors.Join(errors.New("a"), errors.New("b")), code: 125, want: "mw: a b\n"},
		{name: "with a hint of its own", err: WithHint(errors.New("a"), "try %s", "b"), code: 125, want: "mw: a\nmw: hint: try b\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var b bytes.Buffer
			if got := ReportError(&b, t.Context(), tt.err); got != tt.code {
				t.Errorf("exit code = %d, want %d", got, tt.code)
			}
			if b.String() != tt.want {
				t.Errorf("printed %q, want %q", b.String(), tt.want)
			}
		})
	}
}

func TestInterruptExitCode(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var b bytes.Buffer
	if got := ReportError(&b, ctx, fmt.Errorf("wait: %w", context.Canceled)); got != exitInterrupted {
		t.Errorf("exit code = %d, want %d", got, exitInterrupted)
	}
	unknown := &submit.UnknownError{Key: "k", Err: fmt.Errorf("%w: %w", coordinator.ErrUnknownOutcome, context.Canceled)}
	if got := ReportError(&b, ctx, unknown); got != ExitUnknown {
		t.Errorf("exit code for an unknown outcome = %d, want %d", got, ExitUnknown)
	}
}

// The exit code identifies the signal, even if no operation was in flight.
func TestExitCodeIdentifiesSignal(t *testing.T) {
	for sig, want := range map[syscall.Signal]int{syscall.SIGINT: 130, syscall.SIGTERM: 143} {
		ctx, stop := interrupt.NotifyContext(t.Context(), sig)
		defer stop()
		if err := syscall.Kill(syscall.Getpid(), sig); err != nil {
			t.Fatal(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Minute):
			t.Fatalf("%v did not cancel the context", sig)
		}
		for _, err := range []error{ctx.Err(), context.Cause(ctx)} {
			var stderr strings.Builder
			if got := ReportError(&stderr, ctx, fmt.Errorf("submit: %w", err)); got != want || stderr.String() != "mw: interrupted\n" {
				t.Errorf("%v: exit code %d and %q, want %d", sig, got, &stderr, want)
			}
		}
	}
}
