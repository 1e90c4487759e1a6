package integration

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/blobtest"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

func TestVerifyListsLostStepsAndMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		id := must(c.client.Submit(c.ctx, task.Spec{Shell: "true"})).ID()
		for _, size := range []int{1, journal.MaxInline + 1} {
			must(0, c.Send(c.ctx, id, durable.Message{Topic: "t", Value: make([]byte, size)}))
		}
		key := must(c.client.Blobs().PutValue(c.ctx, id, []byte("result")))
		s := must(c.client.Session(c.ctx))
		entry := []byte(`{"kind":"step","name":"load","n":1,"done":true,"blob":"` + key + `"}`)
		must(s.Create(c.ctx, journal.Path(id), nil, coordinator.Persistent))
		must(s.Create(c.ctx, journal.Path(id)+"/entry", entry, coordinator.Persistent))

		must(c.CollectGarbage(c.ctx))
		if faults, checked, err := c.client.Blobs().Verify(c.ctx); len(faults) > 0 || checked.Blobs != 2 || err != nil {
			t.Fatalf("got %v, %+v and %v, want 2 intact blobs", faults, checked, err)
		}
		for _, key := range c.backend.Keys() {
			must(0, c.backend.Delete(c.ctx, key))
		}
		faults, _, err := c.client.Blobs().Verify(c.ctx)
		var lost []string
		for _, f := range must(faults, err) {
			lost = append(lost, f.Content)
		}
		if !slices.Equal(lost, []string{`step "load"`, "unread message"}) || faults[0].Task != id {
			t.Errorf("got the faults %+v", faults)
		}
		if _, err = c.client.Blobs().GetValue(c.ctx, key); !errors.Is(err, journal.ErrRefused) || !strings.Contains(err.Error(), "mw resume") {
			t.Errorf("got %v, want a refusal with a remedy", err)
		}
	})
}

// A noArtifacts back end is unavailable for uploads of artifacts.
type noArtifacts struct{ blob.Backend }

func (b noArtifacts) Put(ctx context.Context, key string, size int64, r io.Reader) error {
	if strings.HasPrefix(key, "tasks/") {
		return blob.ErrUnavailable
	}
	return b.Backend.Put(ctx, key, size, r)
}

func TestSendReportsOutageOfStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClusterWith(t, func(m *blobtest.Memory) {
			blobstore.OpenS3 = func(string, string, string) (blob.Backend, error) { return noArtifacts{m}, nil }
		})
		ctx, cancel := context.WithTimeout(c.ctx, 3*time.Minute)
		defer cancel()
		id := must(c.client.Submit(ctx, task.Spec{Shell: "true"})).ID()
		for size, want := range map[int]error{task.MaxResult: nil, task.MaxResult + 1: blob.ErrUnavailable} {
			if err := c.Send(ctx, id, durable.Message{Topic: "t", Value: make([]byte, size)}); !errors.Is(err, want) {
				t.Errorf("%d bytes: got %v, want %v", size, err, want)
			}
		}
		if _, err := c.client.Blobs().PutValue(ctx, id, []byte("result")); !errors.Is(err, coordinator.ErrTryLater) {
			t.Errorf("got %v, want a step to wait for the store", err)
		}
	})
}
