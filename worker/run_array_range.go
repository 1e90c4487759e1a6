package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker/internal/turns"
	"github.com/mwqueue/mw/worker/output"
)

// A unit is a range of a job array's elements. It is assigned like a task, waits for a slot, and
// holds the slot until its last element has finished. This file runs each element as an attempt.
// Package worker/internal/turns picks the next element and reports the outcomes.

// unit holds the extra state of an attempt that represents a range of array elements.
type unit struct {
	assigned turns.Assigned
	turn     *turns.Turn // set when the unit gets a slot
	slot     int         // see elementSlots
}

// applySpec copies the settings that package turns needs.
func (u *unit) applySpec(spec *task.Spec) {
	if u.assigned.Once = spec.AtMostOnce; spec.Array != nil {
		u.assigned.MaxFails = spec.Array.MaxFails
	}
}

// cancelledElements returns the element ranges that the master has cancelled. names lists the
// znodes under the instance's assignments, which include a marker znode for each cancelled range.
func cancelledElements(names []string) (units []array.Unit) {
	for _, name := range names {
		if u, cancelled, ok := array.ParseUnit(name); ok && cancelled {
			units = append(units, u)
		}
	}
	return units
}

// startUnit runs a unit's elements in a new goroutine, which posts to Worker.ended when it is done.
// startUnit must be called on the event loop.
func (i *instance) startUnit(ctx context.Context, cancel context.CancelCauseFunc, a *assignment) {
	w, u := i.w, a.attempt
	if u.assigned.Marked() { // Mirror the start mark that turns.Turn writes to the assignment before each element.
		u.assigned.Started, u.assigned.Alone = time.Now().UnixMilli(), u.assigned.Suspect()
	}
	if u.spec.Exclusive {
		u.unit.assigned.CPUs = w.cfg.Slots
	}
	run := func() error { return w.runUnit(ctx, u, i.values) }
	if u.adopted != nil {
		var element turns.Element
		u.unit.turn, element = w.turns.Adopt(ctx, u.unit.assigned, u.element, u.charged)
		run = func() error { return w.finishAdoptedUnit(element, u) }
	} else {
		u.unit.turn = w.turns.Add(u.unit.assigned)
	}
	i.log.Debug().Str("task", string(a.displayID())).Msg("unit started")
	go func() {
		e := &attemptEnd{assignment: a, attempt: u, fault: run()}
		cancel(nil)
		w.ended.Add(e)
	}()
}

// runUnit runs a unit's elements sequentially until none is left or ctx is done. It returns an
// error if a problem on this worker prevented an element from starting.
func (w *Worker) runUnit(ctx context.Context, u *attempt, values *turns.Values) error {
	if err := w.dir.restore(); err != nil {
		return err
	}
	if w.isFunction(&u.spec) {
		w.handling.Add(1)
		defer w.handling.Add(-1)
	}
	slot, release := w.unitSlots.take(u.task, 1)
	defer release()
	u.unit.slot, u.element = slot, u.unit.assigned.Unit.First
	u.number = 1
	if err := w.authorize(ctx, u); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return ignoreNeverRan(err)
	}
	done, err := w.prepareResults(ctx, u)
	defer done()
	for first := true; !w.healthTracker.refuses(u) && !w.lifetime.isTooShortFor(u); first = false {
		if !first && u.afterDir != "" && u.fault == nil {
			err = w.prepareAfterDir(ctx, u) // the previous element may have changed the directory
		}
		if missing := missingResult(err); missing != nil {
			u.fault, err = missing, nil
		}
		if err != nil {
			return ignoreNeverRan(w.waitOutOutage(ctx, u, err))
		}
		next, ok := u.unit.turn.Next(ctx)
		if !ok {
			return nil
		}
		end, err := w.runElement(next, u, values)
		err = w.waitOutOutage(next.Context, u, err)
		u.unit.turn.End(end)
		u.assignment.launched.Store(false)
		if err != nil || u.session.Context().Err() != nil { // The element may have outlived its session.
			return ignoreNeverRan(err)
		}
	}
	return nil
}

// finishAdoptedUnit waits for the only element that an adopted unit has left.
func (w *Worker) finishAdoptedUnit(element turns.Element, u *attempt) error {
	_, release := w.unitSlots.take(u.task, u.unit.slot)
	defer release()
	defer w.dir.removeResults(u)
	end, err := w.runPreparedElement(element, u)
	u.unit.turn.End(end)
	return ignoreNeverRan(err)
}

// ignoreNeverRan returns nil for errNeverRan, and err otherwise.
func ignoreNeverRan(err error) error {
	if errors.Is(err, errNeverRan) {
		return nil
	}
	return err
}

// runElement runs one attempt of one array element. After an error, the unit must stop. The error is
// errNeverRan if the element was aborted or declined.
func (w *Worker) runElement(next turns.Element, u *attempt, values *turns.Values) (turns.End, error) {
	back := turns.End{Letter: array.Again(next.Charged)}
	a := *u
	a.element, a.charged, a.number = next.Position, next.Charged, next.Charged+1
	if a.fault == nil && a.spec.Source(task.EachElement) != "" {
		err := w.prepareCounterpart(next.Context, u, &a)
		if a.fault = missingResult(err); next.Context.Err() != nil {
			return back, nil
		} else if a.fault == nil && err != nil {
			return back, err
		}
	}
	if a.fault == nil {
		value, err := values.Checked(next.Context, u.tasks, a.task, *a.spec.Array, next.Position, u.acceptsValues)
		if err == nil {
			if a.spec, err = w.blobs.loadArguments(next.Context, a.spec); err != nil && !isPermanentInputError(err) {
				return back, cmp.Or(neverRanIf(next.Context), err)
			}
			if err == nil {
				a.spec, err = fillElement(fillSlot(a.spec, u.unit.slot), next.Position, value)
			}
		} else if !errors.Is(err, turns.ErrNoValue) { // the element was aborted
			return back, nil
		}
		a.fault = err
	}
	if a.late == nil {
		w.stats.observeStart(&a)
	}
	return w.runPreparedElement(next, &a)
}

// runPreparedElement is the part of runElement that follows the substitution of the element's value.
func (w *Worker) runPreparedElement(next turns.Element, a *attempt) (turns.End, error) {
	back := turns.End{Letter: array.Again(next.Charged)}
	r, err := w.run(next.Context, a)
	if err != nil {
		return back, err
	}
	if r.Declined {
		back.CannotStart = a.unstartable
		return back, errNeverRan
	}
	r, status := a.conclude(r)
	if r.Outcome == task.OutcomeLost && w.guardDeaths.add(a.id()) >= maxGuardDeaths {
		status = task.StatusDead
	}
	if a.late == nil { // A late result was counted when its command exited.
		w.stats.tasks.CountElementAttempt(metricsKey(&a.spec), &r, status)
		if w.isFunction(&a.spec) {
			w.logFunctionEnd(a, &r, status)
		} else if r.Outcome != task.OutcomeDone { // saves formatting the ID of every element
			w.failures.Observe(a.displayID(), a.ordinal(), &a.spec, &r, status)
		}
	}
	end := turns.End{Letter: array.After(r, status), Again: r.Again, CannotStart: a.unstartable, Element: output.Element{
		Position: a.element, Number: a.number, Started: r.Started, Took: r.Ended.Sub(r.Started),
		CPUMillis: r.CPUMillis, PeakMemory: r.PeakMemory,
	}}
	// An element with inputs always has a record, which is uploaded or spooled before the element is
	// reported. The record shows that it left no files, even if this worker dies immediately.
	if status != task.StatusDone || a.spec.Inputs != nil || r.StdoutBytes+r.StderrBytes+int64(r.Files) > 0 || len(r.Result)+r.ResultBytes+len(r.Error)+len(r.Warning) > 0 {
		end.Record = &r
	}
	if a.spec.Exclusive || a.assigned.Timeout > 0 || r.Uncharged > 0 { // The allocation or the attempt's number is not implied.
		end.Record = &r
	}
	return end, nil
}

// maxGuardDeaths is the number of guard crashes after which an array element is marked dead. The
// worker enforces this limit because the master does not see these crashes.
const maxGuardDeaths = 3

// An elementCounter counts events per array element, such as guard crashes. The zero value is ready
// to use.
type elementCounter struct {
	mu     sync.Mutex
	counts map[task.ID]int
}

func (d *elementCounter) add(element task.ID) int {
	const most = 10_000 // maximum number of elements tracked
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.counts == nil || len(d.counts) >= most {
		d.counts = make(map[task.ID]int)
	}
	d.counts[element]++
	return d.counts[element]
}

// keepElements stores the outcomes of array elements in the output store, where clients can fetch
// them.
func (w *Worker) keepElements(t *turns.Turn, elements []output.Element) {
	w.dir.outputs.KeepElements(t.Tree, t.Unit.Task.TaskID(), t.Instance, elements)
}

// handleUnitEnd handles a finished unit of this instance or an earlier one. It runs on the event
// loop.
func (i *instance) handleUnitEnd(e *attemptEnd) {
	a, turn := e.assignment, e.attempt.unit.turn
	if e.attempt.instance != i.name {
		i.slots.release()
		i.inherited--
		if a.phase == stopping {
			turn.Drop()
		} else {
			turn.Close()
		}
		return
	}
	delete(i.runs, a)
	report, again := i.slots.ended(a)
	switch {
	case !report:
		turn.Drop()
	case turn.Close():
		again = i.slots.closed(a, 0)
	}
	i.read(again)
}

// handleUnitGone handles the deletion of a unit's assignment. It runs on the event loop.
func (i *instance) handleUnitGone(t *turns.Turn) {
	if a := i.slots.assignments[task.ID(t.Unit.Name())]; t.Instance == i.name && a != nil && a.phase == closing {
		i.read(i.slots.closed(a, 0))
	}
}

// handBackUnit returns an unstarted unit (a range of array elements) to the master.
func (i *instance) handBackUnit(a *assignment, u array.Unit) {
	assigned := turns.Assigned{Unit: u, Instance: i.name}
	if a.attempt != nil {
		assigned = a.attempt.unit.assigned
	}
	i.w.turns.Add(assigned).Close()
}

// index returns the array index of the attempt's element, or 0 if the task is not an array.
func (a *attempt) index() int {
	if a.unit == nil || a.spec.Array == nil {
		return 0
	}
	return a.spec.Array.Number(a.element)
}

// ordinal returns the attempt number that the task receives. An element's records are stored under
// attempt.number, which omits uncharged attempts so that workers of all versions agree on it.
func (a *attempt) ordinal() int {
	if a.unit == nil {
		return a.number
	}
	return a.number + records.UnchargedAttempts(a.unit.assigned.Record.Uncharged).At(a.element)
}

// displayID returns the ID by which users refer to the attempt's task or element.
func (a *attempt) displayID() task.ID {
	if a.unit == nil {
		return a.task
	}
	return a.task + task.ID("."+strconv.Itoa(a.index()))
}

// id returns the name under which the attempt's files are stored. It is the task ID; for an array
// element, the element's position is appended.
func (a *attempt) id() task.ID {
	if a.unit == nil {
		return a.task
	}
	return elementID(a.task, a.element)
}

func elementID(of task.ID, position int) task.ID { return of + task.ID("."+strconv.Itoa(position)) }

// elementSlots numbers the running units of each array on this worker, like the job slots of GNU
// parallel. The zero value is ready to use.
type elementSlots struct {
	mu    sync.Mutex
	taken map[task.ID][]int
}

// take returns the lowest number, from max(1, least) on, that no other running unit of the array holds.
func (s *elementSlots) take(id task.ID, least int) (slot int, release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken == nil {
		s.taken = make(map[task.ID][]int)
	}
	slot = max(1, least)
	at, _ := slices.BinarySearch(s.taken[id], slot)
	for at < len(s.taken[id]) && s.taken[id][at] == slot {
		at, slot = at+1, slot+1
	}
	s.taken[id] = slices.Insert(s.taken[id], at, slot)
	return slot, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.taken[id] = slices.DeleteFunc(s.taken[id], func(n int) bool { return n == slot }); len(s.taken[id]) == 0 {
			delete(s.taken, id)
		}
	}
}

// fillSlot replaces {%} in a command. It must run before the element's value is filled in, because a
// value may contain the same characters.
func fillSlot(spec task.Spec, slot int) task.Spec {
	if spec.Version >= 2 {
		return spec
	}
	replace := func(text string) string { return strings.ReplaceAll(text, task.SlotPlaceholder, strconv.Itoa(slot)) }
	spec.Shell, spec.Argv = replace(spec.Shell), slices.Clone(spec.Argv)
	for i, word := range spec.Argv {
		spec.Argv[i] = replace(word)
	}
	return spec
}
