package foreground

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// HintDelay is how long a command waits before it prints the reason for waiting.
const HintDelay = 2 * time.Second

// HintPendingReason waits for [HintDelay], and then prints why the tasks cannot start, if they are
// blocked. It prints nothing if ctx is cancelled first.
func HintPendingReason(ctx context.Context, client ops.Queue, ids ...task.ID) {
	if !interrupt.Sleep(ctx, HintDelay) || !connect.AwaitDevStartup(ctx) {
		return
	}
	if r, err := client.PendingReason(ctx, ids...); r.Text != "" && err == nil && ctx.Err() == nil {
		console.Notef("%s", view.ReasonText(r, time.Now()))
	}
}

// maxStoreCheckInterval bounds the load that many waiting commands put on the cluster.
const maxStoreCheckInterval = time.Minute

// hintStoreOutage prints a notice once a problem of the blob store affects an awaited task. Such a task
// can stay "running" after its command has exited. The checks back off, and end when ctx is cancelled.
func hintStoreOutage(ctx context.Context, client ops.Queue, awaited func() task.ID) {
	for pause := HintDelay; interrupt.Sleep(ctx, pause); pause = min(pause*3/2, maxStoreCheckInterval) {
		id := awaited()
		if id == "" {
			continue
		}
		e, err := client.Explain(ctx, id)
		i := slices.IndexFunc(e.Reasons, func(r ops.Reason) bool { return r.Remedy == "mw store" })
		if err == nil && i >= 0 && ctx.Err() == nil {
			console.Notef("%s waits for the blob store if it reads or leaves files: %s", id, view.ReasonText(e.Reasons[i], time.Now()))
			return
		}
	}
}

// HintNoMaster prints a notice if there is no active master. The consequence parameter is the text
// with which the notice ends.
func HintNoMaster(ctx context.Context, client ops.Queue, consequence string) {
	leads, err := client.Leads(ctx)
	if err == nil && !leads && ctx.Err() == nil {
		console.Notef("no active master: %s", consequence)
	}
}

// hintUnresponsive runs after a signal. If the coordination service has not responded within a
// second, it prints a notice that explains why the process has not exited yet.
func hintUnresponsive(ctx context.Context, answered <-chan struct{}) {
	select {
	case <-answered:
	case <-ctx.Done():
	case <-time.After(time.Second):
		console.Notef("the coordination service is not responding; trying for up to %s; press Ctrl-C again to exit now", ShutdownTimeout)
	}
}

// pathHint suggests the prefix "./" if the program is a file in the current directory. It returns
// "" otherwise.
func pathHint(spec task.Spec) string {
	word, _, _ := strings.Cut(cmp.Or(strings.Join(spec.Argv, " "), spec.Shell), " ")
	if info, err := os.Stat(word); err != nil || strings.Contains(word, "/") || !info.Mode().IsRegular() {
		return ""
	}
	return fmt.Sprintf("hint: to run a program in the current directory, use ./%s", console.Abbreviate(word, 60))
}

// inputHint explains why a task with inputs has run a data file as its program, as happens with "--input *.log".
// It returns "" in all other cases.
func inputHint(spec task.Spec) string {
	word, _, _ := strings.Cut(cmp.Or(strings.Join(spec.Argv, " "), spec.Shell), " ")
	if info, err := os.Stat(word); err != nil || spec.Inputs == nil || !info.Mode().IsRegular() || info.Mode()&0o111 != 0 {
		return ""
	}
	return fmt.Sprintf("hint: %s is not a program; --input takes one path, so repeat it for each file, or name their directory", console.Abbreviate(word, 60))
}

// lineEndingHint explains why a local script with Windows line endings is "not found": the carriage return
// becomes part of the interpreter's name. It returns "" in all other cases.
func lineEndingHint(spec task.Spec) string {
	program, _, _ := strings.Cut(spec.Shell, " ")
	if len(spec.Argv) > 0 {
		program = spec.Argv[0]
	}
	if !strings.Contains(program, "/") {
		return ""
	}
	if info, err := os.Stat(program); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(program)
	if err != nil {
		return ""
	}
	defer f.Close()
	line, _ := bufio.NewReader(f).ReadSlice('\n')
	if !bytes.HasPrefix(line, []byte("#!")) || !bytes.HasSuffix(line, []byte("\r\n")) {
		return ""
	}
	return fmt.Sprintf("hint: %s has Windows line endings (CRLF), so its interpreter is not found; convert it with dos2unix", console.Abbreviate(program, 60))
}

// NotFoundHint explains why a command with the given exit code has not found its program, or returns "".
func NotFoundHint(spec task.Spec, code int) string {
	if code != cmdline.ExitNotFound {
		return ""
	}
	return cmp.Or(lineEndingHint(spec), inputHint(spec), pathHint(spec))
}
