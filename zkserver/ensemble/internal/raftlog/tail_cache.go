package raftlog

import (
	"slices"
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A tailCache holds the newest log entries, up to a size limit, so that applying and replicating
// them needs no disk reads.
type tailCache struct {
	limit int

	mu      sync.Mutex // protects the fields below
	entries []*pb.Entry
	bytes   int
}

// append adds entries, replacing cached entries at the same or higher indexes.
func (r *tailCache) append(entries []*pb.Entry) {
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
		r.entries[drop] = nil // safe, because the slice method gives callers a copy of r.entries
		drop++
	}
	r.entries = r.entries[drop:]
}

// reset drops all entries.
func (r *tailCache) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.entries, r.bytes = nil, 0
}

// cut truncates the cache so that the next entry to append has index i.
func (r *tailCache) cut(i uint64) {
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

// slice returns the entries in [lo, hi), up to maxSize bytes. The first entry is included even if
// it exceeds maxSize. The result is nil if the range is not fully cached.
func (r *tailCache) slice(lo, hi, maxSize uint64) []*pb.Entry {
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

// EntryBytes returns the approximate size of an entry in memory and on the wire.
func EntryBytes(e *pb.Entry) int { return len(e.GetData()) + 24 }
