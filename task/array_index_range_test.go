package task

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func TestParseArray(t *testing.T) {
	tests := []struct {
		text string
		want Array
		err  string
	}{
		{text: "1-1000000", want: Array{Count: 1_000_000, First: 1}},
		{text: "7", want: Array{Count: 1, First: 7}},
		{text: "0-99:10%8", want: Array{Count: 10, Step: 10, Together: 8}},
		{text: "1-10:4", want: Array{Count: 3, First: 1, Step: 4}},
		{text: "9-1", err: "ends before it begins"},
		{text: "", err: "not a range"},
		{text: "1-+5", err: "not a range"},
		{text: "1-5:0", err: "step"},
		{text: "1-5%", err: "limit after %"},
		{text: "1,3", err: "not a range"},
		{text: "0-10000000", err: "10000001 elements, must be from 1 to 10000000"},
		{text: "0-9999999999999999", err: "not a range"},
	}
	for _, tt := range tests {
		got, err := ParseArray(tt.text)
		if tt.err != "" {
			if err == nil || !strings.Contains(err.Error(), tt.err) {
				t.Errorf("ParseArray(%q) = %v, want %q", tt.text, err, tt.err)
			}
		} else if diff := cmp.Diff(tt.want, got); err != nil || diff != "" {
			t.Errorf("ParseArray(%q): %v\n%s", tt.text, err, diff)
		}
	}
}

func TestNumbersAndPositionsAgree(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := Array{
			Count: rapid.IntRange(1, 50).Draw(t, "count"),
			First: rapid.IntRange(0, 20).Draw(t, "first"),
			Step:  rapid.IntRange(0, 5).Draw(t, "step"),
		}
		first, last := rapid.IntRange(0, 300).Draw(t, "from"), rapid.IntRange(0, 300).Draw(t, "to")
		var want, got []int
		for n := first; n <= last; n++ {
			if p, ok := a.Position(n); ok {
				want = append(want, p)
			}
		}
		if from, to, ok := a.Positions(first, last); ok {
			for p := from; p <= to; p++ {
				got = append(got, p)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("positions of %d-%d = %v, want %v", first, last, got, want)
		}
	})
}

func TestValidateRejectsInvalidArrays(t *testing.T) {
	tests := []struct {
		name string
		spec Spec
		err  string
	}{
		{"empty", Spec{Array: &Array{}}, "0 elements"},
		{"numbers too high", Spec{Array: &Array{Count: 3, Step: MaxElementNumber}}, "must not exceed"},
		{"values out of order", Spec{Array: &Array{Count: 9, Values: []int{0, 5, 5}}}, "increasing"},
		{"values beyond the end", Spec{Array: &Array{Count: 9, Values: []int{0, 9}}}, "increasing"},
		{"many retries", Spec{Array: &Array{Count: 9}, Retries: 27}, "at most 26"},
		{"hook", Spec{OnSuccess: &Spec{Shell: "true", Array: &Array{Count: 9}}}, "cannot be an array"},
	}
	for _, tt := range tests {
		tt.spec.Shell = "true"
		if err := tt.spec.Validate(); err == nil || !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.err)
		}
	}
}
