package array

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/mwqueue/mw/task"
)

func TestUnitNames(t *testing.T) {
	for _, name := range []string{"task-0000000042.100-199", "task-0000000042.0-0", "task-0000000042.0-9.cancel"} {
		u, cancelled, ok := ParseUnit(name)
		if got := u.Name(); !ok || cancelled != strings.HasSuffix(name, ".cancel") || got != strings.TrimSuffix(name, ".cancel") {
			t.Errorf("ParseUnit(%q) = %v, %v, %v", name, u, cancelled, ok)
		}
	}
	for _, name := range []string{
		"", "task-0000000042", "task-0000000042.cancel", "task-0000000042.7", "task-0000000042.9-1", "task-0000000042.1-",
		"task-0000000042.01-2", "task-0000000042.-1-2", "task-0000000042.1-10000000", "42.1-2", "task-0000000042.1-2.hold",
	} {
		if u, _, ok := ParseUnit(name); ok {
			t.Errorf("ParseUnit(%q) = %v, want none", name, u)
		}
	}
}

func TestSelections(t *testing.T) {
	a := task.Array{Count: 10, First: 1, Step: 2} // 1, 3, … 19
	p := NewProgress(10)
	p.Join(0, Letters("3dfxt2dA."))
	tests := []struct {
		text string
		want []Range
	}{
		{"42.7", []Range{{3, 3}}},
		{"42.8", nil}, // no element has that number
		{"task-0000000042.2-6", []Range{{1, 2}}},
		{"42.19-1000", []Range{{9, 9}}},
		{"42.failed", []Range{{3, 5}}},
		{"42.timed_out", []Range{{5, 5}}},
		{"42.done", []Range{{0, 2}, {6, 7}}},
		{"42.waiting", []Range{{8, 9}}},
		{"42.lost", nil},
	}
	for _, tt := range tests {
		s, err := ParseSelection(tt.text)
		if got := s.Of(a, p); err != nil || s.Task != "task-0000000042" || !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v of %s, %v, want %v", tt.text, got, s.Task, err, tt.want)
		}
	}
	for _, text := range []string{"42", "42.", "42.x", "42.9-1", "42.1-", "x.1", "42.-1", "42.1.2", "42.1-99999999999999"} {
		if s, err := ParseSelection(text); err == nil {
			t.Errorf("ParseSelection(%q) = %v, want an error", text, s)
		}
	}
}

func TestValuesRoundTrip(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	long := make([]byte, MaxValue/2-8)
	var values Values
	var want []string
	for i := range 1000 {
		text := "file " + strconv.Itoa(i) + ".txt"
		if i%100 < 3 { // make 3% of the values long and incompressible
			for j := range long {
				long[j] = ' ' + byte(random.IntN(90))
			}
			text = string(long[:len(long)-random.IntN(9)])
		}
		value, _ := json.Marshal(text)
		if len(value) >= MaxValue {
			t.Fatal("the test makes values that are too long")
		}
		want = append(want, text)
		if err := values.Add(value); err != nil {
			t.Fatal(err)
		}
	}
	blocks, firsts := values.Blocks()
	a := task.Array{Count: len(want), Values: firsts}
	if err := (task.Spec{Shell: "true", Array: &a}).Validate(); err != nil || len(blocks) < 5 {
		t.Fatalf("%d blocks: %v", len(blocks), err)
	}
	parsed := make([][]json.RawMessage, len(blocks))
	for k, data := range blocks {
		var err error
		if parsed[k], err = ParseValues(data); err != nil || len(data) > MaxValuesBlock {
			t.Fatalf("block %d has %d bytes: %v", k, len(data), err)
		}
	}
	for i := range want {
		block, line, ok := ValuesOf(a, i)
		var got string
		if err := json.Unmarshal(parsed[block][line], &got); err != nil || !ok || got != want[i] {
			t.Fatalf("value of element %d = %.40q, want %.40q", i, got, want[i])
		}
	}
}

func TestAddRejectsInvalidValues(t *testing.T) {
	var values Values
	for _, value := range []string{"", "a.txt", `"a" "b"`, `"` + strings.Repeat("x", MaxValue) + `"`} {
		if values.Add(json.RawMessage(value)) == nil {
			t.Errorf("Add accepted %.20q", value)
		}
	}
}

func TestResultsShareBlocks(t *testing.T) {
	var blocks [][]byte
	want := make(map[int]task.Tail)
	for i := range 1500 {
		part := map[int]task.Tail{2 * i: task.Tail("0." + strconv.Itoa(i)), 2*i + 1: {0xff, byte(i)}, -i - 1: make(task.Tail, MaxResult+1)}
		want[2*i], want[2*i+1] = part[2*i], part[2*i+1]
		var last []byte
		if len(blocks) > 0 {
			last = blocks[len(blocks)-1]
		}
		if data, isNew := AddResults(last, part); isNew {
			blocks = append(blocks, data)
		} else {
			blocks[len(blocks)-1] = data
		}
	}
	got := make(map[int]task.Tail)
	for _, data := range blocks {
		for position, result := range Results(data) {
			got[position] = result
		}
		if len(data) > maxResultsBlock {
			t.Errorf("a block has %d bytes", len(data))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" || len(blocks) < 2 {
		t.Errorf("%d blocks:\n%.500s", len(blocks), diff)
	}
}

// docs/internals/znodes.md is the specification for programs in other languages, and must mention every letter.
func TestEveryLetterIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/internals/znodes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Arrays")
	for _, l := range precedence {
		if l := Letter(l); l.Charged() == 0 && !strings.Contains(section, "`"+string(l)+"`") {
			t.Errorf("docs/internals/znodes.md, section \"Arrays\", does not mention the letter %q", l)
		}
	}
}

func FuzzProgress(f *testing.F) {
	for _, seed := range []string{"50d", "20d.A28f", "51d", "50\xe4", "49d-", "\x1f\x8b"} {
		f.Add([]byte(seed))
	}
	f.Add(randomProgress(50, precedence).Block(0))
	f.Fuzz(func(t *testing.T, data []byte) {
		p, again := NewProgress(50), NewProgress(50)
		if p.Load(0, data) != nil {
			return
		}
		if err := again.Load(0, p.Block(0)); err != nil || !bytes.Equal(again.Block(0), p.Block(0)) {
			t.Fatalf("%q does not round-trip: %v", p.Block(0), err)
		}
	})
}

func FuzzPart(f *testing.F) {
	f.Add([]byte(`{"worker":"w1","spans":[{"first":3,"letters":"3dA","again":1.5}],"took":0.2,"results":{"3":"0.9"}}`))
	f.Add([]byte(`{"spans":[{"first":-3,"letters":"9999999d"}]}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		part, err := ParsePart(data)
		if err != nil {
			return
		}
		NewProgress(50).Fold(part)
		part.Ended()
		again, err := ParsePart(part.Encode())
		if diff := cmp.Diff(part, again, cmpopts.EquateEmpty()); err != nil || diff != "" {
			t.Fatalf("the part does not round-trip: %v\n%s", err, diff)
		}
	})
}

func FuzzValues(f *testing.F) {
	f.Add([]byte("\"a\"\n[1, 2]\nnull\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		values, err := ParseValues(data)
		if err != nil || len(values) == 0 {
			return
		}
		var packed Values
		for _, value := range values {
			if packed.Add(value) != nil {
				return // the value is too long
			}
		}
		blocks, _ := packed.Blocks()
		if again, err := ParseValues(blocks[0]); err != nil || len(again) > len(values) {
			t.Fatalf("encoded %d values, decoded %d: %v", len(values), len(again), err)
		}
	})
}

func FuzzResults(f *testing.F) {
	data, _ := AddResults(nil, map[int]task.Tail{7: task.Tail("x")})
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		for range Results(data) {
		}
	})
}

func FuzzNames(f *testing.F) {
	f.Add("task-0000000042.100-199.cancel")
	f.Add("42.failed")
	f.Fuzz(func(t *testing.T, text string) {
		if u, _, ok := ParseUnit(text); ok && !strings.HasPrefix(text, u.Name()) {
			t.Fatalf("%q is read as %q", text, u.Name())
		}
		if s, err := ParseSelection(text); err == nil {
			s.Of(task.Array{Count: 50}, NewProgress(50))
		}
	})
}

func TestColumnsDecodesStrings(t *testing.T) {
	for value, want := range map[string]string{`""`: "", `"a b"`: "a b", `"a\"b"`: `a"b`, `"\u00e9"`: "é", "\"\xff\"": "\ufffd"} {
		if _, cells, err := Columns(json.RawMessage(value)); err != nil || cells[0] != want {
			t.Errorf("%q: got %q and %v, want %q", value, cells, err, want)
		}
	}
	for _, value := range []string{`"`, `"a"b"`, `"a\"`, "\"\n\""} {
		if err := new(Values).Add(json.RawMessage(value)); err == nil {
			t.Errorf("Add accepts %q", value)
		}
	}
}
