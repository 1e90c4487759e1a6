package foreground

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task/array"
)

const (
	// MaxNamed is how many elements that failed are named as they do.
	MaxNamed = 10

	// outputPatience is how long we wait for the outputs of elements whose worker has just gone, and may be
	// started again.
	outputPatience = 10 * time.Second
)

// An ElementPrinter prints what the elements of an array have printed, each as a whole.
type ElementPrinter struct {
	Array          *submit.Array
	Stdout, Stderr io.Writer

	Ordered    bool // in the order of the elements
	Tag        bool // each line begins with the element's value
	ShowValues bool // failures are said with the element's value

	Progress *array.Progress
	next     int           // ordered: the first element that was not printed
	missing  []array.Range // nobody had their outputs, in any order
	partial  int           // elements of which a part of the output is gone
	Named    int           // elements that failed and were named
	silent   bool          // it was said that a worker does not answer
}

// Follow prints elements as they end, and returns when the array has.
func (p *ElementPrinter) Follow(ctx context.Context) (submit.Result, error) {
	r, err := p.Array.Follow(ctx, func(progress *array.Progress, some []array.Range) error {
		if p.Progress = progress; p.Ordered {
			some = p.ended()
		}
		return p.Print(ctx, some)
	})
	if err != nil {
		return r, err
	}
	for until := time.Now().Add(outputPatience); len(p.missing) > 0 && time.Now().Before(until); {
		if !interrupt.Sleep(ctx, time.Second) {
			return r, context.Cause(ctx)
		}
		some, before := p.missing, CountElements(p.missing)
		p.missing = nil
		slices.SortFunc(some, func(a, b array.Range) int { return a.First - b.First })
		if err := p.Print(ctx, some); err != nil {
			return r, err
		}
		if CountElements(p.missing) < before { // who reads us may have taken long
			until = time.Now().Add(outputPatience)
		}
	}
	return r, p.ReportMissing()
}

// ReportMissing says how many outputs are gone, and returns ErrIncomplete then.
func (p *ElementPrinter) ReportMissing() error {
	n := CountElements(p.missing)
	if n > 0 {
		console.Notef("the outputs of %d elements are gone: no worker that answers has them", n)
	}
	if p.partial > 0 {
		console.Notef("a part of the output is gone of %d elements", p.partial)
	}
	if n+p.partial > 0 {
		return ErrIncomplete
	}
	return nil
}

// CountElements returns how many elements are in the ranges.
func CountElements(some []array.Range) (n int) {
	for _, r := range some {
		n += r.Len()
	}
	return n
}

// ended returns the elements from the next one on of which all have ended.
func (p *ElementPrinter) ended() (some []array.Range) {
	end := p.Array.Spec.Array.Count
	for open := range p.Progress.Ranges(p.next, func(l array.Letter) bool { return !l.Ended() }) {
		end = open.First
		break
	}
	for r := range p.Progress.Ranges(p.next, func(l array.Letter) bool { return l.Ended() && l != array.NotChosen }) {
		if r.First >= end {
			break
		}
		some = append(some, array.Range{First: r.First, Last: min(r.Last, end-1)})
	}
	p.next = end
	return some
}

// Print prints the outputs of elements, and notes whose are missing.
func (p *ElementPrinter) Print(ctx context.Context, some []array.Range) error {
	missing, err := p.Array.Outputs(ctx, some, func(e submit.Element, stdout, stderr io.Reader) error {
		return p.printOne(ctx, e, stdout, stderr)
	})
	if failed, ok := errors.AsType[*writeError](err); ok {
		return failed.error
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	for _, r := range missing {
		for i := r.First; i <= r.Last; i++ {
			if l := p.Progress.At(i); l == array.Done || l == array.Failed || l == array.TimedOut { // the others may never have run
				p.missing = append(p.missing, array.Range{First: i, Last: i})
			}
		}
	}
	if err != nil && !p.silent {
		p.silent = true
		console.Notef("%s", cmdline.ErrorText(firstOf(err)))
	}
	return nil
}

// firstOf returns the first of errors that were joined: a worker that has gone makes one for each request.
func firstOf(err error) error {
	first, _, _ := strings.Cut(err.Error(), "\n")
	return errors.New(first)
}

// A writeError is that of our own output.
type writeError struct{ error }

func (p *ElementPrinter) printOne(ctx context.Context, e submit.Element, stdout, stderr io.Reader) error {
	var value string
	named := p.Named <= MaxNamed && p.Progress.At(e.Position).Failure()
	if p.Tag || p.ShowValues && named {
		data, err := p.Array.Value(ctx, e.Position)
		if err != nil {
			return &writeError{err}
		}
		value = console.Abbreviate(view.ValueText(p.Array, data, e.Position), 400)
	}
	to, errs := p.Stdout, p.Stderr
	if p.Tag {
		to, errs = &tagger{w: to, tag: value + "\t"}, &tagger{w: errs, tag: value + "\t"}
	}
	var written int64
	for _, one := range []struct {
		to   io.Writer
		from io.Reader
	}{{to, stdout}, {errs, stderr}} {
		out := &kept{w: one.to}
		n, _ := io.Copy(out, one.from) // a worker's error comes back from Outputs
		if written += n; out.err != nil {
			return &writeError{out.err}
		}
		if t, ok := one.to.(*tagger); ok {
			if err := t.end(); err != nil {
				return &writeError{err}
			}
		}
	}
	if e.Gone > 0 || written < e.StdoutBytes+e.StderrBytes {
		p.partial++
	}
	if !named {
		return nil
	}
	if p.Named++; p.Named > MaxNamed {
		console.Notef("more have failed")
		return nil
	}
	n, _ := p.Array.ID().Seq()
	text := fmt.Sprintf("%d.%d %s", n, p.Array.Spec.Array.Number(e.Position), e.How())
	if e.Error != "" {
		text += " (" + console.Abbreviate(e.Error, 400) + ")"
	}
	if value != "" {
		text += ": " + value
	}
	console.Notef("%s", text)
	return nil
}

// kept is a writer that keeps its error.
type kept struct {
	w   io.Writer
	err error
}

func (k *kept) Write(b []byte) (n int, err error) {
	n, k.err = k.w.Write(b)
	return n, k.err
}

// A tagger begins each line with a tag, and ends the last one.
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
