package raftlog

import (
	"slices"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A ring remembers the newest entries of the log, limited by bytes, so that
// applying and replicating them does not read the disk.
type ring struct {
	limit int

	mu      sync.Mutex // protects the fields below
	entries []*pb.Entry
	bytes   int
}

// append adds entries, which replace the ones with their index and above.
func (r *ring) append(entries []*pb.Entry) {
	if len(entries) == 0 || r.limit == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cut(entries[0].GetIndex())
	for _, e := range entries {
		r.entries = append(r.entries, e)
		r.bytes += EntryBytes(e)
	}
	drop := 0
	for r.bytes > r.limit && drop < len(r.entries)-1 {
		r.bytes -= EntryBytes(r.entries[drop])
		r.entries[drop] = nil // NB: slices given out before are copies
		drop++
	}
	r.entries = r.entries[drop:]
}

// reset forgets all entries.
func (r *ring) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.entries, r.bytes = nil, 0
}

// cut makes entry i the next one to be appended.
func (r *ring) cut(i uint64) {
	if len(r.entries) == 0 {
		return
	}
	first := r.entries[0].GetIndex()
	if i < first || i > first+uint64(len(r.entries)) {
		r.entries, r.bytes = nil, 0
		return
	}
	for _, e := range r.entries[i-first:] {
		r.bytes -= EntryBytes(e)
	}
	r.entries = r.entries[:i-first]
}

// slice gives the entries from lo up to but not including hi, no more than
// maxSize bytes but at least one, or nil if the ring does not have lo.
func (r *ring) slice(lo, hi, maxSize uint64) []*pb.Entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.entries) == 0 {
		return nil
	}
	first := r.entries[0].GetIndex()
	if lo < first || hi > first+uint64(len(r.entries)) || lo >= hi {
		return nil
	}
	part := r.entries[lo-first : hi-first]
	size := uint64(0)
	for n, e := range part {
		if size += uint64(EntryBytes(e)); size > maxSize && n > 0 {
			part = part[:n]
			break
		}
	}
	return slices.Clone(part)
}

// EntryBytes is about what an entry takes in memory and on the wire.
func EntryBytes(e *pb.Entry) int { return len(e.GetData()) + 24 }
