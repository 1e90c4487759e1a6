package coordinator_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// onFullDisk returns a session with a server whose disk has just become full.
func onFullDisk(t *testing.T) (*coordinator.Session, *waltest.Disk) {
	t.Helper()
	disk := waltest.New(1)
	server := zktest.NewServer(t, zktest.OnDisk(disk), zktest.InMemory)
	s := connect(t, coordinator.Config{SessionTimeout: 10 * time.Second, Dial: server.Dial})
	disk.SetCapacity(1)
	big := make([]byte, coordinator.MaxDataBytes)
	for {
		// Let the server attempt, and fail, to preallocate its next log segment before the current
		// segment fills up.
		synctest.Wait()
		_, err := s.Create(t.Context(), "/tasks/task-", big, coordinator.Sequential)
		if errors.Is(err, coordinator.ErrTryLater) {
			return s, disk
		}
		must(t, err)
	}
}

// A server with a full disk temporarily rejects writes. Campaigns and locks must keep retrying, so
// that masters and workers do not exit.
func TestRecipesRetryWhileDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, disk := onFullDisk(t)
		if _, err := s.Create(t.Context(), "/workers/w", nil, coordinator.Ephemeral); errors.Is(err, coordinator.ErrRefused) || !errors.Is(err, coordinator.ErrTryLater) {
			t.Fatalf("a write = %v, want ErrTryLater", err)
		}
		if _, _, err := s.Get(t.Context(), "/tasks"); err != nil {
			t.Errorf("a read = %v", err)
		}
		elected := campaign(s, "m:1")
		locked := make(chan error, 1)
		go func() {
			_, err := s.Lock(t.Context(), "/locks/a")
			locked <- err
		}()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		began := time.Now()
		if _, err := s.Lock(ctx, "/locks/b"); !errors.Is(err, coordinator.ErrTryLater) || time.Since(began) < 20*time.Second {
			t.Errorf("after %v: Lock = %v, want ErrTryLater at the end of its context", time.Since(began), err)
		}
		select {
		case term := <-elected:
			t.Fatalf("elected: %v", term)
		case err := <-locked:
			t.Fatalf("Lock = %v", err)
		default:
		}
		disk.SetCapacity(0)
		if term := <-elected; term == nil {
			t.Error("Campaign failed, want it to retry")
		}
		must(t, <-locked)
	})
}

func TestInsistEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		s := connect(t, cfg)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		tries := 0
		err := s.Insist(ctx, func() error { tries++; return coordinator.ErrTryLater })
		if !errors.Is(err, coordinator.ErrTryLater) || tries < 10 || tries > 60 {
			t.Errorf("Insist = %v after %d tries in a minute", err, tries)
		}
		other := errors.New("other")
		if err := s.Insist(ctx, func() error { return other }); !errors.Is(err, other) {
			t.Errorf("Insist = %v", err)
		}
	})
}
func TestBackoffGrowsToLimit(t *testing.T) {
	b := coordinator.Backoff{First: 10 * time.Millisecond, Most: 50 * time.Millisecond}
	about := func(want time.Duration) {
		t.Helper()
		if got := b.Next(); got < want/2 || got > want*3/2 {
			t.Errorf("pause of %v, want %v ± 50 %%", got, want)
		}
	}
	for _, ms := range []time.Duration{10, 20, 40, 50, 50} {
		about(ms * time.Millisecond)
	}
	b.Reset()
	about(10 * time.Millisecond)
}

func TestBackoffEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var b coordinator.Backoff
		began := time.Now()
		for b.Wait(ctx) == nil {
		}
		if took := time.Since(began); took != time.Second || !errors.Is(b.Wait(ctx), context.DeadlineExceeded) {
			t.Errorf("waited %v", took)
		}
	})
}
