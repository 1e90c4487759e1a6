package worker

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"pgregory.net/rapid"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func at(ms int) time.Time { return epoch.Add(time.Duration(ms) * time.Millisecond) }

// slotsScript drives slots with text commands and returns the resulting actions as text:
//
//	list@zxid a b   found@ms a   gone a   start   end a   closed@zxid a   overdue@ms   drain
//
// Assignments are created in alphabetical order. A capital letter is a suspected poison task, and a
// trailing ! marks a cancelled task.
type slotsScript struct {
	s           *slots
	assignments map[string]*assignment
}

func (x *slotsScript) do(step string) string {
	verb, args, _ := strings.Cut(step, " ")
	verb, when, _ := strings.Cut(verb, "@")
	var ms int
	_, _ = fmt.Sscan(when, &ms)
	switch verb {
	case "list":
		var ids, cancelled []task.ID
		for _, id := range strings.Fields(args) {
			id, isCancelled := strings.CutSuffix(id, "!")
			ids = append(ids, task.ID(id))
			if isCancelled {
				cancelled = append(cancelled, task.ID(id))
			}
		}
		m := x.s.list(ids, cancelled, math.MaxInt64, int64(ms))
		return x.describe("read", m.read) + x.describe("stop", m.stop) + x.describe("cancel", m.cancel) + x.describe("end", m.unstarted)
	case "found":
		id, isCancelled := strings.CutSuffix(args, "!")
		attempt := attemptOf(task.ID(id))
		attempt.cancelled = isCancelled
		if x.s.found(x.assignments[id], attempt, at(ms)) {
			return x.describe("end", []*assignment{x.assignments[id]})
		}
	case "gone":
		return x.again(x.s.gone(x.assignments[args]))
	case "start":
		return x.describe("start", x.s.start())
	case "end":
		report, again := x.s.ended(x.assignments[args])
		if report {
			return "report "
		}
		return "drop " + x.again(again)
	case "closed":
		return x.again(x.s.closed(x.assignments[args], int64(ms)))
	case "overdue":
		return x.describe("back", x.s.overdue(at(ms)))
	case "drain":
		back := x.s.drain()
		slices.SortFunc(back, func(a, b *assignment) int { return strings.Compare(string(a.task), string(b.task)) })
		return x.describe("back", back)
	}
	return ""
}

// attemptOf returns an attempt for a task whose ID is a single letter.
func attemptOf(id task.ID) *attempt {
	a := &attempt{task: id, fence: int64(strings.ToLower(string(id))[0])}
	if isSuspect(id) {
		a.assigned.Lost = task.SuspectLost
	}
	return a
}

func isSuspect(id task.ID) bool { return id < "a" }

func (x *slotsScript) describe(what string, list []*assignment) string {
	if len(list) == 0 {
		return ""
	}
	for _, o := range list {
		x.assignments[string(o.task)] = o
		what += " " + string(o.task)
	}
	return what + " "
}

func (x *slotsScript) again(o *assignment) string {
	if o == nil {
		return ""
	}
	return x.describe("read", []*assignment{o})
}

func TestSlots(t *testing.T) {
	tests := []struct {
		name  string
		steps []string // "command => expected actions"
	}{
		{"one task", []string{
			"list a => read a", "start", "found a", "start => start a", "end a => report", "list", "closed a",
		}},
		{"starts in assignment order as slots free up", []string{
			"list a b c => read a b c", "found c", "found b", "found a", "start => start a b", "start",
			"end a => report", "start => start c",
		}},
		{"a stale listing does not restart a task", []string{
			"list a => read a", "found a", "start => start a", "list a", "end a => report", "list a", "closed a => read a", "gone a", "list",
		}},
		{"lists that are older than a report", []string{
			"list@5 a => read a", "found a", "start => start a", "end a => report", "closed@8 a", "list@7 a", "list@8",
		}},
		{"reassigned while its report was in flight", []string{
			"list a => read a", "found a", "start => start a", "end a => report", "list", "list a", "closed a => read a",
			"found a", "start => start a",
		}},
		{"reassigned and listed before the report's reply", []string{
			"list@5 a => read a", "found a", "start => start a", "end a => report", "list@9 a", "closed@8 a => read a",
			"found a", "start => start a",
		}},
		{"reassigned after the report", []string{
			"list@5 a => read a", "found a", "start => start a", "end a => report", "closed@8 a", "list@9 a => read a",
			"found a", "start => start a",
		}},
		{"reassigned and listed before the read's reply", []string{
			"list a => read a", "list a", "gone a => read a", "found a", "start => start a",
		}},
		{"taken away while running", []string{
			"list a => read a", "found a", "start => start a", "list => stop a", "list", "end a => drop",
		}},
		{"taken away and given back while stopping", []string{
			"list a => read a", "found a", "start => start a", "list => stop a", "list a", "end a => drop read a",
		}},
		{"taken away while waiting", []string{
			"list a => read a", "found a", "list", "start",
		}},
		{"taken away while being read", []string{
			"list a => read a", "list", "found a", "start",
		}},
		{"cancelled while running", []string{
			"list a => read a", "found a", "start => start a", "list a! => cancel a", "list a!", "end a => report", "list", "closed a",
		}},
		{"cancelled while waiting", []string{
			"list a => read a", "found a", "list a! => end a", "start", "list a!", "closed a => read a", "list", "gone a",
		}},
		{"cancelled while being read", []string{
			"list a => read a", "list a!", "found a => end a", "start",
		}},
		{"cancelled before it is read", []string{
			"list a! => read a", "found a! => end a", "start",
		}},
		{"cancelled, then deleted before it has stopped", []string{
			"list a => read a", "found a", "start => start a", "list a! => cancel a", "list => stop a", "end a => drop",
		}},
		{"handed back after 250 ms", []string{
			"list a b c d => read a b c d", "found@0 a", "found@0 b", "found@0 c", "found@100 d", "start => start a b",
			"overdue@249", "overdue@250 => back c", "overdue@350 => back d", "closed c => read c",
		}},
		{"drain hands back queued tasks immediately and late ones after a wait", []string{
			"list a b c d => read a b c d", "found a", "found b", "found c", "start => start a b", "drain => back c d", "found d", "start",
			"list a b c d e => read e", "found@0 e", "end a => report", "start", "overdue@100", "overdue@250 => back e",
		}},
		{"drain hands back a closed assignment only if it is found again", []string{
			"list a b => read a b", "found a", "found b", "start => start a b", "drain", "end a => report", "end b => report",
			"closed a => read a", "closed b => read b", "drain", "gone a", "found b", "drain => back b",
		}},
		{"a suspect runs alone, and the others wait for it", []string{
			"list a B c => read B a c", "found@0 a", "found@0 B", "found@100 c", "start => start a", "start", "end a => report",
			"start => start B", "start", "overdue@249", "end B => report", "start => start c",
		}},
		{"a suspect that waits too long is handed back", []string{
			"list a B c => read B a c", "found@0 a", "start => start a", "found@0 B", "found@100 c", "start",
			"overdue@250 => back B", "start => start c",
		}},
		{"a suspect that was taken away runs until it is stopped", []string{
			"list A b => read A b", "found A", "found b", "start => start A", "list b => stop A", "start", "end A => drop", "start => start b",
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			x := slotsScript{newSlots(2, 0), make(map[string]*assignment)}
			for i, line := range tt.steps {
				step, want, _ := strings.Cut(line, " => ")
				if got := strings.TrimSpace(x.do(step)); got != want {
					t.Fatalf("step %d, %s: got %q, want %q", i+1, step, got, want)
				}
			}
		})
	}
}

func TestSlotsCountAttemptsOfEarlierInstances(t *testing.T) {
	x := slotsScript{newSlots(2, 1), make(map[string]*assignment)}
	x.do("list a b")
	x.do("found a")
	x.do("found b")
	if got := x.do("start"); got != "start a " {
		t.Errorf("with one slot taken: %q", got)
	}
	x.s.release()
	if got := x.do("start"); got != "start b " {
		t.Errorf("with no slot taken: %q", got)
	}
}

// slotsModel models the assignments in ZooKeeper and the messages in flight, for
// TestSlotsInvariants.
type slotsModel struct {
	*rapid.T
	s       *slots
	created map[task.ID]int // creation zxid of each assignment; 0 if it does not exist
	renamed map[task.ID]bool
	zxid    int  // zxid of the last change
	changed bool // the assignments changed after the last listing, so the watch has fired

	looked                    []listing      // the newest listing, until it is delivered
	answers                   []readResult   // read results in flight
	reports                   []commitResult // report results in flight
	reading, running, closing []*assignment
	begun                     map[string]int      // number of starts per task and creation zxid
	got                       map[*assignment]int // the creation zxid that each read returned
	now                       time.Time
}

// listing is a snapshot of the assignments.
type listing struct {
	ids, cancelled []task.ID
	pzxid          int
	zxid           int // the server's zxid; 0 if unknown
}

// commitResult is the outcome of a report.
type commitResult struct {
	assignment *assignment
	zxid       int // 0 if the report was rejected or the zxid is unknown
}

// readResult is the outcome of reading an assignment. n is its creation zxid, or 0 if it does not
// exist.
type readResult struct {
	assignment *assignment
	n          int
	cancelled  bool
}

func (w *slotsModel) assign(id task.ID) {
	w.zxid++
	w.created[id], w.changed = w.zxid, true
}

func (w *slotsModel) takeAway(id task.ID) {
	w.zxid++
	w.created[id], w.changed = 0, true
	delete(w.renamed, id)
}

func (w *slotsModel) cancel(id task.ID) {
	w.zxid++
	w.renamed[id], w.changed = true, true
}

func (w *slotsModel) names() (ids, cancelled []task.ID) {
	for id, n := range w.created {
		if n > 0 {
			ids = append(ids, id)
		}
		if w.renamed[id] {
			cancelled = append(cancelled, id)
		}
	}
	return ids, cancelled
}

func (w *slotsModel) take(list *[]*assignment) *assignment { return takeOne(w.T, list) }

func takeOne[T any](rt *rapid.T, list *[]T) T {
	if len(*list) == 0 {
		rt.Skip("none")
	}
	i := rapid.IntRange(0, len(*list)-1).Draw(rt, "which")
	one := (*list)[i]
	*list = slices.Delete(*list, i, i+1)
	return one
}

func (w *slotsModel) again(o *assignment) {
	if o != nil {
		w.reading = append(w.reading, o)
	}
}

// For any order of events, no assignment starts twice or after its cancellation was seen, the slot
// limit holds, and every assignment is eventually completed.
func TestSlotsInvariants(t *testing.T) {
	if testing.Short() {
		t.Skip("a model on one goroutine, where the race detector has nothing to see: tested without -short")
	}
	rapid.Check(t, func(rt *rapid.T) {
		size := rapid.IntRange(1, 3).Draw(rt, "slots")
		w := &slotsModel{
			T: rt, s: newSlots(size, 0), created: make(map[task.ID]int), renamed: make(map[task.ID]bool),
			begun: make(map[string]int), got: make(map[*assignment]int), now: epoch,
		}
		taskID := rapid.SampledFrom([]task.ID{"a", "b", "c", "D", "E"})
		rt.Repeat(map[string]func(*rapid.T){
			"assign": func(rt *rapid.T) {
				if id := taskID.Draw(rt, "task"); w.created[id] == 0 {
					w.assign(id)
				}
			},
			"take away": func(rt *rapid.T) {
				if id := taskID.Draw(rt, "task"); w.created[id] > 0 {
					w.takeAway(id)
				}
			},
			"cancel": func(rt *rapid.T) {
				if id := taskID.Draw(rt, "task"); w.created[id] > 0 {
					w.cancel(id)
				}
			},
			"look":   func(*rapid.T) { w.look() },
			"list":   func(*rapid.T) { w.list() },
			"read":   func(*rapid.T) { w.read() },
			"answer": func(*rapid.T) { w.answer() },
			"start":  func(*rapid.T) { w.start() },
			"end":    func(*rapid.T) { w.end() },
			"write":  func(*rapid.T) { w.write() },
			"settle": func(*rapid.T) { w.settle() },
			"wait": func(rt *rapid.T) {
				w.now = w.now.Add(time.Duration(rapid.IntRange(0, 300).Draw(rt, "ms")) * time.Millisecond)
				w.closing = append(w.closing, w.s.overdue(w.now)...)
			},
			"": func(rt *rapid.T) {
				if w.s.busy != len(w.running) || w.s.busy > size {
					rt.Fatalf("%d slots of %d taken, %d run", w.s.busy, size, len(w.running))
				}
			},
		})
		w.settleAll()
	})
}

func (w *slotsModel) look() {
	if w.changed {
		ids, cancelled := w.names()
		w.looked, w.changed = []listing{{ids, cancelled, w.zxid, w.known(w.zxid)}}, false
	}
}

func (w *slotsModel) list() {
	l := takeOne(w.T, &w.looked)
	m := w.s.list(l.ids, l.cancelled, int64(l.pzxid), int64(l.zxid))
	w.reading = append(w.reading, m.read...)
	w.closing = append(w.closing, m.unstarted...)
}

func (w *slotsModel) read() {
	o := w.take(&w.reading)
	w.answers = append(w.answers, readResult{o, w.created[o.task], w.renamed[o.task]})
}

func (w *slotsModel) answer() {
	a := takeOne(w.T, &w.answers)
	if a.n == 0 {
		w.again(w.s.gone(a.assignment))
		return
	}
	w.got[a.assignment] = a.n
	read := attemptOf(a.assignment.task)
	read.fence, read.cancelled = int64(a.n), a.cancelled
	if w.s.found(a.assignment, read, w.now) {
		w.closing = append(w.closing, a.assignment)
	}
}

func (w *slotsModel) start() {
	for _, o := range w.s.start() {
		if o.cancelled {
			w.Fatalf("%s was started although it is cancelled", o.task)
		}
		key := fmt.Sprint(o.task, w.got[o])
		if w.begun[key]++; w.begun[key] > 1 {
			w.Fatalf("assignment %s was started twice", key)
		}
		w.running = append(w.running, o)
	}
	if slices.ContainsFunc(w.running, func(o *assignment) bool { return isSuspect(o.task) }) && len(w.running) > 1 {
		w.Fatalf("a suspect runs with %d others", len(w.running)-1)
	}
}

func (w *slotsModel) end() {
	o := w.take(&w.running)
	report, again := w.s.ended(o)
	if report {
		w.closing = append(w.closing, o)
	}
	w.again(again)
}

// known returns its argument, or occasionally 0 to simulate an unknown zxid.
func (w *slotsModel) known(zxid int) int {
	if rapid.IntRange(0, 9).Draw(w.T, "known") == 0 {
		return 0
	}
	return zxid
}

// write commits a report, which deletes the assignment unless it was recreated. In a real cluster,
// a stale report is rejected because the master wrote an attempt record when it moved the task.
func (w *slotsModel) write() {
	o := w.take(&w.closing)
	if w.created[o.task] != w.got[o] {
		w.reports = append(w.reports, commitResult{o, 0})
		return
	}
	w.takeAway(o.task)
	w.reports = append(w.reports, commitResult{o, w.known(w.zxid)})
}

func (w *slotsModel) settle() {
	r := takeOne(w.T, &w.reports)
	w.again(w.s.closed(r.assignment, int64(r.zxid)))
}

// settleAll delivers events until every assignment is completed. A listing is only taken after a
// change.
func (w *slotsModel) settleAll() {
	for range 1000 {
		w.look()
		if len(w.looked) > 0 {
			w.list()
		}
		for len(w.reading) > 0 || len(w.answers) > 0 {
			if len(w.answers) > 0 {
				w.answer()
			} else {
				w.read()
			}
		}
		w.start()
		for len(w.running) > 0 {
			w.end()
		}
		for len(w.closing) > 0 {
			w.write()
		}
		for len(w.reports) > 0 {
			w.settle()
		}
		if ids, _ := w.names(); len(ids) == 0 && len(w.s.assignments) == 0 {
			return
		}
	}
	w.Fatalf("assignments %v are not done, %v known", w.created, w.s.assignments)
}

// If slots.overdue is called at the times that slots.due returns, each assignment is handed back on
// time, without a busy loop.
func TestOverdueIsDueInTime(t *testing.T) {
	begin := time.Now()
	s := newSlots(1, 0)
	for n := range 3 {
		id := task.Seq(n).TaskID()
		a := s.add(id)
		s.found(a, &attempt{task: id}, begin.Add(time.Duration(n)*100*time.Millisecond))
	}
	s.start() // starts the oldest assignment
	var back []time.Duration
	for range 3 {
		at, ok := s.due()
		if !ok {
			t.Fatal("due reports an empty queue while assignments are waiting")
		}
		for range s.overdue(at) {
			back = append(back, at.Sub(begin))
		}
	}
	if _, ok := s.due(); ok || !slices.Equal(back, []time.Duration{maxSlotWait + 100*time.Millisecond, maxSlotWait + 200*time.Millisecond}) {
		t.Errorf("handed back after %v; something is due: %t", back, ok)
	}
}
