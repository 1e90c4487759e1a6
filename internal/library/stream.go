package library

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/policy/warning"
)

// stepTryKey is the context key of the number of a declared step's running try.
type stepTryKey struct{}

// Emit implements mw.Emit.
func Emit(ctx context.Context, value any) {
	a := AttemptFrom(ctx)
	if a == nil {
		return
	}
	var e stream.Emission
	if step, inStep := ctx.Value(inStepKey{}).(journal.Key); inStep {
		e.Step = step.Name
		if e.Try, _ = ctx.Value(stepTryKey{}).(int); step.N > 1 {
			e.Step += "#" + strconv.Itoa(step.N)
		}
	} else if a.function != nil && !a.function.Place(&e) {
		return
	}
	text, err := encodeItem(value)
	if e.Value = text; err != nil {
		e.Gap = true
		parent.WarnIn(ctx, warning.StreamItem, fmt.Sprintf("the stream has a gap instead of an item: %v", err))
	}
	a.running.Emit(e)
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

// sendStreamItems makes one request of the instance's [stream.Sender]. The client repeats it during an outage.
func (i *instance) sendStreamItems(sequence int64, batches []stream.Batch[*remoteJob]) error {
	request := api.StreamItems{Sequence: sequence, Jobs: make([]api.JobItems, len(batches))}
	for n, b := range batches {
		request.Jobs[n] = api.JobItems{Job: b.Job.ID, Secrets: len(b.Job.Secrets) > 0, Items: b.Items}
	}
	return i.Client.AppendStreamItems(i.live, i.name, request)
}
