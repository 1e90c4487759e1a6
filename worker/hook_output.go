package worker

import (
	"bytes"
	"context"
	"fmt"
	"os"

	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// endedSuffix is the suffix of the file that a hook finds in $MW_ENDED_OUTPUT.
const endedSuffix = ".ended"

// writeEndedOutput gives a hook the output of the task that triggered it. The worker reads the
// output with its own credentials, because the hook's command may have none.
func (w *Worker) writeEndedOutput(ctx context.Context, a *attempt) error {
	last, place, err := w.dependencyReader(a).Ending(ctx, a.spec.HookOf, &a.spec)
	if err != nil && !isPermanent(err) {
		return fmt.Errorf("read the output of %s: %w", a.spec.HookOf, err)
	}
	found := place != taskstore.Gone
	if a.endedCause = new(dependency.Cause); found {
		*a.endedCause = w.dependencyReader(a).FailureCause(ctx, a.spec.HookOf, last)
	}
	text := endedOutput(a.spec.HookOf, last, found, append(dependency.HookWarnings(last), a.endedCause.Elements...)...)
	if w.isFunction(&a.spec) {
		a.endedText = string(text)
		return nil
	}
	a.endedOutput = w.dir.attemptPath(a, endedSuffix)
	if err := os.WriteFile(a.endedOutput, text, 0o600); err != nil {
		return err
	}
	return a.runAs().Own(a.endedOutput)
}

// endedOutput returns the stored tails of the last attempt's stdout and stderr, followed by the notes and a line
// that describes how the task ended. The result is never empty.
func endedOutput(id task.ID, last task.Attempt, found bool, notes ...string) []byte {
	var b bytes.Buffer
	for _, s := range []struct {
		name string
		tail []byte
		size int64
	}{{"stdout", last.Stdout, last.StdoutBytes}, {"stderr", last.Stderr, last.StderrBytes}} {
		if omitted := s.size - int64(len(s.tail)); omitted > 0 {
			fmt.Fprintf(&b, "mw: the first %d bytes of %s are omitted; see \"mw logs --both %s\"\n", omitted, s.name, id.Short())
		}
		b.Write(s.tail)
		if len(s.tail) > 0 && !bytes.HasSuffix(s.tail, []byte("\n")) {
			b.WriteByte('\n')
		}
	}
	for _, note := range notes {
		fmt.Fprintf(&b, "mw: %s\n", note)
	}
	fmt.Fprintf(&b, "mw: task %s: %s\n", id.Short(), dependency.EndingText(id, last, found))
	return b.Bytes()
}
