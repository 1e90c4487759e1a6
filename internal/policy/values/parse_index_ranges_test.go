package values

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestNumbers(t *testing.T) {
	tests := []struct {
		text   string
		want   task.Array
		chosen []array.Range
	}{
		{text: "1-1000000", want: task.Array{Count: 1000000, First: 1}},
		{text: "0-99:10%8", want: task.Array{Count: 10, Step: 10, Together: 8}},
		{text: "1,5,9-12", want: task.Array{Count: 12, First: 1, Chosen: true}, chosen: []array.Range{{First: 0, Last: 0}, {First: 4, Last: 4}, {First: 8, Last: 11}}},
		{text: "12, 10%2", want: task.Array{Count: 3, First: 10, Together: 2, Chosen: true}, chosen: []array.Range{{First: 0, Last: 0}, {First: 2, Last: 2}}},
	}
	for _, tt := range tests {
		got, chosen, err := ParseNumbers(tt.text)
		if diff := cmp.Diff(tt.want, got) + cmp.Diff(tt.chosen, chosen); diff != "" || err != nil {
			t.Errorf("%s: %v\n%s", tt.text, err, diff)
		}
	}
	for text, want := range map[string]string{
		"": "want 1-1000", "1,,2": "want 1-1000", "1,a": "want 1-1000", "5-1,7": "ends before it begins", "1-5,5-9": `"1-5,5-9" contains 5 twice`,
		"1,5%0": "limit after %", "0,10000000": "10000001 elements", "0-9:2,11": "0-9:2 has a step", strings.Repeat("1,", maxParts) + "1": "more than 1000 parts",
	} {
		if _, _, err := ParseNumbers(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: error %v, want %q", text, err, want)
		}
	}
}
