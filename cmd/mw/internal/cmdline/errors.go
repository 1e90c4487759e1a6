package cmdline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/worker"
	"github.com/urfave/cli/v2"
)

// Exit codes of mw itself. A task's own code is passed on.
const (
	ExitUsage       = 64  // mistyped
	ExitNoServer    = 69  // no server could be reached, or it has no such chroot
	ExitUnknown     = 75  // it is not known whether it was done
	ExitDenied      = 77  // not permitted
	ExitTimedOut    = 124 // --timeout passed
	ExitFailed      = 125 // mw failed
	ExitNotFound    = 127 // the worker has no such program
	exitInterrupted = 130 // stopped, as by Ctrl-C; a signal has 128 and its number
)

// A Failure is an error with the exit code and the hint that go with it.
type Failure struct {
	Err  error // nil: nothing is left to be said
	Code int
	Hint string
}

func (f *Failure) Error() string {
	if f.Err == nil {
		return fmt.Sprintf("exit %d", f.Code)
	}
	return f.Err.Error()
}

func (f *Failure) Unwrap() error { return f.Err }

// Exit ends the program with code and says nothing.
func Exit(code int) error {
	if code == 0 {
		return nil
	}
	return &Failure{Code: code}
}

// Usagef says what was mistyped. The hint is where the command's help is.
func Usagef(c *cli.Context, format string, args ...any) error {
	return &Failure{Err: fmt.Errorf(format, args...), Code: ExitUsage, Hint: HelpHint(c)}
}

func HelpHint(c *cli.Context) string {
	if c == nil || c.Command == nil || c.Command.Name == "" || c.Command.Name == c.App.Name {
		return `"mw help" lists the commands`
	}
	return fmt.Sprintf("%q shows how", c.Command.HelpName+" --help")
}

// WithHint adds to err what to do about it.
func WithHint(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return &Failure{Err: err, Code: ExitCode(err), Hint: fmt.Sprintf(format, args...)}
}

// ReportError prints err as one line, and a hint as another, and returns the exit status.
func ReportError(w io.Writer, ctx context.Context, err error) int {
	if err == nil {
		return 0
	}
	if code := interrupted(ctx, err); code != 0 {
		fmt.Fprintln(w, "mw: interrupted")
		return code
	}
	f, ok := errors.AsType[*Failure](err)
	if ok && f.Err == nil {
		return f.Code
	}
	fmt.Fprintln(w, "mw:", ErrorText(err))
	if hint := HintFor(err); hint != "" {
		fmt.Fprintln(w, "mw: hint:", hint)
	}
	return ExitCode(err)
}

// interrupted returns the exit code for an error that only says that a signal has come, and
// 0 for others.
func interrupted(ctx context.Context, err error) int {
	if errors.Is(err, coordinator.ErrUnknownOutcome) {
		return 0
	}
	sig, ok := errors.AsType[interrupt.Signal](err)
	if !ok && !interrupt.IsCancellation(ctx, err) {
		return 0
	}
	if !ok {
		sig, ok = errors.AsType[interrupt.Signal](context.Cause(ctx))
	}
	if ok {
		return sig.Code()
	}
	return exitInterrupted
}

// ErrorText shows err as a plain line and without the package names that
// tell a developer, not a user, where it comes from.
func ErrorText(err error) string {
	parts := strings.Split(console.Sanitize(strings.Join(strings.Fields(err.Error()), " ")), ": ")
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool {
		return slices.Contains(packages, part)
	}), ": ")
}

var packages = []string{
	"submit", "coordinator", "task", "master", "worker", "guard", "local", "bench",
	"top", "access", "zkserver", "certs", "ensemble", "tcp", "wal", "apache", "client", "zkbench",
}

// ExitCode is the first match of a table, so it reads from the special to the general.
func ExitCode(err error) int {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f.Code
	}
	if _, ok := errors.AsType[cli.ExitCoder](err); ok {
		return ExitUsage // only the cli package makes these, of mistyped commands
	}
	for _, row := range []struct {
		err  error
		code int
	}{
		{coordinator.ErrUnknownOutcome, ExitUnknown},
		{submit.ErrGone, ExitUnknown},
		{access.ErrRefused, ExitDenied},
		{coordinator.ErrNoServer, ExitNoServer},
		{submit.ErrNoQueue, ExitNoServer},
		{coordinator.ErrNoAuth, ExitDenied},
		{fs.ErrPermission, ExitDenied},
		{coordinator.ErrTooLarge, ExitUsage},
		{submit.ErrKeyUsed, ExitUsage},
		{worker.ErrOffers, ExitUsage},
		{worker.ErrRunAs, ExitUsage},
	} {
		if errors.Is(err, row.err) {
			return row.code
		}
	}
	return ExitFailed
}
