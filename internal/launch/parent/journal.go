package parent

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

// A JournalHost is a [Host] that supports durable functions.
type JournalHost interface {
	NewJournal() *journal.Run
}

// A Killer is a running command.
type Killer interface{ Kill() }

// durableState is the part of an [Attempt] that serves durable functions. The attempt's lock protects it.
type durableState struct {
	run     *journal.Run // nil until the task uses its journal
	command Killer
	live    context.Context // ends with the attempt
	end     context.CancelFunc

	// These fields serve a script.
	stopped context.Context                   // ends when the worker begins to stop the command
	declare func() (*journal.Function, error) // loads the journal once
	stop    context.CancelCauseFunc           // ends the function's context

	isCancelling bool // see [Attempt.IsCancelledScript]

	failedTasks map[string][]task.ID // see [Conn.NoteFailedTask]; by the key of a running step
}

// Journal returns the attempt's journal. The host must be a [JournalHost].
func (a *Attempt) Journal() *journal.Run {
	a.mu.Lock()
	defer a.mu.Unlock()
	if d := &a.durable; d.run == nil {
		d.run = a.host.(JournalHost).NewJournal()
		d.run.CheckLease = a.checkLease
		d.run.BeforeWrites(func(ctx context.Context) { a.flushStream(ctx) })
		if d.live, d.end = context.WithCancel(context.Background()); a.ended {
			d.end()
		}
	}
	return a.durable.run
}

// lifetime returns a context that ends with the attempt.
func (a *Attempt) lifetime() context.Context {
	a.Journal()
	return a.durable.live
}

// JournalState returns the state of the journal. It is zero for a nil Attempt, and if the journal is unused.
func (a *Attempt) JournalState() journal.State {
	if a == nil {
		return journal.State{}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.durable.run.State()
}

// KillOnHalt sets the command that is killed when the journal halts the attempt. A script can ignore an exit code or
// trap a signal, and its exit traps must not run for a sleep. The context ends when the worker stops the command.
func (a *Attempt) KillOnHalt(ctx context.Context, command Killer) {
	a.mu.Lock()
	a.durable.command, a.durable.stopped = command, ctx
	a.mu.Unlock()
	a.killIfHalted(false)
}

// killIfHalted kills a halted command. Unless force is true, a suspension lets concurrent steps finish first.
func (a *Attempt) killIfHalted(force bool) {
	a.mu.Lock()
	command, halt := a.durable.command, a.durable.run.Halt()
	isDue := command != nil && halt != nil && !halt.Stopped && !a.ended
	if isDue && halt.Awaits != "" && !force {
		for s := range a.conns {
			isDue = isDue && !s.inStep
		}
	}
	if isDue {
		a.durable.command = nil // One kill is enough.
	}
	a.mu.Unlock()
	if isDue {
		command.Kill()
	}
}

// A JournalCall is a command's call of a [journal.Function]. A step begins with a call in which N is 0. It ends with a call
// that has its key, and either a value or an error.
type JournalCall struct {
	journal.Request
	Abort string // if set, the attempt fails with this reason

	Backoff time.Duration // the time until a failed step's next try; see [journal.Outcome]

	CommandLine []byte
	Match       journal.Match
	ReadsPipe   bool // The step may be waiting for a receive's output, so a suspension cannot wait for it.
}

// A JournalAnswer is the response to a [JournalCall].
type JournalAnswer struct {
	Entry *journal.Entry
	Halt  *journal.Halt // The command is being killed.

	Origin string // see [journal.Listing].Origin
}

// journalPrefix starts the line of a JournalCall, which may be as long as maxJournalCall.
const (
	journalPrefix  = `{"journal":`
	maxJournalCall = 2 * journal.MaxValue
)

func (s *server) answer(c *JournalCall) JournalAnswer {
	a := s.attempt
	run, ctx := a.Journal(), a.lifetime()
	digest := run.Digest(c.CommandLine)
	begins := c.Kind == journal.Step && c.N == 0 && !c.ReadsPipe
	if begins {
		s.setInStep(true)
	}
	var e journal.Entry
	var origin string
	f, err := a.functionFor(c)
	if err == nil {
		origin, c.Detail = f.Origin, journal.FailedTasksDetail(a.takeFailedTasks(c.Key))
		e, err = c.perform(ctx, f, digest)
	}
	answer := JournalAnswer{Entry: &e, Origin: origin}
	halt, halted := errors.AsType[*journal.Halt](err)
	isRetried := f != nil && c.Kind == journal.Step && !c.ReadsPipe && !e.IsFinal()
	s.setInStep((begins || isRetried) && !halted && !e.Done)
	a.killIfHalted(c.Abort != "")
	answer.Halt = halt
	return answer
}

// functionFor returns the function that performs a call, or aborts the attempt if the call requests that.
func (a *Attempt) functionFor(c *JournalCall) (*journal.Function, error) {
	if c.Abort != "" {
		return nil, a.Journal().Abort(c.Key, journal.Refusef("%s", c.Abort))
	}
	return a.scriptFunction()
}

// scriptFunction returns the function of a script. Its first call loads the journal.
func (a *Attempt) scriptFunction() (*journal.Function, error) {
	run := a.Journal()
	a.mu.Lock()
	d := &a.durable
	if d.declare == nil {
		var live context.Context
		live, d.stop = context.WithCancelCause(d.live)
		d.declare = sync.OnceValues(func() (*journal.Function, error) { return run.Declare(live) })
	}
	declare := d.declare
	if d.stopped != nil && d.stopped.Err() != nil {
		d.stop(context.Cause(d.stopped))
	}
	a.mu.Unlock()
	f, err := declare()
	a.mu.Lock()
	defer a.mu.Unlock()
	d.isCancelling = err == nil && f.Cancelling
	return f, err
}

// IsCancelledScript reports whether the attempt replays a script because its task was cancelled. It is false for a nil
// Attempt.
func (a *Attempt) IsCancelledScript() bool {
	if a == nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.durable.isCancelling
}

// hasScriptContinued calls [journal.Function.HasContinued] if an earlier attempt has used the journal.
func (a *Attempt) hasScriptContinued(self Adoption) (bool, error) {
	if _, isWholeTask := self.Parent.Seq(); !isWholeTask {
		return false, nil
	}
	if progress, err := a.Journal().Progress(a.lifetime()); err != nil || progress.Origin == "" {
		return false, err
	}
	f, err := a.scriptFunction()
	if err != nil {
		a.killIfHalted(false)
		return false, err
	}
	return f.HasContinued(), nil
}

func (c *JournalCall) perform(ctx context.Context, f *journal.Function, digest string) (journal.Entry, error) {
	switch {
	case c.Kind != journal.Step:
		return f.Wait(c.Kind, c.Name, c.Seconds, nil)
	case c.N == 0:
		return f.StartCommand(ctx, c.Name, digest, c.Match)
	case f.IsReplayedFailure(c.Key): // The step has run because of "mw step --rerun-failed".
		if err := f.Reopen(c.Key); err != nil {
			return journal.Entry{}, err
		}
	}
	if c.Error != "" {
		failure := journal.Failure{Failed: true, Error: c.Error, Detail: c.Detail}
		return f.Settle(ctx, c.Key, c.Attempts, journal.Outcome{Failure: failure, Command: digest, Backoff: c.Backoff})
	}
	return f.Settle(ctx, c.Key, c.Attempts, journal.Outcome{Value: c.Value, Command: digest})
}

func (s *server) setInStep(inStep bool) {
	s.attempt.mu.Lock()
	defer s.attempt.mu.Unlock()
	s.inStep = inStep
}

// NoteFailedTask reports that a command in the given step has waited for an unsuccessful task. If the step fails, its entry
// lists the task, so that a repair can resume it. A broken connection is ignored, because the attempt has then ended.
func (c *Conn) NoteFailedTask(step string, id task.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.sendLocked(request{Step: step, FailedTask: id})
}

func (a *Attempt) noteFailedTask(step string, id task.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	d := &a.durable
	if d.failedTasks == nil {
		d.failedTasks = make(map[string][]task.ID)
	}
	if ids := d.failedTasks[step]; len(ids) < journal.MaxFailedTasks && !slices.Contains(ids, id) {
		d.failedTasks[step] = append(ids, id)
	}
}

// takeFailedTasks returns and forgets the unsuccessful tasks for which a try of a step has waited.
func (a *Attempt) takeFailedTasks(step journal.Key) []task.ID {
	a.mu.Lock()
	defer a.mu.Unlock()
	ids := a.durable.failedTasks[step.String()]
	delete(a.durable.failedTasks, step.String())
	return ids
}

// CallJournal performs a call on the worker.
func (c *Conn) CallJournal(call JournalCall) (a JournalAnswer, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err = json.NewEncoder(c.conn).Encode(request{Journal: &call}); err == nil {
		err = c.responses.Decode(&a)
	}
	return a, err
}

// These environment variables belong to durable scripts.
const (
	StepVariable    = "MW_DURABLE_STEP" // the key of the step that a command runs in
	StepKeyVariable = "MW_STEP_KEY"     // that step's idempotency key

	StepFailuresVariable = "MW_DURABLE_FAILURES" // the number of that step's failed tries
)

// InStep returns the parent for the children that one step submits. They are counted separately, because a replay
// skips the step. An empty key leaves p unchanged.
func InStep(p Parent, key string) Parent {
	if p == nil || key == "" {
		return p
	}
	return stepParent{p, key}
}

type stepParent struct {
	Parent
	key string
}

func (p stepParent) Adopt(ctx context.Context, digests []string) (Adoption, error) {
	scoped := make([]string, len(digests))
	for i, digest := range digests {
		scoped[i] = journal.Hash(p.key + "/" + digest)
	}
	a, err := p.Parent.Adopt(ctx, scoped)
	a.Woken = false // A step that runs is not being replayed.
	return a, err
}
