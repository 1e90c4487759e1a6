package dependency

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/lookup"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// Elements passes the result of each element of the array that [Reader.Resolve] returned to the
// write function, with the element's number. A later call for an element replaces an earlier call. If
// no element has a result, Elements makes no call, so that waiting for a large array stays cheap. The
// exception is a handler's step with unsuccessful elements, which must not look like a fan-out without items;
// see also [Reader].ReportsFailures.
func (d Reader) Elements(ctx context.Context, dependency task.After, id task.ID, write func(number int, result []byte) error) error {
	shape, sources, err := d.findSources(ctx, dependency, id)
	if err != nil {
		return err
	}
	written, hasGaps := make([]bool, shape.Count), false
	isUnsuccessful := func(l array.Letter) bool { return l != array.Done && l != array.NotChosen }
	for run, states := range sources {
		a, err := d.readFinishedArray(ctx, run)
		if err != nil {
			return err
		}
		reportsFailures := d.ReportsFailures || a.spec.Handler != "" && a.spec.StepOf != ""
		hasGaps = hasGaps || reportsFailures && slices.ContainsFunc(states, isUnsuccessful)
		passing := a.passing(states)
		if a.spec.StepOf == "" && dependency.If != task.IfFailed { // The dependent could not recognize a partial result.
			passing = onlySuccessful(states)
		}
		if err := d.readElementResults(ctx, a, passing, func(position int, result []byte) error {
			if len(result) == 0 && !written[position] {
				return nil
			}
			if d.OnPartial != nil && len(result) > 0 && dependency.If != task.IfFailed && isUnsuccessful(states[position]) {
				d.OnPartial(task.ID(fmt.Sprintf("%s.%d", run.Short(), shape.Number(position))))
			}
			written[position] = true
			return write(shape.Number(position), result)
		}); err != nil {
			return err
		}
	}
	if !hasGaps && !slices.Contains(written, true) {
		return nil
	}
	for _, states := range sources {
		for position, l := range states {
			if l != array.NotChosen && !written[position] {
				written[position] = true
				if err := write(shape.Number(position), nil); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// Counterparts returns the results of a [task.EachElement] dependency's successful elements, for a
// range of element numbers. It returns nil if the dependency is not an array whose elements are stored.
func (d Reader) Counterparts(ctx context.Context, dependency task.After, numbers array.Range) (map[int][]byte, error) {
	if spec, _, err := d.readArraySpec(ctx, dependency.Task); err != nil || spec.Array == nil {
		return nil, err
	}
	d.numbers = &numbers
	shape, sources, err := d.findSources(ctx, dependency, dependency.Task)
	if err != nil {
		return nil, err
	}
	results := make(map[int][]byte)
	for run, states := range sources {
		for position, l := range states {
			if l.Ran() {
				results[shape.Number(position)] = nil
			}
		}
		a, err := d.readFinishedArray(ctx, run)
		if err == nil {
			err = d.readElementResults(ctx, a, states, func(position int, result []byte) error {
				results[shape.Number(position)] = result
				return nil
			})
		}
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// ignores reports whether an element of a dependency is not needed as input.
func (d Reader) ignores(number int, status task.Status) bool {
	return d.numbers != nil && (status != task.StatusDone || number < d.numbers.First || number > d.numbers.Last)
}

// VisitElements calls the visit function with the record of every element that ran.
func (d Reader) VisitElements(ctx context.Context, dependency task.After, id task.ID, visit func(string, task.Attempt) error) error {
	shape, sources, err := d.findSources(ctx, dependency, id)
	if err != nil {
		return err
	}
	for run, states := range sources {
		a, err := d.readFinishedArray(ctx, run)
		if err != nil {
			return err
		}
		if err := d.readRecords(ctx, a, a.passing(states), make([]bool, len(states)), func(position int, r task.Attempt) error {
			return visit(fmt.Sprintf("%s.%d", run.Short(), shape.Number(position)), r)
		}); err != nil {
			return err
		}
	}
	return nil
}

// A finishedArray is a dependency that is a job array, or another run of its retry family.
type finishedArray struct {
	id     task.ID
	spec   task.Spec
	counts array.Counts
}

// passing returns the states of the elements that pass on their data. The other elements are [array.NotChosen].
func (a finishedArray) passing(states []array.Letter) []array.Letter {
	if a.spec.Version < 2 {
		return states
	}
	return onlySuccessful(states)
}

func onlySuccessful(states []array.Letter) []array.Letter {
	states = slices.Clone(states)
	for position, l := range states {
		if l != array.Done {
			states[position] = array.NotChosen
		}
	}
	return states
}

// readArraySpec returns the spec of a task in /tasks, or of an archived array whose elements are kept. It returns the
// zero spec for any other task. The snapshot is set if the array is in the history.
func (d Reader) readArraySpec(ctx context.Context, id task.ID) (task.Spec, *taskstore.Snapshot, error) {
	data, found, err := d.get(ctx, task.Path(id))
	if found || err != nil {
		spec, _ := task.ParseSpec(data) // an invalid spec is no array
		return spec, nil, err
	}
	t, err := d.loadArchivedArray(ctx, id, nil)
	if errors.Is(err, taskstore.ErrNoTask) {
		return task.Spec{}, nil, nil
	}
	return t.Spec, &t, err
}

func (d Reader) loadArchivedArray(ctx context.Context, id task.ID, children func(string) bool) (t taskstore.Snapshot, err error) {
	err = attempts.RetryTemporary(ctx, func() (err error) {
		t, err = taskstore.LoadArchivedArray(ctx, d.Session, id, children)
		return err
	})
	return t, err
}

// readFinishedArray reads the spec and the counts of an array whose elements must still be stored.
func (d Reader) readFinishedArray(ctx context.Context, id task.ID) (finishedArray, error) {
	spec, archived, err := d.readArraySpec(ctx, id)
	a := finishedArray{id: id, spec: spec}
	switch {
	case err != nil:
		return a, err
	case spec.Array == nil:
		return a, errElementsGone(id)
	case archived != nil:
		a.counts = array.ParseCounts(archived.Last().Elements)
		return a, nil
	}
	data, _, err := d.get(ctx, array.CountsPath(id))
	a.counts = array.ParseCounts(data)
	return a, err
}

func errElementsGone(id task.ID) error {
	return MissingError(fmt.Sprintf("the results of array %s are missing: the history has not kept its elements", id))
}

// findSources determines which run provides the result of each element: the array or one of its
// retries. It returns the element states of each such run, with [array.NotChosen] for the elements
// that another run provides. A retry that replaces an array stands for all of that array's elements.
func (d Reader) findSources(ctx context.Context, dependency task.After, id task.ID) (shape task.Array, sources map[task.ID][]array.Letter, err error) {
	sources = make(map[task.ID][]array.Letter)
	var found []bool
	for first := true; ; first = false {
		a, err := d.readFinishedArray(ctx, id)
		if err != nil {
			return shape, nil, err
		}
		if first {
			shape, found = *a.spec.Array, make([]bool, a.spec.Array.Count)
		}
		spans, err := d.readSpans(ctx, id, !first || needsSuccess(dependency))
		if err != nil {
			return shape, nil, err
		}
		for _, s := range spans {
			letter, ended := array.LetterOf(s.Status)
			for position := s.First; position <= min(s.Last, shape.Count-1); position++ {
				if found[position] || d.ignores(shape.Number(position), s.Status) {
					continue
				}
				if !ended {
					return shape, nil, MissingError(fmt.Sprintf("the result of %s.%d is missing: the element has not finished", s.Run.Short(), shape.Number(position)))
				}
				if sources[s.Run] == nil {
					sources[s.Run] = slices.Repeat([]array.Letter{array.NotChosen}, shape.Count)
				}
				found[position], sources[s.Run][position] = true, letter
			}
		}
		completesStep := a.spec.StepOf != "" && !a.spec.RetryPartial // the last of several retries of some elements
		if id = retries.Earlier(id, a.spec); id == "" || a.spec.RetryOf == "" && !completesStep {
			return shape, sources, nil
		}
	}
}

// readSpans returns the states of an array's elements, optionally counting its retries.
func (d Reader) readSpans(ctx context.Context, id task.ID, withRetries bool) (spans []retries.Span, err error) {
	err = attempts.RetryTemporary(ctx, func() error {
		if withRetries {
			o, err := d.Retries.Outcome(ctx, d.Session, id, lookup.Everything)
			spans = o.Elements
			return err
		}
		runs, err := lookup.Read(ctx, d.Session, []retries.Link{{ID: id}})
		if len(runs) > 0 {
			spans = runs[0].Elements
		}
		return err
	})
	if errors.Is(err, lookup.ErrNoTask) || err == nil && spans == nil {
		return nil, errElementsGone(id)
	}
	return spans, err
}

// recordsTimeout is how long a worker keeps asking the other workers for element records. The
// worker that has them may be restarting.
const recordsTimeout = 5 * time.Second

// readElementResults passes the result of every element that ran to the write function. A later
// call for an element replaces an earlier call. Elements without a result may be omitted.
func (d Reader) readElementResults(ctx context.Context, a finishedArray, states []array.Letter, write func(int, []byte) error) error {
	ran := func(position int) bool { return position >= 0 && position < len(states) && states[position].Ran() }
	known := make([]bool, len(states))
	blocks, err := d.readResultBlocks(ctx, a.id)
	if err != nil {
		return err
	}
	if err := d.checkUnmasked(ctx, a, states, blocks); err != nil {
		return err
	}
	for _, data := range blocks {
		for position, result := range array.Results(data) {
			if ran(position) {
				known[position] = true
				if err := write(position, result); err != nil {
					return err
				}
			}
		}
	}
	if a.counts.HasAllResults() {
		return nil
	}
	return d.readRecords(ctx, a, states, known, func(position int, r task.Attempt) error {
		result, err := d.LoadResult(ctx, task.ID(fmt.Sprintf("%s.%d", a.id.Short(), a.spec.Array.Number(position))), r)
		if err != nil {
			return err
		}
		return write(position, result)
	})
}

// readResultBlocks reads the results znodes of a finished array, from /tasks or the history.
func (d Reader) readResultBlocks(ctx context.Context, id task.ID) (blocks [][]byte, err error) {
	for {
		data, found, err := d.get(ctx, array.ResultsPath(id, len(blocks)))
		if err != nil {
			return nil, err
		}
		if !found {
			break
		}
		blocks = append(blocks, data)
	}
	if _, isLive, err := d.get(ctx, task.Path(id)); isLive || err != nil { // checked last, because the array may have just moved
		return blocks, err
	}
	t, err := d.loadArchivedArray(ctx, id, taskstore.Results.Has)
	if errors.Is(err, taskstore.ErrNoTask) {
		return nil, errElementsGone(id)
	}
	blocks = make([][]byte, len(t.Children))
	for k := range blocks {
		blocks[k] = t.Children[taskstore.Results.Name(k)]
	}
	return blocks, err
}

// readRecords passes the record of each element that ran and is not known to the read function, and
// marks the element as known. It reads the blob store first, and then asks the workers.
func (d Reader) readRecords(ctx context.Context, a finishedArray, states []array.Letter, known []bool, read func(int, task.Attempt) error) error {
	accept := func(position int, r task.Attempt) error {
		if position < 0 || position >= len(states) || known[position] || !states[position].Ran() || !states[position].Matches(r) {
			return nil
		}
		err := read(position, r)
		known[position] = err == nil
		return err
	}
	for until := time.Now().Add(recordsTimeout); ; {
		storeErr := d.readStoredRecords(ctx, a.id, states, known, accept)
		if storeErr != nil && !errors.Is(storeErr, blob.ErrUnavailable) || missingElements(a, states, known, nil) == nil {
			return storeErr
		}
		unreachable, err := d.fetchRecords(ctx, a, accept)
		missing := missingElements(a, states, known, unreachable)
		if missing != nil && storeErr != nil { // the store may have the missing records
			return storeErr
		}
		if err != nil || missing == nil || !time.Now().Before(until) {
			return cmp.Or(err, missing)
		}
		if err := async.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// missingElements returns an error that names the elements that ran but whose results are unknown,
// or nil if there are none.
func missingElements(a finishedArray, states []array.Letter, known []bool, unreachable error) error {
	const maxNamed = 5
	n, names := 0, ""
	for position, l := range states {
		if l.Ran() && !known[position] {
			if n++; n <= maxNamed {
				names += fmt.Sprintf(", %s.%d", a.id.Short(), a.spec.Array.Number(position))
			}
		}
	}
	if n == 0 {
		return nil
	}
	if n > maxNamed {
		names += fmt.Sprintf(" and %d more", n-maxNamed)
	}
	text := fmt.Sprintf("the results of %s are missing: the server does not store them, and no reachable worker has them", names[2:])
	if unreachable != nil {
		text += fmt.Sprintf(" (%v)", unreachable)
	}
	return MissingError(text)
}

// fetchRecords passes every worker's records of an array's elements to the read function. The first
// result is the last error from a worker, and the second is any other error.
func (d Reader) fetchRecords(ctx context.Context, a finishedArray, read func(int, task.Attempt) error) (unreachable, err error) {
	instances, _, err := d.Session.Children(ctx, task.WorkersPath)
	if err != nil {
		return nil, err
	}
	seq, _ := a.id.Seq()
	url := "http://localhost/output/" + array.Unit{Task: seq, Range: array.Range{Last: a.spec.Array.Count - 1}}.Name() + "?records=1"
	for _, instance := range instances {
		data, _, err := d.get(ctx, task.WorkerPath(instance))
		if err != nil {
			return nil, err
		}
		at := task.ParseRegistration(data).Direct
		if at == (task.Direct{}) {
			continue
		}
		var readErr error
		client := http.Client{Transport: direct.Transport(at, direct.Addrs(at, d.Session.LocalAddr(), d.Servers)...)}
		err = getRecords(ctx, &client, url, func(position int, r task.Attempt) bool {
			readErr = read(position, r)
			return readErr == nil
		})
		if readErr != nil {
			return nil, readErr
		}
		if err != nil {
			unreachable = fmt.Errorf("worker %s: %w", instance, err)
		}
	}
	return unreachable, ctx.Err()
}

// recordTimeout is how long a worker may take to send one record.
const recordTimeout = 30 * time.Second

// getRecords requests element records from one worker, and yields them until yield returns false.
func getRecords(ctx context.Context, client *http.Client, url string, yield func(int, task.Attempt) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(recordTimeout, cancel)
	defer stalled.Stop()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	for lines := json.NewDecoder(resp.Body); lines.More(); stalled.Reset(recordTimeout) {
		var line struct {
			Element int `json:"element"`
			task.Attempt
		}
		if err := lines.Decode(&line); err != nil || !yield(line.Element, line.Attempt) {
			return err
		}
	}
	return nil
}

// readStoredRecords passes the blob store's records of the unknown elements to the read function.
func (d Reader) readStoredRecords(ctx context.Context, id task.ID, states []array.Letter, known []bool, read func(int, task.Attempt) error) error {
	if settings, err := d.Blobs.Settings(ctx); settings.URL == "" || !slices.Contains(known, false) {
		return err
	}
	records := d.Blobs.NewElementReader(d.Blobs.Store(d.Patience), blobstore.TaskNamespace(d.Tree, id), len(states)-1)
	for position, state := range states {
		if !state.Ran() || known[position] {
			continue
		}
		e, found, err := records.Find(ctx, position)
		if IsPermanent(err) {
			return MissingError(fmt.Sprintf("the records of array %s are missing: %v", id, err))
		}
		if found {
			err = read(position, e.Attempt)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
