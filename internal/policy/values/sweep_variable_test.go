package values

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestVariables(t *testing.T) {
	tests := []struct{ text, want string }{
		{text: "lr=0.01,0.02", want: "0.01|0.02"},
		{text: "seed=1-5", want: "1|2|3|4|5"},
		{text: "n=0-100:25", want: "0|25|50|75|100"},
		{text: "n=0-9:4", want: "0|4|8"},
		{text: "n=-2-1", want: "-2|-1|0|1"},
		{text: "month=08-11", want: "08|09|10|11"},
		{text: "n=1-2,7,x, 1e-5 ", want: "1|2|7|x|1e-5"},
		{text: "kind=a-b,2024-01-05", want: "a-b|2024-01-05"},
		{text: `t="1-3","a, b"," ",""`, want: "1-3|a, b| |"},
		{text: "url=http://h/?a=b", want: "http://h/?a=b"},
	}
	for _, tt := range tests {
		table, err := ParseVar(tt.text)
		rows, err := collectRows(table, err)
		if got := strings.Join(slices.Concat(rows...), "|"); got != tt.want || err != nil {
			t.Errorf("%s gave %s, %v; want %s", tt.text, got, err, tt.want)
		} else if n, known := table.Count(); n != len(rows) || !known {
			t.Errorf("%s: Count is %d, %v; want %d", tt.text, n, known, len(rows))
		}
	}
	for text, want := range map[string]string{
		"lr": "as in lr=0.01,0.02", "=1": "as in lr=", "1=2": "as in lr=",
		"lr=": `nothing at position 1: write "" for`, "lr=1,,2": "nothing at position 2",
		"n=5-1":       `5-1: the range is descending: put the smaller number first; if it is text, put it into quotes: 'n="5-1"'`,
		"lr=0.1-0.5":  "a range needs whole numbers",
		"n=1-9:0":     "the step after the colon is 0",
		"n=01-100":    "both numbers need the same length",
		"d=1-2024-01": "", "n=1-99999999999999999999": "numbers must not exceed", `n="1`: "a quote that is not closed",
	} {
		if _, err := ParseVar(text); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}

func TestCrossIsLazy(t *testing.T) {
	var tables []*Table
	for _, text := range []string{"a=1-1000000", "b=x,y", "c=1-5"} {
		table, err := ParseVar(text)
		if err != nil {
			t.Fatal(err)
		}
		tables = append(tables, table)
	}
	table := Cross(tables...)
	if n, known := table.Count(); n != 10_000_000 || !known {
		t.Errorf("Count is %d, %v", n, known)
	}
	var got []string
	for row, err := range table.Rows() {
		if got = append(got, strings.Join(row, " ")); err != nil || len(got) == 7 {
			break
		}
	}
	if diff := cmp.Diff([]string{"1 x 1", "1 x 2", "1 x 3", "1 x 4", "1 x 5", "1 y 1", "1 y 2"}, got); diff != "" {
		t.Error(diff)
	}
	if _, err := collectRows(Cross(table, tables[1]), nil); err == nil || !strings.Contains(err.Error(), "at most 10000000 elements, but this one would have 20000000") {
		t.Errorf("20 million elements: %v", err)
	}
	if _, err := collectRows(Cross(table, table, table, table), nil); err == nil || !strings.Contains(err.Error(), "at most") {
		t.Errorf("10²⁸ elements: %v", err)
	}
}
