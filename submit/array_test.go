package submit_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// writeProgress stores an array's progress as a master would, and the final status if all elements
// have finished.
func (q *manualQueue) writeProgress(id task.ID, p *array.Progress) {
	q.t.Helper()
	for _, znode := range []struct { // write the counts last, because clients watch them
		path string
		data []byte
	}{{array.BlockPath(id, 0), p.Block(0)}, {array.CountsPath(id), p.Counts().Encode()}} {
		if _, err := q.s.Set(q.t.Context(), znode.path, znode.data, coordinator.AnyVersion); errors.Is(err, coordinator.ErrNoNode) {
			_, err = q.s.Create(q.t.Context(), znode.path, znode.data, coordinator.Persistent)
			if err != nil {
				q.t.Fatal(err)
			}
		}
	}
	if status := p.Counts().Status(); status != "" {
		if err := finish(q.s, id, status, task.Attempt{Outcome: task.OutcomeFailed, Elements: p.Counts().Encode()}); err != nil {
			q.t.Fatal(err)
		}
	}
}

// elements returns an array with the n values "v0", "v1", and so on.
func elements(t *testing.T, n int) (task.Array, submit.Elements) {
	t.Helper()
	var v array.Values
	for i := range n {
		if err := v.Add(json.RawMessage(fmt.Sprintf(`"v%d"`, i))); err != nil {
			t.Fatal(err)
		}
	}
	blocks, firsts := v.Blocks()
	return task.Array{Count: n, First: 1, Values: firsts}, submit.Elements{Values: blocks}
}

func TestArrayFollowReportsEachElementOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		shape, e := elements(t, 10)
		e.Chosen = []array.Range{{First: 0, Last: 5}, {First: 8, Last: 9}}
		a, err := q.c.SubmitArray(t.Context(), task.Spec{Argv: []string{"true"}, Array: &shape}, e)
		if err != nil {
			t.Fatal(err)
		}
		progress, err := a.Progress(t.Context())
		if err != nil || string(progress.Letters(array.Range{First: 0, Last: 9})) != "6.--.." {
			t.Fatalf("initial progress = %s, %v, want 6.--..", progress.Letters(array.Range{First: 0, Last: 9}), err)
		}
		var calls []string
		done := make(chan submit.Result, 1)
		go func() {
			r, err := a.Follow(t.Context(), func(p *array.Progress, some []array.Range) error {
				calls = append(calls, fmt.Sprint(some, " ", p.Counts().Failures()))
				return nil
			})
			if err != nil {
				t.Error(err)
			}
			done <- r
		}()
		for _, letters := range []string{"df....--..", "dfdd..--d.", "dfdddd--d."} {
			time.Sleep(time.Second)
			progress.Join(0, array.Letters(letters))
			q.writeProgress(a.ID(), progress)
			if letters == "dfdd..--d." { // later updates must arrive despite a broken connection
				time.Sleep(time.Second)
				q.proxy.Cut()
			}
		}
		time.Sleep(time.Minute)
		progress.Join(9, array.Letters("t"))
		q.writeProgress(a.ID(), progress)
		r := <-done
		if want := []string{"[{0 1}] 1", "[{2 3} {8 8}] 1", "[{4 5}] 1", "[{9 9}] 2"}; !slices.Equal(calls, want) {
			t.Errorf("calls = %q, want %q", calls, want)
		}
		if text := "task-0000000000: 2 of 8 elements failed"; r.ExitCode() != 1 || r.Explain() != text {
			t.Errorf("exit code %d, %q, want 1, %q", r.ExitCode(), r.Explain(), text)
		}
	})
}

// An error from the callback stops Follow and leaks no goroutines.
func TestArrayFollowStopsOnCallbackError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		a, err := q.c.SubmitArray(t.Context(), task.Spec{Shell: "true", Array: &task.Array{Count: 3}}, submit.Elements{})
		if err != nil {
			t.Fatal(err)
		}
		p := array.NewProgress(3)
		p.Join(1, array.Letters("d"))
		q.writeProgress(a.ID(), p)
		if _, err := q.s.Create(t.Context(), task.AssignmentsPath("w1-0a0a0a0a"), nil, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
		if _, err := q.s.Create(t.Context(), task.AssignmentPath("w1-0a0a0a0a", a.ID()+".0-1"), nil, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
		l, err := q.c.Tasks(t.Context(), submit.Query{})
		if err != nil || len(l.Tasks) != 1 || l.Tasks[0].State != submit.StateAssigned || l.Tasks[0].Elements.Done != 1 {
			t.Errorf("Tasks = %+v, %v, want one assigned array with one element done", l.Tasks, err)
		}
		enough := errors.New("enough")
		if _, err := a.Follow(t.Context(), func(*array.Progress, []array.Range) error { return enough }); err != enough {
			t.Errorf("error = %v", err)
		}
		if c, err := a.Counts(t.Context()); err != nil || c.Left != 2 || c.Done != 1 {
			t.Errorf("counts = %+v, %v", c, err)
		}
	})
}

// The connection breaks at various offsets, in either direction. In every case, exactly one
// complete array is created.
func TestSubmitArraySurvivesBrokenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		shape, e := elements(t, 40)
		e.Chosen = []array.Range{{First: 3, Last: 3}}
		if err := q.c.Connect(t.Context()); err != nil {
			t.Fatal(err)
		}
		made := 0
		for way, bytes := range map[zktest.Direction]int{zktest.Requests: 1600, zktest.Replies: 800} {
			for at := 0; at < bytes; at += 50 {
				q.proxy.CutAfter(way, at)
				a, err := q.c.SubmitArray(t.Context(), task.Spec{Shell: "true", Array: &shape}, e)
				if err != nil {
					t.Fatal(err)
				}
				made++
				names, _, err := q.s.Children(t.Context(), task.Path(a.ID()))
				if slices.Sort(names); err != nil || !slices.Equal(names, []string{"progress-0", "values-0"}) {
					t.Errorf("cut after %d bytes: %s has %v, %v", at, a.ID(), names, err)
				}
			}
		}
		if names, _, err := q.s.Children(t.Context(), task.TasksPath); err != nil || len(names) != made {
			t.Errorf("got %d arrays, want %d (%v)", len(names), made, err)
		}
	})
}

// An idempotency key matches only an array with the same values. A repeated submit completes a
// partly stored array.
func TestArrayKeyRequiresSameElements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		shape, e := elements(t, 3)
		spec := task.Spec{Shell: "true", Key: "sweep", Array: &shape}
		first, err := q.c.SubmitArray(t.Context(), spec, e)
		if err != nil {
			t.Fatal(err)
		}
		if err := q.s.Delete(t.Context(), array.ValuesPath(first.ID(), 0), coordinator.AnyVersion); err != nil {
			t.Fatal(err)
		}
		again, err := q.c.SubmitArray(t.Context(), spec, e)
		if err != nil || again.ID() != first.ID() || !again.Joined() {
			t.Errorf("repeated submit = %v, %v, want the first array", again, err)
		}
		if value, err := again.Value(t.Context(), 2); err != nil || string(value) != `"v2"` {
			t.Errorf("value = %s, %v", value, err)
		}
		e.Chosen = []array.Range{{First: 1, Last: 1}}
		if _, err := q.c.SubmitArray(t.Context(), spec, e); !errors.Is(err, submit.ErrKeyUsed) {
			t.Errorf("submit with different elements: %v, want ErrKeyUsed", err)
		}
	})
}

func TestResubmittedElementsKeepTheirValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		shape, e := elements(t, 5)
		first, err := q.c.SubmitArray(t.Context(), task.Spec{Shell: "true", Array: &shape}, e)
		if err != nil {
			t.Fatal(err)
		}
		shape, e, err = first.Again(t.Context(), []array.Range{{First: 1, Last: 1}, {First: 3, Last: 4}})
		if err != nil {
			t.Fatal(err)
		}
		again, err := q.c.SubmitArray(t.Context(), task.Spec{Shell: "true", Array: &shape, RetryOf: first.ID()}, e)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for i := range 5 {
			value, err := again.Value(t.Context(), i)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, string(value))
		}
		if want := "null \"v1\" null \"v3\" \"v4\""; strings.Join(got, " ") != want {
			t.Errorf("values = %s, want %s", got, want)
		}
		if c, err := again.Counts(t.Context()); err != nil || c.Left != 3 {
			t.Errorf("counts = %+v, %v, want 3 elements left", c, err)
		}
	})
}

// The cancel request identifies elements by position. No request is sent for finished elements.
func TestElementsAreCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newManualQueue(t)
		a, err := q.c.SubmitArray(t.Context(), task.Spec{Shell: "true", Array: &task.Array{Count: 30}}, submit.Elements{})
		if err != nil {
			t.Fatal(err)
		}
		p := array.NewProgress(30)
		p.Join(0, array.Letters("5d"))
		q.writeProgress(a.ID(), p)
		if err := a.CancelElements(t.Context(), array.Range{First: 0, Last: 4}); !errors.Is(err, submit.ErrFinal) {
			t.Errorf("cancel finished elements: %v, want ErrFinal", err)
		}
		answered := make(chan error, 1)
		go func() { answered <- a.CancelElements(t.Context(), array.Range{First: 4, Last: 20}) }()
		synctest.Wait()
		const request task.ID = "task-0000000001"
		data, _, err := q.s.Get(t.Context(), task.Path(request))
		if spec, _ := task.ParseSpec(data); err != nil || spec.Control != task.ControlCancel || spec.Task != "task-0000000000.4-20" {
			t.Fatalf("the request is %s, %v", data, err)
		}
		if err := finish(q.s, request, task.StatusDone); err != nil {
			t.Fatal(err)
		}
		if err := <-answered; err != nil {
			t.Error(err)
		}
	})
}

// Each element is delivered completely, once and in order, from whichever worker has it.
func TestOutputsOfElements(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	a, err := c.SubmitArray(t.Context(), task.Spec{Shell: "true", Array: &task.Array{Count: 100}}, submit.Elements{})
	if err != nil {
		t.Fatal(err)
	}
	serve := func(name, answer string) {
		worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/output/task-0000000000.1-9" {
				t.Errorf("unexpected request for %s", r.URL.Path)
			}
			_, _ = io.WriteString(w, answer)
		}))
		t.Cleanup(worker.Close)
		if _, err := s.Create(t.Context(), task.WorkerPath(name), task.Registration{Addr: worker.Listener.Addr().String()}.Encode(), coordinator.Ephemeral); err != nil {
			t.Fatal(err)
		}
	}
	serve("w1-0a0a0a0a", `{"element":1,"stdout_bytes":4,"stderr_bytes":3}`+"\none\nno\n"+`{"element":3,"stdout_bytes":2}`+"\n3\n"+`{"element":6,"stdout_bytes":2}`+"\n6\n"+`{"element":7,"stdout_bytes":500}`+"\ncut")
	serve("w2-0b0b0b0b", `{"element":2,"stdout_bytes":2}`+"\n2\n"+`{"element":3,"attempt":2,"stdout_bytes":6}`+"\nthree\n"+`{"element":9,"exit":3,"outcome":"failed","stderr_bytes":3}`+"\nbad")
	var got []string
	missing, err := a.Outputs(t.Context(), []array.Range{{First: 1, Last: 5}, {First: 7, Last: 9}}, func(e submit.Element, stdout, stderr io.Reader) error {
		var out []byte
		if e.Position != 1 { // the callback may leave a stream unread
			out, _ = io.ReadAll(stdout)
		}
		errs, _ := io.ReadAll(stderr)
		got = append(got, fmt.Sprintf("%d %s%s %d", e.Position, out, errs, e.Exit))
		return nil
	})
	if want := []string{"1 no\n 0", "2 2\n 0", "3 three\n 0", "7 cut 0", "9 bad 3"}; !slices.Equal(got, want) {
		t.Errorf("outputs = %q, want %q", got, want)
	}
	if want := []array.Range{{First: 4, Last: 5}, {First: 8, Last: 8}}; !slices.Equal(missing, want) {
		t.Errorf("missing = %v, want %v", missing, want)
	}
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("err = %v, want io.ErrUnexpectedEOF", err)
	}
	stop := context.Canceled
	if _, err := a.Outputs(t.Context(), []array.Range{{First: 1, Last: 5}, {First: 7, Last: 9}}, func(submit.Element, io.Reader, io.Reader) error { return stop }); err != stop {
		t.Errorf("err = %v", err)
	}
}

// Values, statuses and short results come from the service. Attempt records are available only from
// workers.
func TestRowsOfElements(t *testing.T) {
	t.Parallel()
	addr := server(t)
	s, c := connect(t, addr), open(t, addr)
	shape, e := elements(t, 6)
	a, err := c.SubmitArray(t.Context(), task.Spec{Shell: "true", Array: &shape}, e)
	if err != nil {
		t.Fatal(err)
	}
	later, _ := array.AddResults(nil, map[int]task.Tail{0: task.Tail("r0"), 4: task.Tail("r4"), 5: task.Tail("old")})
	first, _ := array.AddResults(nil, map[int]task.Tail{2: task.Tail("r2"), 5: task.Tail("r5")})
	for k, data := range [][]byte{later, first} {
		if _, err := s.Create(t.Context(), array.ResultsPath(a.ID(), k), data, coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
	}
	progress := array.NewProgress(6)
	progress.Join(0, array.Letters("dfd.dd"))
	rows := func(some ...array.Range) (got []string) {
		err := a.Rows(t.Context(), progress, some, func(r submit.Row) error {
			text := fmt.Sprintf("%d %s %s %s", r.Position, r.Value, r.Status, r.Result)
			if r.Record != nil {
				text += fmt.Sprintf(" exit %d", r.Record.Exit)
			}
			got = append(got, text)
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		return got
	}
	want := []string{`0 "v0" done r0`, `1 "v1" failed `, `2 "v2" done r2`, `3 "v3"  `, `4 "v4" done r4`, `5 "v5" done r5`}
	if got := rows(array.Range{First: 0, Last: 5}); !slices.Equal(got, want) {
		t.Errorf("without workers: %q, want %q", got, want)
	}
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"element":1,"attempt":1,"exit":3,"outcome":"failed"}`+"\n"+`{"element":4,"attempt":1,"outcome":"done","result":"a long one"}`+"\n")
	}))
	defer worker.Close()
	if _, err := s.Create(t.Context(), task.WorkerPath("w1-0a0a0a0a"), task.Registration{Addr: worker.Listener.Addr().String()}.Encode(), coordinator.Ephemeral); err != nil {
		t.Fatal(err)
	}
	want = []string{`1 "v1" failed  exit 3`, `4 "v4" done a long one exit 0`, want[5]}
	if got := rows(array.Range{First: 1, Last: 1}, array.Range{First: 4, Last: 5}); !slices.Equal(got, want) {
		t.Errorf("with a worker: %q, want %q", got, want)
	}
	stop := context.Canceled
	if err := a.Rows(t.Context(), progress, []array.Range{{First: 0, Last: 5}}, func(submit.Row) error { return stop }); err != stop {
		t.Errorf("err = %v", err)
	}
}
