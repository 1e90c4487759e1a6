package records

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSetMatchesSortedList(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var s TaskSet
		var want []uint32
		for range rng.IntN(40) {
			n := rng.Uint32N(30) - 10 // includes the highest numbers and 0
			s.Add(n)
			want = append(want, n)
		}
		if sorted := TaskSetOf(want); !slices.Equal(s, sorted) {
			t.Fatalf("Add in random order gives %v, want %v", s, sorted)
		}
		want = slices.Compact(want)
		if got := slices.Collect(s.All()); !slices.Equal(got, want) || s.Len() != int64(len(want)) {
			t.Fatalf("%v has %v, want %v", s, got, want)
		}
		if n := rng.Uint32N(30) - 10; s.Has(n) != slices.Contains(want, n) {
			t.Fatalf("%v: Has(%d) = %t", s, n, s.Has(n))
		}
	}
}

func TestParsePayloadRejectsBadTargets(t *testing.T) {
	for _, payload := range []string{``, `{}`, `{"tasks":7}`, `{"tasks":"3-1"}`, `{"tasks":"1,1"}`, `{"tasks":"1,"}`, `{"tasks":"-1"}`,
		`{"tasks":"4294967296"}`, `{"tasks":"0-4294967295"}`} {
		if s, err := ParseBulkPayload([]byte(payload)); err == nil {
			t.Errorf("ParsePayload(%s) = %v, want an error", payload, s)
		}
	}
}

// scattered returns a set with n ranges that have the longest text form.
func scattered(n int) (s TaskSet) {
	for i := range uint32(n) {
		s = append(s, TaskRange{4_000_000_000 + 3*i, 4_000_000_001 + 3*i})
	}
	return s
}

func TestSplitFitsRequests(t *testing.T) {
	for _, s := range []TaskSet{scattered(3 * maxRanges), {{0, math.MaxUint32}}, {{5, 5}}} {
		var total int64
		for _, part := range SplitBulk(s) {
			payload := BulkPayload(part)
			if _, err := ParseBulkPayload(payload); err != nil || len(payload) > 400<<10 {
				t.Fatalf("a part takes %d bytes, error %v", len(payload), err)
			}
			total += part.Len()
		}
		if total != s.Len() {
			t.Errorf("the parts have %d tasks, want %d", total, s.Len())
		}
	}
}

func TestLargeReportConfirmsNoFailedTask(t *testing.T) {
	failed := scattered(maxRanges)
	for _, r := range []BulkReport{{Unchanged: failed}, {Needed: failed}} {
		data := r.Encode()
		got, ok := ParseBulkReport(data)
		if !ok || len(data) > 200<<10 {
			t.Fatalf("the report takes %d bytes, valid: %t", len(data), ok)
		}
		for n := range failed.All() {
			if !got.Unchanged.Has(n) && !got.Needed.Has(n) {
				t.Fatalf("the report omits %d", n)
			}
		}
	}
}

func FuzzParsePayload(f *testing.F) {
	f.Add(`{"tasks":"7,9-12,13,4294967295"}`)
	f.Fuzz(func(t *testing.T, payload string) {
		s, err := ParseBulkPayload([]byte(payload))
		if err != nil {
			return
		}
		if again, err := ParseBulkPayload(BulkPayload(s)); err != nil || !slices.Equal(s, again) {
			t.Errorf("%v becomes %v, %v", s, again, err)
		}
	})
}
