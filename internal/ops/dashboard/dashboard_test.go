package dashboard

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

var start = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func second(n int) time.Time                         { return start.Add(time.Duration(n) * time.Second) }
func id(n int) task.ID                               { return task.Seq(n).TaskID() }
func everything(string, time.Time, seal.Origin) bool { return true }

const w1, w2 = "w1-0a0a0a0a", "w2-0b0b0b0b"

func waiting(n int, spec task.Spec) submit.Task {
	return submit.Task{ID: id(n), Spec: spec, State: submit.StateWaiting, Submitted: start}
}

// ran returns a task whose only attempt ran between two seconds. It failed if stderr is not empty.
func ran(n int, spec task.Spec, worker string, from, to int, stderr string) submit.Task {
	t := waiting(n, spec)
	t.State, t.Ended, t.Attempts = "done", second(to), 1
	t.Last = task.Attempt{Worker: worker, Started: second(from), Ended: second(to), Outcome: task.OutcomeDone}
	if stderr != "" {
		t.State, t.Last.Outcome, t.Last.Exit, t.Last.Stderr = "failed", task.OutcomeFailed, 1, task.Tail(stderr)
	}
	return t
}

func indexOf(tasks ...submit.Task) *index {
	x := newIndex()
	for _, t := range slices.Backward(tasks) { // as in a load
		x.put(t, nil, start)
	}
	x.loading = false
	return x
}

func TestSearch(t *testing.T) {
	held := waiting(6, task.Spec{Shell: "held"})
	held.State = submit.StateHeld
	x := indexOf(
		ran(0, task.Spec{Name: "Render-1", Shell: "blender", Owner: "alice", Labels: map[string]string{"team": "ml"}}, w1, 0, 5, ""),
		ran(1, task.Spec{Shell: "load", Owner: "alice"}, w2, 0, 5, "first\n\x1b[31mpassword rejected\x1b[0m\n"),
		ran(2, task.Spec{Handler: "mail", Payload: []byte(`"secret"`), Owner: "bob", Queue: "mail"}, w2, 0, 5, "no route"),
		waiting(3, task.Spec{Handler: "mail", RetryOf: id(2), RetryRoot: id(2), Owner: "bob", Queue: "mail"}),
		waiting(4, task.Spec{Shell: "report", After: []task.After{{Task: id(3)}}}),
		waiting(5, task.Spec{Shell: "later", Delay: task.Duration(time.Hour)}),
		held,
		waiting(7, task.Spec{Shell: "busy"}),
		waiting(8, task.Spec{Control: task.ControlCancel}),
	)
	x.setOverview(ops.Overview{Tasks: []ops.Task{{TaskStatus: ops.TaskStatus{ID: id(7), Worker: w1}, Group: ops.GroupActive, Phase: "running"}}}, start)
	states := func(names ...string) Filter { return Filter{States: names} }
	for _, tt := range []struct {
		filter       Filter
		reader, want string
	}{
		{Filter{}, "", "7 6 5 4 3 2 1 0"},
		{Filter{Text: "NDER-1 blend"}, "alice", "0"},
		{Filter{Text: "NDER-1"}, "bob", "0"},
		{Filter{Text: "blend"}, "bob", ""},
		{Filter{Text: "5"}, "", "5"},
		{Filter{Text: "password"}, "alice", "1"},
		{Filter{Text: "password"}, "bob", ""}, // A search must not reveal private text.
		{Filter{Text: "secret"}, "alice", ""},
		{states("failed"), "", "1"},
		{states("retried"), "", "2"},
		{states("waiting"), "", "6 5 4 3"},
		{states("blocked", "held"), "", "6 4"},
		{states("scheduled", "running"), "", "7 5"},
		{Filter{Owner: "bob", Queue: "mail"}, "", "3 2"},
		{Filter{Handler: "mail"}, "", "3 2"},
		{Filter{Handler: "Render-1"}, "", ""},
		{Filter{Worker: "w1"}, "", "7 0"},
		{Filter{Worker: "w"}, "", ""},
		{Filter{FailedOn: "w2"}, "", "2 1"},
		{Filter{Labels: []string{"team"}}, "", "0"},
		{Filter{Labels: []string{"team=web"}}, "", ""},
		{Filter{DependentsOf: id(3)}, "", "4"},
		{Filter{DependenciesOf: id(4)}, "", "3"},
		{Filter{RetryRoot: id(2)}, "", "3 2"},
		{Filter{From: second(1)}, "", ""},
		{Filter{Cursor: id(3), Limit: 2}, "", "2 1 next 1"},
		{Filter{Cursor: id(2), Limit: 2}, "", "1 0"},
	} {
		r := x.search(tt.filter, "", func(owner string, _ time.Time, _ seal.Origin) bool { return owner == tt.reader }, second(10))
		var got []string
		for _, row := range r.Tasks {
			got = append(got, row.ID.Short())
		}
		if r.Next != "" {
			got = append(got, "next", r.Next.Short())
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%+v as %q: got %q, want %q", tt.filter, tt.reader, got, tt.want)
		}
	}
	if got := x.search(states("failed"), "", everything, second(10)).Tasks[0].Error; got != "password rejected" {
		t.Errorf("error = %q, want the last line of stderr without colors", got)
	}
	x.remove(id(3))
	if got := x.search(states("failed"), "", everything, second(10)).Total; got != 2 {
		t.Errorf("after the retry was deleted: %d failed tasks, want 2", got)
	}
}

// The API's field "state" and its filter have no separate value for a suspended task.
func TestSuspendedTasksHaveTheirOwnWord(t *testing.T) {
	asleep := waiting(0, task.Spec{Shell: "nap"})
	asleep.Attempts, asleep.Again = 1, second(100)
	asleep.Last = task.Attempt{Outcome: task.OutcomeFailed, Awaits: "sleep:nap#1"}
	x := indexOf(asleep, waiting(1, task.Spec{Shell: "later", Delay: task.Duration(time.Hour)}))
	for filter, want := range map[string]string{
		"suspended": "scheduled/suspended",
		"scheduled": "scheduled/scheduled scheduled/suspended",
	} {
		var got []string
		for _, row := range x.search(Filter{States: []string{filter}}, "", everything, second(10)).Tasks {
			got = append(got, row.State+"/"+row.DisplayState)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("state=%s: got %q, want %q", filter, got, want)
		}
	}
}

func TestIndexStaysSorted(t *testing.T) {
	x, random, present := newIndex(), rand.New(rand.NewPCG(1, 2)), make(map[task.ID]bool)
	for range 200 {
		for range random.IntN(20) {
			if n := random.IntN(100); random.IntN(3) == 0 {
				x.remove(id(n))
				delete(present, id(n))
			} else {
				x.put(waiting(n, task.Spec{}), nil, start)
				present[id(n)] = true
			}
		}
		var got []task.ID
		for _, e := range x.entries() {
			got = append(got, e.id)
		}
		if want := slices.Sorted(maps.Keys(present)); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func TestMetrics(t *testing.T) {
	sweep := ran(3, task.Spec{Array: &task.Array{Count: 100}, Queue: "sweeps"}, "", 0, 10, "")
	sweep.Elements = &array.Counts{Done: 90, Failed: 10}
	x := indexOf(
		ran(0, task.Spec{}, w1, 2, 4, ""),
		ran(1, task.Spec{After: []task.After{{Task: id(0)}}}, w1, 5, 7, "failed"), // It is ready from second 4 on.
		waiting(2, task.Spec{}),
		sweep,
	)
	period := Period{start, second(60)}
	m := x.metrics(task.DefaultQueue, period, second(60))
	want := [][]float64{{2, 2, 1, 1, 2, 1, 1, 1}, {0, 0, 0, 0, 1, 0, 0, 0}, {0, 0, 0, 0, 0, 0, 0, 1}}
	if diff := cmp.Diff(want, [][]float64{m.Backlog[:8], m.Done[:8], m.Failed[:8]}); diff != "" {
		t.Errorf("backlog, done and failed:\n%s", diff)
	}
	if m.WaitP50[0] != nil || *m.WaitP50[2] != 2 || *m.WaitP95[5] != 1 {
		t.Errorf("waiting times: %v, want 2 s at second 2 and 1 s at second 5", m.WaitP50[:8])
	}
	m = x.metrics("sweeps", period, second(60))
	if q := m.Queues[0]; q.Name != "sweeps" || q.Done != 90 || q.Failed != 10 || m.Backlog[4] != 50 || m.Backlog[10] != 0 || m.Done[4] != 9 {
		t.Errorf("array: queue %+v, backlog %v, done %v", q, m.Backlog[:12], m.Done[:12])
	}
}

func TestTimelineKeepsMovedTasks(t *testing.T) {
	moved := ran(0, task.Spec{Name: "moved"}, w2, 10, 20, "")
	moved.Attempts = 2
	x := newIndex()
	x.put(moved, []submit.Attempt{{Number: 1, Attempt: task.Attempt{Worker: w1, Started: second(1), Ended: second(9), Outcome: task.OutcomeLost}}}, start)
	x.put(moved, nil, start) // The history has only the last attempt.
	x.put(ran(1, task.Spec{}, w2, 12, 30, ""), nil, start)
	x.addMark(Mark{At: second(9), Instance: w1, Kind: markDied})
	var got []string
	for _, l := range x.timeline(TimelineFilter{Period: Period{start, second(60)}}, nil, nobody, second(60)).Lanes {
		for _, b := range l.Bars {
			got = append(got, fmt.Sprint(l.Worker, " row ", b.Row, ": ", b.ID, "#", b.Attempt, " ", b.Outcome, ", marks ", len(l.Marks)))
		}
	}
	if diff := cmp.Diff([]string{"w1 row 0: 0#1 lost, marks 1", "w2 row 0: 0#2 done, marks 0", "w2 row 1: 1#1 done, marks 0"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestLaneIsDisconnectedUnlessItsWorkerHasReturned(t *testing.T) {
	lost := ops.Worker{Instance: w1, State: ops.WorkerGone, Disconnected: true}
	back := ops.Worker{Instance: "w1-ffffffff", State: ops.WorkerAlive}
	for _, workers := range [][]ops.Worker{{lost}, {lost, back}, {back, lost}} {
		x := indexOf(ran(0, task.Spec{}, w1, 10, 20, ""))
		x.overview.Workers = workers
		lanes := x.timeline(TimelineFilter{Period: Period{start, second(60)}}, nil, nobody, second(60)).Lanes
		if want := len(workers) == 1; len(lanes) != 1 || lanes[0].Disconnected != want {
			t.Errorf("%+v: the lanes are %+v, want one lane with Disconnected %t", workers, lanes, want)
		}
	}
}

func TestTimelineMergesShortAttempts(t *testing.T) {
	const n = 20_000
	x := newIndex()
	for i := range n {
		x.put(ran(i, task.Spec{}, fmt.Sprint("w", i%10), i/10, i/10+1, map[int]string{12_345: "failed"}[i]), nil, start)
	}
	bars, attempts, failed := 0, 0, ""
	for _, l := range x.timeline(TimelineFilter{Period: Period{start, second(n / 10)}}, nil, nobody, second(n)).Lanes {
		for _, b := range l.Bars {
			if bars, attempts = bars+1, attempts+max(1, b.Count); b.Outcome == "failed" {
				failed += b.ID
			}
		}
	}
	if bars > maxBars || attempts != n || failed != "12345" {
		t.Errorf("%d bars for %d attempts, failed %q; want at most %d bars for %d attempts, and the failure", bars, attempts, failed, maxBars, n)
	}
}

func TestProblems(t *testing.T) {
	x := indexOf(
		ran(0, task.Spec{Name: "nightly", Workflow: &task.Workflow{}}, "", 0, 1, "step failed"),
		ran(1, task.Spec{Name: "step", StepOf: id(0)}, w1, 0, 1, "step failed"),
		ran(2, task.Spec{Name: "mail"}, w1, 0, 1, "host 1 refused"),
		ran(3, task.Spec{Name: "mail"}, w1, 0, 1, "host 2 refused"),
		ran(4, task.Spec{Name: "fixed"}, w1, 0, 1, "failed"),
		ran(5, task.Spec{Name: "fixed", RetryOf: id(4)}, w2, 1, 2, ""),
		ran(6, task.Spec{}, w1, 0, 1, "other"),
	)
	x.overview = ops.Overview{Leads: true, Counted: true, Workers: []ops.Worker{{Instance: w1, State: ops.WorkerAlive}, {Instance: w2, State: ops.WorkerAlive}}}
	titles := func(now time.Time) (all []string) {
		for _, p := range slices.Concat(x.clusterProblems(now), x.failures(everything, now)) {
			all = append(all, p.Title+" -> "+p.Name)
		}
		return all
	}
	want := []string{"Worker w1 fails every task -> w1", "Workflow nightly (0) failed -> 0", "Task 6 failed -> 6", "2 tasks named mail failed -> 3"}
	if diff := cmp.Diff(want, titles(second(10))); diff != "" {
		t.Error(diff)
	}
	if got := titles(second(10).Add(failurePeriod)); got != nil {
		t.Errorf("a day later: %q, want no problems", got)
	}
}

func TestRepairedRunIsNoProblem(t *testing.T) {
	workflow := ran(0, task.Spec{Workflow: &task.Workflow{}}, "", 0, 1, "step failed")
	step := ran(1, task.Spec{StepOf: id(0)}, w1, 0, 1, "failed")
	skipped := func(after ...task.After) submit.Task {
		t := ran(2, task.Spec{StepOf: id(0), After: after}, "", 0, 1, "")
		t.State = string(task.StatusSkipped)
		return t
	}
	retry := func(n, of int, stderr string) submit.Task {
		return ran(n, task.Spec{RetryOf: id(of), RetryRoot: id(of)}, w1, 1, 2, stderr)
	}
	run := func(n, at int, stderr string) submit.Task {
		return ran(n, task.Spec{Schedule: "nightly", ScheduledAt: second(at)}, w1, 1, 2, stderr)
	}
	dependent, resumed := skipped(task.After{Task: id(1)}), run(2, 1, "")
	resumed.Spec.RetryOf, resumed.Spec.RetryRoot = id(1), id(1)
	for name, tt := range map[string]struct {
		tasks []submit.Task
		want  []string
	}{
		"retried step":         {[]submit.Task{workflow, step, retry(3, 1, "")}, nil},
		"false condition":      {[]submit.Task{workflow, step, skipped(), retry(3, 1, "")}, nil},
		"retried dependent":    {[]submit.Task{workflow, step, dependent, retry(3, 1, ""), retry(4, 2, "")}, nil},
		"skipped dependent":    {[]submit.Task{workflow, step, dependent, retry(3, 1, "")}, []string{"0"}},
		"failed retry":         {[]submit.Task{workflow, step, retry(3, 1, "again")}, []string{"0", "3"}},
		"backfill":             {[]submit.Task{run(0, 1, "failed"), run(1, 1, "")}, nil},
		"resumed backfill":     {[]submit.Task{run(0, 1, "failed"), run(1, 1, "failed"), resumed}, nil},
		"run for another time": {[]submit.Task{run(0, 1, "failed"), run(1, 2, "")}, []string{"0"}},
		"failed repetition":    {[]submit.Task{run(0, 1, ""), run(1, 1, "failed")}, []string{"1"}},
	} {
		var got []string
		for _, p := range indexOf(tt.tasks...).failures(everything, second(10)) {
			got = append(got, p.Name)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: the problems are %q, want %q", name, got, tt.want)
		}
	}
}

func TestLargeWorkflowsAreCondensed(t *testing.T) {
	for name, tt := range map[string]struct {
		steps int
		after func(i int) int
		first string
		nodes int
	}{
		"small":   {10, func(i int) int { return i - 1 }, "step-1", 10},
		"fan-out": {1000, func(int) int { return 0 }, "step-*", 2},
		"chain":   {1000, func(i int) int { return i - 1 }, "stages 85–168", 12},
	} {
		steps := make([]ops.Step, tt.steps)
		for i := range steps {
			steps[i] = ops.Step{Name: fmt.Sprint("step-", i), Task: ops.Task{TaskStatus: ops.TaskStatus{ID: id(i)}, Group: ops.GroupDone}}
			if i > 0 {
				steps[i].Task.Spec.After = []task.After{{Task: id(tt.after(i))}}
			}
		}
		steps[tt.steps-1].Task.Group = ops.GroupFailed
		g := newGraph(steps, StepFilter{Node: new(tt.nodes - 1), Group: ops.GroupFailed}, everything)
		if len(g.Nodes) != tt.nodes || len(g.Edges) != tt.nodes-1 || g.Nodes[1].Name != tt.first || g.Total != 1 || g.Groups[ops.GroupDone] != tt.steps-1 {
			t.Errorf("%s: %d nodes, %d edges, second node %q, %d failed steps in the last node", name, len(g.Nodes), len(g.Edges), g.Nodes[1].Name, g.Total)
		}
	}
}

func TestElementMap(t *testing.T) {
	const n = 1_000_001
	progress := array.NewProgress(n)
	progress.End(array.Range{First: 777_777, Last: 777_777}, array.Failed)
	progress.End(array.Range{First: 0, Last: 499_999}, array.Done)
	running := map[int]submit.RunningElement{3: {}, 500_000: {}} // Element 3 has finished in the meantime.
	m := newElementMap(task.Array{Count: n}, progress, running, 0, n)
	totals := make(map[string]int)
	for state, cells := range m.States {
		for _, count := range cells {
			totals[state] += count
		}
	}
	if diff := cmp.Diff(map[string]int{"done": 500_000, "failed": 1, "running": 1, "waiting": 499_999}, totals); diff != "" {
		t.Error(diff)
	}
	if cells := m.States["failed"]; len(cells) > maxCells || cells[777_777/m.PerCell] != 1 {
		t.Errorf("%d cells of %d elements do not show the failure", len(cells), m.PerCell)
	}
	if m = newElementMap(task.Array{Count: n}, progress, nil, 777_776, 3); !slices.Equal(m.States["failed"], []int{0, 1, 0}) {
		t.Errorf("zoomed in: %v", m.States)
	}
}

func TestRepeatedProblemsDoNotHideAWorker(t *testing.T) {
	run := task.Spec{Name: "etl", Schedule: "etl", Workflow: &task.Workflow{}}
	x := indexOf(ran(0, run, "", 0, 1, "one cause"), ran(1, run, "", 0, 1, "another cause"))
	full := ops.Schedule{ScheduleStatus: ops.ScheduleStatus{Name: "s", Error: "the queue is full"}}
	cluster := scheduleProblems(slices.Repeat([]ops.Schedule{full, {}}, 60))
	cluster = append(cluster, ClusterProblem{Severity: severityWarning, Subject: "worker", Title: "Worker w1 died"})
	var got []string
	for _, p := range mostImportant(cluster, x.failures(everything, second(10))) {
		got = append(got, p.Title)
	}
	want := []string{"Worker w1 died", "60 schedules cannot create tasks, including s", "2 runs of schedule etl failed"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestReassignedTaskHasNoError(t *testing.T) {
	moved := waiting(0, task.Spec{Shell: "moved"})
	moved.Attempts, moved.Last = 1, task.Attempt{Worker: w1, Outcome: task.OutcomeLost}
	lost := moved
	lost.ID, lost.State, lost.Ended = id(1), "lost", second(5)
	retrying := ran(2, task.Spec{Shell: "flaky"}, w1, 0, 5, "no route")
	retrying.State, retrying.Ended = submit.StateWaiting, time.Time{}
	var got []string
	for _, row := range indexOf(moved, lost, retrying).search(Filter{}, "", everything, second(10)).Tasks {
		got = append(got, row.Error)
	}
	if diff := cmp.Diff([]string{"no route", "lost", ""}, got); diff != "" {
		t.Error(diff)
	}
}

func TestOverviewCountsLikeTheList(t *testing.T) {
	sweep := ran(3, task.Spec{Shell: "sweep", Array: &task.Array{Count: 9}}, w1, 0, 30, "failed")
	sweep.Elements = &array.Counts{Done: 2, Failed: 7}
	x := indexOf(
		ran(0, task.Spec{Shell: "before the period"}, w1, 0, 5, "failed"),
		ran(1, task.Spec{Shell: "retried"}, w1, 0, 30, "failed"),
		ran(2, task.Spec{Shell: "retry", RetryOf: id(1)}, w1, 30, 35, ""),
		sweep,
		ran(4, task.Spec{Workflow: &task.Workflow{}}, "", 0, 30, "failed"),
		ran(5, task.Spec{Shell: "mail", Queue: "mail"}, w1, 0, 30, "failed"),
		waiting(6, task.Spec{Shell: "waiting"}),
	)
	period := Period{second(20), second(60)}
	for queue, want := range map[string]map[ops.Group]int{
		"":     {ops.GroupDone: 1, ops.GroupRetried: 1, ops.GroupFailed: 3},
		"mail": {ops.GroupFailed: 1},
	} {
		overview := x.metrics(queue, period, second(60)).Groups
		list := x.search(Filter{Queue: queue, From: period.From, To: period.To, ByEnd: true}, "", everything, second(60)).Groups
		if !maps.Equal(overview, want) || !maps.Equal(list, want) {
			t.Errorf("queue %q: the overview counts %v and the list %v, want %v", queue, overview, list, want)
		}
	}
}

func TestLastPartialRetryReplacesTheArray(t *testing.T) {
	shape := &task.Array{Count: 2}
	x := indexOf(ran(0, task.Spec{Array: shape}, w1, 0, 5, "broken"), waiting(1, task.Spec{Array: shape, RetryRoot: id(0), RetryPartial: true}))
	if got := x.failures(everything, second(6)); len(got) != 1 {
		t.Errorf("after a retry of one element, the failures are %+v, want the array", got)
	}
	x.put(waiting(2, task.Spec{Array: shape, RetryRoot: id(0)}), nil, start)
	if got := x.failures(everything, second(6)); len(got) != 0 {
		t.Errorf("after a retry of the other element, the failures are %+v, want none", got)
	}
}

func TestFullIndexEvictsSuccessesFirst(t *testing.T) {
	var tasks []submit.Task
	for n, stderr := range []string{"oh", "oh", "", "oh", "", "", ""} {
		tasks = append(tasks, ran(n, task.Spec{}, "w1", 0, 1, stderr))
	}
	x := indexOf(tasks...)
	x.entries()
	x.evictBeyond(4)
	var got []task.ID
	for _, e := range x.entries() {
		got = append(got, e.id)
	}
	if want := []task.ID{id(1), id(3), id(5), id(6)}; !slices.Equal(got, want) {
		t.Errorf("the index has %v, want %v", got, want)
	}
}

func TestOnlyTheOwnerSeesArguments(t *testing.T) {
	call := task.Spec{Handler: "shop.invoice", Payload: []byte(`{"order":7,"$has_results":{"mwqueue":1}}`)}
	inBlobStore := task.Spec{Handler: "shop.invoice", Inputs: &task.Inputs{Arguments: "blob"}}
	for _, tt := range []struct {
		name    string
		spec    task.Spec
		mayRead MayRead
		want    string
	}{
		{"owner", call, everything, `{"order":7}`},
		{"other user", call, nobody, ""},
		{"large arguments", inBlobStore, everything, "…"},
	} {
		row := indexOf(waiting(0, tt.spec)).search(Filter{}, "", tt.mayRead, start).Tasks[0]
		if row.Handler != "shop.invoice" || row.Arguments != tt.want {
			t.Errorf("%s: got %s(%s), want shop.invoice(%s)", tt.name, row.Handler, row.Arguments, tt.want)
		}
	}
}

func TestGroupOfFailuresCanBeListed(t *testing.T) {
	invoice, charge := task.Spec{Handler: "shop.invoice"}, task.Spec{Handler: "shop.charge"}
	old := ran(0, invoice, w1, 0, 1, "no rate for 0")
	old.Ended = start.Add(-failurePeriod)
	x := indexOf(
		old,
		ran(1, invoice, w1, 0, 1, "no rate for 1"),
		ran(2, charge, w1, 0, 1, "no rate for 2"),
		ran(3, invoice, w1, 0, 1, "timeout"),
		ran(4, invoice, w1, 0, 1, "no rate for 4"),
		ran(5, invoice, w1, 0, 1, ""),
	)
	list := func(like int, mayRead MayRead) string {
		var ids []string
		for _, row := range x.search(Filter{FailedLike: id(like)}, "", mayRead, second(10)).Tasks {
			ids = append(ids, row.ID.Short())
		}
		return strings.Join(ids, " ")
	}
	var got []string
	for _, p := range x.failures(everything, second(10)) {
		got = append(got, fmt.Sprintf("%s; group=%v %s", p.Title, p.IsGroup, p.Handler))
	}
	got = append(got, "owner: "+list(4, everything), "viewer: "+list(4, nobody), "unknown task: "+list(99, everything))
	x.put(waiting(6, task.Spec{Handler: "shop.invoice", RetryOf: id(4)}), nil, start)
	got = append(got, "after a retry: "+list(4, everything))
	want := []string{
		"2 tasks of shop.invoice failed; group=true shop.invoice",
		"Task shop.invoice (3) failed; group=false ",
		"Task shop.charge (2) failed; group=false ",
		"owner: 4 1",
		"viewer: 4 3 1", // The group must not reveal which private errors are equal.
		"unknown task: ",
		"after a retry: 1",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
