package notation

import (
	"slices"
	"testing"
)

func TestSplitReferences(t *testing.T) {
	for text, want := range map[string][]Piece{
		"{} $1 $$ (mw.item)":        {{Text: "{} $1 $$ (mw.item)"}},
		"a$(mw.item)b":              {{"a", "item"}, {Text: "b"}},
		"$(mw.item.é-1)$(mw.item)":  {{"", "item.é-1"}, {"", "item"}, {}},
		"$$(mw.params.a)":           {{Text: "$(mw.params.a)"}},
		"costs $$$(mw.params.cost)": {{"costs $", "params.cost"}, {}},
		"$(mw.param.a)":             nil,
		"$(mw.item.a.b)":            nil,
		"$(mw.item":                 nil,
	} {
		if got, err := SplitReferences(text); !slices.Equal(got, want) || (err == nil) != (want != nil) {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
}

// Any text around a reference stays text.
func FuzzJoinReferences(f *testing.F) {
	f.Add("a$", "(mw.item)")
	f.Add("$(mw.item)$$", "$$(mw.")
	f.Add("$(mw.", "item)")
	f.Fuzz(func(t *testing.T, before, after string) {
		_, _ = SplitReferences(before)
		want := []Piece{{before, "item"}, {Text: after}}
		if got, err := SplitReferences(JoinReferences(want)); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	})
}

func TestGlobMatches(t *testing.T) {
	names := []string{".a.csv", "a.csv", "d", "d/b.csv", "d/e/c.csv", "[x].txt"}
	for pattern, want := range map[string][]string{
		"*.csv":              {".a.csv", "a.csv"},
		"./d/":               {"d"},
		"*/*.csv":            {"d/b.csv"},
		"**/?.csv":           {"a.csv", "d/b.csv", "d/e/c.csv"},
		"d/**/c.csv":         {"d/e/c.csv"},
		".":                  {".a.csv", "a.csv", "d", "[x].txt"},
		QuoteGlob("[x].txt"): {"[x].txt"},
	} {
		g, err := ParseGlob(pattern)
		if got := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !g.Matches(name) }); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v, want %q", pattern, got, err, want)
		}
	}
	for _, pattern := range []string{"", "/a", "a/../b", "[a"} {
		if _, err := ParseGlob(pattern); err == nil {
			t.Errorf("%q is accepted", pattern)
		}
	}
}

func FuzzGlob(f *testing.F) {
	f.Add("**/[a-c]*", "d/b")
	f.Fuzz(func(_ *testing.T, pattern, name string) {
		if g, err := ParseGlob(pattern); err == nil {
			g.Matches(name)
		}
	})
}
