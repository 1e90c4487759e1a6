package queuemodel

import (
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestFanOutRetryWithoutLiveValues(t *testing.T) {
	const same, changed, longer = `["b","a"]`, `["a", "x"]`, `["a", "b", "c"]`
	const refusal, warning = "the list of items has changed", "the lists were not compared"
	tests := []struct {
		name, old, list  string
		state, ran, text string
		isFresh          bool
	}{
		{"archived and same", "archived", same, "done", "load load", "", false},
		{"archived and changed", "archived", changed, "failed", "", refusal, false},
		{"partial and same", "partial", same, "done", "load load", "", true},
		{"partial and changed", "partial", changed, "failed", "", refusal, false},
		{"partial without source", "partial without source", same, "done", "load load", warning, true},
		{"partial without source and longer", "partial without source", longer, "failed", "", refusal, false},
		{"missing", "missing", same, "done", "load load", warning, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inScene(t, func(s *scene) {
				client := must(submit.Open(submit.Config{Coordinator: s.service}))
				defer client.Close()
				read := func(id task.ID) submit.Task {
					got, _, err := client.Task(s.ctx, id)
					return must(got, err)
				}
				s.set(`["a", "b"]`)
				w := s.submit(task.Spec{}, step("list", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Each: task.EachItem}))
				s.expect(w.ID, "done", "list load load")
				source, old := w.Steps[0].ID, w.Steps[1].ID
				if strings.HasPrefix(tt.old, "partial") {
					first := must(s.queue.Select(s.ctx, old))
					first.Ranges = []array.Range{{}}
					old = must(s.queue.RetryElements(s.ctx, first)).ID
					s.expect(old, "done", "load")
				}
				s.set(tt.list)
				newSource := must(ops.RetryOne(s.ctx, s.queue, source)).ID
				s.expect(newSource, "done", "list")

				// A joint retry of the source and the fan-out submits this spec.
				spec := workflow.WithArray(must(read(old).Repeat()), nil)
				spec.After = []task.After{{Task: newSource, Each: task.EachItem}}
				switch tt.old {
				case "archived":
					s.archive(client, old)
				case "partial without source":
					s.forget(source)
				case "missing":
					s.forget(old)
				}
				id := must(client.Submit(s.ctx, spec)).ID()
				advance(5 * time.Second)
				s.failOver() // The warning must outlast the master that has compared the lists.
				s.expect(id, tt.state, tt.ran)
				got := read(id)
				if text := got.Last.Error + got.Last.Warning; !strings.Contains(text, tt.text) || tt.text == "" && text != "" {
					t.Errorf("the retry reports %q, want %q", text, tt.text)
				}
				if got.Spec.RetryFresh != tt.isFresh {
					t.Errorf("RetryFresh = %v, want %v", got.Spec.RetryFresh, tt.isFresh)
				}
			})
		})
	}
}

// forget deletes a finished task.
func (s *scene) forget(id task.ID) {
	s.t.Helper()
	s.control(ops.Remove, id)
	advance(time.Second)
	if len(must(s.queue.Lookup(s.ctx, []task.ID{id}))) > 0 {
		s.t.Fatalf("%s still exists", id)
	}
}

// archive moves a finished array to the history, with a newer array that exceeds the size limit of finished arrays.
func (s *scene) archive(client *submit.Client, id task.ID) {
	s.t.Helper()
	const blocks, blockSize = 256, 256 << 10
	shape := task.Array{Count: blocks}
	var values submit.Elements
	for i := range blocks { // No worker decodes these blocks.
		shape.Values, values.Values = append(shape.Values, i), append(values.Values, make([]byte, blockSize))
	}
	must(client.SubmitArray(s.ctx, task.Spec{Handler: "work", Queue: "idle", Array: &shape, Expire: task.Duration(time.Second)}, values))
	advance(2 * retention)
	if got := must(taskstore.Load(s.ctx, must(client.Session(s.ctx)), id, taskstore.Parts{})); got.Place != taskstore.Archived {
		s.t.Fatalf("%s is not in the history", id)
	}
}
