package foreground

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	// MaxNamed is the maximum number of failed elements that are reported individually.
	MaxNamed = 10

	// missingOutputTimeout is how long to retry fetching element outputs from a worker that has
	// disappeared and may be restarting.
	missingOutputTimeout = 10 * time.Second
)

// An ElementPrinter prints the output of array elements, each in one piece.
type ElementPrinter struct {
	Client         ops.Queue
	Elements       ops.Selection
	Stdout, Stderr io.Writer

	Ordered    bool // print in element order instead of completion order
	Tag        bool // prefix each line with the element's value
	ShowValues bool // include the element's value in failure notices

	StdoutIsData bool // a program or a file receives the elements' stdout, so masked stdout counts as incomplete

	Attempt int // if not 0, the output of any other attempt is an error

	Record   Recorder  // may be nil
	Download *Download // if not nil, receives the files of each recorded element immediately

	missing  []array.Range // elements whose output no worker returned; unsorted
	partial  int           // number of elements with incomplete output
	Named    int           // number of failed elements reported so far
	Files    int           // number of files that the printed elements have left
	NotFound bool          // a printed element has failed with the exit code for a missing program
	warned   bool          // an unreachable worker has been reported

	masked      int    // number of elements whose stdout is unusable because of masking
	firstMasked string // the first of those elements

	printed       int    // number of elements whose finished attempt was printed
	otherAttempts int    // number of elements that have another attempt than Attempt
	firstOther    string // describes the first of those elements

	live *liveElement // set by Stream
}

// A Recorder is called for each element, and must call print once.
type Recorder func(e ops.ElementOutput, print PrintFunc) error

// A PrintFunc prints an element's output, and copies it to the given writers. It reports whether the
// output was complete.
type PrintFunc func(stdout, stderr io.Writer) (complete bool, err error)

// Follow prints the output of every element of the array as the element finishes, and returns when
// the array has finished.
func (p *ElementPrinter) Follow(ctx context.Context) (submit.Result, error) {
	r, err := p.Client.FollowElements(ctx, p.Elements, p.Ordered, func(finished ops.Selection) error {
		p.Elements = finished
		return p.Print(ctx)
	})
	if err != nil {
		return r, err
	}
	return r, p.retryMissing(ctx)
}

// FollowSelected is like Follow, but prints and waits for only the selected elements. It prints
// them in completion order.
func (p *ElementPrinter) FollowSelected(ctx context.Context) error {
	err := ops.FollowSelected(ctx, p.Client, p.Elements, func(finished ops.Selection) error {
		p.Elements = finished
		return p.Print(ctx)
	})
	if err != nil {
		return err
	}
	return p.retryMissing(ctx)
}

// retryMissing fetches missing outputs until missingOutputTimeout passes without progress, and then
// calls ReportMissing.
func (p *ElementPrinter) retryMissing(ctx context.Context) error {
	for until := time.Now().Add(missingOutputTimeout); len(p.missing) > 0 && time.Now().Before(until); {
		if !interrupt.Sleep(ctx, time.Second) {
			return context.Cause(ctx)
		}
		before := ops.Count(p.missing)
		p.Elements.Ranges, p.missing = ops.MergeRanges(p.missing), nil
		if err := p.Print(ctx); err != nil {
			return err
		}
		// Some outputs arrived, so restart the timeout. A slow reader of stdout may have used it
		// up.
		if ops.Count(p.missing) < before {
			until = time.Now().Add(missingOutputTimeout)
		}
	}
	return p.ReportMissing()
}

// ReportMissing prints the number of lost, incomplete or masked outputs, and returns [ErrIncomplete] if
// there are any.
func (p *ElementPrinter) ReportMissing() error {
	n := ops.Count(p.missing)
	if n > 0 {
		console.Notef("the output of %d elements is missing: no reachable worker has it", n)
	}
	if p.partial > 0 {
		console.Notef("the output of %d elements is incomplete", p.partial)
	}
	if p.masked == 1 {
		noteMaskedStdout(p.firstMasked)
	} else if p.masked > 1 {
		noteMaskedStdout(fmt.Sprintf("%s and %d more", p.firstMasked, p.masked-1))
	}
	if p.otherAttempts > 0 {
		console.Notef("attempt %d is not available for %d of the elements, because mw keeps only an element's last attempt: %s",
			p.Attempt, p.otherAttempts, p.firstOther)
	}
	if n+p.partial+p.masked+p.otherAttempts > 0 {
		return ErrIncomplete
	}
	return nil
}

// skipAttempt records that an element's last attempt is not the requested attempt.
func (p *ElementPrinter) skipAttempt(position, number int) {
	p.otherAttempts++
	if p.firstOther == "" {
		p.firstOther = fmt.Sprintf("the last attempt of %s is %d", p.Elements.ElementName(position), number)
	}
}

// Print prints the output of the selected elements, and records the elements whose output is
// missing.
func (p *ElementPrinter) Print(ctx context.Context) error {
	var recorded []retries.Span
	missing, err := p.Client.ElementOutputs(ctx, p.Elements, func(e ops.ElementOutput, stdout, stderr io.Reader) error {
		if p.Record == nil {
			return p.printOne(ctx, e, stdout, stderr)
		}
		if e.Failed || e.Outcome == task.OutcomeDone {
			span := retries.Span{Range: array.Range{First: e.Position, Last: e.Position}, Run: p.Elements.ID, Status: task.StatusDone}
			if e.Failed {
				span.Status = task.StatusFailed
			}
			recorded = append(recorded, span)
		}
		return p.recordOne(ctx, e, stdout, stderr)
	})
	if failed, ok := errors.AsType[*writeError](err); ok {
		return failed.error
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, api.ErrForbidden) { // The output is not missing, and a retry cannot help.
		return err
	}
	p.missing = append(p.missing, missing...)
	if err != nil && !p.warned {
		p.warned = true
		console.Notef("%s", cmdline.ErrorText(firstError(err)))
	}
	if p.Download == nil || len(recorded) == 0 {
		return nil
	}
	return p.Download.saveEarly(ctx, p.Elements, recorded)
}

// firstError returns the first of several joined errors. An unreachable worker causes one error per
// request.
func firstError(err error) error {
	first, _, _ := strings.Cut(err.Error(), "\n")
	return errors.New(first)
}

// A writeError is a local failure, such as a failed write to stdout, as opposed to an unreachable
// worker.
type writeError struct{ error }

func (p *ElementPrinter) recordOne(ctx context.Context, e ops.ElementOutput, stdout, stderr io.Reader) error {
	err := p.Record(e, func(copyOut, copyErr io.Writer) (bool, error) {
		unusable, out, errs := p.partial+p.masked, &errorRecorder{w: copyOut}, &errorRecorder{w: copyErr}
		err := p.printOne(ctx, e, io.TeeReader(stdout, out), io.TeeReader(stderr, errs))
		return p.partial+p.masked == unusable, cmp.Or(err, out.err, errs.err)
	})
	if _, isLocal := errors.AsType[*writeError](err); err != nil && !isLocal {
		return &writeError{err}
	}
	return err
}

func (p *ElementPrinter) printOne(ctx context.Context, e ops.ElementOutput, stdout, stderr io.Reader) error {
	if number := e.Number + e.Uncharged; p.Attempt != 0 && number != p.Attempt {
		p.skipAttempt(e.Position, number)
		return nil
	}
	p.printed++
	var value string
	named := p.Named <= MaxNamed && e.Failed
	if p.Tag || p.ShowValues && named {
		text, err := p.Client.ElementValue(ctx, p.Elements, e.Position)
		if err != nil {
			return &writeError{err}
		}
		value = console.Abbreviate(text, 400)
	}
	to, errs := p.Stdout, p.Stderr
	if p.live != nil {
		to, errs = p.live.resume(e)
	} else if p.Tag {
		to, errs = &tagger{w: to, tag: value + "\t"}, &tagger{w: errs, tag: value + "\t"}
	}
	var written int64
	for _, one := range []struct {
		to   io.Writer
		from io.Reader
	}{{to, stdout}, {errs, stderr}} {
		out := &errorRecorder{w: one.to}
		// The error is ignored here: out records write errors, and ElementOutputs returns read
		// errors.
		n, _ := io.Copy(out, one.from)
		if written += n; out.err != nil {
			return &writeError{out.err}
		}
		if t, ok := one.to.(*tagger); ok {
			if err := t.end(); err != nil {
				return &writeError{err}
			}
		}
	}
	isWhole := e.Gone == 0 && written >= e.StdoutBytes+e.StderrBytes
	if isWhole && p.live != nil && p.live.rewindIfDifferent() {
		return nil
	}
	p.Files += e.Files
	p.NotFound = p.NotFound || e.Failed && e.Exit == cmdline.ExitNotFound
	if !isWhole {
		p.partial++
	}
	if p.StdoutIsData && warning.Has(e.Attempt, warning.MaskedStdout) {
		p.masked, p.firstMasked = p.masked+1, cmp.Or(p.firstMasked, p.Elements.ElementName(e.Position))
	}
	if e.Warning != "" { // saves formatting the name of every element
		NoteWarnings(p.Elements.ElementName(e.Position), e.Attempt)
	}
	if !named {
		return nil
	}
	if p.Named++; p.Named > MaxNamed {
		console.Notef("more elements have failed")
		return nil
	}
	text := p.Elements.ElementName(e.Position) + " " + e.How()
	if e.Error != "" {
		text += " (" + console.Abbreviate(e.Error, 400) + ")"
	}
	if value != "" {
		text += ": " + value
	}
	console.Notef("%s", text)
	return nil
}

// An errorRecorder is a writer that records the error of its last write.
type errorRecorder struct {
	w   io.Writer
	err error
}

func (k *errorRecorder) Write(b []byte) (n int, err error) {
	n, k.err = k.w.Write(b)
	return n, k.err
}

// A tagger is a writer that prefixes each line with a tag. Its end method terminates an unfinished
// last line.
type tagger struct {
	w      io.Writer
	tag    string
	inLine bool
}

func (t *tagger) Write(b []byte) (int, error) {
	for line := range bytes.Lines(b) {
		if !t.inLine {
			line = append([]byte(t.tag), line...)
		}
		if _, err := t.w.Write(line); err != nil {
			return 0, err
		}
		t.inLine = line[len(line)-1] != '\n'
	}
	return len(b), nil
}

func (t *tagger) end() (err error) {
	if t.inLine {
		_, err = t.w.Write([]byte("\n"))
	}
	return err
}
