package submit

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// An Element is a worker's record of an array element's last attempt, including the sizes of the
// stored outputs.
type Element struct {
	Position int `json:"element"` // zero-based position in the array
	Number   int `json:"attempt"` // attempt number, starting at 1
	task.Attempt
	Gone int64 `json:"gone,omitempty"` // bytes of stdout and stderr that the worker has discarded
}

// maxRangeGap determines when two ranges are fetched with one request: at most this many elements
// may lie between them.
const maxRangeGap = 100

// Outputs fetches the outputs of the given ranges of elements from all workers. It calls the "read"
// callback for each element found, in element order. The callback need not consume the streams. The
// ranges must be sorted and must not overlap. An error from the callback stops the call and is
// returned unchanged. The first result lists the elements for which no worker has a record.
//
// If a worker is unreachable, Outputs still queries the other workers, and then returns an
// [UnreachableError]. The unreachable worker is skipped for the next 10 seconds.
func (a *Array) Outputs(ctx context.Context, some []array.Range, read func(e Element, stdout, stderr io.Reader) error) (missing []array.Range, err error) {
	return a.fetchElements(ctx, some, "", read)
}

// Records is like [Array.Outputs], but fetches only the attempt records.
func (a *Array) Records(ctx context.Context, some []array.Range, read func(Element) error) (missing []array.Range, err error) {
	return a.fetchElements(ctx, some, output.OnlyRecords, func(e Element, _, _ io.Reader) error { return read(e) })
}

// fetchFromWorkers is like fetchElements, but does not use the blob store. The query parameter is
// appended to the request path.
func (a *Array) fetchFromWorkers(ctx context.Context, some []array.Range, query string, read func(e Element, stdout, stderr io.Reader) error) error {
	directories, err := a.outputDirectories(ctx)
	if err != nil {
		return fmt.Errorf("submit: outputs of %s: %w", a.id, err)
	}
	n, ok := a.id.Seq()
	if !ok {
		return fmt.Errorf("submit: outputs of %s: %w", a.id, ErrNoTask)
	}
	var failed []error
	for len(some) > 0 && ctx.Err() == nil {
		together := 1
		for together < len(some) && some[together].First-some[together-1].Last <= maxRangeGap {
			together++
		}
		wanted := some[:together]
		some = some[together:]
		all := array.Unit{Task: n, Range: array.Range{First: wanted[0].First, Last: wanted[together-1].Last}}
		streams, openErr := a.openStreams(ctx, directories, output.ElementsPath(all)+query)
		remote, remoteErr := a.remoteFailures(ctx, all.Range, query == "", false)
		streams = append(streams, remote...)
		for _, s := range streams {
			s.recordsOnly = query != ""
			s.advance()
		}
		err := mergeStreams(streams, wanted, read)
		failed = append(failed, openErr, remoteErr, a.closeStreams(streams))
		if err != nil {
			return err
		}
	}
	return errors.Join(failed...)
}

// isAfter reports whether e is a later attempt than the other attempt, according to the workers'
// records. Both attempts must belong to the same array element.
func (e Element) isAfter(other Element) bool {
	if e.Number != other.Number {
		return e.Number > other.Number
	}
	return e.Started.After(other.Started)
}

// mergeStreams merges the workers' sorted streams and calls the "read" callback for each element in
// the wanted ranges. A reassigned element can occur in
// several streams; only its latest attempt is used.
func mergeStreams(streams []*elementStream, wanted []array.Range, read func(Element, io.Reader, io.Reader) error) error {
	for last := wanted[0].First - 1; ; {
		for len(wanted) > 0 && last >= wanted[0].Last {
			wanted = wanted[1:]
		}
		if len(wanted) == 0 {
			return nil
		}
		last = max(last, wanted[0].First-1)
		var first *elementStream
		for _, s := range streams {
			if s.more && s.next.Position <= last {
				s.skip(last)
			}
			if s.more && (first == nil || s.next.Position < first.next.Position || s.next.Position == first.next.Position && s.next.isAfter(first.next)) {
				first = s
			}
		}
		if first == nil {
			return nil
		}
		if last = first.next.Position; last > wanted[0].Last {
			last-- // the element lies beyond this range, so check it again against the next range
			continue
		}
		stdout, stderr := first.left[0], first.left[1]
		if err := read(first.next, stdout, &skipReader{stdout, stderr}); err != nil {
			return err
		}
		first.advance()
	}
}

// A skipReader reads the second of two consecutive parts of a stream (the "rest" field). It first
// discards any unread bytes of the first part (the "before" field).
type skipReader struct{ before, rest io.Reader }

func (a *skipReader) Read(p []byte) (int, error) {
	if _, err := io.Copy(io.Discard, a.before); err != nil {
		return 0, err
	}
	return a.rest.Read(p)
}

// reachableWorkers returns the workers that serve output and have not failed to respond recently.
func (a *Array) reachableWorkers(ctx context.Context) ([]location, error) {
	// The handle's session check fails if the array's ID now belongs to another task.
	if err := a.withSession(ctx, func(*coordinator.Session) error { return nil }); err != nil {
		return nil, err
	}
	workers, err := a.c.locateWorkers(ctx)
	return slices.DeleteFunc(workers, func(at location) bool { return !at.Serves() || a.isUnreachable(at.instance) }), err
}

// outputDirectories returns a locator for each output directory that may hold outputs of the array.
func (a *Array) outputDirectories(ctx context.Context) (all []locator, err error) {
	workers, err := a.reachableWorkers(ctx)
	byDirectory := make(map[string][]location)
	for _, at := range workers {
		key := cmp.Or(at.store, at.instance)
		byDirectory[key] = append(byDirectory[key], at)
	}
	for _, key := range slices.Sorted(maps.Keys(byDirectory)) {
		all = append(all, a.c.anyOf(byDirectory[key]...))
	}
	return all, err
}

// unreachableFor is how long a worker is skipped after it failed to respond.
const unreachableFor = 10 * time.Second

func (a *Array) isUnreachable(instance string) bool {
	since, is := a.unreachable.Load(instance)
	return is && time.Since(since.(time.Time)) < unreachableFor
}

// openStreams requests path from the directories concurrently. The caller must call closeStreams.
func (a *Array) openStreams(ctx context.Context, directories []locator, path string) ([]*elementStream, error) {
	streams, errs := make([]*elementStream, len(directories)), make([]error, len(directories))
	var queries errgroup.Group
	queries.SetLimit(readsInFlight)
	for i, directory := range directories {
		queries.Go(func() error {
			err := a.c.ask(ctx, directory, func(at location) (err error) {
				streams[i], err = a.openStream(ctx, at, path)
				return err
			})
			if !errors.Is(err, errNowhere) {
				errs[i] = err
			}
			return nil
		})
	}
	_ = queries.Wait() // the goroutines always return nil
	return slices.DeleteFunc(streams, func(s *elementStream) bool { return s == nil }), errors.Join(errs...)
}

func (a *Array) openStream(ctx context.Context, at location, path string) (*elementStream, error) {
	resp, err := a.c.outputs.Ask(ctx, at.Place, http.MethodGet, path, 0)
	if err != nil {
		a.unreachable.Store(at.instance, time.Now())
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return &elementStream{at: at.Place, body: resp.Body, in: bufio.NewReaderSize(resp.Body, 64<<10)}, nil
	}
	resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound { // The worker has no output of this array.
		return nil, errNowhere
	}
	return nil, fmt.Errorf("submit: outputs of %s: worker at %s: %s", a.id, at.Place, resp.Status)
}

// closeStreams returns the errors of the streams that ended early.
func (a *Array) closeStreams(streams []*elementStream) (err error) {
	for _, s := range streams {
		s.body.Close()
		if s.err != nil {
			err = errors.Join(err, fmt.Errorf("submit: outputs of %s: worker at %s: %w", a.id, s.at, s.err))
		}
	}
	return err
}

// maxElementLine is the maximum length of the JSON line that precedes an element's outputs.
// The line includes the element's result, in which one byte can take six bytes of JSON.
const maxElementLine = 6*task.MaxResult + 64<<10

// An elementStream decodes a worker's response. Each element is a JSON line followed by its stdout
// and stderr.
type elementStream struct {
	at          output.Place
	body        io.Closer
	in          *bufio.Reader
	recordsOnly bool  // the response has records but no outputs
	err         error // the error that ended the stream early

	more bool                // the field named next holds a valid element
	next Element             // the element whose JSON line was decoded last
	left []*io.LimitedReader // that element's unread stdout and stderr
}

// skip discards the elements up to and including the given position.
func (s *elementStream) skip(position int) {
	for s.more && s.next.Position <= position {
		s.advance()
	}
}

// readLine returns the next line, which is valid until the next read.
func (s *elementStream) readLine() ([]byte, error) {
	line, err := s.in.ReadSlice('\n')
	for errors.Is(err, bufio.ErrBufferFull) && len(line) < maxElementLine {
		line = slices.Clone(line)
		var more []byte
		more, err = s.in.ReadSlice('\n')
		line = append(line, more...)
	}
	return line, err
}

// advance discards the rest of the current element and decodes the next element's line.
func (s *elementStream) advance() {
	before := s.next.Position
	had := s.more
	s.more = false
	for _, part := range s.left {
		if _, err := io.Copy(io.Discard, part); err != nil || part.N > 0 {
			s.err = errors.Join(err, io.ErrUnexpectedEOF)
			return
		}
	}
	s.left = nil
	line, err := s.readLine()
	if errors.Is(err, io.EOF) && len(line) == 0 {
		return
	}
	s.next = Element{}
	if err == nil {
		err = json.Unmarshal(line, &s.next)
	}
	if err == nil && (s.next.StdoutBytes < 0 || s.next.StderrBytes < 0 || had && s.next.Position <= before) {
		err = errors.New("invalid response")
	}
	s.err, s.more = err, err == nil
	if s.left = []*io.LimitedReader{{R: s.in}, {R: s.in}}; !s.recordsOnly {
		s.left[0].N, s.left[1].N = s.next.StdoutBytes, s.next.StderrBytes
	}
}

const (
	// maxSampled is the total number of failed elements to sample from all workers, and minSampled
	// is the minimum to request from each worker.
	maxSampled, minSampled = 10_000, 100

	// maxFailureGroups is the maximum number of distinct failures to report.
	maxFailureGroups = 100
)

// A Failure is a group of array elements that failed in the same way.
type Failure struct {
	How      string        // for example "failed with exit code 3"
	Exit     int           // exit code; 0 if the command did not exit by itself
	Text     string        // last line of stderr, or the start error, with the element's value replaced by "{}"
	Elements []array.Range // in ascending order
}

// Count returns the number of elements in the group.
func (f Failure) Count() int { return retries.Count(f.Elements) }

// Failures summarizes why the elements of an array failed.
type Failures struct {
	Ways   []Failure // up to 100 groups, largest first
	Failed int       // number of failed elements
	Looked int       // number of failed elements whose cause is known
	Others int       // number of elements with a known cause that is not listed in Ways
}

// Failures queries all workers and groups the failed elements by cause. If more than 10,000
// elements failed, it uses a random sample. If a worker is unreachable, Failures returns an error
// together with the results from the other workers.
func (a *Array) Failures(ctx context.Context) (f Failures, err error) {
	progress, err := a.Progress(ctx)
	if err != nil {
		return f, err
	}
	if f.Failed = progress.Counts().Failures(); f.Failed == 0 {
		return f, nil
	}
	last, err := a.lastFailures(ctx, progress)
	err = errors.Join(err, a.addStoredFailures(ctx, progress, last))
	ways := make(map[string]*Failure)
	add := func(way Failure, r array.Range) {
		key := way.How + "\n" + way.Text
		if ways[key] == nil {
			ways[key] = &way
		}
		ways[key].Elements = retries.AppendRange(ways[key].Elements, r)
		f.Looked += r.Len()
	}
	var known []array.Range
	for _, position := range slices.Sorted(maps.Keys(last)) {
		value, valueErr := a.Value(ctx, position)
		if valueErr != nil {
			return f, errors.Join(err, valueErr)
		}
		e, at := last[position], array.Range{First: position, Last: position}
		text := cmp.Or(string(e.Stderr), e.Error)
		add(Failure{How: e.How(), Exit: e.Exit, Text: array.Unfill(text, *a.Spec.Array, position, value)}, at)
		known = retries.AppendRange(known, at)
	}
	for _, l := range []array.Letter{array.Dead, array.Lost} { // dead and lost elements have no attempt record on any worker
		some := slices.Collect(progress.Ranges(0, func(is array.Letter) bool { return is == l }))
		for _, r := range retries.Subtract(some, known) {
			add(Failure{How: string(l.Status()), Text: "their workers died"}, r)
		}
	}
	f.rank(ways)
	return f, err
}

// rank stores the largest groups in f.Ways and counts the elements of the remaining groups in
// f.Others.
func (f *Failures) rank(ways map[string]*Failure) {
	for _, way := range ways {
		f.Ways = append(f.Ways, *way)
	}
	slices.SortFunc(f.Ways, func(a, b Failure) int {
		return cmp.Or(cmp.Compare(b.Count(), a.Count()), cmp.Compare(a.Elements[0].First, b.Elements[0].First))
	})
	for _, way := range f.Ways[min(len(f.Ways), maxFailureGroups):] {
		f.Others += way.Count()
	}
	f.Ways = f.Ways[:min(len(f.Ways), maxFailureGroups)]
}

// FailedAttempts queries the workers for the attempts that did not succeed. Each worker reports its
// last such attempt of an element, even if a later attempt has succeeded. The field Stderr holds only
// the last line. If there are more than 10,000 attempts, the result is a random sample. If a worker is
// unreachable, FailedAttempts returns an error together with the results from the other workers.
func (a *Array) FailedAttempts(ctx context.Context) (attempts []Element, err error) {
	sources, err := a.outputDirectories(ctx)
	n, ok := a.id.Seq()
	if err != nil || !ok {
		return nil, err
	}
	all := array.Unit{Task: n, Range: array.Range{Last: a.Spec.Array.Count - 1}}
	streams, err := a.openStreams(ctx, sources, output.FailuresPath(all, max(minSampled, maxSampled/max(1, len(sources)))))
	remote, remoteErr := a.remoteFailures(ctx, all.Range, false, true)
	streams, err = append(streams, remote...), errors.Join(err, remoteErr)
	for _, s := range streams {
		s.recordsOnly = true
		for s.advance(); s.more; s.advance() {
			if s.next.Position < a.Spec.Array.Count {
				attempts = append(attempts, s.next)
			}
		}
	}
	return attempts, errors.Join(err, a.closeStreams(streams))
}

// lastFailures returns the last attempt of each failed element, keyed by position. It omits elements
// for which no worker has a record.
func (a *Array) lastFailures(ctx context.Context, progress *array.Progress) (map[int]Element, error) {
	last := make(map[int]Element)
	attempts, err := a.FailedAttempts(ctx)
	for _, e := range attempts {
		if had, ok := last[e.Position]; progress.At(e.Position).Failure() && (!ok || e.Ended.After(had.Ended)) {
			last[e.Position] = e
		}
	}
	return last, err
}

// A LiveQuery selects one stream of an element's running attempt. [Array.RunningElements] provides the
// worker and the attempt.
type LiveQuery struct {
	Position int
	Worker   string // worker instance
	Attempt  int
	Stream   Stream
	From     int64 // the offset of the first byte
	Follow   bool  // continue until the attempt ends
}

// LiveOutput passes a running element's output to the callback, in pieces with their offsets. It skips
// bytes that the worker has discarded. It returns false if the worker does not serve the attempt.
// The output may lack its end, which [Array.Outputs] returns once the element has finished.
func (a *Array) LiveOutput(ctx context.Context, q LiveQuery, read func(offset int64, data []byte) error) (found bool, err error) {
	workers, err := a.reachableWorkers(ctx)
	i := slices.IndexFunc(workers, func(at location) bool { return at.instance == q.Worker })
	if err != nil || i < 0 {
		return false, err
	}
	path := output.Path(task.ID(fmt.Sprintf("%s.%d", a.id, q.Position)), q.Attempt, q.Stream)
	if q.Follow {
		path += output.UntilItEnds
	}
	out := &output.Copy{To: &pieceWriter{read: read}, From: q.From}
	err = a.c.outputs.Fetch(ctx, workers[i].Place, path, out)
	if errors.Is(err, output.ErrNotKept) {
		return false, nil
	}
	return true, cmp.Or(out.Err, err)
}

// A pieceWriter passes each write of an [output.Copy] to a function, with its offset.
type pieceWriter struct {
	read   func(offset int64, data []byte) error
	offset int64
}

func (w *pieceWriter) SetOffset(offset int64) { w.offset = offset }

func (w *pieceWriter) Write(data []byte) (int, error) {
	if err := w.read(w.offset, data); err != nil {
		return 0, err
	}
	return len(data), nil
}
