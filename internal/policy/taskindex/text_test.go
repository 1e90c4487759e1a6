package taskindex

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/task"
)

func TestTextRulesOutOnlyAbsentWords(t *testing.T) {
	var text Text
	for _, spec := range []task.Spec{
		{Name: "Übersicht", Handler: "shop.SendMail", Payload: []byte(`"private"`)},
		{Argv: []string{"sh", "-c", workflow.ScriptMarker + strings.Repeat("#", 1000), "train.sh", "--fast"}},
		{Shell: strings.Repeat("a", maxText) + "zzz"},
	} {
		text.Add(&spec)
	}
	selected := func(words string) []task.Seq {
		block := task.HistoryOf(first)
		return slices.Collect(text.Select(Query{Words: strings.Fields(words)}.Filter(), block).Numbers(block))
	}
	for _, words := range []string{"", "übers", "p.sendm", "(handler mail)", "train.sh --fast", "f", "aa…"} {
		if got := selected(words); len(got) != task.HistoryBlock {
			t.Errorf("%q selects %d tasks, want all", words, len(got))
		}
	}
	for _, words := range []string{"private", "liam", "mail zzz", "7", fmt.Sprint(uint32(first), " zzz")} {
		if got := selected(words); len(got) > 0 {
			t.Errorf("%q selects %d tasks, want none", words, len(got))
		}
	}
	id := (first + 5).TaskID()
	for _, words := range []string{string(id), id.Short(), id.Short() + " mail"} {
		if got := selected(words); !slices.Equal(got, []task.Seq{first + 5}) {
			t.Errorf("%q selects %v, want %s", words, got, id)
		}
	}
}

func TestTextHasTheDisplayedCommand(t *testing.T) {
	for _, spec := range []task.Spec{
		{Handler: "shop.SendMail"},
		{Argv: []string{"convert", "ÄRGER.png", "-x"}},
		{Argv: []string{"sh", "-c", workflow.ScriptMarker, "train.sh", "--fast"}},
		{Shell: "make -j8 && echo OK"},
	} {
		var text Text
		text.Add(&spec)
		words := strings.Fields(strings.ToLower(workflow.CommandText(spec)))
		if text.Select(Query{Words: words}.Filter(), 1) != (Bits{}).Not() {
			t.Errorf("the text lacks one of %q", words)
		}
	}
}
