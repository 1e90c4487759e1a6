package wal

import (
	"fmt"
	"slices"
	"sort"
)

// runSpacing is the number of log bytes after which the index records another file position (a
// [run]). It limits how many bytes a read must skip to find an entry. The index takes 24 bytes per
// 64 KiB of log.
const runSpacing = 64 << 10

// An index is a sparse in-memory map from log entries to their terms and file positions. It does no
// I/O.
//
// Entries are added in file order. If an entry with the same Raft index already exists, that entry
// and all later entries are removed first, as Raft requires. A removed entry can never be read
// again.
type index struct {
	base, baseTerm uint64 // index and term of the entry just before the log's first entry; the term is 0 if unknown
	last           uint64 // Invariant: last >= base

	runs  []run     // sorted by the index of their first entry
	terms []termRun // sorted by the index of their first entry
}

// A run is a sequence of entries that are contiguous in one file. It ends where the next run
// begins.
type run struct {
	first uint64 // index of the first entry
	position
}

// A position is the location of a record group (the data of one Append) in the log.
type position struct {
	segment uint64
	offset  int64
}

// A termRun is a sequence of entries of one term.
type termRun struct{ first, term uint64 }

// add adds an entry that is stored in the record group at p. Only the first entry of a group may
// overwrite existing entries.
func (x *index) add(i, term uint64, p position) error {
	if i > x.last+1 {
		return fmt.Errorf("entry %d follows entry %d", i, x.last)
	}
	if i == 0 {
		return fmt.Errorf("entry 0")
	}
	overwrites := i <= x.last
	if overwrites {
		x.cutFrom(i)
	}
	if n := len(x.runs); n == 0 || overwrites || x.runs[n-1].segment != p.segment || p.offset-x.runs[n-1].offset >= runSpacing {
		x.runs = append(x.runs, run{first: i, position: p})
	}
	if n := len(x.terms); n == 0 || x.terms[n-1].term != term {
		x.terms = append(x.terms, termRun{first: i, term: term})
	}
	x.last = i
	return nil
}

// cutFrom removes entry i and all after it.
func (x *index) cutFrom(i uint64) {
	if i <= x.base {
		x.base, x.baseTerm = i-1, 0
	}
	x.last = i - 1
	x.runs = slices.DeleteFunc(x.runs, func(r run) bool { return r.first >= i })
	x.terms = slices.DeleteFunc(x.terms, func(t termRun) bool { return t.first >= i })
}

// reset removes all entries. The next entry will have index i+1.
func (x *index) reset(i, term uint64) {
	*x = index{base: i, baseTerm: term, last: i}
}

// truncate removes entry i, which must exist, and all before it.
func (x *index) truncate(i, term uint64) {
	if i < x.base || i > x.last {
		return
	}
	x.base, x.baseTerm = i, term
	x.runs = slices.Clone(x.runs[x.runOf(i+1):])
	x.terms = slices.Clone(x.terms[x.termOf(i+1):])
	if i == x.last {
		x.runs, x.terms = nil, nil
	}
}

// runOf returns the index in x.runs of the run that holds entry i.
func (x *index) runOf(i uint64) int {
	return max(0, sort.Search(len(x.runs), func(k int) bool { return x.runs[k].first > i })-1)
}

// termOf returns the index in x.terms of the termRun that holds entry i.
func (x *index) termOf(i uint64) int {
	return max(0, sort.Search(len(x.terms), func(k int) bool { return x.terms[k].first > i })-1)
}

// term returns the term of entry i. It also accepts x.base, the index just before the log's first
// entry.
func (x *index) term(i uint64) (uint64, error) {
	switch {
	case i == x.base && x.baseTerm != 0, i == 0 && x.base == 0:
		return x.baseTerm, nil
	case i <= x.base:
		return 0, ErrCompacted
	case i > x.last:
		return 0, ErrUnavailable
	}
	return x.terms[x.termOf(i)].term, nil
}

// find returns the run that holds entry i, and the index of the first entry after that run.
func (x *index) find(i uint64) (run, uint64, error) {
	if i <= x.base {
		return run{}, 0, ErrCompacted
	}
	if i > x.last {
		return run{}, 0, ErrUnavailable
	}
	k := x.runOf(i)
	end := x.last + 1
	if k+1 < len(x.runs) {
		end = x.runs[k+1].first
	}
	return x.runs[k], end, nil
}

// oldest returns the segment of the first entry, or false if there are no entries.
func (x *index) oldest() (uint64, bool) {
	if len(x.runs) == 0 {
		return 0, false
	}
	return x.runs[0].segment, true
}
