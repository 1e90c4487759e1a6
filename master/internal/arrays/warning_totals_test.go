package arrays

import (
	"fmt"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestWarningsAreSummarizedAcrossFailovers(t *testing.T) {
	now, spec := time.Date(2027, 2, 1, 1, 0, 0, 0, time.UTC), task.Spec{Array: &task.Array{First: 10, Step: 1, Count: 6}}
	found := Found{ResultsLast: -1}
	for position, tt := range []struct{ warning, want string }{
		{"a", "element 10: a"},
		{"b", "element 10: a; element 11: b"},
		{"a", "3 elements have warnings; element 10: a; element 11: b"},
		{"c", "4 elements have warnings; element 10: a; element 11: b; element 13: c"},
		{"d", "5 elements have warnings; element 10: a; element 11: b; element 13: c"},
	} {
		report := array.Part{
			Spans:  []array.Span{{First: position, Letters: array.Letters{byte(array.Done)}}},
			Warned: 1, Warnings: map[int]string{position: tt.warning},
		}
		found.Parts = []Part{{Part: report, Name: fmt.Sprint("part-", position), Created: now}}
		a, err := New(spec, found, now)
		if err != nil {
			t.Fatal(err)
		}
		found.Counts = a.Write(now).Counts.Data
		if got := a.Warning(); got != tt.want {
			t.Errorf("warning = %q, want %q", got, tt.want)
		}
	}
}
