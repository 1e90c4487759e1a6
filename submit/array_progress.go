package submit

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Progress returns the state of every element. The error wraps [ErrNoTask] if the array has been
// removed, or is in the history without its elements.
func (a *Array) Progress(ctx context.Context) (*array.Progress, error) {
	r := a.newReader()
	read := func(s *coordinator.Session) (*array.Progress, error) {
		_, err := r.read(ctx, s)
		return r.progress, err
	}
	progress, err := fetchWith(ctx, a.withSession, "progress of "+string(a.id), read)
	if err != nil || progress.Counts().Left == 0 {
		return progress, err
	}
	result, err := a.Result(ctx)
	if errors.Is(err, ErrNotEnded) {
		return progress, nil
	}
	if err == nil { // Elements may have finished between the two reads.
		progress, err = fetchWith(ctx, a.withSession, "progress of "+string(a.id), read)
	}
	if err == nil {
		r.endRest(result.Status)
	}
	return progress, err
}

// Follow waits for the array like [Handle.Wait]. Whenever the master records finished elements,
// Follow passes those elements to the "ended" callback. The callback's progress argument holds
// their statuses and is valid only during the call. Each element is reported once, and the calls
// are sequential. An error from the callback stops Follow and is returned unchanged. The
// error wraps [ErrNoTask] if the array is removed before all its elements were reported.
func (a *Array) Follow(ctx context.Context, ended func(progress *array.Progress, some []array.Range) error) (Result, error) {
	following, stop := context.WithCancel(ctx)
	defer stop()
	var (
		result  Result
		failed  error // returned by Wait
		waiting sync.WaitGroup
	)
	waiting.Go(func() {
		defer stop()
		result, failed = a.Wait(following)
	})
	r := a.newReader()
	var callbackErr error // returned by the callback
	look := func(s *coordinator.Session) error {
		some, err := r.read(ctx, s)
		if err == nil && len(some) > 0 {
			callbackErr = ended(r.progress, some)
		}
		return err
	}
	err := a.withSession(following, func(s *coordinator.Session) error {
		for range taskstore.FollowCounts(following, s, a.id) {
			// If the array has left /tasks, Wait ends this loop, and the last read below reports that.
			if err := look(s); err != nil && !errors.Is(err, ErrNoTask) || callbackErr != nil {
				return err
			}
		}
		return coordinator.ErrSessionLost // the loop also ends if the context is done; that case is checked below
	})
	over := following.Err() != nil
	stop()
	waiting.Wait()
	switch {
	case callbackErr != nil:
		return result, callbackErr
	case !over:
		return result, fmt.Errorf("submit: follow %s: %w", a.id, err)
	case failed != nil:
		return result, failed
	}
	err = a.withSession(ctx, look)
	if errors.Is(err, ErrNoTask) && result.Status == task.StatusSkipped { // A skipped array has no stored elements.
		err = nil
	}
	if err == nil && callbackErr == nil {
		if rest := r.endRest(result.Status); len(rest) > 0 {
			callbackErr = ended(r.progress, rest)
		}
	}
	if err != nil {
		return result, fmt.Errorf("submit: follow %s: %w", a.id, err)
	}
	return result, callbackErr
}

// A progressReader reads an array's progress incrementally. It fetches only the blocks that have
// changed.
type progressReader struct {
	a        *Array
	progress *array.Progress
	zxids    []int64 // for each block, the Mzxid of the version last read
}

func (a *Array) newReader() *progressReader {
	count := a.Spec.Array.Count
	return &progressReader{a: a, progress: array.NewProgress(count), zxids: make([]int64, array.Blocks(count))}
}

// read returns the elements that have finished since the previous call.
func (r *progressReader) read(ctx context.Context, s *coordinator.Session) (ended []array.Range, err error) {
	blocks, isIncomplete := taskstore.States.ReadChanged(ctx, s, r.a.id, r.zxids), false
	for _, b := range blocks {
		if errors.Is(b.Err, coordinator.ErrNoNode) {
			isIncomplete = true
		} else if b.Err != nil {
			return nil, b.Err
		}
	}
	for k, b := range blocks {
		if b.Stat.Mzxid <= r.zxids[k] {
			continue
		}
		some, err := r.load(k, b.Bytes)
		if err != nil {
			return nil, fmt.Errorf("block %d: %w", k, err)
		}
		r.zxids[k] = b.Stat.Mzxid
		ended = append(ended, some...)
	}
	// A block is missing until one of its elements changes, and after the array has been deleted.
	if isIncomplete && r.progress.Counts().Left > 0 {
		err = taskstore.CheckLive(ctx, s, r.a.id)
	}
	if errors.Is(err, ErrNoTask) {
		return r.readArchived(ctx, s, ended)
	}
	return ended, err
}

// readArchived is like read for an array that has left /tasks. It appends the finished elements to ended.
func (r *progressReader) readArchived(ctx context.Context, s *coordinator.Session, ended []array.Range) ([]array.Range, error) {
	t, err := taskstore.LoadArchivedArray(ctx, s, r.a.id, taskstore.States.Has)
	for k := range r.zxids {
		if data, found := t.Children[taskstore.States.Name(k)]; found {
			some, err := r.load(k, data)
			if err != nil {
				return nil, fmt.Errorf("block %d: %w", k, err)
			}
			ended = append(ended, some...)
		}
	}
	slices.SortFunc(ended, func(a, b array.Range) int { return a.First - b.First })
	return ended, err
}

// endRest gives the array's final state to its unfinished elements, and returns them. The master stores no element
// states for an array that ends without starting, such as a skipped array.
func (r *progressReader) endRest(status task.Status) []array.Range {
	letter, ok := array.LetterOf(status)
	if !ok || status == task.StatusDone {
		return nil
	}
	rest := slices.Collect(r.progress.Ranges(0, func(l array.Letter) bool { return !l.Ended() }))
	for _, some := range rest {
		r.progress.End(some, letter)
	}
	return rest
}

// load applies block k and returns the elements of that block that are newly finished.
func (r *progressReader) load(k int, data []byte) (ended []array.Range, err error) {
	at := k * array.BlockLen
	before := r.progress.Letters(array.Range{First: at, Last: min(at+array.BlockLen, r.a.Spec.Array.Count) - 1})
	if err := r.progress.Load(k, data); err != nil {
		return nil, err
	}
	for old, n := range before.All() {
		i := at
		at += n
		if old.Ended() {
			continue
		}
		for l, n := range r.progress.Letters(array.Range{First: i, Last: at - 1}).All() {
			if l.Ended() && l != array.NotChosen {
				ended = retries.AppendRange(ended, array.Range{First: i, Last: i + n - 1})
			}
			i += n
		}
	}
	return ended, nil
}

// Counts returns the number of elements in each state. It returns the same errors as [Array.Progress].
func (a *Array) Counts(ctx context.Context) (c array.Counts, err error) {
	err = a.withSession(ctx, func(s *coordinator.Session) error {
		c, err = taskstore.Counts(ctx, s, a.id)
		return err
	})
	// No element has finished yet. Derive the counts from the progress, because some elements may
	// be excluded from the run.
	if errors.Is(err, coordinator.ErrNoNode) {
		var p *array.Progress
		if p, err = a.Progress(ctx); err == nil {
			c = p.Counts()
		}
	}
	if err != nil {
		err = fmt.Errorf("submit: counts of %s: %w", a.id, err)
	}
	return c, err
}

// ReadInterruptions returns the interruptions of an array's elements.
func ReadInterruptions(ctx context.Context, a *Array) (records.Interruptions, error) {
	return fetchWith(ctx, a.withSession, "interruptions of "+string(a.id), func(s *coordinator.Session) (records.Interruptions, error) {
		return taskstore.Interruptions(ctx, s, a.id)
	})
}

// Running returns the number of running elements. It reads znodes of every worker, so call it at
// most once per second.
func (a *Array) Running(ctx context.Context) (n int, err error) {
	return a.c.Running(ctx, []task.ID{a.id})
}

// A Row holds all available data about one array element.
type Row struct {
	Position int
	Value    json.RawMessage // nil if the element has only a number
	Status   task.Status     // empty while the element is waiting or running
	Result   task.Tail       // the data written to $MW_RESULT

	// ResultMissing is true if the element may have a result that neither the server nor a
	// reachable worker has. Result is then empty.
	ResultMissing bool

	// Record is the element's last attempt. It is nil if there was no attempt or no worker still
	// has the record.
	Record *task.Attempt
}

// ErrNoRecords reports that a worker could not be queried for its attempt records. A later call may
// succeed.
var ErrNoRecords = errors.New("submit: the workers did not return the details of some array elements")

// Rows calls the "read" callback for each element in the given ranges, in order. The progress
// parameter supplies the statuses. The ranges must be sorted and must not overlap. An error from
// the callback stops the call and is returned unchanged.
//
// Values, statuses and short results come from the service, and attempt records come from the
// workers. If a worker is unreachable, its rows have no Record, and the final error wraps
// [ErrNoRecords].
func (a *Array) Rows(ctx context.Context, progress *array.Progress, some []array.Range, read func(Row) error) error {
	results, err := a.readResults(ctx)
	if err != nil {
		return err
	}
	var callbackErr error // an error from the "read" callback, or from fetching an element's value
	var loadErr error     // the first error from the blob store
	row := func(position int, record *task.Attempt) error {
		r := Row{Position: position, Status: progress.At(position).Status(), Record: record, Result: results.at(position)}
		switch state := progress.At(position); {
		case record != nil && state.Matches(*record):
			loaded, err := a.LoadResult(ctx, *record)
			r.Result, r.ResultMissing, loadErr = loaded.Result, loaded.ResultBytes > 0, cmp.Or(loadErr, err)
		default: // a record that does not match describes an earlier attempt
			r.Record, r.ResultMissing = nil, state.Ran() && len(r.Result) == 0 && !results.complete
		}
		if r.Value, callbackErr = a.Value(ctx, position); callbackErr == nil {
			callbackErr = read(r)
		}
		return callbackErr
	}
	left := slices.Clone(some)
	// Emit rows for the remaining elements before the given position. No worker has a record of
	// them.
	until := func(position int) error {
		for len(left) > 0 && left[0].First < position {
			if err := row(left[0].First, nil); err != nil {
				return err
			}
			if left[0].First++; left[0].Len() == 0 {
				left = left[1:]
			}
		}
		return nil
	}
	_, err = a.Records(ctx, some, func(e Element) error {
		if err := until(e.Position); err != nil {
			return err
		}
		if left[0].First++; left[0].Len() == 0 {
			left = left[1:]
		}
		return row(e.Position, &e.Attempt)
	})
	if callbackErr != nil {
		return callbackErr
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if callbackErr := until(math.MaxInt); callbackErr != nil {
		return callbackErr
	}
	if err = errors.Join(err, loadErr); err != nil {
		err = fmt.Errorf("%w: %w", ErrNoRecords, err)
	}
	return err
}

// elementResults provides the results stored in an array's znodes. Elements must be requested in
// ascending order, because each znode is decoded only when its first element is reached.
type elementResults struct {
	packed []packedResults // sorted by first element
	read   map[int]elementResult

	complete bool // an element that is not listed has no result
}

type packedResults struct {
	k     int // index of the results znode
	first int
	data  []byte
}

type elementResult struct {
	k      int // index of the results znode; if an element has several results, the highest index wins
	result task.Tail
}

func (a *Array) readResults(ctx context.Context) (*elementResults, error) {
	t, err := a.load(ctx, taskstore.Parts{Children: taskstore.Results.Has})
	if err == nil && t.Place != taskstore.Live && !t.ElementsKept {
		err = ErrNoTask
	}
	if err != nil {
		return nil, fmt.Errorf("submit: results of %s: %w", a.id, err)
	}
	r := &elementResults{read: make(map[int]elementResult), complete: t.Counts != nil && t.Counts.HasAllResults()}
	for k := range len(t.Children) {
		p := packedResults{k, math.MaxInt, t.Children[taskstore.Results.Name(k)]}
		for position := range array.Results(p.data) {
			p.first = min(p.first, position)
		}
		r.packed = append(r.packed, p)
	}
	slices.SortFunc(r.packed, func(a, b packedResults) int { return a.first - b.first })
	return r, nil
}

// at returns an element's stored result, or nil. It discards the results of earlier elements.
func (r *elementResults) at(position int) task.Tail {
	for len(r.packed) > 0 && r.packed[0].first <= position {
		maps.DeleteFunc(r.read, func(i int, _ elementResult) bool { return i < position })
		next := r.packed[0]
		r.packed = r.packed[1:]
		for i, result := range array.Results(next.data) {
			if before, ok := r.read[i]; i >= position && (!ok || next.k >= before.k) {
				r.read[i] = elementResult{next.k, result}
			}
		}
	}
	result := r.read[position].result
	delete(r.read, position)
	return result
}
