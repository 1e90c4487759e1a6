package workflow

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestItems(t *testing.T) {
	for result, want := range map[string]string{
		"":                   "",
		"null":               "",
		" [ ] ":              "",
		"a\r\n\n b c\n":      `"a" " b c"`,
		`[1,{"a":2},"x"]`:    `1 {"a":2} "x"`,
		`["truncated", "li`:  "error",
		"invalid \xff bytes": "error",
		"\ufeff[1]":          "1",
		"\ufeffa\nb":         `"a" "b"`,
		"{a}\n{b}":           `"{a}" "{b}"`,
		"{\n}\n{\n}":         "error",
		"{\"a\": [\n1]}":     "error",
		"{\r\n \"truncated":  "error",
		"a\x00b":             "error",
	} {
		items, err := Items([]byte(result))
		var texts []string
		for _, item := range items {
			texts = append(texts, string(item))
		}
		if err != nil {
			texts = []string{"error"}
		}
		if got := strings.Join(texts, " "); got != want {
			t.Errorf("Items(%q) = %s, want %s", result, got, want)
		}
	}
}

func TestLinesMayStartWithABracket(t *testing.T) {
	for _, lines := range [][]string{
		{"[dbo].[users]"},
		{"[dbo].[users]", "[my db].[orders]", "plain"},
		{"[::1]:80", "[2026-01-01] a, b.csv"},
		{`["users",1]`, `["orders",2]`},
	} {
		items, err := ItemsFor(task.Spec{Shell: "echo {}"}, []byte(strings.Join(lines, "\r\n\n")+"\n"))
		got := make([]string, len(items))
		for i, item := range items {
			if err := json.Unmarshal(item, &got[i]); err != nil {
				t.Fatal(err)
			}
		}
		if err != nil || !slices.Equal(got, lines) {
			t.Errorf("the lines %q have the items %q, %v", lines, got, err)
		}
	}
}

func TestDamagedListsAreNotLines(t *testing.T) {
	damaged := []string{
		"[a]", "[a b]\n", "[a, b]", "['a', 'b']", "[1,2,]", "[1]]", "[a],\n[b]", "[1] done", "[1][2]", "[1]\ndone", "[1]\n2",
		"[1]\n[2", "[\na\n]", "[INFO] listing\n[\"a\"]",
	}
	for _, list := range []string{`["[a].b", [1], {"c": "]x"}]`, "[\n[1]\n,\n[2]\n]", "[[1],\n[2]\n]"} {
		for end := 1; end < len(list); end++ {
			damaged = append(damaged, list[:end])
		}
	}
	for _, result := range damaged {
		if items, err := Items([]byte(result)); err == nil {
			t.Errorf("Items(%q) = %s, want an error", result, items)
		}
	}
}

func FuzzItems(f *testing.F) {
	f.Add([]byte("a\nb"))
	f.Add([]byte(`[1, {"a": "b"}]`))
	f.Fuzz(func(t *testing.T, result []byte) {
		items, _ := ItemsFor(task.Spec{Shell: "echo $MW_FIELD_a"}, result)
		if i := slices.IndexFunc(items, func(item json.RawMessage) bool { return !json.Valid(item) }); i >= 0 {
			t.Errorf("item %d is not JSON: %q", i, items[i])
		}
	})
}

func FuzzParseManifest(f *testing.F) {
	f.Add(NewManifest([]task.ID{task.Seq(3).TaskID(), task.Seq(4).TaskID()}, []task.ID{task.Seq(1).TaskID()}).Encode())
	f.Add([]byte(`{"own":"0-4294967295"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := ParseManifest(data)
		if err != nil {
			return
		}
		again, err := ParseManifest(m.Encode())
		if err != nil || !slices.Equal(again.IDs(), m.IDs()) {
			t.Errorf("%q does not survive a round trip: %v", data, err)
		}
	})
}

// Counterparts agrees with looking up each element by its number.
func TestCounterpartsMatchByNumber(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	statuses := []task.Status{"", task.StatusDone, task.StatusFailed}
	shape := func() task.Array {
		return task.Array{Count: 1 + random.IntN(12), First: random.IntN(6), Step: random.IntN(4)}
	}
	for range 5000 {
		dependent, source, whole := shape(), shape(), statuses[random.IntN(3)]
		var spans []Decision
		byNumber := make(map[int]task.Status)
		for first := random.IntN(2); first < source.Count; first += random.IntN(2) {
			s := Decision{array.Range{First: first, Last: min(first+random.IntN(4), source.Count-1)}, statuses[random.IntN(3)]}
			for spans = append(spans, s); first <= s.Last; first++ {
				byNumber[source.Number(first)] = s.Status
			}
		}
		got := make([]task.Status, dependent.Count)
		for _, d := range Counterparts(dependent, source, spans, whole) {
			for p := d.First; p <= d.Last; p++ {
				got[p] = d.Status
			}
		}
		for p := range got {
			want, exists := byNumber[dependent.Number(p)]
			if !exists {
				want = whole
			}
			if got[p] != want {
				t.Fatalf("%+v after %+v with %v: position %d is %q, want %q", dependent, source, spans, p, got[p], want)
			}
		}
	}
}

func TestItemsAreLimited(t *testing.T) {
	if _, err := withinLimit(make([]json.RawMessage, maxItems+1)); err == nil {
		t.Errorf("more than %d items were accepted", maxItems)
	}
}

func TestCheckItems(t *testing.T) {
	for _, c := range []struct{ command, result, want string }{
		{"echo {v} {w/}", `[{"v":1,"w":2,"x":3}]`, ""},
		{"echo ${HOME} {}", `[{"v":1}, "a", [1, 2]]`, ""},
		{"awk '{print}' {}", "a.txt", ""},
		{"echo {v}", `[{"v":1},{"w":2}]`, "uses {v}, but item 2 has no such field"},
		{"echo {} {v.}", `[{"w":2}]`, "uses {v}, but item 1 has no such field"},
		{"echo {v}", `{"v":1}`, "item 1 is not a JSON object"},
		{"echo {value}", `["a"]`, "item 1 is not a JSON object"},
		{"echo {}", `["a", []]`, "item 2 is empty"},
		{"echo {}", `[{}]`, "item 1 is empty"},
		{"resize {}", `[{"file":1},{"file":2,"width":3},{"file":4}]`, ""},
		{"resize {}", `[{"file":1},{"file":2,"width":3},{"file":4,"height":5,"width":3}]`, "item 2 has the fields file, width and item 3 has file, height, width"},
		{"resize {1}{2}", `[{"file":1,"width":2},{"file":3,"height":4}]`, "receives fields by position"},
		{"resize {}", `[{"file":1,"width":2},{"width":3}]`, "receives fields by position"},
		{"resize {1} {2}", `[{"file":1,"width":2},{"file":3}]`, "receives fields by position"},
	} {
		items, _ := Items([]byte(c.result))
		for _, spec := range []task.Spec{{Shell: c.command}, {Argv: strings.Fields(c.command)}} {
			if err := CheckItems(spec, items); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s with %s: got %v, want %q", c.command, c.result, err, c.want)
			}
		}
	}
}

func TestJSONLinesAreObjectsOnlyIfFieldsAreRead(t *testing.T) {
	const lines, objects, texts = "{\"t\":1}\r\n\n{\"t\":2}\n", `{"t":1} {"t":2}`, `"{\"t\":1}" "{\"t\":2}"`
	for _, c := range []struct{ command, result, want string }{
		{"load {t}", lines, objects},
		{"echo $MW_ITEM > {t}.csv", lines, objects},
		{"load $MW_FIELD_t", lines, objects},
		{"load {}", lines, texts},
		{"load $MW_ITEM", lines, texts},
		{"echo {} | awk '{print}'", lines, texts},
		{"echo {} | jq -c '{t}'", lines, texts},
		{`python3 -c 't = 1; print(f"{t}")' {}`, lines, texts},
		{"echo {} > {t}.csv", lines, texts},
		{"echo $MW_ITEM > {typo}.csv", lines, "item 1 has no such field"},
		{"echo $MW_ITEM > {t}.csv", lines + `{"t":`, "item 3 is not a JSON object"},
		{"echo $MW_ITEM > {t}.csv", "a", "item 1 is not a JSON object"},
		{"load {t}", `["{\"t\":1}"]`, "item 1 is not a JSON object"},
	} {
		items, err := ItemsFor(task.Spec{Shell: c.command}, []byte(c.result))
		var got []string
		for _, item := range items {
			got = append(got, string(item))
		}
		if err == nil && strings.Join(got, " ") != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %q: got %s and %v, want %s", c.command, c.result, got, err, c.want)
		}
	}
}

func TestGraphEscapesNames(t *testing.T) {
	g := Graph{Nodes: []Node{{Name: "a\"]-->x<b>&lt;#1;\\N`é\n", State: "done"}}}
	if want := `n0["a#34;#93;--#62;x#60;b#62;#38;lt#59;#35;1#59;#92;N#96;é#10;<br/>done"]`; !strings.Contains(g.Mermaid(), want) {
		t.Errorf("Mermaid lacks %s:\n%s", want, g.Mermaid())
	}
	if want := `n0 [label="a\"]-->x<b>&amp;lt;#1;\\N` + "`" + `é \ndone"`; !strings.Contains(g.DOT(), want) {
		t.Errorf("DOT lacks %s:\n%s", want, g.DOT())
	}
}

// Stored values are compact, but a result may have any spacing.
func TestSameItemsIgnoresSpacing(t *testing.T) {
	stored, _ := Items([]byte(`[{"n":1},"a b"]`))
	for result, want := range map[string]bool{`["a b", {"n": 1}]`: true, `["ab", {"n": 1}]`: false} {
		if items, _ := Items([]byte(result)); SameItems(stored, items) != want {
			t.Errorf("SameItems with %s = %v, want %v", result, !want, want)
		}
	}
}

func TestOwnFieldVariableKeepsLinesAsText(t *testing.T) {
	spec := task.Spec{Shell: "load $MW_FIELD_t {}", Env: map[string]string{"MW_FIELD_t": "own"}}
	items, err := ItemsFor(spec, []byte(`{"t":1}`))
	if want := `"{\"t\":1}"`; err != nil || string(items[0]) != want {
		t.Errorf("got %s and %v, want %s", items, err, want)
	}
}
