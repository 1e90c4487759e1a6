package submit

import (
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestBatchesSplitByCountAndSize(t *testing.T) {
	small := task.Spec{Shell: "true"}
	big := task.Spec{Shell: strings.Repeat("x", 100<<10)}
	tests := []struct {
		name  string
		specs []task.Spec
		want  []int
	}{
		{name: "none", want: nil},
		{name: "one", specs: slices.Repeat([]task.Spec{small}, 1), want: []int{1}},
		{name: "full", specs: slices.Repeat([]task.Spec{small}, 100), want: []int{100}},
		{name: "one over the limit", specs: slices.Repeat([]task.Spec{small}, 101), want: []int{100, 1}},
		{name: "large specs", specs: slices.Repeat([]task.Spec{big}, 5), want: []int{2, 2, 1}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			batches, err := newBatches(tt.specs)
			if err != nil {
				t.Fatal(err)
			}
			var got []int
			for _, b := range batches {
				got = append(got, len(b.ops))
				if b.keyed {
					t.Error("keyed = true, want false")
				}
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("batches of %v, want %v", got, tt.want)
			}
		})
	}
}

func TestGeneratedKeysAreUnique(t *testing.T) {
	batches, err := newBatches(slices.Repeat([]task.Spec{{Shell: "true"}}, 50))
	if err != nil {
		t.Fatal(err)
	}
	keys := slices.Sorted(slices.Values(batches[0].keys))
	if keys = slices.Compact(keys); len(keys) != 50 || keys[0] == "" {
		t.Errorf("got %d distinct keys, the first is %q, want 50 non-empty keys", len(keys), keys[0])
	}
}

func TestDuplicateKeysAreRejected(t *testing.T) {
	specs := []task.Spec{{Shell: "a", Key: "k"}, {Shell: "b"}, {Shell: "c", Key: "k"}}
	_, err := newBatches(specs)
	if want := `submit: specs 0 and 2 have the same key "k"`; err == nil || err.Error() != want {
		t.Errorf("error = %v, want %s", err, want)
	}
}

// The service's sequence numbers wrap from 2147483647 to -2147483648.
func TestSequenceNumberOverflow(t *testing.T) {
	names := []string{"task--2147483648", "task-2147483647", "junk", "task--2147483646", "task-2147483646"}
	for from, want := range map[task.Seq][]task.ID{
		0:         {"task--2147483646", "task--2147483648", "task-2147483647", "task-2147483646"},
		1<<31 - 1: {"task--2147483646", "task--2147483648", "task-2147483647"},
		1 << 31:   {"task--2147483646", "task--2147483648"},
		1<<31 + 3: {},
	} {
		if got := newestFirst(names, from); !slices.Equal(got, want) {
			t.Errorf("from %d: %q, want %q", from, got, want)
		}
	}
	f := searchResult{now: snapshot{next: 1<<31 + 2}, from: 1<<31 - 1, read: 3}
	if !f.complete() {
		t.Error("complete() = false for three numbers around the overflow, want true")
	}
}

// A snapshot derived from a Stat lacks the highest bit of the next sequence number. The client
// learns that bit from the number of the first task that it creates.
func TestRecordCreatedUpdatesSnapshot(t *testing.T) {
	for _, tt := range []struct {
		name             string
		had, given, want task.Seq
		forgets          bool
	}{
		{name: "next", had: 7, given: 7, want: 8},
		{name: "other tasks in between", had: 7, given: 9, want: 10},
		{name: "new generation", had: 7, given: 3, forgets: true},
		{name: "after the overflow, highest bit missing", had: 7, given: 1<<31 + 7, want: 1<<31 + 8},
		{name: "after the overflow, highest bit known", had: 1<<31 + 7, given: 1<<31 + 7, want: 1<<31 + 8},
		{name: "at the overflow", had: 1<<31 - 1, given: 1 << 31, want: 1<<31 + 1},
		{name: "new generation after the overflow", had: 1<<31 + 7, given: 1<<31 + 5, forgets: true},
	} {
		v := snapshot{known: true, gen: generation{czxid: 1}, next: tt.had}
		c := &taskIndex{snapshot: v}
		c.recordCreated(v, tt.given)
		if c.snapshot.known == tt.forgets || !tt.forgets && c.snapshot.next != tt.want {
			t.Errorf("%s: snapshot %+v, want %d", tt.name, c.snapshot, tt.want)
		}
	}
}
