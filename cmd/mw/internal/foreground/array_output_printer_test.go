package foreground

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

func TestUnreachableWorkerIsReportedOnce(t *testing.T) {
	gone := fmt.Errorf("submit: worker at w1:1: %w", io.EOF)
	err := errors.Join(errors.Join(gone, gone), gone)
	if got, want := cmdline.ErrorText(firstError(err)), "worker at w1:1: EOF"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Incomplete output is reported as an error.
func TestIncompleteElementOutputIsAnError(t *testing.T) {
	for _, tt := range []struct {
		kept, gone int64
		cut        bool
	}{{kept: 3}, {kept: 4, cut: true}, {kept: 3, gone: 1, cut: true}} {
		p := ElementPrinter{Stdout: io.Discard, Stderr: io.Discard}
		e := ops.ElementOutput{Element: submit.Element{Attempt: task.Attempt{StdoutBytes: tt.kept}, Gone: tt.gone}}
		err := p.printOne(t.Context(), e, strings.NewReader("abc"), strings.NewReader(""))
		if missing := p.ReportMissing(); err != nil || (missing != nil) != tt.cut {
			t.Errorf("%+v: %v, %v", tt, err, missing)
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
