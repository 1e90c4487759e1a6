package foreground

import (
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/task"
	"golang.org/x/term"
)

// IsStdoutData reports whether a program or a file receives this process's stdout, instead of a terminal.
func IsStdoutData() bool { return !term.IsTerminal(int(os.Stdout.Fd())) }

// CheckPrintedStdout must be called after an attempt's stdout was printed. If masking has changed that stream and
// [IsStdoutData] is true, it prints the reason and returns [ErrIncomplete].
func CheckPrintedStdout(id task.ID, a task.Attempt) error {
	if !warning.Has(a, warning.MaskedStdout) || !IsStdoutData() {
		return nil
	}
	noteMaskedStdout(string(id))
	return ErrIncomplete
}

// noteMaskedStdout prints why the stdout of the named tasks or elements is unusable.
func noteMaskedStdout(names string) {
	console.Notef("the stdout of %s is not usable as data, because it has %s in place of the value of a secret; "+
		"print logs to stderr, write data to a file, or give the secret a value that does not occur in the data", names, secret.MaskReplacement)
}
