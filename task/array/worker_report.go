package array

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

const (
	// MaxPart is the maximum size of an encoded [Part], in bytes.
	MaxPart = 256 << 10

	// maxPartText limits the decompressed size of a [Part].
	maxPartText = 4 << 20
)

// Part is one report from a worker to the master about the elements of one array. It covers every
// [Unit] of that array that the worker holds.
//
//mw:record Array part: The data of /tasks/T/part-<n>, which is one report from a worker.
type Part struct {
	Worker string `json:"worker,omitempty"` // the worker's instance name
	Spans  []Span `json:"spans"`            // the elements for which the worker gives up responsibility

	// Took is the total run time of the finished elements. The master uses it to choose the size of later units.
	Took task.Duration `json:"took,omitzero"`

	// CPUs is the number of slots that each element occupied. It is set only for an exclusive array.
	CPUs int `json:"cpus,omitempty"`

	// CannotStart is true if the worker could not start an element's command, although another worker might. If its
	// assignment lets it decline, it has returned the element. The master prefers other workers for the array for 30
	// s.
	CannotStart bool `json:"cannot_start,omitempty"`

	// Uncharged maps the position of an element that runs again to the number of its attempts so far
	// that used up no retry. The master keeps the highest count.
	Uncharged map[int]int `json:"uncharged,omitempty"`

	// Results holds what the elements wrote to $MW_RESULT, keyed by position. Results larger than
	// [MaxResult] stay on the worker.
	Results map[int]task.Tail `json:"results,omitempty"`

	// ResultsStored is the number of reported elements that are done, failed or timed out, and whose result is empty
	// or is included in Results.
	ResultsStored int `json:"results_stored,omitempty"`

	// Warned is the number of elements that succeeded with a warning.
	Warned int `json:"warned,omitempty"`

	// WarningLists holds a few of those warnings, keyed by position.
	WarningLists map[int][]task.Warning `json:"warning_lists,omitempty"`

	// Warnings holds the messages of those warnings. Releases up to 1.3.0 use only this field.
	Warnings map[int]string `json:"warnings,omitempty"`

	// Interruptions lists the elements that the worker has stopped so that they run again, as during a shutdown.
	Interruptions []records.Interruption `json:"interruptions,omitempty"`
}

// Span reports the states of consecutive elements, starting at the position in the First field.
// With this report, the worker gives up responsibility for these elements, so any unfinished
// elements can be assigned again.
type Span struct {
	First   int     `json:"first"`   // the position of the first element
	Letters Letters `json:"letters"` // the states from that position on

	// Again is the retry delay of the unfinished elements, measured from the creation of the znode
	// that holds the [Part].
	Again task.Duration `json:"again,omitzero"`
}

// ParsePart parses the data of a [Part] znode. It returns an error if the report covers more than
// [BlockLen] elements, because a valid report stays within one block and mentions each element
// once.
func ParsePart(data []byte) (Part, error) {
	text, err := decompress(data, maxPartText)
	if err != nil {
		return Part{}, err
	}
	var p Part
	if err := json.Unmarshal(text, &p); err != nil {
		return Part{}, fmt.Errorf("array: read part: %w", err)
	}
	elements := 0
	for _, s := range p.Spans {
		if elements += s.Letters.Len(); elements > BlockLen {
			return Part{}, fmt.Errorf("array: the part covers more than %d elements", BlockLen)
		}
	}
	return p, nil
}

// Encode is the inverse of [ParsePart].
func (p Part) Encode() []byte {
	text, _ := json.Marshal(p) // cannot fail for these field types
	if len(p.Results) > 0 {
		return compressIfLarge(&textCompressors, text)
	}
	return compressIfLarge(&letterCompressors, text)
}

// Ended returns the number of elements in the report that are finished or due for a retry.
func (p Part) Ended() (n int) {
	for _, s := range p.Spans {
		for l, more := range s.Letters.All() {
			if l != Waiting {
				n += more
			}
		}
	}
	return n
}

// Fold merges a worker's report into the progress, and returns the indexes of the blocks that may
// have changed, in increasing order. Its cost depends on the size of the report, not of the array.
// Fold is idempotent, and the order of reports does not matter.
func (p *Progress) Fold(part Part) (changed []int) {
	touched := make(map[int]bool)
	for _, s := range part.Spans {
		for first, last := p.Join(s.First, s.Letters); first <= last; first++ {
			touched[first] = true
		}
	}
	return slices.Sorted(maps.Keys(touched))
}

const (
	// MaxResult is the size of the largest element result that is stored in ZooKeeper. Larger
	// results stay on the worker.
	MaxResult = 1 << 10

	// MaxResults limits the total size of an array's results in ZooKeeper. Further results stay on
	// the workers.
	MaxResults = 16 << 20

	// maxResultsBlock is the size limit up to which [AddResults] appends to an existing results
	// znode.
	maxResultsBlock = 64 << 10
)

// A result is one JSON line in a results znode.
//
//mw:record Array result: One line of /tasks/T/results-<k>.
type result struct {
	Element int       `json:"element"` // the element's position
	Result  task.Tail `json:"result"`  // what the element wrote to $MW_RESULT
}

// AddResults adds the results from a [Part] to an array's stored results. The "last" parameter is
// the data of the array's newest results znode, or nil if there is none. The returned data replaces
// that znode's data, unless isNew is true, in which case it belongs in a new znode.
func AddResults(last []byte, results map[int]task.Tail) (data []byte, isNew bool) {
	var text bytes.Buffer
	lines := json.NewEncoder(&text)
	lines.SetEscapeHTML(false)
	for _, position := range slices.Sorted(maps.Keys(results)) {
		if r := results[position]; len(r) <= MaxResult {
			_ = lines.Encode(result{position, r}) // writing to a bytes.Buffer cannot fail
		}
	}
	more := compress(&textCompressors, text.Bytes())
	if len(last) == 0 || len(last)+len(more) > maxResultsBlock {
		return more, true
	}
	return slices.Concat(last, more), false // concatenated gzip streams are valid gzip
}

// Results yields the position and result of each element in the data of a results znode. It stops
// at the first malformed entry.
func Results(data []byte) iter.Seq2[int, task.Tail] {
	return func(yield func(int, task.Tail) bool) {
		packed, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			return
		}
		for lines := bufio.NewScanner(packed); lines.Scan(); {
			var r result
			if json.Unmarshal(lines.Bytes(), &r) != nil || !yield(r.Element, r.Result) {
				return
			}
		}
	}
}
