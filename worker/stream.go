package worker

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/streams"
	"github.com/mwqueue/mw/task"
)

// A streamSource describes an attempt that emits items.
type streamSource struct {
	streams.Write // without items
	session       *coordinator.Session
}

// NewEmitter implements [parent.StreamHost].
func (h parentHost) NewEmitter(refused func(error)) stream.Emitter {
	a := h.attempt
	write := streams.Write{Task: a.task, Assignment: task.AssignmentPath(a.instance, a.task)}
	write.Attempt, write.Mask = a.ordinal(), a.mask.Bytes
	if a.unit != nil {
		write.Assignment, write.Element = task.AssignmentPath(a.instance, task.ID(a.unit.assigned.Unit.Name())), new(a.index())
	}
	return h.w.streams.NewQueue(streamSource{write, a.session}, refused)
}

// LogGap implements [parent.StreamHost].
func (h parentHost) LogGap(cause error) {
	text := h.attempt.mask.Excerpt(cause.Error())
	h.w.cfg.Log.Warn().Str("task", string(h.attempt.displayID())).Str("error", text).Msg("the task's stream has a gap")
}

func newStreamSender() *stream.Sender[streamSource] {
	name := rand.Text() // The sequence belongs to this process, whatever its instances are.
	return stream.NewSender(func(sequence int64, batches []stream.Batch[streamSource]) error {
		at := slices.IndexFunc(batches, func(b stream.Batch[streamSource]) bool { return b.Job.session.Context().Err() == nil })
		if at < 0 {
			return context.Cause(batches[0].Job.session.Context())
		}
		writes := make([]streams.Write, len(batches))
		for i, b := range batches {
			writes[i] = b.Job.Write
			writes[i].Items = b.Items
		}
		s := batches[at].Job.session
		return attempts.RetryTemporary(s.Context(), func() error {
			return streams.Append(s.Context(), s, stream.Request{Sender: name, Sequence: sequence}, writes)
		})
	})
}
