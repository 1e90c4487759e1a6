package queuemodel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

// TestLongEditDebounceModel applies random edits, debounced submits and failovers to tasks with limits per
// key. It then compares what the operations have reported with what the handler has seen. A standby is always
// running, so that a new master starts with the specs that it read before the edits.
func TestLongEditDebounceModel(t *testing.T) {
	for seed := range max(1, *seeds/5) {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := newEditModel(t, seed)
				operations := []func(){m.submitPlain, m.submitPlain, m.edit, m.edit, m.edit, m.debounce, m.debounce, m.debounce, m.failOver}
				for range 40 {
					operations[m.rand.IntN(len(operations))]()
					if pause := []time.Duration{0, 0, 300, 1000, 2500}[m.rand.IntN(5)]; pause > 0 {
						advance(pause * time.Millisecond)
					}
				}
				m.finish()
				m.checkEdits()
				m.checkDebounce()
			})
		})
	}
}

// The limits of the model: each "seat" key runs one element at a time, and each "api" key has a rate limit.
const (
	modelStarts = 2
	modelWindow = 5 * time.Second
)

// An editModel records the submits and edits of one seed, and the elements that have run.
type editModel struct {
	*cluster
	t           *testing.T
	ctx         context.Context
	rand        *rand.Rand
	stopStandby func()

	tasks     []*editedTask
	debounced []debouncedSubmit
	trace     []string

	mu   sync.Mutex // protects runs against handlers
	runs []*elementRun
}

// An editedTask holds the settings of a task, first as submitted and then after each confirmed edit.
type editedTask struct {
	id       task.ID
	elements int
	versions []taskVersion
}

// A taskVersion is a set of settings. A handler recognizes the version by its timeout.
type taskVersion struct {
	timeout   time.Duration
	need      string
	notBefore time.Time
	confirmed time.Time
}

type debouncedSubmit struct {
	id           task.ID
	key, payload string
	at           time.Time
}

type elementRun struct {
	id         task.ID
	payload    string
	timeout    time.Duration
	start, end time.Time
}

func newEditModel(t *testing.T, seed int) *editModel {
	ctx, cancel := context.WithTimeout(t.Context(), 12*time.Hour)
	t.Cleanup(cancel)
	m := &editModel{t: t, ctx: ctx, rand: rand.New(rand.NewPCG(uint64(seed), 2))}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log("\n" + strings.Join(m.trace, "\n"))
		}
	})
	m.cluster = startCluster(t, 1+m.rand.IntN(4), map[string]worker.Handler{"work": m.work})
	m.startStandby()
	t.Cleanup(func() { m.stopStandby() })
	if err := errors.Join(m.queue.SetLimit(ctx, "seat:*", task.Limit{Most: 1}), m.queue.SetLimit(ctx, "api:*", task.Limit{Starts: modelStarts, Per: task.Duration(modelWindow)})); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *editModel) logf(format string, args ...any) {
	m.trace = append(m.trace, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
}

func (m *editModel) work(_ context.Context, t worker.Task) ([]byte, error) {
	run := &elementRun{id: t.ID, payload: string(t.Payload), timeout: time.Until(t.Deadline).Round(time.Hour), start: time.Now()}
	time.Sleep(time.Second)
	m.mu.Lock()
	defer m.mu.Unlock()
	run.end, m.runs = time.Now(), append(m.runs, run)
	return nil, nil
}

func (m *editModel) startStandby() {
	leader := m.stopMaster
	m.startMaster()
	m.stopMaster, m.stopStandby = leader, m.stopMaster
}

func (m *editModel) failOver() {
	m.logf("fail over")
	m.stopMaster()
	m.stopMaster = m.stopStandby
	synctest.Wait()
	m.startStandby()
}

func (m *editModel) randomDelay() time.Duration {
	return []time.Duration{0, 0, time.Second, 5 * time.Second, 1000 * time.Hour}[m.rand.IntN(5)]
}

// randomNeed returns a keyed name. The prefix "none" has no limit, so its tasks cannot start.
func (m *editModel) randomNeed() string {
	return []string{"seat:a", "seat:a", "seat:b", "api:a", "api:a", "none:a"}[m.rand.IntN(6)]
}

func (m *editModel) submitPlain() {
	delay := m.randomDelay()
	v := taskVersion{timeout: time.Hour, need: m.randomNeed(), notBefore: time.Now().Add(delay)}
	t := &editedTask{elements: []int{1, 1, 3}[m.rand.IntN(3)], versions: []taskVersion{v}}
	spec := task.Spec{Handler: "work", Timeout: task.Duration(v.timeout), Delay: task.Duration(delay), Needs: task.Amounts{v.need: 1}}
	if t.elements > 1 {
		spec.Array = &task.Array{Count: t.elements}
		t.id = must(m.queue.SubmitArray(m.ctx, spec, submit.Elements{})).ID
	} else {
		t.id = must(m.queue.Submit(m.ctx, spec)).ID
	}
	m.tasks = append(m.tasks, t)
	m.logf("submit %s: %s", t.id.Short(), spec.Encode())
}

// edit edits some recent tasks with one request, sometimes during a failover.
func (m *editModel) edit() {
	recent := m.tasks[max(0, len(m.tasks)-1-m.rand.IntN(4)):]
	m.editTasks(recent, m.randomNeed(), m.randomDelay(), m.rand.IntN(4) == 0)
}

func (m *editModel) editTasks(tasks []*editedTask, need string, delay time.Duration, failsOver bool) {
	v := taskVersion{timeout: time.Duration(len(m.trace)+2) * time.Hour, need: need, notBefore: time.Now().Add(delay)}
	e := task.Edit{Timeout: new(task.Duration(v.timeout)), Delay: new(task.Duration(delay)), Priority: new(m.rand.IntN(2)), Needs: task.Amounts{"seat:a": 0, "seat:b": 0, "api:a": 0, "none:a": 0}}
	e.Needs[need] = 1
	byID, targets := make(map[task.ID]*editedTask), ops.Targets{}
	for _, t := range tasks {
		byID[t.id], targets.IDs = t, append(targets.IDs, t.id)
	}
	m.logf("edit %v: %s in %s, timeout %s", targets.IDs, need, delay, v.timeout)
	answers := make(map[task.ID]error)
	var editing sync.WaitGroup
	editing.Go(func() {
		if err := m.queue.Edit(m.ctx, targets, e, func(id task.ID, err error) { answers[id] = err }); err != nil {
			m.t.Errorf("edit: %v", err)
		}
	})
	if failsOver {
		m.failOver()
	}
	editing.Wait()
	for id, t := range byID {
		switch err, ok := answers[id]; {
		case ok && err == nil:
			v.confirmed = time.Now()
			t.versions = append(t.versions, v)
		case errors.Is(err, submit.ErrStarted), errors.Is(err, submit.ErrFinal), errors.Is(err, submit.ErrNoTask):
			m.logf("  refused: %v", err)
		default:
			m.t.Errorf("the edit of %s has the answer %v (given: %t)", id, err, ok)
		}
	}
}

// debounce submits a task with the key "replace" or "successor", sometimes during a failover.
func (m *editModel) debounce() {
	spec := task.Spec{Handler: "work", Key: "successor", Unique: true, Debounce: &task.Debounce{}, Payload: json.RawMessage(`"same"`)}
	if m.rand.IntN(3) > 0 {
		spec.Key, spec.Payload = "replace", json.RawMessage(strconv.Itoa(len(m.debounced)))
		spec.Delay = task.Duration(m.rand.IntN(3)) * task.Duration(time.Second)
		spec.Debounce = &task.Debounce{Replace: true, MaxDelay: task.Duration(4 * time.Second)}
	}
	s := debouncedSubmit{key: spec.Key, payload: string(spec.Payload), at: time.Now()}
	var submitting sync.WaitGroup
	submitting.Go(func() { s.id = must(m.queue.Submit(m.ctx, spec)).ID })
	if m.rand.IntN(6) == 0 {
		m.failOver()
	}
	submitting.Wait()
	m.debounced = append(m.debounced, s)
	m.logf("submit %s with delay %s as %s", spec.Key, time.Duration(spec.Delay), s.id.Short())
	if m.rand.IntN(2) == 0 {
		advance(50 * time.Millisecond)
		m.checkSeries(spec.Key)
	}
}

// checkSeries checks that a key has at most one task besides its successor.
func (m *editModel) checkSeries(key string) {
	var ids, unfinished []task.ID
	for _, s := range m.debounced {
		if s.key == key && !slices.Contains(ids, s.id) {
			ids = append(ids, s.id)
		}
	}
	for _, t := range must(m.queue.Lookup(m.ctx, ids)) {
		if t.Ended.IsZero() {
			unfinished = append(unfinished, t.ID)
		}
	}
	if len(unfinished) > 2 {
		m.t.Errorf("the key %s has the unfinished tasks %v", key, unfinished)
	}
}

// finish edits the tasks that cannot start, fails over, and waits for all tasks.
func (m *editModel) finish() {
	for _, t := range m.tasks {
		if v := t.versions[len(t.versions)-1]; v.need == "none:a" || time.Until(v.notBefore) > time.Minute {
			m.editTasks([]*editedTask{t}, "seat:b", 3*time.Second, false)
		}
	}
	m.failOver()
	advance(100 * time.Second)
	if left := must(m.queue.Matching(m.ctx, submit.Query{States: []string{submit.StateWaiting, submit.StateAssigned}})); len(left) > 0 {
		advance(100 * time.Second)
	}
	m.mu.Lock() // The handlers have finished, unless a check is about to fail.
	m.t.Cleanup(m.mu.Unlock)
}

func (m *editModel) runsOf(id task.ID) []*elementRun {
	return slices.DeleteFunc(slices.Clone(m.runs), func(r *elementRun) bool { return r.id != id })
}

// checkEdits checks that each element ran once, with the last settings that were confirmed before its start,
// and within the limit of its key.
func (m *editModel) checkEdits() {
	byKey := make(map[string][]*elementRun)
	for _, t := range m.tasks {
		runs := m.runsOf(t.id)
		if len(runs) != t.elements {
			m.t.Errorf("%s ran %d of %d elements", t.id, len(runs), t.elements)
		}
		for _, run := range runs {
			at := slices.IndexFunc(t.versions, func(v taskVersion) bool { return v.timeout == run.timeout })
			if at < 0 {
				m.t.Errorf("%s ran with the timeout %s of an edit that was refused", t.id, run.timeout)
				continue
			}
			// Only an array can be edited after a part of it has run.
			if at+1 < len(t.versions) && (t.elements == 1 || t.versions[at+1].confirmed.Before(run.end)) {
				m.t.Errorf("%s ran without the confirmed edit %+v", t.id, t.versions[at+1])
			}
			if run.start.Before(t.versions[at].notBefore) {
				m.t.Errorf("%s started at %s, before %s", t.id, run.start, t.versions[at].notBefore)
			}
			byKey[t.versions[at].need] = append(byKey[t.versions[at].need], run)
		}
	}
	for key, runs := range byKey {
		slices.SortFunc(runs, func(a, b *elementRun) int { return a.start.Compare(b.start) })
		for i, run := range runs {
			switch {
			case key == "none:a":
				m.t.Errorf("%s ran without a limit", run.id)
			case key != "api:a" && i > 0 && run.start.Before(runs[i-1].end):
				m.t.Errorf("%s and %s held %s concurrently", runs[i-1].id, run.id, key)
			// A range starts its elements in sequence, so an element can start later than its assignment.
			case key == "api:a" && i >= modelStarts && run.start.Sub(runs[i-modelStarts].start) < modelWindow-(modelStarts-1)*time.Second:
				m.t.Errorf("%s exceeded the rate limit of %s", run.id, key)
			}
		}
	}
}

// checkDebounce checks that a waiter sees success only for its own payload, that the last submit of each key
// ran, and that the runs of a key did not overlap.
func (m *editModel) checkDebounce() {
	last := make(map[string]*elementRun)
	for i, s := range m.debounced {
		runs := m.runsOf(s.id)
		isLast := !slices.ContainsFunc(m.debounced[i+1:], func(later debouncedSubmit) bool { return later.key == s.key })
		result, err := m.queue.Wait(m.ctx, ops.Ref{ID: s.id})
		ran := len(runs) == 1 && runs[0].payload == s.payload && !runs[0].start.Before(s.at)
		wasReplaced := len(runs) == 0 && s.key == "replace" && !isLast
		switch {
		case errors.Is(err, submit.ErrNoTask) && (ran || wasReplaced): // the task has left the history
		case err == nil && result.Status == task.StatusDone && ran:
		case err == nil && result.Status == task.StatusCancelled && wasReplaced && strings.HasPrefix(result.Last.Error, "replaced by task-"):
		default:
			m.t.Errorf("the submit %+v has the status %q (%v) and %d runs", s, result.Status, err, len(runs))
		}
		if before := last[s.key]; len(runs) > 0 {
			if before != nil && before != runs[0] && runs[0].start.Before(before.end) {
				m.t.Errorf("%s started before %s had finished", s.id, before.id)
			}
			last[s.key] = runs[0]
		}
	}
}

// A stream of submits postpones the start until the maximum delay, and then begins a new series.
func TestDebounceHasAMaximumDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, began := newEditModel(t, 0), time.Now()
		for n := range 9 {
			must(m.queue.Submit(m.ctx, task.Spec{
				Handler: "work", Payload: json.RawMessage(strconv.Itoa(n)), Key: "k", Unique: true,
				Delay: task.Duration(5 * time.Second), Debounce: &task.Debounce{Replace: true, MaxDelay: task.Duration(13 * time.Second)},
			}))
			advance(3 * time.Second)
		}
		m.finish()
		var got []string
		for _, run := range m.runs {
			got = append(got, fmt.Sprint(run.payload, " at ", run.start.Sub(began).Round(time.Second)))
		}
		if want := []string{"4 at 13s", "8 at 28s"}; !slices.Equal(got, want) {
			t.Errorf("the runs are %q, want %q", got, want)
		}
	})
}
