package foreground

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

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

// inputHint explains why a task with inputs has not found a program that is a local file. Either the program was not
// uploaded, or a data file was run as the program, as happens with "--input *.log". It returns "" in all other cases.
func inputHint(spec task.Spec, inputs []string) string {
	word, _, _ := strings.Cut(spec.Shell, " ")
	if len(spec.Argv) > 0 {
		word = spec.Argv[0]
	}
	info, err := os.Stat(word)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	name, hasSharedInputs := console.Abbreviate(word, 60), spec.Inputs.Files != ""
	isData := info.Mode()&0o111 == 0 && (hasSharedInputs || !strings.Contains(word, "/"))
	mayBeUploaded := spec.Inputs.Inherit || hasSharedInputs && len(inputs) == 0 || slices.ContainsFunc(inputs, func(input string) bool {
		below, err := filepath.Rel(input, word)
		return err == nil && filepath.IsLocal(below)
	})
	switch {
	case isData:
		return fmt.Sprintf("hint: %s is not a program; --input takes one path, so repeat it for each file, or name their directory", name)
	case mayBeUploaded || !filepath.IsLocal(word):
		return ""
	case !strings.Contains(word, "/"):
		return fmt.Sprintf("hint: %s is not in the scratch directory; upload it with --input %[1]s, and run it as ./%[1]s", name)
	}
	return fmt.Sprintf("hint: %s is not in the scratch directory; upload it with --input %[1]s", name)
}

// lineEndingHint explains why a local script with Windows line endings is "not found": the carriage return
// becomes part of the interpreter's name. It returns "" in all other cases.
func lineEndingHint(spec task.Spec, code int) string {
	program, _, _ := strings.Cut(spec.Shell, " ")
	if len(spec.Argv) > 0 {
		program = spec.Argv[0]
	}
	if code != cmdline.ExitNotFound || !strings.Contains(program, "/") {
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

// WorkdirHint returns a hint about the working directory for a command with the given exit code, or
// "". The hint suggests --here if the command ran in a scratch directory but mentions a file in the
// current directory. The inputs are the paths of --input, if they are known.
func WorkdirHint(spec task.Spec, code int, inputs ...string) string {
	if hint := lineEndingHint(spec, code); hint != "" {
		return hint
	}
	if dir, err := os.Getwd(); err == nil && spec.Dir == dir && code == cmdline.ExitNotFound {
		return pathHint(spec)
	}
	if spec.Inputs != nil && code == cmdline.ExitNotFound {
		return inputHint(spec, inputs)
	}
	if spec.Dir != "" || spec.Inputs != nil || code < 1 || code > cmdline.ExitNotFound || code == cmdline.ExitTimedOut || code == cmdline.ExitFailed {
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
		if word == "mw" && code != cmdline.ExitNotFound { // The worker has found its own mw.
			continue
		}
		as := ""
		if i == 0 && code == cmdline.ExitNotFound && !strings.Contains(word, "/") {
			as = ", and run it as ./" + word
		}
		remedy := "upload it with --input or add --here"
		if spec.Array != nil || len(spec.Outputs) > 0 { // Its flags may require the scratch directory.
			remedy = "upload it with --input"
		}
		return fmt.Sprintf("hint: the command ran in an empty scratch directory, but %s is in the current directory; %s%s", console.Abbreviate(word, 60), remedy, as)
	}
	return ""
}
