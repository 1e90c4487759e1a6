package worker

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// mergedParts is the result of merging the [array.Part] reports of task 0, as the master would.
type mergedParts struct {
	letters string
	parts   int
	results map[int]task.Tail
	again   task.Duration
}

func (b bubble) mergeParts(elements int) mergedParts {
	b.t.Helper()
	progress := array.NewProgress(elements)
	f := mergedParts{results: make(map[int]task.Tail)}
	for _, name := range b.children(task.Path(taskNumber(0))) {
		if !strings.HasPrefix(name, "part-") {
			continue
		}
		data, _, err := b.s.Get(b.t.Context(), task.Path(taskNumber(0))+"/"+name)
		if err != nil {
			b.t.Fatal(err)
		}
		part, err := array.ParsePart(data)
		if err != nil {
			b.t.Fatal(err)
		}
		progress.Fold(part)
		f.parts++
		for position, r := range part.Results {
			f.results[position] = r
		}
		for _, s := range part.Spans {
			f.again = max(f.again, s.Again)
		}
	}
	f.letters = string(progress.Letters(array.Range{First: 0, Last: elements - 1}))
	return f
}

// unit returns the path of the assignment for a range of task 0's elements.
func (b bubble) unit(instance string, first, last int) string {
	return task.AssignmentPath(instance, task.ID(array.Unit{Task: 0, Range: array.Range{First: first, Last: last}}.Name()))
}

func (b bubble) awaitGone(path string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Hour)
	defer cancel()
	if err := b.s.AwaitGone(ctx, path); err != nil {
		b.t.Fatal(err)
	}
}

func TestUnitRunsItsElementsInOrder(t *testing.T) {
	var ran []string
	handlers := map[string]Handler{"note": func(_ context.Context, t Task) ([]byte, error) {
		ran = append(ran, fmt.Sprintf("%s.%d attempt %d: %s", t.ID, t.Index, t.Attempt, t.Payload))
		if t.Index == 20 {
			return nil, ErrAgain
		}
		return nil, nil
	}}
	inBubble(t, Config{Slots: 1, Handlers: handlers}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"note","retries":3,"array":{"count":5,"first":10,"step":5,"values":[0,3]},"requires":["requires","array"]}`)
		b.create(task.Path(taskNumber(0))+"/values-0", `1
"two"
{"three":3}
`)
		b.create(task.Path(taskNumber(0))+"/values-1", "[4]\n5\n")
		b.create(b.unit(inst, 0, 4), `{"letters":".dB"}`)
		b.awaitGone(b.unit(inst, 0, 4))
		want := []string{
			`task-0000000000.10 attempt 1: 1`, `task-0000000000.20 attempt 3: {"three":3}`,
			`task-0000000000.25 attempt 1: [4]`, `task-0000000000.30 attempt 1: 5`,
		}
		if !slices.Equal(ran, want) {
			b.t.Errorf("ran %q, want %q", ran, want)
		}
		if f := b.mergeParts(5); f.letters != "d.Bdd" || f.again <= 0 || f.parts != 1 {
			b.t.Errorf("reported %+v", f)
		}
	})
}

// While a slow element runs, the other elements of its unit must be handed back to run elsewhere.
func TestSlowElementGivesTheOthersBack(t *testing.T) {
	inBubble(t, Config{Slots: 1}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait","timeout":60,"array":{"count":1000}}`)
		b.create(b.unit(inst, 0, 999), "")
		<-b.wait.began
		began := time.Now()
		time.Sleep(array.KeepFor + array.ReportAfter)
		data, _, err := b.s.Get(b.t.Context(), b.unit(inst, 0, 999))
		if owed := array.ParseAssignment(data); err != nil || owed.End != 1 || owed.Next > 0 {
			b.t.Errorf("assignment = %+v, %v, want only the first element", owed, err)
		}
		b.awaitGone(b.unit(inst, 0, 999))
		if f := b.mergeParts(1000); f.letters != "t999." || time.Since(began).Round(time.Second) != time.Minute {
			b.t.Errorf("reported %+v after %v", f, time.Since(began))
		}
	})
}

// The server sends no new listing after the worker has deleted its own assignment.
func TestWorkerExitsPromptlyAfterItsLastUnit(t *testing.T) {
	inBubble(t, Config{Slots: 1}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait","array":{"count":1}}`)
		b.create(b.unit(inst, 0, 0), "")
		<-b.wait.began
		synctest.Wait()
		began := time.Now()
		_ = b.end() // returns the context's error
		if took := time.Since(began); took > time.Second {
			b.t.Errorf("the worker exited after %v", took)
		}
	})
}

// A worker writes at most 25 reports per second, however short the elements are.
func TestElementReportsAreBatched(t *testing.T) {
	short := func(context.Context, Task) ([]byte, error) {
		time.Sleep(time.Millisecond)
		return nil, nil
	}
	inBubble(t, Config{Slots: 2, Handlers: map[string]Handler{"short": short}}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"short","array":{"count":2000}}`)
		began := time.Now()
		for _, first := range []int{0, 1000} {
			b.create(b.unit(inst, first, first+999), "")
		}
		b.awaitGone(b.unit(inst, 0, 999))
		b.awaitGone(b.unit(inst, 1000, 1999))
		if took := time.Since(began); took > 1100*time.Millisecond {
			b.t.Errorf("1000 ms of work took %v", took)
		}
		if f := b.mergeParts(2000); f.letters != "2000d" || f.parts > 26 {
			b.t.Errorf("reported %s in %d parts", f.letters, f.parts)
		}
	})
}

// While ZooKeeper is unreachable, the worker stops starting elements. It could not report them, so
// they would run again if the worker died.
func TestElementsPauseWhileZooKeeperIsUnreachable(t *testing.T) {
	var last atomic.Int64 // Unix time in ns
	short := func(context.Context, Task) ([]byte, error) {
		time.Sleep(time.Millisecond)
		last.Store(time.Now().UnixNano())
		return nil, nil
	}
	inBubble(t, Config{Slots: 1, Handlers: map[string]Handler{"short": short}}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"short","array":{"count":1000}}`)
		b.create(b.unit(inst, 0, 999), "")
		time.Sleep(300 * time.Millisecond)
		b.link.SetMode(zktest.Silence)
		cut := time.Now()
		time.Sleep(time.Second)
		if ran := time.Unix(0, last.Load()).Sub(cut); ran > array.Unreported+2*time.Millisecond {
			b.t.Errorf("elements ran for %v without a report", ran)
		}

		// The session is lost. The next instance reports the finished elements.
		time.Sleep(10 * time.Second)
		b.link.SetMode(zktest.Pass)
		next := b.instance(inst)
		b.awaitGone(b.unit(inst, 0, 999))
		f := b.mergeParts(1000)
		done, rest, _ := strings.Cut(f.letters, "d")
		if n, _ := strconv.Atoi(done); n < 250 || n > 400 || rest != fmt.Sprintf("%d.", 1000-n) {
			b.t.Errorf("reported %s", f.letters)
		}
		b.create(b.unit(next, 0, 999), fmt.Sprintf(`{"letters":%q}`, f.letters))
		b.awaitGone(b.unit(next, 0, 999))
		if f := b.mergeParts(1000); f.letters != "1000d" {
			b.t.Errorf("reported %s in the end", f.letters)
		}
	})
}

// If an element runs at most once or was lost in an earlier crash, its start is recorded before it
// runs.
func TestElementsThatRunOnceAreMarked(t *testing.T) {
	for _, tt := range []struct{ name, spec, assignment string }{
		{"at most once", `,"at_most_once":true`, ""},
		{"a worker has died", ``, `{"lost":1}`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, Config{Slots: 1}, func(b bubble) {
				inst := b.instance("")
				b.create(task.PathPrefix, `{"handler":"wait","timeout":1,"array":{"count":3}`+tt.spec+`}`)
				b.create(b.unit(inst, 0, 2), tt.assignment)
				for n := range 2 {
					<-b.wait.began
					data, _, err := b.s.Get(b.t.Context(), b.unit(inst, 0, 2))
					if r := array.ParseAssignment(data); err != nil || r.Begun != n+1 || r.Marked() != (r.Started > 0) {
						b.t.Errorf("when element %d has begun, the assignment is %s, %v", n, data, err)
					}
					<-b.wait.ended
				}
				b.awaitGone(b.unit(inst, 0, 2))
				if f := b.mergeParts(3); f.letters != "tt." {
					b.t.Errorf("reported %s", f.letters)
				}
			})
		})
	}
}

func TestCancelledElementsEnd(t *testing.T) {
	inBubble(t, Config{Slots: 2}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait","timeout":3,"array":{"count":10}}`)
		b.create(b.unit(inst, 0, 4), "")
		b.create(b.unit(inst, 5, 9), "")
		<-b.wait.began
		<-b.wait.began
		b.create(b.unit(inst, 5, 6)+".cancel", "")
		if cause := <-b.wait.ended; cause != ErrMoved {
			b.t.Errorf("cancellation cause = %v, want ErrMoved", cause)
		}
		b.awaitGone(b.unit(inst, 5, 6) + ".cancel")
		if next := <-b.wait.began; next.Index != 7 {
			b.t.Errorf("after 5 runs %d, want 7", next.Index)
		}
		b.awaitGone(b.unit(inst, 0, 4))
		b.awaitGone(b.unit(inst, 5, 9))
		if f := b.mergeParts(10); f.letters != "t4.cct.." {
			b.t.Errorf("reported %s", f.letters)
		}
	})
}

// When one unit is revoked, the other unit is still reported.
func TestMovedUnitIsNotReported(t *testing.T) {
	inBubble(t, Config{Slots: 2}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait","timeout":1,"array":{"count":2}}`)
		b.create(b.unit(inst, 0, 0), "")
		b.create(b.unit(inst, 1, 1), "")
		<-b.wait.began
		<-b.wait.began
		if err := b.s.Delete(b.t.Context(), b.unit(inst, 0, 0), coordinator.AnyVersion); err != nil {
			b.t.Fatal(err)
		}
		if cause := <-b.wait.ended; cause != ErrMoved {
			b.t.Errorf("cancellation cause = %v, want ErrMoved", cause)
		}
		b.awaitGone(b.unit(inst, 1, 1))
		if f := b.mergeParts(2); f.letters != ".t" {
			b.t.Errorf("reported %s", f.letters)
		}
	})
}

// A stopping worker hands back unstarted elements and reports interrupted ones.
func TestStopGivesElementsBack(t *testing.T) {
	inBubble(t, Config{Slots: 1}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"wait","array":{"count":30}}`)
		b.create(b.unit(inst, 0, 9), "")
		<-b.wait.began
		b.create(b.unit(inst, 10, 19), "") // waits for the slot
		_ = b.end()
		if names := b.children(task.AssignPath); len(names) > 0 {
			b.t.Errorf("assignments left after the stop: %v", names)
		}
		if f := b.mergeParts(30); f.letters != "30." || f.parts == 0 {
			b.t.Errorf("reported %+v", f)
		}
	})
}

func TestResultsOfElements(t *testing.T) {
	write := func(_ context.Context, t Task) ([]byte, error) {
		return nil, os.WriteFile(t.ResultFile(), bytes.Repeat([]byte("x"), t.Index*1000), 0o600)
	}
	inBubble(t, Config{Slots: 1, Handlers: map[string]Handler{"write": write}}, func(b bubble) {
		inst := b.instance("")
		b.create(task.PathPrefix, `{"handler":"write","array":{"count":3}}`)
		b.create(b.unit(inst, 0, 2), "")
		b.awaitGone(b.unit(inst, 0, 2))
		if f := b.mergeParts(3); f.letters != "ddd" || len(f.results) != 1 || len(f.results[1]) != 1000 {
			b.t.Errorf("reported %+v", f)
		}
	})
}
