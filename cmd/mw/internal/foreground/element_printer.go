package foreground

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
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
	Client         ops.Queue
	Elements       ops.Selection
	Stdout, Stderr io.Writer

	Ordered    bool // in the order of the elements
	Tag        bool // each line begins with the element's value
	ShowValues bool // failures are said with the element's value

	missing []array.Range // nobody had their outputs, in any order
	partial int           // elements of which a part of the output is gone
	Named   int           // elements that failed and were named
	silent  bool          // it was said that a worker does not answer
}

// Follow prints elements as they end, and returns when the array has.
func (p *ElementPrinter) Follow(ctx context.Context) (submit.Result, error) {
	r, err := p.Client.FollowElements(ctx, p.Elements, p.Ordered, func(finished ops.Selection) error {
		p.Elements = finished
		return p.Print(ctx)
	})
	if err != nil {
		return r, err
	}
	for until := time.Now().Add(outputPatience); len(p.missing) > 0 && time.Now().Before(until); {
		if !interrupt.Sleep(ctx, time.Second) {
			return r, context.Cause(ctx)
		}
		before := ops.Count(p.missing)
		p.Elements.Ranges, p.missing = ops.MergeRanges(p.missing), nil
		if err := p.Print(ctx); err != nil {
			return r, err
		}
		if ops.Count(p.missing) < before { // who reads us may have taken long
			until = time.Now().Add(outputPatience)
		}
	}
	return r, p.ReportMissing()
}

// ReportMissing says how many outputs are gone, and returns ErrIncomplete then.
func (p *ElementPrinter) ReportMissing() error {
	n := ops.Count(p.missing)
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

// Print prints the outputs of elements, and notes whose are missing.
func (p *ElementPrinter) Print(ctx context.Context) error {
	missing, err := p.Client.ElementOutputs(ctx, p.Elements, func(e ops.ElementOutput, stdout, stderr io.Reader) error {
		return p.printOne(ctx, e, stdout, stderr)
	})
	if failed, ok := errors.AsType[*writeError](err); ok {
		return failed.error
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	p.missing = append(p.missing, missing...)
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

func (p *ElementPrinter) printOne(ctx context.Context, e ops.ElementOutput, stdout, stderr io.Reader) error {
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
