package cmdline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/urfave/cli/v2"
)

// These are mw's own exit codes. A task's exit code is passed through unchanged.
const (
	ExitUsage       = 64  // invalid command line
	ExitNoServer    = 69  // no server is reachable, or the chroot does not exist
	ExitFull        = 73  // a limit on waiting tasks was reached
	ExitUnknown     = 75  // the outcome of the operation is unknown
	ExitDenied      = 77  // permission denied
	ExitTimedOut    = 124 // --timeout expired
	ExitFailed      = 125 // mw itself failed
	ExitNotFound    = 127 // the program does not exist on the worker
	exitInterrupted = 130 // interrupted; a known signal n gives 128+n
)

// A Failure is an error with an exit code and an optional hint for the user.
type Failure struct {
	Err  error // nil means exit without printing anything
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

// Exit returns an error that makes mw exit silently with code. It returns nil for code 0.
func Exit(code int) error {
	if code == 0 {
		return nil
	}
	return &Failure{Code: code}
}

// Usagef returns a usage error whose hint points to the command's help.
func Usagef(c *cli.Context, format string, args ...any) error {
	return &Failure{Err: fmt.Errorf(format, args...), Code: ExitUsage, Hint: HelpHint(c)}
}

// NoElements returns a usage error if an argument selects array elements, such as 42.7. It is for commands that
// apply only to whole tasks.
func NoElements(c *cli.Context, arg string) error {
	whole, some, _ := strings.Cut(arg, ".")
	id, err := task.ParseID(whole)
	if err != nil || some == "" {
		return nil
	}
	return &Failure{
		Err: fmt.Errorf("%s does not accept array elements such as %s", c.Command.Name, arg), Code: ExitUsage,
		Hint: fmt.Sprintf("give the whole task, %s; to inspect elements, use \"mw status %s\"", id.Short(), arg),
	}
}

// AsUsage converts err to a usage error. It returns nil for nil.
func AsUsage(c *cli.Context, err error) error {
	if err == nil {
		return nil
	}
	return Usagef(c, "%v", err)
}

func HelpHint(c *cli.Context) string {
	if c == nil || c.Command == nil || c.Command.Name == "" || c.Command.Name == c.App.Name {
		return `run "mw help" to list the commands`
	}
	return fmt.Sprintf("see %q", c.Command.HelpName+" --help")
}

// WithHint attaches a suggested remedy to err. It returns nil if err is nil.
func WithHint(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return &Failure{Err: err, Code: ExitCode(err), Hint: fmt.Sprintf(format, args...)}
}

// ReportError prints err on one line and its hint on a second line, and returns the exit code.
func ReportError(w io.Writer, ctx context.Context, err error) int {
	if err == nil {
		return 0
	}
	if code := InterruptionCode(ctx, err); code != 0 {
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

// IsUnknown reports whether the operation that has returned err may have taken effect.
func IsUnknown(err error) bool { return errors.Is(err, coordinator.ErrUnknownOutcome) }

// InterruptionCode returns the signal's exit code if a signal is the only cause of err, and 0 otherwise.
func InterruptionCode(ctx context.Context, err error) int {
	if IsUnknown(err) {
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

// ErrorText formats err as one sanitized line. It removes package prefixes such as "submit:", which
// mean nothing to users.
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

// ExitCode returns the exit code for err. The first matching row of the table wins, so specific
// errors come before general ones.
func ExitCode(err error) int {
	if f, ok := errors.AsType[*Failure](err); ok {
		return f.Code
	}
	if _, ok := errors.AsType[cli.ExitCoder](err); ok {
		return ExitUsage // Only urfave/cli creates these errors, and it does so for unknown commands.
	}
	for _, row := range []struct {
		err  error
		code int
	}{
		{coordinator.ErrUnknownOutcome, ExitUnknown},
		{submit.ErrGone, ExitUnknown},
		{access.ErrRefused, ExitDenied},
		{coordinator.ErrNoServer, ExitNoServer},
		{socket.ErrPeerRefused, ExitNoServer},
		{socket.ErrForeignServer, ExitNoServer},
		{submit.ErrNoQueue, ExitNoServer},
		{coordinator.ErrNoAuth, ExitDenied},
		{auth.ErrUnauthenticated, ExitDenied},
		{api.ErrForbidden, ExitDenied},
		{fs.ErrPermission, ExitDenied},
		{coordinator.ErrTooLarge, ExitUsage},
		{submit.ErrFull, ExitFull},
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
