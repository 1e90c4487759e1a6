package queuemodel

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

func TestFanOutRetryWithoutLiveValues(t *testing.T) {
	const same, changed, longer = `["b","a"]`, `["a", "x"]`, `["a", "b", "c"]`
	const refusal, doubt = "the list of items has changed", "the list of items may have changed"
	tests := []struct {
		name, old, list  string
		state, ran, text string
		isFresh          bool
	}{
		{"archived and same", "archived", same, "done", "load load", "", false},
		{"archived and changed", "archived", changed, "failed", "", refusal, false},
		{"partial and same", "partial", same, "done", "load load", "", true},
		{"partial and changed", "partial", changed, "failed", "", refusal, false},
		{"partial without source", "partial without source", same, "failed", "", doubt, false},
		{"partial without source and longer", "partial without source", longer, "failed", "", refusal, false},
		{"missing", "missing", same, "failed", "", doubt, false},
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
					old = must(s.queue.RetryElements(s.ctx, first, retries.PlanRequest{})).ID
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
				s.failOver()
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

// The master can compare the lists, so the client must not wait for the blob store.
func TestFanOutRetryIsSubmittedDuringStoreOutage(t *testing.T) {
	inScene(t, func(s *scene) {
		client := must(submit.Open(submit.Config{Coordinator: s.service}))
		defer client.Close()
		dir := filepath.Join(s.t.TempDir(), "blobs")
		must(client.Blobs().Configure(s.ctx, blobstore.Change{Location: &blobstore.Location{URL: dir}}))
		s.set(`["a", "b"]` + strings.Repeat(" ", task.MaxResult))
		w := s.submit(task.Spec{}, step("list", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Each: task.EachItem}))
		s.expect(w.ID, "done", "list load load")
		s.set(`["b", "a"]`)
		s.expect(must(ops.RetryOne(s.ctx, s.queue, w.Steps[0].ID)).ID, "done", "list")

		must(0, os.Rename(dir, dir+".unmounted"))
		start := time.Now()
		retry := must(ops.RetryOne(s.ctx, s.queue, w.Steps[1].ID)).ID
		if took := time.Since(start); took > 10*time.Second {
			s.t.Errorf("the client took %s to submit the retry, want at most 10s", took)
		}
		s.expect(retry, "done", "load load")
	})
}

func TestWorkflowWithLostElementsIsNotRetryable(t *testing.T) {
	inScene(t, func(s *scene) {
		client := must(submit.Open(submit.Config{Coordinator: s.service}))
		defer client.Close()
		s.set(`["a", "b"]`, "load")
		w := s.submit(task.Spec{}, step("list", task.Spec{}), step("load", task.Spec{}, task.StepAfter{Each: task.EachItem}))
		s.expect(w.ID, "failed", "list load load")
		load := w.Steps[1].ID
		// The history keeps no elements of an array whose values are incomplete.
		must(0, must(client.Session(s.ctx)).Delete(s.ctx, array.ValuesPath(load, 0), coordinator.AnyVersion))
		s.archive(client, load)

		for _, how := range []retries.PlanRequest{{}, {From: []string{"load"}}} {
			_, err := s.resumeWith(w.ID, how)
			s.expectProblem(err, "not_retryable", http.StatusConflict, "has not kept the elements")
		}
	})
}

func TestRefusalOfSkippedWorkflowNamesTheRemedy(t *testing.T) {
	inScene(t, func(s *scene) {
		s.set("", "extract")
		first := s.submit(task.Spec{}, step("extract", task.Spec{}))
		second := s.submit(task.Spec{After: []task.After{{Task: first.ID}}}, step("load", task.Spec{}))
		s.expect(second.ID, "skipped", "extract")
		_, err := ops.RetryOne(s.ctx, s.queue, second.ID)
		s.expectProblem(err, "not_retryable", http.StatusConflict, "retry the dependency first")

		s.set("")
		reruns := must(ops.RepairTask(s.ctx, s.queue, first.ID, retries.PlanRequest{Retry: true}))
		s.expect(reruns[len(reruns)-1].As.ID, "done", "extract load")
	})
}

// expectProblem checks how the HTTP API reports an error. Clients also act on causes, so there must be none.
func (s *scene) expectProblem(err error, code string, status int, detail string) {
	s.t.Helper()
	p := api.NewProblem(err)
	if p == nil {
		s.t.Fatalf("got no error, want %s", code)
	}
	if p.Code != code || p.Status != status || len(p.Causes) > 0 || !strings.Contains(p.Detail, detail) {
		s.t.Errorf("got %+v, want only the code %s, with the status %d and the text %q", *p, code, status, detail)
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
