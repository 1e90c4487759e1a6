package taskindex

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

const first task.Seq = 3 * task.HistoryBlock

func TestSelect(t *testing.T) {
	var b Block
	specs := map[task.Seq]task.Spec{
		0: {Name: "a", Labels: map[string]string{"k": "", "customer": "x"}},
		1: {Handler: "a", Owner: "ann", Queue: "night"},
		2: {Parent: "task-0000000007.3", After: []task.After{{Task: "task-0000000001"}}},
		3: {StepOf: "task-0000000009", After: []task.After{{Task: "task-0000000001"}}},
		4: {RetryOf: "task-0000000002", RetryRoot: "task-0000000003"},
		5: {Control: "cancel"},
	}
	const unknown, edited = 6, 100
	for i := range task.Seq(task.HistoryBlock) {
		spec, ok := specs[i]
		if !ok {
			spec = task.Spec{Handler: "bulk", Queue: "bulk", Labels: map[string]string{"customer": fmt.Sprint(int(i))}}
		}
		for j := 0; j < 2 && i != unknown; j++ { // a task is read many times
			b.Add(first+i, AppendTerms(nil, &spec))
		}
	}
	var mayBeEdited Bits
	mayBeEdited.Add(edited)
	for _, tt := range []struct {
		query Query
		want  []task.Seq
	}{
		{Query{Name: "a"}, []task.Seq{0, unknown}},
		{Query{Handler: "a"}, []task.Seq{1, unknown}},
		{Query{Owner: "ann", Name: "a"}, []task.Seq{unknown}},
		{Query{Queue: "night"}, []task.Seq{1, unknown, edited}},
		{Query{Queue: "default"}, []task.Seq{0, 2, 3, 4, unknown, edited}},
		{Query{Labels: []string{"k=", "customer"}}, []task.Seq{0, unknown}},
		{Query{Labels: []string{"k=x"}}, []task.Seq{unknown}},
		{Query{Labels: []string{"customer=7"}, Handler: "bulk"}, []task.Seq{unknown, 7}},
		{Query{Labels: []string{"customer=255", "customer"}, Queue: "bulk"}, []task.Seq{unknown, 255}},
		{Query{Parent: "task-0000000007"}, []task.Seq{2, unknown}},
		{Query{LinksTo: []task.ID{"task-0000000001"}}, []task.Seq{2, unknown}},
		{Query{LinksTo: []task.ID{"task-0000000008", "task-0000000003"}}, []task.Seq{4, unknown}},
		{Query{HasLinks: true}, []task.Seq{2, 4, unknown}},
	} {
		if got := slices.Collect(b.Select(tt.query.Filter(), mayBeEdited).Numbers(0)); !slices.Equal(got, tt.want) {
			t.Errorf("%+v selects %v, want %v", tt.query, got, tt.want)
		}
	}
	if got := slices.Collect(b.Select(Query{Handler: "bulk"}.Filter(), Bits{}).Numbers(0)); len(got) != task.HistoryBlock-len(specs) {
		t.Errorf("the common handler has %d candidates, want %d", len(got), task.HistoryBlock-len(specs))
	}
	if bytes := 4*cap(b.rare) + 36*cap(b.common); bytes > 6*task.HistoryBlock {
		t.Errorf("a block with one distinct value per task takes %d bytes", bytes)
	}
}

func TestSelectArchived(t *testing.T) {
	var b ArchivedBlock
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	b.Add(first, nil, task.StatusDone, at)
	b.Add(first+1, nil, task.StatusFailed, at.Add(time.Hour))
	for _, tt := range []struct {
		query Query
		want  []task.Seq
	}{
		{Query{States: []string{"lost", "failed"}}, []task.Seq{first + 1}},
		{Query{States: []string{Waiting}}, nil},
		{Query{Since: at.Add(time.Hour)}, []task.Seq{first, first + 1}},
		{Query{Since: at.Add(time.Hour + time.Millisecond)}, nil},
		{Query{Until: at.Add(time.Microsecond)}, []task.Seq{first, first + 1}},
		{Query{Until: at.Add(-time.Millisecond)}, nil},
	} {
		if got := slices.Collect(b.Select(tt.query.Filter()).Numbers(task.HistoryOf(first))); !slices.Equal(got, tt.want) {
			t.Errorf("%+v selects %v, want %v", tt.query, got, tt.want)
		}
	}
}
