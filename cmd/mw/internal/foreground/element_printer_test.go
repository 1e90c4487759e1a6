package foreground

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestOneWorkerThatHasGoneIsSaidOnce(t *testing.T) {
	gone := fmt.Errorf("submit: worker at w1:1: %w", io.EOF)
	err := errors.Join(errors.Join(gone, gone), gone)
	if got, want := cmdline.ErrorText(firstOf(err)), "worker at w1:1: EOF"; got != want {
		t.Errorf("said %q, want %q", got, want)
	}
}

// An output of which a part is missing is said, and is no success.
func TestOutputsOfElementsThatAreCut(t *testing.T) {
	for _, tt := range []struct {
		kept, gone int64
		cut        bool
	}{{kept: 3}, {kept: 4, cut: true}, {kept: 3, gone: 1, cut: true}} {
		p := ElementPrinter{Progress: array.NewProgress(1), Stdout: io.Discard, Stderr: io.Discard}
		e := submit.Element{Attempt: task.Attempt{StdoutBytes: tt.kept}, Gone: tt.gone}
		err := p.printOne(t.Context(), e, strings.NewReader("abc"), strings.NewReader(""))
		if missing := p.ReportMissing(); err != nil || (missing != nil) != tt.cut {
			t.Errorf("%+v: %v, %v", tt, err, missing)
		}
	}
}

// All before the first that has not ended have their turn, and each once.
func TestOrderedElements(t *testing.T) {
	p := ElementPrinter{Array: &submit.Array{Spec: task.Spec{Array: &task.Array{Count: 10}}}, Progress: array.NewProgress(10)}
	for _, step := range []struct {
		letters string
		want    []array.Range
	}{
		{".d-d......", nil},
		{"fd-d.d..--", []array.Range{{First: 0, Last: 1}, {First: 3, Last: 3}}},
		{"fd-d.ddd--", nil},
		{"fd-ddddd--", []array.Range{{First: 4, Last: 7}}},
		{"fd-ddddd--", nil},
	} {
		p.Progress.Join(0, array.Letters(step.letters))
		if got := p.ended(); !slices.Equal(got, step.want) {
			t.Errorf("after %s it is the turn of %v, want %v", step.letters, got, step.want)
		}
	}
}

func TestTagsBeginEachLine(t *testing.T) {
	var out bytes.Buffer
	tagged := &tagger{w: &out, tag: "a.png\t"}
	for _, part := range []string{"one\ntw", "o\n", "", "\nend"} {
		if _, err := io.WriteString(tagged, part); err != nil {
			t.Fatal(err)
		}
	}
	if err := tagged.end(); err != nil {
		t.Fatal(err)
	}
	if want := "a.png\tone\na.png\ttwo\na.png\t\na.png\tend\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
