package stream

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func value(text string) Emission { return Emission{Value: json.RawMessage(text)} }

// describe returns the items of blocks without their cursors.
func describe(after int64, blocks ...Block) string {
	var all []string
	for _, b := range blocks {
		for item := range b.Items(after) {
			if item.Gap {
				all = append(all, "gap")
			} else {
				all = append(all, fmt.Sprintf("%d%s%.0d=%s", item.Attempt, item.Step, item.Try, item.Value))
			}
		}
	}
	return strings.Join(all, " ")
}

func TestAppend(t *testing.T) {
	placed := func(text, place string, n int, replayed bool) Emission {
		return Emission{Value: json.RawMessage(text), Place: place, N: n, Replayed: replayed}
	}
	inStep := func(text string, try int) Emission {
		return Emission{Value: json.RawMessage(text), Step: "s", Try: try}
	}
	mask := func(text []byte) []byte { return bytes.ReplaceAll(text, []byte("1234"), []byte("***")) }
	tests := []struct {
		name     string
		attempts [][]Emission
		want     string
	}{
		{"values become single lines", [][]Emission{{value("{\n\"a\": \"#\\n\"}"), value("null")}}, `1={"a":"#\n"} 1=null`},
		{"origins change", [][]Emission{{inStep("1", 1), inStep("2", 2), value("3")}, {value("4")}}, "1s1=1 1s2=2 1=3 2=4"},
		{"gaps merge", [][]Emission{{{Gap: true}, {Gap: true}}, {{Gap: true}, value("1")}}, "gap 2=1"},
		{"a large value is a gap", [][]Emission{{value(strconv.Quote(strings.Repeat("x", MaxValue)))}}, "gap"},
		{"values with secrets become gaps", [][]Emission{{value(`"pin 1234"`), value(`"***"`), value("1234")}}, `gap 1="***" gap`},
		{
			"a replay of 1.6.0 adds only further items",
			[][]Emission{
				{placed("1", "o/0", 1, true), inStep("2", 1)},
				{placed("1", "o/0", 1, true), placed("3", "o/0", 2, true)},
			},
			"1=1 1s1=2 2=3",
		},
		{"a step that has run again has new items", [][]Emission{{placed("1", "o/1", 1, false)}, {placed("2", "o/1", 1, false)}}, "1=1 2=2"},
		{"the next run has new items", [][]Emission{{placed("1", "o/0", 1, true)}, {placed("2", "p/0", 1, true)}}, "1=1 2=2"},
	}
	for _, tt := range tests {
		var stored []byte
		for i, items := range tt.attempts {
			h := ParseHead(stored)
			h.Append(Request{"w", int64(i)}, []Part{{Attempt: i + 1, Items: items, Mask: mask}})
			stored = h.Encode()
		}
		if got := describe(0, ParseHead(stored).Block); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestEveryCursorContinuesWithTheNextItem(t *testing.T) {
	var h Head
	var blocks []Block
	var want []string
	for request, size := range []int{1, 400, 1, 9000, 3} {
		part := Part{Attempt: 1}
		for range size {
			part.Items, want = append(part.Items, value(strconv.Itoa(len(want)))), append(want, fmt.Sprint("1=", len(want)))
		}
		blocks = append(blocks, h.Append(Request{"w", int64(request)}, []Part{part})...)
	}
	if blocks = append(blocks, h.Block); len(blocks) != 4 {
		t.Errorf("got %d blocks, want 4", len(blocks))
	}
	n := 0
	for _, b := range blocks {
		items := slices.Collect(b.Items(0))
		n += len(items)
		for back := range min(2, len(items)) {
			position, _ := ParseCursor(items[len(items)-1-back].Cursor)
			if got := describe(position, blocks...); got != strings.Join(want[n-back:], " ") {
				t.Errorf("after item %d: got %.40s", n-back, got)
			}
		}
	}
}

func TestHeadRemembersTheSendersOfAnArray(t *testing.T) {
	var h Head
	for _, sender := range []string{"a", "b"} {
		h.Append(Request{sender, 5}, []Part{{Attempt: 1, Element: new(0), Items: []Emission{value("1")}}})
	}
	h = ParseHead(h.Encode())
	for request, want := range map[Request]bool{{"a", 4}: true, {"a", 5}: true, {"b", 5}: true, {"a", 6}: false, {"c", 1}: false} {
		if got := h.Has(request); got != want {
			t.Errorf("Has(%v) = %t", request, got)
		}
	}
}

// Whatever a head contains, a new item is readable, and every item is valid JSON.
func FuzzHead(f *testing.F) {
	f.Add([]byte("{\"offset\":7}\n#{\"attempt\":1}\n\"a\"\n!\n"))
	f.Add([]byte("x\n#\n\n{"))
	f.Fuzz(func(t *testing.T, data []byte) {
		h := ParseHead(data)
		if h.Offset > 1<<60 {
			return
		}
		h.Append(Request{"w", 1}, []Part{{Attempt: 2, Items: []Emission{value("7")}}})
		items := slices.Collect(ParseHead(h.Encode()).Items(0))
		if _, err := json.Marshal(items); err != nil {
			t.Fatal(err)
		}
		if last := items[len(items)-1]; last.Attempt != 2 || string(last.Value) != "7" {
			t.Errorf("the last item is %+v", last)
		}
	})
}
