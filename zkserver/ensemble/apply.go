package ensemble

import (
	"context"
	"fmt"
	"sync"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// An applier is the apply thread, the only caller of the Machine. A standalone server has no
// separate apply thread: its writer and helper goroutines take turns using the applier, and the
// writer also replaces the Raft loop.
type applier struct {
	in        *mailbox // Raft's MsgStorageApply messages, and snapshots to restore
	machine   Machine
	deliver   func([]*pb.Message) // sends responses
	snapshots *snapshot.Store
	backlog   *backlog
	roster    *roster
	log       zerolog.Logger

	load         func(wal.SnapshotID) (snapshot.Meta, error)     // restores the machine from a snapshot
	restored     func()                                          // called after a snapshot has been restored
	changed      func(m *membership.State, confChange *pb.Entry) // called after a membership change; may be nil
	checkVersion func(*membership.State) error                   // fails if this program does not support the ensemble's format version
	listVersion  func() string                                   // see Config.ListVersion

	snapshot.Position               // the last entry applied to the machine
	taken             []*pb.Message // reused buffer

	startTerm uint64        // the latest term in the log when the process started
	ready     chan struct{} // closed once an entry with a term above startTerm is applied; nil unless this member is the only voter
	readyOnce sync.Once
}

// run applies committed entries and captures the machine for snapshots, until ctx is done.
func (a *applier) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.snapshots.NeedSpace:
			a.snapshots.CaptureForSpace(a.Position, a.machine)
			continue
		case request := <-a.snapshots.Requests():
			a.snapshots.Serve(request, a.Position, a.machine)
			continue
		case <-a.snapshots.Idle:
			a.snapshots.Retry(a.Position, a.machine)
			continue // the next iteration of this loop can accept snapshot requests again
		case <-a.in.wake:
		}
		if err := a.turn(ctx); err != nil {
			return err
		}
	}
}

// turn applies all messages in the mailbox.
func (a *applier) turn(ctx context.Context) error {
	a.taken = a.in.take(a.taken)
	for _, m := range a.taken {
		if s := m.GetSnapshot(); s != nil {
			if err := a.restore(s); err != nil {
				return fmt.Errorf("restore snapshot of entry %d: %w", s.GetMetadata().GetIndex(), err)
			}
			a.deliver(m.GetResponses())
			a.restored()
			continue
		}
		if err := a.applyAll(ctx, m.GetEntries()); err != nil {
			return err
		}
		a.deliver(m.GetResponses())
	}
	return nil
}

// replay applies the log up to and including the entry at the end index.
func (a *applier) replay(ctx context.Context, storage *raftlog.Storage, end uint64) error {
	for a.Index < end {
		entries, err := storage.Entries(a.Index+1, end+1, replayBytes)
		if err != nil {
			return err
		}
		if err := a.applyAll(ctx, entries); err != nil {
			return err
		}
	}
	return nil
}

// applyAll applies committed entries. It returns an error if ctx is done before the last entry.
func (a *applier) applyAll(ctx context.Context, entries []*pb.Entry) error {
	for _, e := range entries {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := a.apply(e); err != nil {
			return fmt.Errorf("apply entry %d: %w", e.GetIndex(), err)
		}
	}
	return nil
}

// apply applies one committed entry.
func (a *applier) apply(e *pb.Entry) error {
	firstOfTerm := e.GetTerm() != a.Term
	a.Index, a.Term = e.GetIndex(), e.GetTerm()
	if firstOfTerm {
		a.backlog.beginTerm(a.Term)
		a.applyToMachine(Batch{Members: a.roster.get().Members()})
	}
	if err := a.applyEntry(e); err != nil {
		return err
	}
	if a.ready != nil && a.Term > a.startTerm {
		a.readyOnce.Do(func() { close(a.ready) })
	}
	a.snapshots.Applied(a.Position, raftlog.EntryBytes(e), a.machine)
	return nil
}

func (a *applier) applyEntry(e *pb.Entry) error {
	switch {
	case e.GetType() != pb.EntryNormal:
		return a.applyConfChange(e)
	case len(e.GetData()) == 0:
		return nil
	case e.GetData()[0] == membership.EntryFormat:
		return a.applyMembersEntry(e)
	}
	return a.applyBatch(e)
}

// applyBatch applies an entry that contains commands. It skips a batch that was proposed in one
// term and logged in another, because the members that sent those commands propose them again.
func (a *applier) applyBatch(e *pb.Entry) error {
	b, err := commands.DecodeBatch(e.GetData())
	if err != nil {
		return err
	}
	if b.Term != e.GetTerm() {
		a.log.Warn().Uint64("term", b.Term).Msg("batch from another term skipped")
		return nil
	}
	a.Time = a.roster.clock.next(a.Time, b.Time, a.roster.get().Version())
	a.applyToMachine(Batch{Commands: b.Commands, applier: a})
	a.backlog.markApplied(b.Commands)
	return nil
}

// applyToMachine fills in the batch's index, term, time and version from the current entry, and
// passes the batch to the machine.
func (a *applier) applyToMachine(b Batch) {
	b.Index, b.Term, b.Time, b.Version = a.Index, a.Term, a.Time, a.roster.get().Version()
	a.roster.clock.applied.Store(a.Time)
	a.machine.Apply(b)
	if b.Members != nil {
		a.roster.setListVersion(a.listVersion())
	}
}
