package submit_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// A listing queries each worker once, and only if the worker has progress reports. An unreachable
// worker does not make the listing fail.
func TestListingQueriesEachWorkerOnceForProgress(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s := connect(t, addr)
	c := open(t, addr)
	if _, err := c.SubmitMany(t.Context(), numbered(5)); err != nil {
		t.Fatal(err)
	}
	asked := make(chan string, 10)
	worker := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		asked <- r.URL.Path
		fmt.Fprint(rw, `[{"task":"task-0000000000","attempt":1,"part":0.4,"text":"page\u001b[2J 3","at":"2026-12-24T08:00:00Z"},{"task":"task-0000000001","part":7,"at":"2026-12-24T08:00:00Z"},{"task":"task-0000000002","attempt":1,"part":0},{"task":"task-0000000003","part":1,"at":"2026-12-24T08:00:00Z"}]`)
	}))
	t.Cleanup(worker.Close)
	serves := strings.TrimPrefix(worker.URL, "http://")
	for i, r := range []task.Registration{{Addr: serves, Slots: 3, Reports: true}, {Addr: serves}, {Addr: deadAddr(t), Reports: true}} {
		instance := fmt.Sprintf("w%d-0a0a0a0a", i)
		tasks := [][]int{{0, 1, 2}, {3}, {4}}[i]
		paths := []string{task.WorkerPath(instance), task.AssignmentsPath(instance)}
		for _, n := range tasks {
			paths = append(paths, task.AssignmentPath(instance, task.Seq(n).TaskID()))
		}
		for _, path := range paths {
			if _, err := s.Create(t.Context(), path, r.Encode(), coordinator.Persistent); err != nil {
				t.Fatal(err)
			}
		}
	}
	l, err := c.Tasks(t.Context(), submit.Query{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, task := range l.Tasks {
		if task.Progress != nil {
			got = append(got, task.ID.Short()+" "+task.Progress.String())
		}
	}
	if want := "[1 100% 0 40% page [2J 3]"; fmt.Sprint(got) != want || len(l.Tasks) != 5 || len(asked) != 1 {
		t.Errorf("listed %d tasks with %d requests: progress = %s, want %s", len(l.Tasks), len(asked), got, want)
	}

	if p, err := c.Handle("task-0000000000").Progress(t.Context()); err != nil || p.Attempt != 1 || p.Part != 0.4 {
		t.Errorf("progress = %+v, %v", p, err)
	}
	for _, id := range []task.ID{"task-0000000002", "task-0000000003"} {
		if p, err := c.Handle(id).Progress(t.Context()); !errors.Is(err, submit.ErrNoProgress) {
			t.Errorf("%s: %+v, %v", id, p, err)
		}
	}
}
