package foreground

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// HintDelay is how long a command waits before it says what it waits for.
const HintDelay = 2 * time.Second

// HintPendingReason says once what keeps tasks waiting, if something does and ctx
// has not ended by then.
func HintPendingReason(ctx context.Context, client ops.Queue, ids ...task.ID) {
	if !interrupt.Sleep(ctx, HintDelay) {
		return
	}
	if r, err := client.PendingReason(ctx, ids...); r.Text != "" && err == nil && ctx.Err() == nil {
		console.Notef("%s", view.ReasonText(r, time.Now()))
	}
}

// HintNoMaster says what becomes of a cancel when nobody is there to carry
// it out.
func HintNoMaster(ctx context.Context, client ops.Queue, then string) {
	leads, err := client.Leads(ctx)
	if err == nil && !leads && ctx.Err() == nil {
		console.Notef("no master leads: %s", then)
	}
}

// hintAtSilence says why a signal does not end us, if the service does not answer soon.
func hintAtSilence(ctx context.Context, answered <-chan struct{}) {
	select {
	case <-answered:
	case <-ctx.Done():
	case <-time.After(time.Second):
		console.Notef("the service does not answer: trying for %s at most; Ctrl-C again leaves now", ShutdownTimeout)
	}
}

// pathHint names a program as it is found that ran in this directory and was not, although its file is here.
func pathHint(spec task.Spec) string {
	word, _, _ := strings.Cut(cmp.Or(strings.Join(spec.Argv, " "), spec.Shell), " ")
	if info, err := os.Stat(word); err != nil || strings.Contains(word, "/") || !info.Mode().IsRegular() {
		return ""
	}
	return fmt.Sprintf("hint: programs of this directory are found as ./%s", console.Abbreviate(word, 60))
}

// WorkdirHint says what --here would do for a command that ended with that exit code: it names
// a file of this directory, and ran in a scratch directory. Else it is empty.
func WorkdirHint(spec task.Spec, code int) string {
	if dir, err := os.Getwd(); err == nil && spec.Dir == dir && code == cmdline.ExitNotFound {
		return pathHint(spec)
	}
	if spec.Dir != "" || code < 1 || code > cmdline.ExitNotFound || code == cmdline.ExitTimedOut || code == cmdline.ExitFailed {
		return ""
	}
	words := spec.Argv
	if len(words) == 0 {
		words = strings.FieldsFunc(console.Abbreviate(spec.Shell, 4096), func(r rune) bool {
			return unicode.IsSpace(r) || strings.ContainsRune(`"'<>|&;()=`, r)
		})
	}
	for i, word := range words[:min(len(words), 50)] {
		info, err := os.Stat(word)
		if err != nil || filepath.IsAbs(word) || !info.Mode().IsRegular() {
			continue
		}
		as := ""
		if i == 0 && code == cmdline.ExitNotFound && !strings.Contains(word, "/") {
			as = ", where its name is ./" + word
		}
		return fmt.Sprintf("hint: the command ran in an empty directory, and %s is here: --here runs it in this one%s", console.Abbreviate(word, 60), as)
	}
	return ""
}
