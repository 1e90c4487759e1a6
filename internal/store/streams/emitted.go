package streams

import (
	"context"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/stream"
	"github.com/mwqueue/mw/task"
)

// ReadEmitted returns what a task's stream has received from the run of a durable function with the given origin. The
// session must have seen the writes of the earlier attempts.
func ReadEmitted(ctx context.Context, s *coordinator.Session, id task.ID, origin string) (stream.Emitted, error) {
	got := s.GetEach(ctx, []string{headPath(id)})[0]
	if err := readError(got); err != nil {
		return stream.Emitted{}, err
	}
	head := stream.ParseHead(got.Bytes)
	emitted, isRecorded := head.Emitted(origin)
	if isRecorded {
		return emitted, nil
	}
	var digest stream.Digest
	r := Reader{Task: id, Deliver: func(item stream.Item) error {
		if item.Restart {
			digest = stream.Digest{}
		} else if item.Step == "" {
			digest.Add(item.Value)
		}
		return nil
	}}
	err := r.deliverUpTo(ctx, s, head.Block)
	computed := digest.Emitted()
	computed.Steps = emitted.Steps
	return computed, err
}
