package array

import (
	"encoding/json"
	"iter"

	"github.com/mwqueue/mw/task"
)

// Progress tracks the state of every element of an array. For 10,000,000 elements, it uses 1.3 MB
// if they have two distinct states, 5 MB if they have sixteen, and almost nothing if all are done.
// It is not safe for concurrent use.
type Progress struct {
	count  int
	blocks []block
}

// NewProgress returns the progress of an array with count elements, all waiting.
func NewProgress(count int) *Progress {
	p := &Progress{count: count, blocks: make([]block, Blocks(count))}
	for k := range p.blocks {
		p.blocks[k] = newBlock(p.blockLen(k), Waiting)
	}
	return p
}

// Blocks returns the number of progress znodes for an array with count elements.
func Blocks(count int) int { return (count + BlockLen - 1) / BlockLen }

func (p *Progress) blockLen(k int) int { return min(BlockLen, p.count-k*BlockLen) }

// Load replaces block k with the data of its znode.
func (p *Progress) Load(k int, data []byte) error {
	b, err := parseBlock(data, p.blockLen(k))
	if err == nil {
		p.blocks[k] = b
	}
	return err
}

// Block returns the data for the znode of block k.
func (p *Progress) Block(k int) []byte { return p.blocks[k].encode() }

// At returns the state of the element at a position.
func (p *Progress) At(position int) Letter {
	b := &p.blocks[position/BlockLen]
	return b.palette[b.code(position%BlockLen)] &^ taken
}

// Join merges the given states into the states of consecutive elements, starting at the given
// position. Each element keeps the higher-ranking state, so a finished element never becomes
// unfinished and a retry count never decreases. Join is therefore idempotent and commutative. It
// ignores positions beyond the array.
//
// Join returns the indexes of the first and last block that it visited. If it visited none, first >
// last.
func (p *Progress) Join(position int, letters Letters) (first, last int) {
	first, last = position/BlockLen, -1
	if position < 0 {
		return 0, -1
	}
	for l, n := range letters.All() {
		for n > 0 && position < p.count {
			k, i := position/BlockLen, position%BlockLen
			some := min(n, p.blocks[k].n-i)
			p.blocks[k].join(i, some, l)
			position, n, last = position+some, n-some, k
		}
	}
	return first, last
}

// End sets the unfinished elements in r to the final state l, for example when the master cancels
// them. Running elements are included. If a worker later reports a higher-ranking state for such an
// element, that state overrides l.
func (p *Progress) End(r Range, l Letter) {
	p.forEachBlock(r, func(b *block, i, n int) {
		b.change(i, n, func(old Letter) Letter {
			if (old &^ taken).Ended() {
				return old
			}
			return l
		})
	})
}

// forEachBlock calls the callback for each block that overlaps r. It passes the overlap's start
// index within the block (i) and the overlap's length (n).
func (p *Progress) forEachBlock(r Range, do func(b *block, i, n int)) {
	for first, last := max(r.First, 0), min(r.Last, p.count-1); first <= last; {
		b, i := &p.blocks[first/BlockLen], first%BlockLen
		n := min(last-first+1, b.n-i)
		do(b, i, n)
		first += n
	}
}

// Range is the inclusive range of element positions from First to Last.
type Range struct {
	First int // the zero-based position of the first element
	Last  int // the position of the last element, inclusive
}

// Len returns the number of elements in the range.
func (r Range) Len() int { return r.Last - r.First + 1 }

// Ranges yields the maximal ranges of elements for whose state the "wanted" function returns true,
// starting at the given position. It skips blocks without a matching state in constant time.
func (p *Progress) Ranges(from int, wanted func(Letter) bool) iter.Seq[Range] {
	return func(yield func(Range) bool) {
		open := Range{First: -1}
		for k := from / BlockLen; k < len(p.blocks); k++ {
			b, i := &p.blocks[k], max(from-k*BlockLen, 0)
			if !b.hasAny(wanted) {
				continue
			}
			for l, n := range b.runs(i) {
				r := Range{k*BlockLen + i, k*BlockLen + i + n - 1}
				i += n
				switch {
				case !wanted(l &^ taken):
				case open.First >= 0 && open.Last == r.First-1:
					open.Last = r.Last
				default:
					if open.First >= 0 && !yield(open) {
						return
					}
					open = r
				}
			}
		}
		if open.First >= 0 {
			yield(open)
		}
	}
}

func (b *block) hasAny(wanted func(Letter) bool) bool {
	for code, l := range b.palette {
		if b.count[code] > 0 && wanted(l&^taken) {
			return true
		}
	}
	return false
}

// Letters returns the states of the elements in r.
func (p *Progress) Letters(r Range) (text Letters) {
	for r.First <= r.Last {
		k := r.First / BlockLen
		for l, n := range p.blocks[k].runs(r.First % BlockLen) {
			n = min(n, r.Len())
			text = text.Add(l&^taken, n)
			if r.First += n; r.First > r.Last {
				break
			}
		}
	}
	return text
}

// Counts holds the number of an array's elements in each state. It is the data of the znode at
// [CountsPath].
//
//mw:record Array progress: The data of /tasks/T/progress, which the master writes.
type Counts struct {
	Left int `json:"left,omitempty"` // unfinished elements

	Done      int `json:"done,omitempty"`      // elements that succeeded
	Failed    int `json:"failed,omitempty"`    // elements that failed
	TimedOut  int `json:"timed_out,omitempty"` // elements that exceeded their timeout
	Cancelled int `json:"cancelled,omitempty"` // elements that were cancelled
	Dead      int `json:"dead,omitempty"`      // elements that were given up after too many worker deaths
	Skipped   int `json:"skipped,omitempty"`   // elements whose dependency did not meet its condition
	Lost      int `json:"lost,omitempty"`      // at-most-once elements whose worker died or was stopped
	Expired   int `json:"expired,omitempty"`   // elements that passed the deadline

	// ResultsStored is the sum of [Part].ResultsStored over the merged reports, minus the results
	// that exceeded [MaxResults].
	ResultsStored int `json:"results_stored,omitempty"`

	// Deaths maps the position of an unfinished element to the number of workers that died while
	// running it.
	Deaths map[int]int `json:"deaths,omitempty"`
}

// Counts returns the number of elements in each state. It leaves ResultsStored and Deaths empty.
func (p *Progress) Counts() Counts {
	var c Counts
	fields := map[Letter]*int{
		Done: &c.Done, Failed: &c.Failed, TimedOut: &c.TimedOut, Cancelled: &c.Cancelled,
		Dead: &c.Dead, Skipped: &c.Skipped, Lost: &c.Lost, Expired: &c.Expired, NotChosen: new(int),
	}
	for _, b := range p.blocks {
		for code, l := range b.palette {
			field := fields[l&^taken]
			if field == nil {
				field = &c.Left
			}
			*field += b.count[code]
		}
	}
	return c
}

// ParseCounts parses the data of the znode at [CountsPath]. Malformed fields are left zero.
func ParseCounts(data []byte) Counts {
	var c Counts
	_ = json.Unmarshal(data, &c) // fields of the wrong type stay zero
	return c
}

// Encode is the inverse of [ParseCounts].
func (c Counts) Encode() []byte {
	data, _ := json.Marshal(c) // cannot fail for integer fields
	return data
}

// All returns the total number of elements, excluding those in state [NotChosen].
func (c Counts) All() int {
	return c.Left + c.Done + c.Cancelled + c.Skipped + c.Failures()
}

// Failures returns the number of elements in any failure state.
func (c Counts) Failures() int { return c.Failed + c.TimedOut + c.Dead + c.Lost + c.Expired }

// HasAllResults reports whether the results znodes are complete: an element that is not listed in
// them has no result. Otherwise, a result may exist only on the element's worker.
func (c Counts) HasAllResults() bool { return c.ResultsStored == c.Done+c.Failed+c.TimedOut }

// Status returns the array's final state, or "" while elements are unfinished. The first rule that
// applies determines the state: failed if any element is in a failure state, cancelled or skipped
// if any element has that state, and otherwise done.
func (c Counts) Status() task.Status {
	switch {
	case c.Left > 0:
		return ""
	case c.Failures() > 0:
		return task.StatusFailed
	case c.Cancelled > 0:
		return task.StatusCancelled
	case c.Skipped > 0:
		return task.StatusSkipped
	}
	return task.StatusDone
}

func (l Letter) isFree() bool { return l&taken == 0 && !l.Ended() }

// Free returns the number of elements that are available for assignment: unfinished, not assigned,
// and not waiting for a retry delay.
func (p *Progress) Free() (n int) {
	for k := range p.blocks {
		n += p.blocks[k].free()
	}
	return n
}

func (b *block) free() (n int) {
	for code, l := range b.palette {
		if l.isFree() {
			n += b.count[code]
		}
	}
	return n
}

// Take selects available elements for one [Unit], limited in number by the "most" parameter. It
// marks them as taken, so that only one worker gets them. ok is false if no element is available.
//
// The range lies within one block, and may include finished elements between the selected elements.
// The letters result holds the range's states for [Owed].Letters, or is nil if all of them are
// [Waiting].
func (p *Progress) Take(most int) (r Range, letters Letters, ok bool) {
	for k := range p.blocks {
		b := &p.blocks[k]
		if most < 1 || b.free() == 0 {
			continue
		}
		first := b.firstFree
		for !b.palette[b.code(first)].isFree() {
			first++
		}
		last := first
		for i := first; i < b.n && most > 0; i++ {
			l := b.palette[b.code(i)]
			if l.isFree() {
				last, most = i, most-1
			} else if !(l &^ taken).Ended() {
				break // the element is already taken
			}
		}
		r = Range{k*BlockLen + first, k*BlockLen + last}
		if letters = p.Letters(r); letters.only(Waiting) {
			letters = nil
		}
		p.Hold(r)
		b.firstFree = last + 1
		return r, letters, true
	}
	return Range{}, nil, false
}

// only reports whether every element in t has state l.
func (t Letters) only(l Letter) bool {
	for other := range t.All() {
		if other != l {
			return false
		}
	}
	return true
}

// Hold makes the unfinished elements in r unavailable to [Progress.Take]. The master holds elements
// that are assigned or are waiting for a retry delay.
func (p *Progress) Hold(r Range) { p.mark(r, taken) }

// Release makes the unfinished elements in r available to [Progress.Take] again.
func (p *Progress) Release(r Range) { p.mark(r, 0) }

func (p *Progress) mark(r Range, mark Letter) {
	p.forEachBlock(r, func(b *block, i, n int) {
		b.change(i, n, func(l Letter) Letter {
			if l &^= taken; l.Ended() {
				return l
			}
			return l | mark
		})
		if mark == 0 {
			b.firstFree = min(b.firstFree, i)
		}
	})
}
