package library

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

var errNeedsDeclaration = journal.Refusef(`this call needs the option mw.Durable() in mw.Define: deploy it, and continue with "mw resume"`)

// requireFunction is like FunctionOf, but fails the task if the handler lacks the declaration or is inside a step.
func requireFunction(ctx context.Context, call journal.Key) (*Function, error) {
	a, ok := ctx.Value(attemptKey{}).(*Attempt)
	switch {
	case !ok || a.running == nil:
		return nil, fmt.Errorf("mw: %s needs the context of a handler; in a test, use package mwtest", call.Label())
	case isInStep(ctx):
		return nil, journalError(a.running.Journal().Abort(call, journal.ErrNested))
	case a.function == nil:
		return nil, journalError(a.running.Journal().RefuseUndeclared(a.live, call, errNeedsDeclaration))
	}
	return a.function, nil
}

// checkDeclaration fails the task if a submit or a send would repeat a call that a declared function has recorded, or
// would compensate for a step that was only refused.
func checkDeclaration(ctx context.Context, call journal.Key) error {
	a, ok := ctx.Value(attemptKey{}).(*Attempt)
	if !ok || a.running == nil || a.function != nil {
		return nil
	}
	if halt := a.running.JournalState().Halt; halt != nil {
		return journalError(halt)
	}
	if _, isWholeTask := task.ID(a.Info.ID).Seq(); !isWholeTask {
		return nil
	}
	progress, err := a.running.Journal().Progress(ctx)
	if err == nil && progress.NeedsDeclaration() {
		err = journalError(a.running.Journal().Abort(call, journal.ErrUndeclared))
	}
	return err
}
