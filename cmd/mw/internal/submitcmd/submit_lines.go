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
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

const (
	fromStdin   = "-"            // the command line that stands for those on stdin
	linesAtOnce = 100            // submitted together, in one transaction
	maxLine     = 128<<10 - 1    // bytes: Linux starts no shell with a longer line
	readAhead   = 64 << 10       // bytes of stdin
	byteOrder   = "\xef\xbb\xbf" // that some editors put before the first line
)

// submitLines submits a task like spec for each line of stdin, as soon as it comes, and
// attends them or prints their ids. ctx ends with a signal.
func submitLines(ctx context.Context, c *cli.Context, client ops.Queue, spec task.Spec) error {
	if term.IsTerminal(int(os.Stdin.Fd())) {
		console.Notef("each line runs as a task; Ctrl-D ends the list")
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer console.IgnoreBrokenPipe()()
	all, count, code := foreground.NewGroup(client, end), 0, 0
	for read := readLines(ctx, os.Stdin); ; {
		var some lines
		select {
		case some = <-read:
		case <-ctx.Done():
		}
		if len(some.lines) == 0 && some.err == nil {
			break
		}
		specs := some.specs(spec)
		if c.IsSet("handler") {
			specs, some.err = calls(strings.TrimSpace(c.String("handler")), specs, some.err)
		}
		refs, err := submitSoon(ctx, client, specs)
		for i, ref := range refs {
			if ref.ID == "" {
				continue
			}
			count++
			if !c.Bool("detach") {
				all.Expect(ref)
				all.Attach(ctx, ref, specs[i], cmp.Or(specs[i].Shell, string(specs[i].Payload)))
			} else if _, wrong := fmt.Fprintln(c.App.Writer, ref.ID); wrong != nil {
				err = errors.Join(err, wrong)
			}
		}
		if err == nil {
			err = some.err
		}
		if err != nil {
			code = cmdline.ReportError(os.Stderr, ctx, cmdline.WithHint(err, "lines submitted before that: %d; \"mw ps\" lists their tasks", count))
			break
		}
	}
	sig, stopped := errors.AsType[interrupt.Signal](context.Cause(ctx))
	if stopped && c.Bool("detach") {
		console.Notef("%d tasks are submitted and go on", count)
		return cmdline.Exit(sig.Code())
	}
	return cmdline.Exit(max(code, all.Wait(ctx)))
}

// submitSoon submits tasks, also while ctx ends: what is begun is known soon after.
func submitSoon(ctx context.Context, client ops.Queue, specs []task.Spec) ([]ops.Ref, error) {
	patient, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	defer context.AfterFunc(ctx, func() {
		time.AfterFunc(foreground.ShutdownTimeout, func() { end(context.Cause(ctx)) })
	})()
	return client.SubmitMany(patient, specs)
}

// Lines are command lines that were read together, and why there are no more.
type lines struct {
	lines []string
	err   error // nil: there are more, or it was the end
}

// specs are like a spec, one for each line.
func (l lines) specs(like task.Spec) []task.Spec {
	specs := make([]task.Spec, len(l.lines))
	for i, line := range l.lines {
		like.Argv, like.Shell = nil, line
		specs[i] = like
		spellOut(&specs[i])
	}
	return specs
}

// readLines reads command lines as they come, until ctx ends.
func readLines(ctx context.Context, from io.Reader) <-chan lines {
	all := make(chan lines) // closed after the last
	go func() {             // ends with from, with ctx, or with the program
		defer close(all)
		r := lineReader{r: bufio.NewReaderSize(from, readAhead)}
		for {
			some, err := r.next()
			ended := err != nil
			if errors.Is(err, io.EOF) {
				err = nil
			}
			select {
			case all <- lines{some, err}:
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

// A lineReader finds command lines in a file as people write it: it leaves out blank
// lines, and takes line ends of Windows.
type lineReader struct {
	r      *bufio.Reader
	number int // of the last line that was read, from 1
}

// next waits for a line and returns it with those that came with it. The error, io.EOF at
// the end, is about what follows them.
func (l *lineReader) next() (lines []string, err error) {
	for len(lines) == 0 || len(lines) < linesAtOnce && l.hasLine() {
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

// hasLine reports whether another line is there without waiting.
func (l *lineReader) hasLine() bool {
	there, _ := l.r.Peek(l.r.Buffered())
	return bytes.IndexByte(there, '\n') >= 0
}

// read returns a line without its end.
func (l *lineReader) read() (string, error) {
	l.number++
	var line []byte
	for {
		part, err := l.r.ReadSlice('\n')
		line = append(line, part...)
		text := strings.TrimSuffix(strings.TrimSuffix(string(line), "\n"), "\r")
		switch {
		case len(text) > maxLine:
			return "", l.refuse("is longer than 128 KiB: put it into a script")
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case err != nil && (len(line) == 0 || !errors.Is(err, io.EOF)):
			return "", err
		case strings.Contains(text, "\x00"):
			return "", l.refuse("has a NUL byte: lines end with a newline")
		case l.number == 1:
			text = strings.TrimPrefix(text, byteOrder)
		}
		return text, nil
	}
}

func (l *lineReader) refuse(why string) error {
	return &cmdline.Failure{Err: fmt.Errorf("line %d of stdin %s", l.number, why), Code: cmdline.ExitUsage}
}
