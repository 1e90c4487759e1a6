package values

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestRowEncoding(t *testing.T) {
	tests := []struct {
		name    string
		columns []string
		row     []string
		want    string
	}{
		{name: "one", columns: []string{""}, row: []string{"<a&b> \"\n"}, want: `"<a&b> \"\n"`},
		{name: "several", columns: []string{"", ""}, row: []string{"a", ""}, want: `["a",""]`},
		{name: "by name", columns: []string{"lr", "seed"}, row: []string{"0.01", "7"}, want: `{"lr":"0.01","seed":"7"}`},
		{name: "names that are numbers", columns: []string{"lr", "3", ""}, row: []string{"a", "b", "c"}, want: `{"lr":"a","2":"b","3":"c"}`},
		{name: "some by name", columns: []string{"", "a.", "lr", "b", "b"}, row: []string{"0", "1", "2", "3", "4"}, want: `{"1":"0","2":"1","lr":"2","4":"3","5":"4"}`},
	}
	for _, tt := range tests {
		encode := encoder(tt.columns)
		encode(tt.row)
		if diff := cmp.Diff(tt.want, string(encode(tt.row))); diff != "" {
			t.Errorf("%s: %s", tt.name, diff)
		}
	}
}

func TestPack(t *testing.T) {
	text := strings.Repeat("in/a.png\n", 100_000)
	table, err := Combine([]Input{{File: "f", Text: strings.NewReader(text)}})
	if err != nil {
		t.Fatal(err)
	}
	a, blocks, err := Pack(table)
	if diff := cmp.Diff(task.Array{Count: 100_000, First: 1, Values: []int{0}}, a); diff != "" || err != nil || len(blocks) != 1 {
		t.Fatalf("%d blocks, %v\n%s", len(blocks), err, diff)
	}
	if elements, err := array.ParseValues(blocks[0]); len(elements) != a.Count || err != nil || string(elements[99_999]) != `"in/a.png"` {
		t.Errorf("%d values, %v", len(elements), err)
	}
	for text, want := range map[string]string{"": "there are no values", "a\nb\n\xff\n": "f line 3 is not UTF-8"} {
		table, err := Combine([]Input{{File: "f", Text: strings.NewReader(text)}})
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := Pack(table); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", text, err, want)
		}
	}
}

// BenchmarkPack measures the cost per element of converting input lines to znode data.
func BenchmarkPack(b *testing.B) {
	text := bytes.Repeat([]byte("photos/2026/IMG_0001.jpg\n"), 100_000)
	for b.Loop() {
		table, err := Combine([]Input{{File: "f", Text: bytes.NewReader(text)}})
		if err != nil {
			b.Fatal(err)
		}
		if _, _, err := Pack(table); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/100_000, "ns/element")
}

// Whatever the column names are, array.Fill must select the same column as FitArgv.
func TestFillResolvesSameColumnAsFitArgv(t *testing.T) {
	columns := []string{"", "a.", "b/", "lr", "LR", "x y", "{", "=", "#", "b", "b", "1..3", "ü"}
	row := strings.Split("0 1 2 3 4 5 6 7 8 9 10 11 12", " ")
	value := encoder(columns)(row)
	for i, column := range columns {
		words := []string{"x", fmt.Sprintf("<{%d}>", i+1), fmt.Sprintf("{%d/.}", i-len(columns))}
		want := []string{"x", "<" + row[i] + ">", row[i]}
		if column != "" && column != "b" && column != "#" && column != "=" {
			words, want = append(words, "{"+column+"}"), append(want, row[i])
		}
		argv, err := FitArgv(words, columns)
		if err != nil {
			t.Errorf("%q: %v", words, err)
			continue
		}
		spec, err := array.Fill(task.Spec{Argv: argv, Array: &task.Array{Count: 1}}, 0, value)
		if diff := cmp.Diff(want, spec.Argv); diff != "" || err != nil {
			t.Errorf("%q became %q: %v\n%s", words, argv, err, diff)
		}
	}
}

func TestPackKeepsEachObjectsOwnKeys(t *testing.T) {
	table, err := ReadRows("f", strings.NewReader(`{"a":1,"b":2}`+"\n"+`{"c":"<","a":3}`+"\n{}\n"+`{"b":5,"a":4}`))
	if err != nil {
		t.Fatal(err)
	}
	dependsOnNone := func([]string, json.RawMessage, json.RawMessage) bool { return false }
	_, blocks, err := PackWithOptionalKeys(Cross(table, FromRows([]string{"n"}, [][]string{{"7"}})), dependsOnNone)
	if err != nil {
		t.Fatal(err)
	}
	got, err := array.ParseValues(blocks[0])
	const want = `[{"a":"1","b":"2","n":"7"} {"a":"3","n":"7","c":"<"} {"n":"7"} {"a":"4","b":"5","n":"7"}]`
	if text := fmt.Sprintf("%s", got); err != nil || text != want {
		t.Errorf("got %s, %v, want %s", text, err, want)
	}
}
