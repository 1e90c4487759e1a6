package dashboard

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
	"unique"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

const (
	maxIndexed  = 250_000 // tasks; each takes about 500 bytes
	maxText     = 240     // bytes of a command, of arguments or of an error; see also taskindex.Text
	maxAttempts = 20      // attempts per task
	maxSamples  = 240     // progress samples per array
	maxMarks    = 5000    // worker events
)

// These are the kinds of tasks.
const (
	KindTask     = "task"
	KindArray    = "array"
	KindWorkflow = "workflow"
)

// An index is a compact copy of the queue. It does no I/O and is not safe for concurrent use.
type index struct {
	byID       map[task.ID]*entry
	order      []*entry            // oldest first; see entries
	added      []*entry            // the entries that are not in order yet
	hasRemoved bool                // order or added holds removed entries
	retriedAs  map[task.ID]task.ID // the newest retry that replaces each task
	marks      []Mark              // worker events, in order of arrival

	limit   int // the number of tasks for which the index has room
	loading bool
	cutOff  task.ID // the newest task for which the index had no room, or ""

	overview ops.Overview          // the last poll
	active   map[task.ID]*ops.Task // the assigned tasks of the last poll
}

// A millis is a time in Unix milliseconds, or 0 for none. It is a third of the size of a time.Time.
type millis int64

func millisOf(t time.Time) millis {
	if t.IsZero() {
		return 0
	}
	return millis(t.UnixMilli())
}

func (m millis) time() time.Time {
	if m == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(m)).UTC()
}

// An entry holds what the index keeps of one task.
type entry struct {
	id                        task.ID
	name, handler             string
	command                   string // see entry.commandFor
	arguments                 string // of the handler; private
	kind, owner, queue, state string // The state of an assigned task is "waiting"; see index.active.
	how                       string // how the last attempt failed; public
	cause                     string // why the last attempt failed; private
	submitted, starts, ended  millis
	again                     millis
	attempts                  []attempt
	*relations                // never nil, but most tasks share noRelations
	array                     *arrayProgress
	origin                    seal.Origin
	removed                   bool
	hasStarted                bool // see [workflow.HasStarted]
}

// relations holds the fields that most tasks lack.
type relations struct {
	schedule                           string
	scheduledAt                        millis
	stepOf, retryOf, retryRoot, hookOf task.ID
	after                              []task.ID
	labels                             map[string]string
	awaitsSchedule, isPartial          bool
}

var noRelations = new(relations)

type attempt struct {
	number         int
	worker         string
	outcome        task.Outcome
	started, ended millis // The start is 0 if it was not recorded.
}

func (a attempt) failed() bool {
	return a.outcome == task.OutcomeFailed || a.outcome == task.OutcomeTimedOut
}

// outcomeSuspended marks an attempt that ended in a sleep or a receive. Its record has the outcome failed.
const outcomeSuspended task.Outcome = "suspended"

type arrayProgress struct {
	counts     array.Counts
	samples    []sample // oldest first
	hasRetries bool

	interruptions []records.Interruption
}

// A sample counts the finished elements of an array at one time.
type sample struct {
	at                  millis
	done, failed, ended int
}

func newIndex() *index {
	return &index{byID: make(map[task.ID]*entry), retriedAs: make(map[task.ID]task.ID), limit: maxIndexed, loading: true}
}

func (x *index) coverage() Coverage { return Coverage{len(x.byID), x.loading, x.cutOff != ""} }

// intern makes equal strings share their memory.
func intern[S ~string](s S) S { return unique.Make(s).Value() }

// shorten returns a copy of at most maxText bytes.
func shorten(text string) string {
	if len(text) <= maxText {
		return strings.Clone(text)
	}
	n := maxText
	for n > 0 && !utf8.RuneStart(text[n]) {
		n--
	}
	return text[:n] + "…"
}

func kindOf(spec task.Spec, elements *array.Counts) string {
	switch {
	case spec.Workflow != nil:
		return KindWorkflow
	case spec.Array != nil || elements != nil:
		return KindArray
	}
	return KindTask
}

// commandOf returns a task's command without its name and without a handler's private argument.
func commandOf(spec task.Spec) string {
	if spec.Workflow != nil {
		return ""
	}
	spec.Name, spec.Payload = "", nil
	return shorten(jobscript.Text(spec))
}

// argumentsOf returns the start of a handler's arguments, or an ellipsis if the spec does not hold them.
func argumentsOf(t submit.Task) string {
	if t.SpecGone || t.Spec.Inputs != nil && t.Spec.Inputs.Arguments != "" {
		return "…"
	}
	return shorten(workflow.ArgumentsText(t.Spec.Payload))
}

// put adds or updates a task. The attempts may be incomplete. It keeps earlier attempts that it has
// seen, because the history stores only the last attempt.
func (x *index) put(t submit.Task, attempts []submit.Attempt, now time.Time) {
	e := x.byID[t.ID]
	switch {
	case t.Spec.Control != "" || e != nil && e.ended != 0 && t.Ended.IsZero(): // The second case is a stale read.
		return
	case e == nil:
		e = &entry{id: t.ID}
		x.byID[t.ID], x.added = e, append(x.added, e)
	}
	if !t.SpecGone || e.relations == nil {
		e.setSpec(t)
	}
	if e.state = intern(t.State); t.Ended.IsZero() && t.State != submit.StateHeld && t.State != submit.StateUnreadable {
		e.state = submit.StateWaiting
	}
	e.submitted, e.ended, e.again = millisOf(t.Submitted), millisOf(t.Ended), millisOf(t.Again)
	e.starts = millisOf(t.Spec.Starts(t.Submitted))
	if e.schedule != "" {
		e.hasStarted = e.hasStarted || workflow.HasStarted(t.Attempts, t.Last)
	}
	if t.Attempts > 0 && t.Last.Outcome != "" {
		attempts = append(attempts, submit.Attempt{Number: t.Attempts, Attempt: t.Last})
		if e.how, e.cause = "", shorten(ops.TaskCause(t.Last, !t.Ended.IsZero())); e.cause != "" {
			e.how = intern(t.Last.How())
		}
	}
	for _, a := range attempts {
		if a.Awaits != "" {
			a.Outcome = outcomeSuspended
		}
		e.addAttempt(attempt{a.Number, intern(a.Worker), intern(a.Outcome), millisOf(a.Started), millisOf(a.Ended)})
	}
	if e.kind == KindArray {
		e.setElements(t.Spec.Array, t.Elements, now)
		e.array.hasRetries = t.Spec.Retries > 0
		if list := submit.InterruptionsOf(t).List; len(list) > 0 || t.Ended.IsZero() { // A listing of the history omits them.
			e.array.interruptions = list
		}
	}
	if of := e.retryOf; of != "" && (x.retriedAs[of] == "" || task.CompareIDs(e.id, x.retriedAs[of]) > 0) {
		x.retriedAs[of] = e.id
	}
}

func (e *entry) setSpec(t submit.Task) {
	s := t.Spec
	e.name, e.command, e.kind = shorten(s.Name), commandOf(s), kindOf(s, t.Elements)
	e.handler, e.origin = intern(submit.HandlerOf(s, t.SpecGone)), seal.OriginOf(t.ID, &s)
	if e.handler != "" {
		e.arguments = argumentsOf(t)
	}
	e.owner, e.queue, e.relations = intern(s.Owner), intern(s.QueueName()), noRelations
	r := relations{schedule: s.Schedule, scheduledAt: millisOf(s.ScheduledAt), stepOf: s.StepOf, retryOf: submit.Replaced(s), retryRoot: s.RetryRoot, hookOf: s.HookOf, labels: s.Labels}
	for _, a := range ops.Dependencies(s) {
		r.after = append(r.after, a.Task)
	}
	r.awaitsSchedule, r.isPartial = len(s.AfterSchedules) > 0, s.RetryPartial
	if r.schedule != "" || r.awaitsSchedule || cmp.Or(r.stepOf, r.retryOf, r.retryRoot, r.hookOf) != "" || len(r.after)+len(r.labels) > 0 {
		e.relations = new(r)
	}
}

func (e *entry) addAttempt(a attempt) {
	i, found := slices.BinarySearchFunc(e.attempts, a, func(a, b attempt) int { return a.number - b.number })
	if !found {
		e.attempts = slices.Insert(e.attempts, i, a)
	}
	if len(e.attempts) > maxAttempts { // The first attempt stays, because it ends the task's waiting time.
		e.attempts = slices.Delete(e.attempts, 1, 2)
	}
}

// setElements records an array's progress. The counts are nil if they were not read.
func (e *entry) setElements(shape *task.Array, counts *array.Counts, now time.Time) {
	if e.array == nil {
		if e.array = new(arrayProgress); shape != nil {
			e.array.counts.Left = shape.Count
		}
	}
	if counts == nil {
		return
	}
	p := e.array
	s := sample{cmp.Or(e.ended, millisOf(now)), counts.Done, counts.Failures(), counts.All() - counts.Left}
	if n := len(p.samples); n > 0 && (s.ended < p.samples[n-1].ended || s.at == p.samples[n-1].at && s.ended == p.samples[n-1].ended) {
		return
	}
	p.counts = *counts
	p.counts.ResultsStored, p.counts.Deaths = 0, nil
	p.samples = append(slices.DeleteFunc(p.samples, func(old sample) bool { return old.at >= s.at }), s)
	if len(p.samples) > maxSamples { // Drop every second sample, but never the newest.
		kept := p.samples[:0]
		for i := (len(p.samples) - 1) % 2; i < len(p.samples); i += 2 {
			kept = append(kept, p.samples[i])
		}
		p.samples = kept
	}
}

// remove forgets a task that was deleted.
func (x *index) remove(id task.ID) {
	if e := x.byID[id]; e != nil {
		delete(x.byID, id)
		delete(x.retriedAs, id)
		if x.retriedAs[e.retryOf] == id {
			delete(x.retriedAs, e.retryOf)
		}
		e.removed, x.hasRemoved = true, true
	}
}

// entries returns all entries, oldest first. It also evicts the oldest tasks if there are too many.
func (x *index) entries() []*entry {
	x.mergeAdded()
	x.dropRemoved()
	x.evictBeyond(x.limit)
	return x.order
}

func (x *index) dropRemoved() {
	if x.hasRemoved {
		x.order, x.hasRemoved = slices.DeleteFunc(x.order, func(e *entry) bool { return e.removed }), false
	}
}

// evictBeyond removes the oldest entries above the limit. It spares failures and their retries,
// unless they fill half of the limit.
func (x *index) evictBeyond(limit int) {
	extra := len(x.order) - limit
	var spared []*entry
	for i := 0; extra > 0; i++ {
		e := x.order[i]
		if task.Status(e.state).IsFailure() || e.retryOf != "" || e.retryRoot != "" {
			spared = append(spared, e)
			if len(spared) <= limit/2 {
				continue
			}
			e, spared = spared[0], spared[1:]
		}
		x.remove(e.id)
		x.omit(e.id)
		extra--
	}
	x.dropRemoved()
}

// omit records that the index has no room for a task.
func (x *index) omit(id task.ID) {
	if x.cutOff == "" || task.CompareIDs(id, x.cutOff) > 0 {
		x.cutOff = id
	}
}

// mergeAdded moves the added entries to their places. It sorts only those entries, because queries
// arrive while the index loads.
func (x *index) mergeAdded() {
	compare := func(a, b *entry) int { return task.CompareIDs(a.id, b.id) }
	slices.SortFunc(x.added, compare)
	unmerged := len(x.order)
	x.order = append(x.order, x.added...)
	for i, e := range slices.Backward(x.added) {
		at, _ := slices.BinarySearchFunc(x.order[:unmerged], e, compare)
		copy(x.order[at+i+1:], x.order[at:unmerged])
		x.order[at+i], unmerged = e, at
	}
	x.added = nil
}

// setOverview stores a poll. It returns the tasks that must be reread: new tasks, and tasks that have
// finished or moved since the previous poll.
func (x *index) setOverview(o ops.Overview, now time.Time) (changed []task.ID) {
	active := make(map[task.ID]*ops.Task)
	for i := range o.Tasks {
		t := &o.Tasks[i]
		e := x.byID[t.ID]
		if t.Group == ops.GroupActive {
			active[t.ID] = t
		}
		switch {
		case e == nil || e.ended == 0 && (!t.Ended.IsZero() || t.Attempts > e.lastAttempt().number):
			changed = append(changed, t.ID)
		case e.ended == 0 && e.array != nil:
			e.setElements(nil, t.Elements, now)
		}
	}
	for id := range x.active {
		if active[id] == nil {
			changed = append(changed, id)
		}
	}
	for _, t := range o.Tasks {
		if of := t.Spec.StepOf; of != "" && t.Group == ops.GroupActive && active[of] == nil {
			active[of] = &ops.Task{Phase: submit.StateRunning}
		}
	}
	x.overview, x.active = o, active
	return changed
}

func (x *index) addMark(m Mark) {
	if !slices.ContainsFunc(x.marks[max(0, len(x.marks)-1000):], func(old Mark) bool { return old.Instance == m.Instance && old.Kind == m.Kind && old.At.Equal(m.At) }) {
		x.marks = append(x.marks[max(0, len(x.marks)-maxMarks):], m)
	}
}

func (e *entry) lastAttempt() (a attempt) {
	if n := len(e.attempts); n > 0 {
		a = e.attempts[n-1]
	}
	return a
}

// assigned returns the polled view of an unfinished task that has a worker, or nil.
func (x *index) assigned(e *entry) *ops.Task {
	if e.ended != 0 {
		return nil
	}
	return x.active[e.id]
}

// readyAt returns when a task became ready to start, or 0 if it is held, scheduled or blocked.
func (x *index) readyAt(e *entry, now millis) millis {
	at := max(e.submitted, e.starts)
	for _, id := range e.after {
		if dependency := x.byID[id]; dependency != nil {
			if dependency.ended == 0 {
				return 0
			}
			at = max(at, dependency.ended)
		}
	}
	if e.state == submit.StateHeld || e.starts > max(now, e.submitted) {
		return 0
	}
	return at
}

// stateOf returns the word and the group that lists display.
func (x *index) stateOf(e *entry, now millis) (string, ops.Group) {
	switch t := x.assigned(e); {
	case t != nil:
		return ops.StateFacts{Phase: t.Phase, Disconnected: t.Disconnected}.DisplayState(now.time()), ops.GroupActive
	case e.ended == 0:
		facts := ops.StateFacts{
			Phase: e.state, Again: e.again.time(),
			HasSuspended: e.lastAttempt().outcome == outcomeSuspended, HasDependency: x.readyAt(e, now) == 0,
		}
		if e.starts > e.submitted {
			facts.Starts = e.starts.time()
		}
		return facts.DisplayState(now.time()), ops.GroupWaiting
	case e.state == string(task.StatusDone):
		return e.state, ops.GroupDone
	case x.retriedAs[e.id] != "":
		return submit.StateRetried, ops.GroupRetried
	case task.Status(e.state).IsFailure():
		return e.state, ops.GroupFailed
	}
	return e.state, ops.GroupClosed
}

// listedState returns the value of [TaskRow.State] for a display state. That field has fewer values.
func listedState(display string) string {
	switch display {
	case ops.StateSuspended:
		return ops.StateScheduled
	case ops.StateDisconnected:
		return submit.StateRunning
	}
	return display
}
