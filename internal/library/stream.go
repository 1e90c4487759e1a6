package library

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/stream"
)

// stepTryKey is the context key of the number of a declared step's running try.
type stepTryKey struct{}

var (
	errNoTask    = errors.New("mw: Emit has dropped an item, because its context belongs to no task: pass the handler's context")
	errLostItems = errors.New("mw: cannot store the last items of the task's stream: see the worker's log")
)

// runningWorkers describes the workers of this process, for an Emit without a task.
var runningWorkers struct {
	count atomic.Int32
	log   atomic.Pointer[zerolog.Logger] // nil after the first such Emit
}

// countWorker adds a worker to runningWorkers until the caller calls remove.
func countWorker(log zerolog.Logger) (remove func()) {
	runningWorkers.count.Add(1)
	runningWorkers.log.Store(&log)
	return func() { runningWorkers.count.Add(-1) }
}

// Emit implements mw.Emit.
func Emit(ctx context.Context, value any) error {
	a := AttemptFrom(ctx)
	if a == nil {
		return emitWithoutTask()
	}
	step, inStep := ctx.Value(inStepKey{}).(journal.Key)
	if a.function != nil && !inStep && !a.function.MayEmit() {
		return nil
	}
	text, err := encodeItem(value)
	e := stream.Emission{Value: text, Gap: err != nil}
	if inStep {
		e.Step = streamName(step)
		e.Try, _ = ctx.Value(stepTryKey{}).(int)
	}
	if a.function != nil {
		a.function.items.Emit(e)
	} else {
		a.running.Emit(e)
	}
	if err != nil {
		err = fmt.Errorf("mw: a gap replaces an emitted value: %w", err)
		a.running.LogGap(err)
	}
	return err
}

func emitWithoutTask() error {
	if runningWorkers.count.Load() == 0 {
		return nil
	}
	if log := runningWorkers.log.Swap(nil); log != nil { // Many callers ignore the error.
		log.Error().Err(errNoTask).Msg("cannot emit an item")
	}
	return errNoTask
}

// streamName returns the name of a step in its items.
func streamName(step journal.Key) string {
	if step.N > 1 {
		return step.Name + "#" + strconv.Itoa(step.N)
	}
	return step.Name
}

// endItems ends the comparison with the earlier attempts' items, unless the attempt was cut short. The error is the
// handler's.
func (f *Function) endItems(err error) {
	a := f.attempt
	if halt := a.running.JournalState().Halt; halt != nil {
		if halt.Awaits != "" || halt.Cancelled {
			f.items.End()
		}
		return
	}
	policy := retryPolicyOf(err)
	isFinal := err == nil || !policy.snoozed && (policy.permanent || a.running.IsLast())
	if isFinal && (err == nil || a.live.Err() == nil) {
		f.items.End()
	}
}

// finishStream returns the attempt's error, given the handler's. If not even a gap was stored for lost items, the master
// adds the gap for a remote worker. A native worker has no other way to store it.
func (a *Attempt) finishStream(err error) error {
	switch {
	case a.running.FinishStream():
	case a.job != nil:
		a.job.hasLostItems = true
	case err == nil:
		return errLostItems
	}
	return err
}

func encodeItem(value any) (text []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			text, err = nil, fmt.Errorf("encoding it has panicked: %v", p)
		}
	}()
	switch text, err = json.Marshal(value); {
	case err != nil:
		return nil, fmt.Errorf("%w; emit only JSON values", err)
	case len(text) > stream.MaxValue:
		return nil, fmt.Errorf("it exceeds %d KiB; emit it in parts", stream.MaxValue>>10)
	}
	return text, nil
}

// NewEmitter implements [parent.StreamHost].
func (j *remoteJob) NewEmitter(refused func(error)) stream.Emitter {
	return j.worker.streamSender.NewQueue(j, refused)
}

// LogGap implements [parent.StreamHost].
func (j *remoteJob) LogGap(cause error) {
	text := j.mask.Excerpt(cause.Error())
	j.worker.Log.Warn().Str("task", string(j.displayID())).Str("error", text).Msg("the task's stream has a gap")
}

// sendStreamItems makes one request of the instance's [stream.Sender]. The client repeats it during an outage.
func (i *instance) sendStreamItems(sequence int64, batches []stream.Batch[*remoteJob]) error {
	if err := i.checkLease(); err != nil {
		return err
	}
	request := api.StreamItems{Sequence: sequence, Jobs: make([]api.JobItems, len(batches))}
	for n, b := range batches {
		request.Jobs[n] = api.JobItems{Job: b.Job.ID, Secrets: len(b.Job.Secrets) > 0, Items: b.Items}
	}
	return i.Client.AppendStreamItems(i.live, i.name, request)
}
