package attempts

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// fakeTree is an in-memory ZooKeeper that maps each path to its creation zxid. Each multi consumes
// one entry of the faults field.
type fakeTree struct {
	nodes  map[string]int64
	faults []fault
	multis int

	submitted int // number of tasks created
}

type fault struct {
	err     error
	applied bool // the write is applied, but its reply is lost
}

func (f *fakeTree) Commit(_ context.Context, ops ...coordinator.Op) (zxid int64, err error) {
	f.multis++
	if len(f.faults) > 0 {
		next := f.faults[0]
		f.faults = f.faults[1:]
		if next.applied {
			if err := f.apply(ops); err != nil {
				return 0, err
			}
		}
		if next.err != nil {
			return 0, next.err
		}
	}
	return 99, f.apply(ops)
}

func (f *fakeTree) apply(ops []coordinator.Op) error {
	size := 0
	for i, op := range ops {
		var err error
		verb, _, _ := strings.Cut(op.String(), " ")
		_, exists := f.nodes[op.Path()]
		_, parent := f.nodes[path.Dir(op.Path())]
		// A "skip-" znode is created and deleted in the same multi.
		exists = exists || verb == "delete" && strings.Contains(op.Path(), "/skip-")
		switch {
		case verb == "delete" && !exists, verb == "create" && !parent:
			err = coordinator.ErrNoNode
		case verb == "create" && exists:
			err = coordinator.ErrNodeExists
		case verb == "delete" && f.hasChildren(op.Path()):
			err = coordinator.ErrNotEmpty
		}
		if err != nil {
			return fmt.Errorf("multi: %w", &coordinator.MultiError{Index: i, Op: op, Err: err})
		}
		size += op.Size()
	}
	if size > coordinator.MaxMultiBytes || len(ops) > coordinator.MaxMultiOps {
		return coordinator.ErrTooLarge
	}
	for _, op := range ops {
		if strings.HasPrefix(op.String(), "delete") {
			delete(f.nodes, op.Path())
		} else if op.Path() == task.PathPrefix {
			f.submitted++
		} else if strings.HasPrefix(op.Path(), records.WebhooksPath) {
			f.nodes["delivery"] = 99
		} else {
			f.nodes[op.Path()] = 99
		}
	}
	return nil
}

func (f *fakeTree) hasChildren(parent string) bool {
	for p := range f.nodes {
		if path.Dir(p) == parent {
			return true
		}
	}
	return false
}

func (f *fakeTree) Exists(_ context.Context, path string) (coordinator.Stat, bool, error) {
	zxid, exists := f.nodes[path]
	return coordinator.Stat{Czxid: zxid}, exists, nil
}

func (f *fakeTree) Children(_ context.Context, parent string) ([]string, coordinator.Stat, error) {
	var names []string
	for p := range f.nodes {
		if path.Dir(p) == parent {
			names = append(names, path.Base(p))
		}
	}
	return names, coordinator.Stat{}, nil
}

func (f *fakeTree) Get(context.Context, string) ([]byte, coordinator.Stat, error) {
	return []byte(`{"handler":"h","webhook":"https://example.com/"}`), coordinator.Stat{}, nil
}

func (f *fakeTree) Sync(context.Context, string) error { return nil }

// newFakeTree returns a tree with the tasks 1 to n. Task i is assigned to worker w at zxid 10+i.
func newFakeTree(n int) *fakeTree {
	f := &fakeTree{nodes: map[string]int64{task.TasksPath: 1, task.AssignmentsPath("w"): 1, task.WorkerPath("w"): 1}}
	for i := 1; i <= n; i++ {
		f.nodes[task.Path(taskNumber(i))] = int64(i)
		f.nodes[task.AssignmentPath("w", taskNumber(i))] = int64(10 + i)
	}
	return f
}

// rename renames an assignment, as the master does when a task is cancelled.
func (f *fakeTree) rename(n int) {
	delete(f.nodes, task.AssignmentPath("w", taskNumber(n)))
	f.nodes[task.CancelPath("w", taskNumber(n))] = 60
}

func taskNumber(n int) task.ID { return task.ID(fmt.Sprintf("task-%010d", n)) }

func doneReport(n int) *Report {
	return &Report{
		Instance: "w", Task: taskNumber(n), Fence: int64(10 + n), Attempt: 1,
		Record: task.Attempt{Outcome: task.OutcomeDone}, Status: task.StatusDone, Spec: &task.Spec{},
	}
}

// changes lists the znodes that were created ("+") and deleted ("-") since newFakeTree(n).
func (f *fakeTree) changes(n int) []string {
	var list []string
	before := newFakeTree(n).nodes
	for p := range f.nodes {
		if _, was := before[p]; !was {
			list = append(list, "+"+p)
		}
	}
	for p := range before {
		if _, is := f.nodes[p]; !is {
			list = append(list, "-"+p)
		}
	}
	for i, p := range list {
		list[i] = strings.NewReplacer("/tasks/task-000000000", "t", "/assign/w/task-000000000", "a").Replace(p)
	}
	slices.Sort(list)
	return list
}

var errUnknown = fmt.Errorf("%w: connection lost", coordinator.ErrUnknownOutcome)

var reportTests = []struct {
	name    string
	tasks   int
	prepare func(f *fakeTree, batch []*Report)
	multis  int
	changes []string
	rest    int
}{
	{
		name: "all in one multi", tasks: 3, multis: 1,
		changes: []string{"+t1/attempt-1", "+t1/status", "+t2/attempt-1", "+t2/status", "+t3/attempt-1", "+t3/status", "-a1", "-a2", "-a3"},
	},
	{
		name: "hand back", tasks: 1, multis: 1, changes: []string{"-a1"},
		prepare: func(_ *fakeTree, batch []*Report) { batch[0].Attempt, batch[0].Status = 0, "" },
	},
	{
		name: "dead, without an attempt", tasks: 1, multis: 1, changes: []string{"+t1/status", "-a1"},
		prepare: func(_ *fakeTree, batch []*Report) { batch[0].Attempt, batch[0].Status = 0, task.StatusDead },
	},
	{
		name: "dead, status written manually", tasks: 1, multis: 2, changes: []string{"+t1/status", "-a1"},
		prepare: func(f *fakeTree, batch []*Report) {
			batch[0].Attempt, batch[0].Status = 0, task.StatusDead
			f.nodes[task.StatusPath(taskNumber(1))] = 50
		},
	},
	{
		name: "dead, task is gone", tasks: 1, multis: 2, changes: []string{"-a1", "-t1"},
		prepare: func(f *fakeTree, batch []*Report) {
			batch[0].Attempt, batch[0].Status = 0, task.StatusDead
			delete(f.nodes, task.Path(taskNumber(1)))
		},
	},
	{
		name: "manual attempts up to the maximum number", tasks: 1, multis: 2,
		prepare: func(f *fakeTree, _ []*Report) {
			for _, n := range []int{1, task.MaxAttempts, task.MaxAttempts + 1} {
				f.nodes[task.AttemptPath(taskNumber(1), n)] = 50
			}
		},
		changes: []string{"+t1/attempt-1", "+t1/attempt-1000000", "+t1/attempt-1000001", "+t1/status", "-a1"},
	},
	{
		name: "interrupted", tasks: 1, multis: 1, changes: []string{"+t1/attempt-1", "-a1"},
		prepare: func(_ *fakeTree, batch []*Report) { batch[0].Status = "" },
	},
	{
		name: "one was moved: only its result is dropped", tasks: 3, multis: 2,
		prepare: func(f *fakeTree, _ []*Report) { delete(f.nodes, task.AssignmentPath("w", taskNumber(2))) },
		changes: []string{"+t1/attempt-1", "+t1/status", "+t3/attempt-1", "+t3/status", "-a1", "-a2", "-a3"},
	},
	{
		name: "cancelled while finishing", tasks: 1, multis: 2, changes: []string{"+t1/attempt-1", "+t1/status", "-a1"},
		prepare: func(f *fakeTree, _ []*Report) { f.rename(1) },
	},
	{
		name: "cancelled while it was interrupted", tasks: 1, multis: 2, changes: []string{"+t1/attempt-1", "+t1/status", "-a1"},
		prepare: func(f *fakeTree, batch []*Report) { f.rename(1); batch[0].Status = "" },
	},
	{
		name: "cancelled while it was handed back", tasks: 1, multis: 2, changes: []string{"+t1/status", "-a1"},
		prepare: func(f *fakeTree, batch []*Report) { f.rename(1); batch[0].Attempt, batch[0].Status = 0, "" },
	},
	{
		name: "cancelled, and the answer lost", tasks: 1, multis: 1, rest: 1, changes: []string{"+a1.cancel", "-a1"},
		prepare: func(f *fakeTree, batch []*Report) {
			f.rename(1)
			batch[0].Cancel()
			f.faults = []fault{{errUnknown, false}}
		},
	},
	{
		name: "cancelled while the answer was lost", tasks: 1, multis: 1, rest: 1, changes: []string{"+a1.cancel", "-a1"},
		prepare: func(f *fakeTree, _ []*Report) { f.rename(1); f.faults = []fault{{errUnknown, false}} },
	},
	{
		name: "status written manually", tasks: 1, multis: 2,
		prepare: func(f *fakeTree, _ []*Report) { f.nodes[task.StatusPath(taskNumber(1))] = 50 },
		changes: []string{"+t1/attempt-1", "+t1/status", "-a1"},
	},
	{
		name: "attempt written manually", tasks: 1, multis: 2,
		prepare: func(f *fakeTree, _ []*Report) { f.nodes[task.AttemptPath(taskNumber(1), 1)] = 50 },
		changes: []string{"+t1/attempt-1", "+t1/attempt-2", "+t1/status", "-a1"},
	},
	{
		name: "moved away and assigned to us again", tasks: 1, multis: 1,
		prepare: func(f *fakeTree, _ []*Report) {
			f.nodes[task.AttemptPath(taskNumber(1), 1)] = 50
			f.nodes[task.AssignmentPath("w", taskNumber(1))] = 51
		},
		changes: []string{"+t1/attempt-1"},
	},
	{
		name: "task is gone", tasks: 1, multis: 2,
		prepare: func(f *fakeTree, _ []*Report) { delete(f.nodes, task.Path(taskNumber(1))) },
		changes: []string{"-a1", "-t1"},
	},
	{
		name: "reply lost, applied", tasks: 2, multis: 1,
		prepare: func(f *fakeTree, _ []*Report) { f.faults = []fault{{errUnknown, true}} },
		changes: []string{"+t1/attempt-1", "+t1/status", "+t2/attempt-1", "+t2/status", "-a1", "-a2"},
	},
	{
		name: "reply lost, not applied", tasks: 2, multis: 1, rest: 2,
		prepare: func(f *fakeTree, _ []*Report) { f.faults = []fault{{errUnknown, false}} },
	},
	{
		name: "no server", tasks: 2, multis: 1, rest: 2,
		prepare: func(f *fakeTree, _ []*Report) { f.faults = []fault{{coordinator.ErrNoServer, false}} },
	},
	{
		name: "too large for the server", tasks: 2, multis: 3,
		prepare: func(f *fakeTree, _ []*Report) { f.faults = []fault{{coordinator.ErrTooLarge, false}} },
		changes: []string{"+t1/attempt-1", "+t1/status", "+t2/attempt-1", "+t2/status", "-a1", "-a2"},
	},
	{
		name: "recorded, assigned to us again, and cancelled", tasks: 1, multis: 2,
		prepare: func(f *fakeTree, _ []*Report) { f.nodes[task.AttemptPath(taskNumber(1), 1)] = 50; f.rename(1) },
		changes: []string{"+a1.cancel", "+t1/attempt-1", "-a1"},
	},
	{
		name: "webhook without an outbox", tasks: 1, multis: 2, changes: []string{"+t1/attempt-1", "+t1/status", "-a1"},
		prepare: func(_ *fakeTree, batch []*Report) { batch[0].Spec.Webhook = "https://example.com/" },
	},
	{
		name: "too large alone", tasks: 1, multis: 2,
		prepare: func(_ *fakeTree, batch []*Report) { batch[0].Record.Stdout = make([]byte, coordinator.MaxMultiBytes) },
		changes: []string{"+t1/attempt-1", "+t1/status", "-a1"},
	},
	{
		name: "refused", tasks: 2, multis: 2, rest: 1,
		prepare: func(f *fakeTree, batch []*Report) {
			op := batch[0].appendOps(nil)[1]
			f.faults = []fault{{&coordinator.MultiError{Index: 1, Op: op, Err: coordinator.ErrNoAuth}, false}}
		},
		changes: []string{"+t2/attempt-1", "+t2/status", "-a2"},
	},
}

// write returns the reports that need no further try, and the rest.
func write(ctx context.Context, f *fakeTree, batch []*Report) (done, rest []*Report) {
	Writer{f, zerolog.Nop()}.Write(ctx, batch)
	for _, r := range batch {
		if r.Err != nil {
			rest = append(rest, r)
		} else if r.Stale != (r.Zxid != 0) {
			done = append(done, r)
		}
	}
	return done, rest
}

func TestCancelledHandBackCreatesItsDelivery(t *testing.T) {
	f := newFakeTree(1)
	f.nodes[path.Dir(records.DeliveryPending.Prefix(string(taskNumber(1))))] = 1
	f.rename(1)
	write(t.Context(), f, []*Report{{Instance: "w", Task: taskNumber(1)}})
	if got := f.changes(1); !slices.Contains(got, "+delivery") || !slices.Contains(got, "+t1/status") {
		t.Errorf("changes = %q", got)
	}
}

func TestReports(t *testing.T) {
	for _, tt := range reportTests {
		t.Run(tt.name, func(t *testing.T) {
			f := newFakeTree(tt.tasks)
			var batch []*Report
			for i := 1; i <= tt.tasks; i++ {
				batch = append(batch, doneReport(i))
			}
			if tt.prepare != nil {
				tt.prepare(f, batch)
			}
			done, rest := write(t.Context(), f, batch)
			if len(done) != tt.tasks-tt.rest || len(rest) != tt.rest || f.multis != tt.multis {
				t.Errorf("%d done, %d left, by %d multis; want %d, %d, %d",
					len(done), len(rest), f.multis, tt.tasks-tt.rest, tt.rest, tt.multis)
			}
			if diff := cmp.Diff(tt.changes, f.changes(tt.tasks)); diff != "" {
				t.Errorf("changes of the tree (-want +got):\n%s", diff)
			}
		})
	}
}

// A retried report is written exactly once, whether requests or replies are lost.
func TestReportIsTriedAgainUntilWritten(t *testing.T) {
	f := newFakeTree(1)
	f.faults = []fault{{coordinator.ErrNoServer, false}, {coordinator.ErrUnknownOutcome, false}, {coordinator.ErrUnknownOutcome, true}}
	pending := []*Report{doneReport(1)}
	for range f.faults {
		var done []*Report
		done, pending = write(t.Context(), f, pending)
		if len(done)+len(pending) != 1 {
			t.Fatalf("%d done, %d pending", len(done), len(pending))
		}
	}
	if want := []string{"+t1/attempt-1", "+t1/status", "-a1"}; !slices.Equal(f.changes(1), want) || len(pending) > 0 {
		t.Errorf("changes = %q, %d pending", f.changes(1), len(pending))
	}
}

// A recordTree returns the same data for every znode.
type recordTree struct {
	*fakeTree
	record []byte
}

func (f recordTree) Get(context.Context, string) ([]byte, coordinator.Stat, error) {
	return f.record, coordinator.Stat{}, nil
}

func TestOnlyTheCommittedReportIsRecorded(t *testing.T) {
	own, lost := doneReport(1).EncodedRecord(), task.Attempt{Outcome: task.OutcomeLost}.Encode()
	tests := []struct {
		name    string
		faults  []fault
		isMoved bool
		stored  []byte
		want    bool
	}{
		{name: "committed", want: true},
		{name: "not sent", faults: []fault{{coordinator.ErrNoServer, false}}},
		{name: "reply is lost", faults: []fault{{coordinator.ErrUnknownOutcome, true}}, stored: own, want: true},
		{name: "repeated", isMoved: true, stored: own},
		{name: "request is lost, and the task is moved", faults: []fault{{coordinator.ErrUnknownOutcome, false}}, isMoved: true, stored: lost},
	}
	for _, tt := range tests {
		f, r := newFakeTree(1), doneReport(1)
		f.faults = tt.faults
		if tt.isMoved {
			delete(f.nodes, r.assignmentPath())
		}
		Writer{recordTree{f, tt.stored}, zerolog.Nop()}.Write(t.Context(), []*Report{r})
		if got := r.IsRecorded(); got != tt.want {
			t.Errorf("%s: IsRecorded = %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestSessionEndLeavesReportsForTheNext(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(coordinator.ErrSessionLost)
	done, rest := write(ctx, newFakeTree(1), []*Report{doneReport(1)})
	if len(done) != 0 || len(rest) != 1 || !errors.Is(rest[0].Err, coordinator.ErrSessionLost) {
		t.Errorf("done %v, rest %v", done, rest)
	}
}

// A finished task creates its hook exactly once, even if replies are lost.
func TestHookIsCreatedExactlyOnce(t *testing.T) {
	refused := func(op int, err error) fault {
		return fault{err: fmt.Errorf("multi: %w", &coordinator.MultiError{Index: op, Op: coordinator.CheckOp("/tasks", 0), Err: err})}
	}
	tests := []struct {
		name   string
		faults []fault
		status task.Status
		hooks  int
	}{
		{name: "written", status: task.StatusFailed, hooks: 1},
		{name: "done, with only a failure hook", status: task.StatusDone},
		{name: "runs again"},
		{name: "reply lost, applied", status: task.StatusFailed, faults: []fault{{err: errUnknown, applied: true}}, hooks: 1},
		{name: "reply lost, not applied", status: task.StatusFailed, faults: []fault{{err: errUnknown}}, hooks: 1},
		{name: "sequence number is taken", status: task.StatusFailed, faults: []fault{refused(3, coordinator.ErrNodeExists), refused(5, coordinator.ErrNodeExists)}, hooks: 1},
		{name: "not permitted", status: task.StatusFailed, faults: []fault{refused(3, coordinator.ErrNoAuth)}},
	}
	for _, tt := range tests {
		f, r := newFakeTree(1), doneReport(1)
		r.Status, r.Spec = tt.status, &task.Spec{Shell: "false", OnFailure: &task.Spec{Shell: "mail"}}
		f.faults = tt.faults
		for todo := []*Report{r}; len(todo) > 0; {
			_, todo = write(t.Context(), f, todo)
		}
		if got := f.submitted; got != tt.hooks {
			t.Errorf("%s: %d hooks, want %d", tt.name, got, tt.hooks)
		}
		if _, ended := f.nodes[task.StatusPath(r.Task)]; ended != (tt.status != "") {
			t.Errorf("%s: the task has ended: %v", tt.name, ended)
		}
	}
}

// Reports with hooks are larger, so fewer of them fit in a batch.
func TestReportsWithHooksFitIntoATransaction(t *testing.T) {
	hook := &task.Spec{Shell: strings.Repeat("x", task.MaxHook-100)}
	var pending []*Report
	for i := range 300 {
		r := doneReport(i + 1)
		r.Spec = &task.Spec{Shell: "true", OnSuccess: hook}
		pending = append(pending, r)
	}
	f := newFakeTree(len(pending))
	if _, rest := write(t.Context(), f, pending); len(rest) > 0 || f.multis > 10 {
		t.Fatalf("%d reports are left after %d transactions", len(rest), f.multis)
	}
	if f.submitted != len(pending) {
		t.Errorf("%d hooks, want %d", f.submitted, len(pending))
	}
}
