package parent

import (
	"context"
	"errors"

	"github.com/mwqueue/mw/internal/policy/stream"
)

// A StreamHost is a [Host] whose attempts can emit items.
type StreamHost interface {
	// NewEmitter returns the attempt's queue of items. The refused function receives the errors that cause gaps.
	NewEmitter(refused func(error)) stream.Emitter

	// LogGap logs why the attempt's stream has a gap.
	LogGap(cause error)
}

// Emit adds an item to the task's stream without blocking. The host must be a [StreamHost]. Emit does nothing for a nil
// Attempt, and after the attempt's end.
func (a *Attempt) Emit(e stream.Emission) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended {
		return
	}
	if a.emitter == nil {
		a.emitter = a.host.(StreamHost).NewEmitter(a.LogGap)
	}
	a.emitter.Emit(e)
}

// LogGap logs the cause of the attempt's first gap. It does nothing for a nil Attempt.
func (a *Attempt) LogGap(cause error) {
	if a != nil && !a.hasLoggedGap.Swap(true) {
		a.host.(StreamHost).LogGap(cause)
	}
}

// FinishStream waits until the emitted items are stored. It must precede the attempt's report, which can end the stream.
// It returns false if items are lost, and the stream has no gap in their place.
func (a *Attempt) FinishStream() bool {
	if a == nil {
		return true
	}
	if !a.flushStream(context.Background()) { // The last items of a cancelled task count too.
		a.LogGap(errors.New("the last items were not stored within 30 seconds"))
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.emitter == nil || !a.emitter.OwesGap()
}

// flushStream must precede every write to the attempt's journal, because a replay would not make up for missing items.
func (a *Attempt) flushStream(ctx context.Context) bool {
	a.mu.Lock()
	emitter := a.emitter
	a.mu.Unlock()
	return emitter == nil || emitter.Flush(ctx)
}
