package arrays

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task/array"
)

const (
	// saveEvery is the minimum interval between saves. It does not apply when no elements are left
	// to assign, or when enough reports are waiting to fill a transaction.
	saveEvery = 250 * time.Millisecond

	// These constants limit the size of one transaction. The last item that is added may take the
	// transaction beyond saveBytes: a progress block has up to 100 KB, and a worker report with
	// results has up to 256 KB.
	saveBytes = 200 << 10
	saveParts = 300

	interruptionBytes = 600 // the size of an encoded interruption with all its repeats, and long worker names
)

// Write holds the changes to an array that are saved in one transaction.
type Write struct {
	Blocks  []Block // progress blocks
	Results []Block
	Counts  Block
	Parts   []Part // merged reports, which are deleted
}

// Block is the data of one znode.
type Block struct {
	K     int // the znode's number
	Data  []byte
	IsNew bool // the znode does not exist yet
}

// A stored value records which of an array's znodes exist.
type stored struct {
	blocks      map[int]bool
	counts      bool
	results     []byte // the data of the last results znode
	resultsLast int
	resultsSize int
	complete    int // see array.Counts.ResultsStored
}

func storedOf(f Found) stored {
	s := stored{blocks: make(map[int]bool), counts: f.Counts != nil, results: f.Results, resultsLast: f.ResultsLast, resultsSize: f.ResultsSize}
	s.complete = array.ParseCounts(f.Counts).ResultsStored
	for k := range f.Blocks {
		s.blocks[k] = true
	}
	return s
}

// partNumber returns the sequence number in a report's name, or -1 if there is none.
func partNumber(name string) int64 {
	n, err := strconv.ParseInt(name[strings.LastIndexByte(name, '-')+1:], 10, 32)
	if err != nil {
		return -1
	}
	return n
}

// Reported applies worker reports, which must be in sequence order. It ignores reports that were
// already applied.
func (a *Array) Reported(parts []Part) {
	for _, p := range parts {
		n := partNumber(p.Name)
		if n <= a.lastPart {
			continue
		}
		a.isFresh = false
		a.lastPart = n
		a.parts = append(a.parts, p)
		a.pace.Add(p.Ended(), p.Took)
		a.uncharged = a.uncharged.Merge(records.UnchargedFromMap(p.Uncharged))
		for _, s := range p.Spans {
			a.merge(s.First, s.Letters)
			a.unreported.reported(rangeOf(s))
		}
	}
}

// merge applies element states, and marks the affected blocks as unsaved.
func (a *Array) merge(position int, letters array.Letters) {
	for first, last := a.progress.Join(position, letters); first <= last; first++ {
		a.unsaved[first] = true
	}
}

// End sets the unfinished elements of a range to the final state l. A running element may still
// finish with a different state.
func (a *Array) End(r array.Range, l array.Letter) {
	r.First, r.Last = max(r.First, 0), min(r.Last, a.spec.Array.Count-1)
	a.isFresh = false
	for waiting := range a.progress.Ranges(r.First, func(l array.Letter) bool { return !l.Ended() }) {
		if waiting.First > r.Last {
			break
		}
		for k := waiting.First / array.BlockLen; k <= min(waiting.Last, r.Last)/array.BlockLen; k++ {
			a.unsaved[k] = true
		}
	}
	a.progress.End(r, l)
	if a.blocked != nil {
		a.blocked.End(r, l)
	}
	a.dropFinished(r)
}

func (a *Array) hasUnsaved() bool { return len(a.parts)+len(a.unsaved) > 0 }

// Write returns the changes to save, or nil if no save is due. It also returns nil while the
// previous write has not been confirmed with [Array.Written].
func (a *Array) Write(now time.Time) *Write {
	if a.saving != nil || !a.hasUnsaved() || now.Before(a.saved.Add(saveEvery)) && a.HasNext() && len(a.parts) < saveParts {
		return nil
	}
	w := &Write{}
	a.saves++
	size := 0
	if a.WasInterrupted() {
		size = records.MaxInterruptions * interruptionBytes
	}
	for _, k := range slices.Sorted(maps.Keys(a.unsaved)) {
		if size >= saveBytes {
			break
		}
		data := a.progress.Block(k)
		size += len(data)
		w.Blocks = append(w.Blocks, Block{k, data, !a.stored.blocks[k]})
		delete(a.unsaved, k)
	}
	a.parts = slices.DeleteFunc(a.parts, func(p Part) bool {
		if size >= saveBytes || len(w.Parts) >= saveParts || a.isUnsaved(p) {
			return false
		}
		w.Parts = append(w.Parts, p)
		a.chargeReport(p)
		a.addWarnings(p)
		a.addInterruptions(p)
		size += a.addResults(w, p) + len(p.Interruptions)*interruptionBytes
		return true
	})
	maps.DeleteFunc(a.deaths, func(position, _ int) bool { return a.progress.At(position).Ended() })
	w.Counts = Block{Data: a.encodeCounts(), IsNew: !a.stored.counts}
	a.saving = w
	return w
}

// Saves returns the number of writes started so far, for use with [Array.IsSaved].
func (a *Array) Saves() int { return a.saves }

// IsSaved reports whether earlier changes to a range's element states have been saved. The since
// parameter must be the value of [Array.Saves] at the time of those changes.
func (a *Array) IsSaved(r array.Range, since int) bool {
	for k := r.First / array.BlockLen; k <= r.Last/array.BlockLen; k++ {
		isSaving := a.saving != nil && slices.ContainsFunc(a.saving.Blocks, func(b Block) bool { return b.K == k })
		if a.savedIn[k] <= since && (a.unsaved[k] || isSaving) {
			return false
		}
	}
	return true
}

// isUnsaved reports whether a worker report covers element states that are not saved yet. Deleting
// such a report would lose those states.
func (a *Array) isUnsaved(p Part) bool {
	return slices.ContainsFunc(p.Spans, func(s array.Span) bool {
		r := rangeOf(s)
		for k := max(r.First, 0) / array.BlockLen; k <= r.Last/array.BlockLen; k++ {
			if a.unsaved[k] {
				return true
			}
		}
		return false
	})
}

// addResults adds a report's results to w, and returns how many bytes that adds to the transaction.
func (a *Array) addResults(w *Write, p Part) int {
	s := &a.stored
	if s.resultsSize >= array.MaxResults {
		s.complete += max(0, p.ResultsStored-len(p.Results))
		return 0
	}
	if s.complete += p.ResultsStored; len(p.Results) == 0 {
		return 0
	}
	data, isNew := array.AddResults(s.results, p.Results)
	more := len(data)
	if isNew {
		s.resultsLast++
	} else {
		more -= len(s.results)
	}
	s.results, s.resultsSize = data, s.resultsSize+more
	if last := len(w.Results) - 1; last >= 0 && w.Results[last].K == s.resultsLast {
		w.Results[last].Data = data
	} else {
		w.Results = append(w.Results, Block{s.resultsLast, data, isNew})
		more = len(data)
	}
	return more
}

// Written confirms that the latest result of [Array.Write] has been saved. It requeues the
// unfinished elements of the merged reports.
func (a *Array) Written(now time.Time) {
	w := a.saving
	a.saving, a.saved, a.stored.counts = nil, now, true
	for _, b := range w.Blocks {
		a.stored.blocks[b.K], a.savedIn[b.K] = true, a.saves
	}
	for _, p := range w.Parts {
		for _, s := range p.Spans {
			if !anyUnfinished(s.Letters) || a.isFinished(rangeOf(s)) {
				continue
			}
			if s.Again > 0 {
				a.addBackoff(p.Created.Add(time.Duration(s.Again)), rangeOf(s))
			} else {
				a.release(rangeOf(s))
			}
		}
	}
	a.Resume(now)
}

// anyUnfinished reports whether any of the states is unfinished. An empty list means that all
// elements are waiting.
func anyUnfinished(letters array.Letters) bool {
	for l := range letters.All() {
		if !l.Ended() {
			return true
		}
	}
	return len(letters) == 0
}

// Counts returns the number of elements in each state.
func (a *Array) Counts() array.Counts {
	c := a.progress.Counts()
	c.ResultsStored, c.Deaths = a.stored.complete, maps.Clone(a.deaths)
	return c
}

// IsIdle reports whether the array has nothing to assign, save or wait for. If the array is idle
// and no worker holds any of its ranges, the caller should reload the array and check
// [Array.IsOver].
func (a *Array) IsIdle() bool {
	return a.saving == nil && !a.hasUnsaved() && len(a.backoffs)+len(a.dead) == 0 && !a.HasNext() && !a.IsBlocked()
}

// IsFresh reports whether nothing has changed since the array was loaded.
func (a *Array) IsFresh() bool { return a.isFresh }

// IsOver reports whether the array is complete: when it was loaded, all elements had finished and
// all worker reports had been merged.
func (a *Array) IsOver() bool { return a.isFresh && a.IsIdle() && a.progress.Counts().Left == 0 }
