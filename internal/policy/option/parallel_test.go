package option

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/internal/policy/values"
)

func TestParseJobs(t *testing.T) {
	type result struct {
		limit     int
		exact, ok bool
	}
	for text, want := range map[string]result{
		"8": {8, true, true}, "0": {0, true, true}, "+0": {0, true, true}, "100%": {0, true, true},
		"200%": {0, false, true}, "-1": {0, false, true}, "": {}, "many": {}, "0%": {},
	} {
		limit, exact, err := ParseJobs(text)
		if got := (result{limit, exact, err == nil}); got != want {
			t.Errorf("ParseJobs(%q) = %+v, want %+v", text, got, want)
		}
	}
}

func TestParseHalt(t *testing.T) {
	for text, want := range map[string]int{
		"never": 0, "1": 1, "2": 1, "now,fail=3": 3, "soon,fail=20%": 10, "soon,fail=0.1%": 1,
		"now": -1, "later,fail=1": -1, "now,fail=0": -1, "now,fail=101%": -1, "now,fail=NaN%": -1, "now,success=1": -1,
	} {
		h, err := ParseHalt(text)
		got := h.MaxFails(50)
		if err != nil {
			got = -1
		}
		if soon := text == "1" || strings.HasPrefix(text, "soon"); got != want || h.Soon != soon {
			t.Errorf("ParseHalt(%q) halts after %d failures (soon: %v), want %d", text, got, h.Soon, want)
		}
	}
}

func TestShape(t *testing.T) {
	comma := regexp.MustCompile(",")
	for _, tt := range []struct {
		name   string
		shape  RowShape
		inputs string
		want   string // the columns, and then the rows
		ragged bool
	}{
		{"colsep", RowShape{Colsep: comma}, "a,\tb c", "| a|b c", false},
		{"colsep with positions", RowShape{Colsep: comma, Pad: true}, "a,b c", "| a|b c|", true},
		{"header", RowShape{Header: true}, "x 1 2 ::: y a", "x|y 1|a 2|a", false},
		{"header and colsep", RowShape{Header: true, Colsep: comma}, "x,y 1,2 3", "x|y 1|2 3|", true},
		{"link", RowShape{Link: true}, "a b ::: 1 2", "| a|1 b|2", false},
		{"group", RowShape{Group: 2}, "a b c", "| a|b c", false},
		{"spread", RowShape{Spread: 2}, "1 2 3 4 5", "|| 1|2|3 4|5", false},
		{"spread with a maximum", RowShape{Spread: 1, Group: 2}, "1 2 3", "| 1|2 3", false},
	} {
		_, inputs, _ := values.SplitArgs(strings.Split("::: "+tt.inputs, " "))
		table, names, err := tt.shape.Combine(inputs)
		if err != nil {
			t.Fatal(err)
		}
		table, complete, err := tt.shape.Apply(table, names)
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(table.Columns, "|")
		for row := range table.Rows() {
			got += " " + strings.Join(row, "|")
		}
		if got != tt.want || (complete < len(table.Columns)) != tt.ragged {
			t.Errorf("%s: got %q with %d complete columns, want %q", tt.name, got, complete, tt.want)
		}
	}
}

func TestSpreadStaysWithinTheLimitsOfAnElement(t *testing.T) {
	for _, value := range []string{"x", strings.Repeat("x", 1000)} {
		table, _, _ := RowShape{}.Combine([]values.Input{{Values: strings.Fields(strings.Repeat(value+" ", 2500))}})
		table, _, _ = RowShape{Spread: 1}.Apply(table, nil)
		n := 0
		for row, err := range table.Rows() {
			if n += len(row); err != nil {
				t.Fatal(err)
			}
		}
		if n != 2500 {
			t.Errorf("the groups have %d values, want 2500", n)
		}
	}
}

func TestJobLogKeepsTheLastCompleteLineOfEachJob(t *testing.T) {
	failed, done := LoggedJob{Seq: 1, Exit: 3, Command: "a\tb\nc"}, LoggedJob{Seq: 2, Command: "d"}
	complete := JobLogHeader + LoggedJob{Seq: 2, Signal: 9}.Line() + failed.Line() + done.Line()
	jobs, size, err := ReadJobLog(strings.NewReader(complete + "3\t:\t1.0\t1.0\t0\t0\t0\t0\tunfin"))
	if diff := cmp.Diff(map[int]LoggedJob{1: failed, 2: done}, jobs); diff != "" || err != nil || size != int64(len(complete)) {
		t.Errorf("size %d, error %v, jobs (-want +got):\n%s", size, err, diff)
	}
	for _, text := range []string{"my notes", "my notes\n", JobLogHeader + "1\t2\n"} {
		if _, _, err := ReadJobLog(strings.NewReader(text)); err == nil {
			t.Errorf("%q was accepted as a job log", text)
		}
	}
}

func TestResultsStayInTheirDirectory(t *testing.T) {
	for value, want := range map[string]string{"a/b": `a\_b`, `\x`: `\\x`, "..": `\..`, "": `\`, "../..": `..\_..`} {
		if got := ResultsByValue("r", nil, []string{value}).Stdout; got != "r/1/"+want+"/stdout" {
			t.Errorf("the value %q is written to %s", value, got)
		}
	}
	long := strings.Repeat("é", 200)
	if a, b := fileName(long+"a"), fileName(long+"b"); a == b || len(a) > maxFileName {
		t.Errorf("long values get the names %q and %q", a, b)
	}
}

func FuzzParsers(f *testing.F) {
	f.Add("soon,fail=20%")
	f.Add("200%")
	f.Add(JobLogHeader + LoggedJob{Seq: 1, Started: time.Unix(1, 0), Command: "true"}.Line())
	f.Fuzz(func(t *testing.T, text string) {
		if limit, _, _ := ParseJobs(text); limit < 0 {
			t.Errorf("ParseJobs = %d", limit)
		}
		if h, _ := ParseHalt(text); h.MaxFails(10) < 0 {
			t.Errorf("MaxFails = %d", h.MaxFails(10))
		}
		if _, size, _ := ReadJobLog(strings.NewReader(text)); size > int64(len(text)) {
			t.Errorf("size = %d", size)
		}
		if name := fileName(text); strings.Contains(name, "/") || len(name) > maxFileName {
			t.Errorf("fileName = %q", name)
		}
		ParallelHint(text)
	})
}
