package submitcmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

const (
	fromStdin     = "-"            // argument that means "read from stdin"
	maxBatchLines = 100            // maximum lines submitted in one transaction
	maxLine       = 128<<10 - 1    // bytes; Linux's limit for a single argument
	readAhead     = 64 << 10       // size of the stdin buffer in bytes
	byteOrderMark = "\xef\xbb\xbf" // UTF-8 byte order mark, written by some editors
)

// submitLines submits one task per line of stdin as the lines arrive, using spec as a template. It
// then waits for the tasks, or prints their IDs with --detach. A signal cancels ctx.
func submitLines(ctx context.Context, c *cli.Context, client ops.Queue, spec task.Spec) error {
	if term.IsTerminal(int(os.Stdin.Fd())) {
		console.Notef("enter one command per line; press Ctrl-D to finish")
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer console.IgnoreBrokenPipe()()
	all, count, code := foreground.NewGroup(client, end), 0, 0
	var last task.ID // With --detach, it stands for all tasks, because they have the same requirements.
	check := lineCheck(c, spec)
	for read := readLines(ctx, os.Stdin); ; {
		batch := nextBatch(ctx, read)
		if batch.isEnd() {
			break
		}
		specs := batch.specs(spec)
		if err := check(specs); err != nil {
			specs, batch.err = nil, err
		}
		if c.IsSet("handler") {
			specs, batch.err = toHandlerCalls(strings.TrimSpace(c.String("handler")), specs, batch.err)
		}
		refs, err := submitWithGrace(ctx, client, specs)
		detach := c.Bool("detach")
		var ids []byte
		for i, ref := range refs {
			if ref.ID == "" {
				continue
			}
			count++
			if !detach {
				all.Expect(ref)
				all.Attach(ctx, ref, specs[i], cmp.Or(specs[i].Shell, string(specs[i].Payload)))
			} else {
				ids, last = append(append(ids, ref.ID...), '\n'), ref.ID
			}
		}
		if len(ids) > 0 {
			if _, writeErr := c.App.Writer.Write(ids); writeErr != nil {
				err = errors.Join(err, writeErr)
			}
		}
		if err = cmp.Or(err, batch.err); err != nil {
			code = cmdline.ReportError(os.Stderr, ctx, withLinesHint(err, count))
			break
		}
	}
	sig, stopped := errors.AsType[interrupt.Signal](context.Cause(ctx))
	if stopped && c.Bool("detach") {
		console.Notef("%d tasks were submitted and will run", count)
		return cmdline.Exit(sig.Code())
	}
	if last != "" {
		warnIfNoWorker(ctx, c, client, last)
	}
	return cmdline.Exit(max(code, all.Wait(ctx)))
}

// withLinesHint adds the number of submitted lines to the error that ends [submitLines].
func withLinesHint(err error, count int) error {
	hint := `"mw ps" lists their tasks`
	switch {
	case cmdline.IsUnknown(err):
		hint = fmt.Sprintf(`up to %d more may have been submitted, so check "mw ps" before you submit the remaining lines`, maxBatchLines)
	case errors.Is(err, submit.ErrFull):
		hint = cmdline.HintFor(err)
	}
	return cmdline.WithHint(err, "lines submitted before the error: %d; %s", count, hint)
}

// submitWithGrace submits a batch of tasks. If ctx is cancelled, the request gets
// [foreground.ShutdownTimeout] to complete, so that its outcome is usually known.
func submitWithGrace(ctx context.Context, client ops.Queue, specs []task.Spec) ([]ops.Ref, error) {
	graceCtx, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(foreground.ShutdownTimeout, func() { end(context.Cause(ctx)) })
	})()
	return client.SubmitMany(graceCtx, specs)
}

// A lineBatch holds command lines that were read together.
type lineBatch struct {
	lines []string
	err   error // read error that followed the lines; nil at EOF
}

// nextBatch waits for a batch from [readLines]. It returns an empty batch at the end of the input, or when ctx is done.
func nextBatch(ctx context.Context, read <-chan lineBatch) (batch lineBatch) {
	select {
	case batch = <-read:
	case <-ctx.Done():
	}
	return batch
}

func (l lineBatch) isEnd() bool { return len(l.lines) == 0 && l.err == nil }

// specs returns one copy of the template spec per line, with the line as its command.
func (l lineBatch) specs(template task.Spec) []task.Spec {
	specs := make([]task.Spec, len(l.lines))
	for i, line := range l.lines {
		template.Argv, template.Shell = nil, line
		specs[i] = template
		escapeInvalidUTF8(&specs[i])
	}
	return specs
}

// readLines sends batches of command lines on the returned channel as they arrive, until the input
// ends or ctx is cancelled.
func readLines(ctx context.Context, from io.Reader) <-chan lineBatch {
	all := make(chan lineBatch) // closed after the last batch
	go func() {                 // Runs until the input ends, ctx is cancelled or the process exits.
		defer close(all)
		r := lineReader{r: bufio.NewReaderSize(from, readAhead)}
		for {
			batch, err := r.next()
			ended := err != nil
			if errors.Is(err, io.EOF) {
				err = nil
			}
			select {
			case all <- lineBatch{batch, err}:
			case <-ctx.Done():
				return
			}
			if ended {
				return
			}
		}
	}()
	return all
}

// A lineReader reads command lines. It skips blank lines and accepts Windows line endings.
type lineReader struct {
	r      *bufio.Reader
	number int // number of the last line read, starting at 1
}

// next blocks until a line is available, and returns it along with any further buffered lines. The
// returned lines are valid even if err is not nil. At the end of the input, err is io.EOF.
func (l *lineReader) next() (lines []string, err error) {
	for len(lines) == 0 || len(lines) < maxBatchLines && l.hasLine() {
		line, err := l.read()
		if err != nil {
			return lines, err
		}
		if strings.TrimSpace(line) != "" {
			lines = append(lines, line)
		}
	}
	return lines, nil
}

// hasLine reports whether a complete line is buffered.
func (l *lineReader) hasLine() bool {
	buffered, _ := l.r.Peek(l.r.Buffered())
	return bytes.IndexByte(buffered, '\n') >= 0
}

// read returns the next line without its line ending.
func (l *lineReader) read() (string, error) {
	l.number++
	var line []byte
	for {
		part, err := l.r.ReadSlice('\n')
		line = append(line, part...)
		text := strings.TrimSuffix(strings.TrimSuffix(string(line), "\n"), "\r")
		switch {
		case len(text) > maxLine:
			return "", l.lineError("is longer than 128 KiB; put the command in a script")
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && (len(line) == 0 || !errors.Is(err, io.EOF)):
			return "", err
		case strings.Contains(text, "\x00"):
			return "", l.lineError("contains a NUL byte; separate commands with newlines")
		case l.number == 1:
			text = strings.TrimPrefix(text, byteOrderMark)
		}
		return text, nil
	}
}

func (l *lineReader) lineError(why string) error {
	return &cmdline.Failure{Err: fmt.Errorf("line %d of stdin %s", l.number, why), Code: cmdline.ExitUsage}
}
