package foreground

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A runningElement is a queue with one element, whose first attempt runs for a minute.
type runningElement struct {
	ops.Queue
	live, final string // stdout while the first attempt runs, and in the record
	lastAttempt int
	finalErr    error
}

func (q runningElement) Elements(context.Context, ops.Selection) (ops.ElementList, error) {
	return ops.ElementList{Elements: []ops.Element{{Progress: &task.Progress{Attempt: 1}}}}, nil
}

func (q runningElement) ElementValue(context.Context, ops.Selection, int) (string, error) {
	return "v", nil
}

func (q runningElement) LiveOutput(_ context.Context, _ ops.Selection, in submit.LiveQuery, read func(int64, []byte) error) (bool, error) {
	if in.Stream == submit.Stderr {
		return true, nil
	}
	return true, read(in.From, []byte(q.live[in.From:]))
}

func (q runningElement) FollowElements(_ context.Context, s ops.Selection, _ bool, finished func(ops.Selection) error) (submit.Result, error) {
	time.Sleep(time.Minute)
	return submit.Result{}, finished(s)
}

func (q runningElement) ElementOutputs(_ context.Context, s ops.Selection, read func(ops.ElementOutput, io.Reader, io.Reader) error) ([]array.Range, error) {
	if q.finalErr != nil {
		return s.Ranges, q.finalErr
	}
	e := submit.Element{Number: q.lastAttempt, Attempt: task.Attempt{StdoutBytes: int64(len(q.final))}}
	return nil, read(ops.ElementOutput{Element: e}, strings.NewReader(q.final), strings.NewReader(""))
}

func printerOf(q runningElement, stdout io.Writer) *ElementPrinter {
	return &ElementPrinter{Client: q, Elements: ops.Selection{Ranges: []array.Range{{}}}, Stdout: stdout, Stderr: io.Discard}
}

func TestStreamEndsWithTheWholeLastAttempt(t *testing.T) {
	for _, tt := range []struct {
		name string
		q    runningElement
		tag  bool
		want string
	}{
		{name: "continued", q: runningElement{live: "ab", final: "abc", lastAttempt: 1}, want: "abc"},
		{name: "all live", q: runningElement{live: "abc", final: "abc", lastAttempt: 1}, want: "abc"},
		{name: "tagged", q: runningElement{live: "a\nb", final: "a\nbc", lastAttempt: 1}, tag: true, want: "v\ta\nv\tbc\n"},
		{name: "retried", q: runningElement{live: "ab", final: "abc", lastAttempt: 2}, want: "ababc"},
		{name: "restarted", q: runningElement{live: "xy", final: "abc", lastAttempt: 1}, want: "xyabc"},
		{name: "restarted and shorter", q: runningElement{live: "abc", final: "a", lastAttempt: 1}, want: "abca"},
		{name: "no live output", q: runningElement{final: "abc", lastAttempt: 1}, want: "abc"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			p := printerOf(tt.q, &out)
			p.Tag = tt.tag
			if err := p.Stream(t.Context()); err != nil || out.String() != tt.want {
				t.Errorf("%s: got %q, %v, want %q", tt.name, out.String(), err, tt.want)
			}
		})
	}
}

func TestRefusedOutputIsNotMissing(t *testing.T) {
	p := printerOf(runningElement{finalErr: api.ErrForbidden}, io.Discard)
	if err := p.Print(t.Context()); !errors.Is(err, api.ErrForbidden) || len(p.missing) > 0 {
		t.Errorf("got %v and the missing elements %v, want only the refusal", err, p.missing)
	}
}
