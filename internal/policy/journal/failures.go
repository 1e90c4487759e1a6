package journal

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// A trail records an attempt's failed steps, including replayed failures, and the progress after them. Its clock is
// the number of calls that have begun. The Python package has the same rules in _journal_failures.py.
type trail struct {
	Calls     int
	Failures  []failedStep
	Stored    int            // how many of the failures are in the journal
	LastStep  int            // when a step last succeeded, or a message was last received
	LastWait  int            // when a sleep or a receive last ended
	Succeeded map[string]int // the highest successful call of each step name
}

type failedStep struct {
	Key   Key
	Error string
	At    int
}

func (t *trail) clone() trail {
	c := *t
	c.Failures, c.Succeeded = slices.Clone(t.Failures), maps.Clone(t.Succeeded)
	return c
}

func (t *trail) complete(e Entry) {
	if e.Kind != Step {
		t.LastWait = t.Calls
		if e.Kind == Receive && !e.TimedOut {
			t.LastStep = t.Calls
		}
		return
	}
	if t.Succeeded == nil {
		t.Succeeded = map[string]int{}
	}
	t.LastStep, t.Succeeded[e.Name] = t.Calls, max(e.N, t.Succeeded[e.Name])
}

// An Ending describes how a function has failed.
type Ending struct {
	Error    string // a handler's error
	ExitCode string // a script's exit code, in the form that "mw step" passes to [Run.Fail]
	Stopped  bool   // the function was stopped from outside
}

// names reports whether the function has passed on a step's error. Exit code 1 is too common to prove that.
func (e Ending) names(reason string) bool {
	return reason != "" && reason != "1" && (reason == e.ExitCode || strings.Contains(e.Error, reason))
}

// causes returns the failures that the next attempt must run again. docs/guides/durable-functions.md lists the rules.
func (t *trail) causes(end Ending) []failedStep {
	wasRetried := func(f failedStep) bool { return f.Key.N < t.Succeeded[f.Key.Name] }
	named, last := -1, -1
	for _, f := range t.Failures {
		if wasRetried(f) {
			continue
		}
		if last = f.At; end.names(f.Error) {
			named = f.At
		}
	}
	since := max(t.LastStep, t.LastWait)                 // No stored progress depends on later failures.
	if named < 0 && !end.Stopped && last >= t.LastStep { // A retry loop has given up after its last sleep.
		named = last
	}
	return slices.DeleteFunc(slices.Clone(t.Failures), func(f failedStep) bool {
		return wasRetried(f) || f.At != named && f.At < since
	})
}

// Fail notes that a step has failed. The failure is stored when the function continues with another call.
func (r *Run) Fail(key Key, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := &r.state.Trail
	t.Failures = append(t.Failures, failedStep{key, reason, t.Calls})
}

func (r *Run) storeFailures(ctx context.Context) error {
	r.loading <- struct{}{}
	defer func() { <-r.loading }()
	r.mu.Lock()
	t := &r.state.Trail
	unstored := t.Failures[t.Stored:]
	t.Stored = len(t.Failures)
	r.mu.Unlock()
	for _, f := range unstored {
		if e := r.stored[f.Key]; e != nil && !e.Rerun {
			continue
		}
		if _, err := r.store.Apply(ctx, Request{Key: f.Key, Failure: Failure{Failed: true, Error: f.Error}}); err != nil {
			return r.Abort(f.Key, err)
		}
	}
	return nil
}

// Reopen lets the next attempt run the steps that have caused this attempt's failure. If the journal is unavailable,
// the next attempt repeats the failure, and reopens them then. A nil Run does nothing.
func (r *Run) Reopen(end Ending) {
	s := r.State()
	if s.Halt != nil || len(s.Trail.Failures) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), finishGrace)
	defer cancel()
	unstored := s.Trail.Failures[s.Trail.Stored:]
	for _, f := range s.Trail.causes(end) {
		if end.Stopped && slices.Contains(unstored, f) { // A shutdown must not wait for a write that changes no replay.
			continue
		}
		if _, err := r.store.Apply(ctx, Request{Key: f.Key, Failure: Failure{true, f.Error, true}}); err != nil {
			return
		}
	}
}
