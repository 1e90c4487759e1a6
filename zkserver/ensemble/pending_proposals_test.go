package ensemble

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

func TestFullBacklogBlocksUntilThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newBacklog(1000)
		stopped := make(chan struct{})
		c := Command{Data: make([]byte, 200)}
		added := 0
		go func() {
			for q.add(context.Background(), stopped, Proposal{Seq: 1, Data: c.Data}) == nil {
				added++
			}
		}()
		synctest.Wait()
		if added != 1000/c.Size() {
			t.Fatalf("%d commands fit", added)
		}
		q.markSent(len(q.peek(1, 1000)), q.currentOrigin(), 1)
		synctest.Wait()
		if added != 2*(1000/c.Size()) {
			t.Errorf("%d commands after making room", added)
		}
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errors.New("enough"))
		if err := q.add(ctx, stopped, Proposal{Seq: 1, Data: c.Data}); err == nil || err.Error() != "enough" {
			t.Errorf("add = %v", err)
		}
		close(stopped)
		synctest.Wait()
		if err := q.add(context.Background(), stopped, Proposal{Seq: 1, Data: c.Data}); !errors.Is(err, ErrStopped) {
			t.Errorf("add = %v", err)
		}
	})
}

func TestCommandLargerThanTheBacklogIsTakenAlone(t *testing.T) {
	q := newBacklog(100)
	if err := q.add(t.Context(), nil, Proposal{Seq: 1, Data: make([]byte, 5000)}); err != nil {
		t.Fatal(err)
	}
	if room, _ := q.tryAdd(Proposal{Seq: 1}); room == nil {
		t.Error("a second command was accepted")
	}
}

func TestProposalWithOldOriginIsRejected(t *testing.T) {
	q := newBacklog(1 << 20)
	before := q.currentOrigin()
	if _, err := q.tryAdd(Proposal{Origin: before, Seq: 1}); err != nil {
		t.Fatal(err)
	}
	q.reset()
	if _, err := q.tryAdd(Proposal{Origin: before, Seq: 2}); err != ErrForgotten {
		t.Errorf("error %v, want %v", err, ErrForgotten)
	}
	for _, origin := range []uint64{0, q.currentOrigin()} {
		if _, err := q.tryAdd(Proposal{Origin: origin, Seq: 3}); err != nil {
			t.Errorf("origin %x: %v", origin, err)
		}
	}
	if got := q.peek(1, 1<<20); len(got) != 2 {
		t.Errorf("%d commands wait, want 2", len(got))
	}
}
