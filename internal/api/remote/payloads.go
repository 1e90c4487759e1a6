package remote

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/data/dependency"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// payloadCacheTime is how long a downloaded payload stays in memory.
const payloadCacheTime = 30 * time.Second

// A payloadCache holds the last stored payload of an array, which many requests need.
type payloadCache struct{ last atomic.Pointer[cachedPayload] }

type cachedPayload struct {
	key  string
	data json.RawMessage
}

func (c *payloadCache) put(key string, data json.RawMessage) {
	c.last.Store(&cachedPayload{key, data})
	time.AfterFunc(payloadCacheTime, func() {
		if last := c.last.Load(); last != nil && last.key == key {
			c.last.CompareAndSwap(last, nil)
		}
	})
}

// Payload returns a task's payload, which may be in the blob store. The caller must not modify it.
func (v *Service) Payload(ctx context.Context, c Caller, spec task.Spec) (json.RawMessage, error) {
	refs := spec.Inputs
	if refs == nil || refs.Arguments == "" {
		return spec.Payload, nil
	}
	key := blobstore.InputKey(refs.Namespace, refs.Arguments)
	if err := c.Reserve(int(min(blob.Ref(refs.Arguments).Size(), blobstore.MaxValue))); err != nil {
		return nil, err
	}
	if last := v.payloads.last.Load(); last != nil && last.key == key {
		return last.data, nil
	}
	data, err := v.store.reads.Store(storePatience).ReadAll(ctx, key, blobstore.MaxValue)
	var args blobstore.Arguments
	if err == nil && json.Unmarshal(data, &args) != nil {
		err = fmt.Errorf("blob %s: %w", key, blob.ErrMalformed)
	}
	if err != nil {
		return nil, fmt.Errorf("download the payload: %w", err)
	}
	if spec.Array != nil {
		v.payloads.put(key, args.Payload)
	}
	return args.Payload, nil
}

// readEnded describes the task that a hook follows. It returns nil if the job is not a hook, or the task is gone.
func (w *Worker) readEnded(ctx context.Context, j *job) (*api.EndedTask, error) {
	id := j.spec.HookOf
	if _, isHook := id.Seq(); !isHook {
		return nil, nil
	}
	spec, err := w.dependencyReader().ReadSpec(ctx, id)
	if err != nil || spec.Owner != j.spec.Owner {
		return nil, err
	}
	last, place, err := w.dependencyReader().Ending(ctx, id, &j.spec)
	if err != nil || place == taskstore.Gone {
		return nil, err
	}
	ended := &api.EndedTask{Handler: spec.Handler, Error: dependency.WithHookWarnings(last.Error, last), Stderr: last.Stderr}
	ended.Cause = w.loadCause(ctx, j, last)
	if spec.Array == nil {
		if ended.Payload, err = w.Payload(ctx, w.caller, spec); err != nil && !dependency.IsPermanent(err) {
			return nil, err
		}
	}
	return ended, nil
}
