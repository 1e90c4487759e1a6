package journal

import (
	"slices"
	"time"

	"github.com/mwqueue/mw/task"
)

// These limits keep [Overlap].During from filling the journal of a large fan-out.
const (
	MaxDuring      = 8
	maxDuringBytes = 256
)

// An Overlap places a call among its concurrent calls. It is zero for a call that ran alone and had one try.
type Overlap struct {
	During []string      `json:"during,omitempty"` // Up to 8 of the oldest steps that were unfinished when the call started. A replay delivers their outcomes after this call.
	Began  task.Duration `json:"began,omitzero"`   // The time from the start of the function's attempt to the call.
	Ended  task.Duration `json:"ended,omitzero"`   // The time from the start of the function's attempt to the outcome.
	Burst  task.Duration `json:"burst,omitzero"`   // The field ended of the first of several outcomes that were stored concurrently. A replay delivers those outcomes in the order of ended.
}

func (o Overlap) check() error {
	isInvalid := func(text string) bool {
		_, ok := ParseKey(text)
		return !ok
	}
	switch {
	case len(o.During) > MaxDuring || slices.ContainsFunc(o.During, isInvalid):
		return Refusef("during has at most %d keys of steps, such as step:charge#1", MaxDuring)
	case o.Began < 0 || o.Ended < o.Began:
		return Refusef("began must be between 0 and ended")
	}
	return nil
}

// An overlapRecorder notes which calls of an attempt overlap. It holds no clock, and is not safe for concurrent use.
type overlapRecorder struct {
	latest     Key           // the last call that has started
	ended      task.Duration // of the last outcome
	calls      map[Key]*runningCall
	unfinished []Key // the steps among the calls, oldest first
}

type runningCall struct {
	Overlap
	isRetried bool
}

// start notes a call. Only a call without a stored outcome runs. The time counts from the start of the function.
func (r *overlapRecorder) start(key Key, runs bool, now time.Duration) {
	r.latest = key
	if !runs {
		return
	}
	call, size := &runningCall{Overlap: Overlap{Began: task.Duration(now.Round(time.Microsecond))}}, 0
	for _, step := range r.unfinished[:min(len(r.unfinished), MaxDuring)] {
		if size += len(step.String()); size <= maxDuringBytes {
			call.During = append(call.During, step.String())
		}
	}
	if r.calls == nil {
		r.calls = make(map[Key]*runningCall)
	}
	r.calls[key] = call
	if key.Kind == Step {
		r.unfinished = append(r.unfinished, key)
	}
}

// describe adds the overlap of a call to the request that stores its outcome.
func (r *overlapRecorder) describe(request *Request, now time.Duration) {
	call := r.calls[request.Key]
	if call == nil { // The worker has been reloaded since the call started.
		return
	}
	if request.IsBackoff() {
		call.isRetried = true
		return
	}
	if request.Kind == Step && r.latest != request.Key {
		request.After = r.latest.String()
	}
	if request.After != "" || len(call.During) > 0 || call.isRetried {
		request.Overlap = call.Overlap
		r.ended = max(r.ended, task.Duration(now.Round(time.Microsecond))) + task.Duration(time.Microsecond) // unique
		request.Ended = r.ended
	}
}

// end notes that the function has received a call's outcome or error.
func (r *overlapRecorder) end(key Key) {
	delete(r.calls, key)
	if at := slices.Index(r.unfinished, key); at >= 0 {
		r.unfinished = slices.Delete(r.unfinished, at, at+1)
	}
}
