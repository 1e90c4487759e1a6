package retries

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// parseFamily parses arrays with the IDs 0, 1, …. Each element is done (d), failed (f), cancelled (c),
// unfinished (.) or not included (-).
func parseFamily(text string) (runs []Run) {
	states := map[rune]task.Status{'d': task.StatusDone, 'f': task.StatusFailed, 'c': task.StatusCancelled}
	for i, elements := range strings.Fields(text) {
		r := Run{Link: Link{ID: task.Seq(i).TaskID(), Root: task.Seq(0).TaskID()}, IsArray: true}
		for _, letter := range "dcf." { // the last matching state takes precedence
			if strings.ContainsRune(elements, letter) {
				r.Status = states[letter]
			}
		}
		for n, letter := range elements {
			if letter != '-' {
				r.Elements = appendSpan(r.Elements, Span{array.Range{First: n, Last: n}, r.ID, states[letter]})
			}
		}
		runs = append(runs, r)
	}
	return runs
}

func TestResolve(t *testing.T) {
	for _, tt := range []struct {
		name, family string
		status       task.Status
		from         string // the run that determines each element
		replacedBy   string
	}{
		{"no retry", "dfc", "failed", "000", ""},
		{"cancelled elements remain", "dfc -d-", "cancelled", "010", ""},
		{"two retries complete the array", "dfc -d- --d", "done", "012", "2"},
		{"a later failure is not hidden", "ff d-", "failed", "10", ""},
		{"the array is unfinished", "f. d-", "", "10", ""},
		{"the retry is unfinished", "df -.", "", "01", "1"},
		{"the retry fails", "dff -df", "failed", "011", "1"},
		{"success is final", "df -d ff", "done", "01", "2"},
		{"a concurrent retry may still succeed", "f . f", "", "1", "2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runs := parseFamily(tt.family)
			o, from := Resolve(runs[0], runs[1:]), ""
			for _, s := range o.Elements {
				from += strings.Repeat(s.Run.Short(), s.Len())
			}
			if o.Status != tt.status || from != tt.from || o.ReplacedBy.Short() != tt.replacedBy {
				t.Errorf("got %q from %s, replaced by %q; want %q from %s, replaced by %q", o.Status, from, o.ReplacedBy.Short(), tt.status, tt.from, tt.replacedBy)
			}
		})
	}
}

// Clients of 1.0.0 set retry_of even if a retry omits cancelled elements. In the history, only the
// counts can show that.
func TestResolveWithoutElements(t *testing.T) {
	first := Run{Link: Link{ID: "task-0000000000"}, IsArray: true, Status: task.StatusFailed, Counts: array.Counts{Done: 1, Failed: 2, Cancelled: 47}}
	for size, want := range map[int]task.Status{2: task.StatusFailed, 49: task.StatusDone, 50: task.StatusDone} {
		retry := Run{Link: Link{ID: "task-0000000001", Of: first.ID}, IsArray: true, Status: task.StatusDone, Counts: array.Counts{Done: size}}
		if got := Resolve(first, []Run{retry}).Status; got != want {
			t.Errorf("after a retry of %d elements: got %q, want %q", size, got, want)
		}
	}
}

// A complete retry also settles an older partial retry whose elements have left the history, unless
// that retry repeated elements that had already succeeded.
func TestCompleteRetrySettlesExpiredPartialRetry(t *testing.T) {
	const root = "task-0000000000"
	for _, tt := range []struct {
		remaining, laterIsPartial bool
		want                      task.Status
	}{{true, false, task.StatusDone}, {false, false, task.StatusFailed}, {true, true, task.StatusFailed}} {
		old := Run{Link: Link{ID: "task-0000000002", Root: root, Partial: true, Remaining: tt.remaining}, IsArray: true, Status: task.StatusFailed}
		later := Run{Link: Link{ID: "task-0000000008", Of: root, Root: root, Partial: tt.laterIsPartial}, IsArray: true, Status: task.StatusDone}
		if got := Resolve(old, []Run{later}).Status; got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
