// Package raftlog implements Raft's storage interface on top of package wal. It caches the newest
// entries in memory, so that replicating and applying them needs no disk reads.
package raftlog

import (
	"errors"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/wal"
)

// A Storage implements raft.Storage. The Raft loop reads it and the append thread writes it, so
// Raft only sees durable entries.
type Storage struct {
	Log *wal.Log

	// Initial and Conf are Raft's initial state. They do not change after Raft starts.
	Initial *pb.HardState
	Conf    *pb.ConfState

	recent tailCache

	mu               sync.Mutex // protects the fields below
	snapshot         *pb.SnapshotMetadata
	minSnapshotIndex uint64 // see Require
}

// New returns a Storage that caches about recentBytes of the newest entries.
func New(log *wal.Log, recentBytes int) *Storage {
	return &Storage{Log: log, recent: tailCache{limit: recentBytes}}
}

var _ raft.Storage = (*Storage)(nil)

// InitialState implements raft.Storage.
func (s *Storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return s.Initial, s.Conf, nil
}

// FirstIndex implements raft.Storage.
func (s *Storage) FirstIndex() (uint64, error) {
	base, _ := s.Log.Bounds()
	return base + 1, nil
}

// LastIndex implements raft.Storage.
func (s *Storage) LastIndex() (uint64, error) {
	_, last := s.Log.Bounds()
	return last, nil
}

// Term implements raft.Storage.
func (s *Storage) Term(i uint64) (uint64, error) {
	term, err := s.Log.Term(i)
	return term, raftError(err)
}

// Entries implements raft.Storage.
func (s *Storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if base, _ := s.Log.Bounds(); lo <= base {
		return nil, raft.ErrCompacted
	}
	if entries := s.recent.slice(lo, hi, maxSize); entries != nil {
		return entries, nil
	}
	stored, err := s.Log.Entries(lo, hi, int64(min(maxSize, 1<<62)))
	if err != nil {
		return nil, raftError(err)
	}
	entries := make([]*pb.Entry, len(stored))
	for i, e := range stored {
		entries[i] = &pb.Entry{Index: &e.Index, Term: &e.Term, Type: pb.EntryType(e.Type).Enum(), Data: e.Data}
	}
	return entries, nil
}

// Snapshot implements raft.Storage. It returns only the metadata, because the file is transferred
// separately from Raft's messages.
func (s *Storage) Snapshot() (*pb.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.snapshot.GetIndex() < s.minSnapshotIndex || s.snapshot == nil {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &pb.Snapshot{Metadata: s.snapshot}, nil
}

// SetSnapshot records the newest snapshot.
func (s *Storage) SetSnapshot(id wal.SnapshotID, conf *pb.ConfState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id.Index < s.snapshot.GetIndex() {
		return // keep the newer snapshot, which came from another member
	}
	s.snapshot = &pb.SnapshotMetadata{Index: new(id.Index), Term: new(id.Term), ConfState: conf}
}

// Require sets the minimum index of the snapshots that are sent to followers. i is the index of an
// entry that added a member. A snapshot from before that entry would not list the new member.
func (s *Storage) Require(i uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.minSnapshotIndex = i
}

// Suffices reports whether a follower can catch up from a snapshot at index i. The index must be at
// least the minimum set by [Storage.Require], and the log must hold all later entries.
func (s *Storage) Suffices(i uint64) bool {
	base, _ := s.Log.Bounds()
	s.mu.Lock()
	defer s.mu.Unlock()
	return i >= base && i >= s.minSnapshotIndex
}

// SnapshotIndex returns the index of the newest snapshot, or 0.
func (s *Storage) SnapshotIndex() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.snapshot.GetIndex()
}

// Append writes one group of entries and returns once it is durable.
func (s *Storage) Append(hard wal.HardState, entries []*pb.Entry) error {
	group := make([]wal.Entry, len(entries))
	for i, e := range entries {
		group[i] = wal.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Type: uint8(e.GetType()), Data: e.GetData()}
	}
	if err := s.Log.Append(hard, group); err != nil {
		return err
	}
	s.recent.append(entries)
	return nil
}

// Install resets the log to continue after a snapshot, whose file must already be durable.
func (s *Storage) Install(hard wal.HardState, snapshot *pb.Snapshot) error {
	at := snapshot.GetMetadata()
	if err := s.Log.Reset(hard, at.GetIndex(), at.GetTerm()); err != nil {
		return err
	}
	s.recent.reset()
	s.SetSnapshot(wal.SnapshotID{Index: at.GetIndex(), Term: at.GetTerm()}, at.GetConfState())
	return nil
}

// raftError translates package wal's errors to Raft's errors.
func raftError(err error) error {
	switch {
	case errors.Is(err, wal.ErrCompacted):
		return raft.ErrCompacted
	case errors.Is(err, wal.ErrUnavailable):
		return raft.ErrUnavailable
	}
	return err
}
