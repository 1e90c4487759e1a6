package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/direct"
	"github.com/mwqueue/mw/internal/ctxtime"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A finishedArray is a dependency that is a job array, or an earlier array that such a dependency
// retries.
type finishedArray struct {
	id     task.ID
	spec   task.Spec
	counts array.Counts
}

// readFinishedArray reads the spec and the counts of an array whose znodes must still exist.
func (d dependencyReader) readFinishedArray(ctx context.Context, id task.ID) (a finishedArray, err error) {
	data, found, err := d.get(ctx, task.Path(id))
	if err != nil {
		return a, err
	}
	a.id = id
	if a.spec, err = task.ParseSpec(data); !found || err != nil || a.spec.Array == nil {
		return a, errElementsGone(id)
	}
	data, _, err = d.get(ctx, array.CountsPath(id))
	a.counts = array.ParseCounts(data)
	return a, err
}

func errElementsGone(id task.ID) error {
	return missingResultError(fmt.Sprintf("the results of array %s are missing: the history does not keep the elements of an array", id))
}

// writeArrays writes one file per element of the given arrays. A retry of some elements stands for
// the whole array: its other elements are taken from the arrays that it retries.
func (d dependencyReader) writeArrays(ctx context.Context, ids []task.ID) error {
	families := make(map[task.ID]map[task.ID]finishedArray) // by the ID of the original array
	for _, id := range ids {
		family := make(map[task.ID]finishedArray)
		for {
			a, err := d.readFinishedArray(ctx, id)
			if err != nil {
				return err
			}
			if family[id] = a; !a.spec.Array.Chosen || a.spec.RetryOf == "" || task.CompareIDs(a.spec.RetryOf, id) >= 0 {
				break
			}
			id = a.spec.RetryOf
		}
		maps.Copy(family, families[id])
		families[id] = family
	}
	for _, family := range families {
		newestFirst := slices.SortedFunc(maps.Values(family), func(a, b finishedArray) int { return task.CompareIDs(b.id, a.id) })
		if err := d.writeFamily(ctx, newestFirst); err != nil {
			return err
		}
	}
	return nil
}

// writeFamily writes the results of an array and its retries, under the ID of the newest array. If
// no element has a result, it writes one empty file, so that waiting for a large array stays cheap.
func (d dependencyReader) writeFamily(ctx context.Context, newestFirst []finishedArray) error {
	name, shape := filepath.Join(d.dir, string(newestFirst[0].id)), *newestFirst[0].spec.Array
	chosen, written := make([]bool, shape.Count), make([]bool, shape.Count)
	write := func(position int, result []byte) error {
		written[position] = true
		// The padding makes shells list the files in element order.
		return cmp.Or(ctx.Err(), os.WriteFile(fmt.Sprintf("%s.%010d", name, shape.Number(position)), result, 0o600))
	}
	for _, a := range newestFirst {
		states, err := d.readStates(ctx, a, chosen)
		if err == nil {
			err = d.readElementResults(ctx, a, states, func(position int, result []byte) error {
				if len(result) == 0 && !written[position] {
					return nil
				}
				return write(position, result)
			})
		}
		if err != nil {
			return err
		}
	}
	if !slices.Contains(written, true) {
		return os.WriteFile(name, nil, 0o600)
	}
	for position := range chosen {
		if chosen[position] && !written[position] {
			if err := write(position, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// readStates returns the state of each element, and adds the array's elements to chosen. Elements
// that chosen already contains belong to a newer array, and are returned as [array.NotChosen].
func (d dependencyReader) readStates(ctx context.Context, a finishedArray, chosen []bool) ([]array.Letter, error) {
	progress := array.NewProgress(a.spec.Array.Count)
	for k := range array.Blocks(a.spec.Array.Count) {
		data, found, err := d.get(ctx, array.BlockPath(a.id, k))
		if err != nil {
			return nil, err
		}
		if found && progress.Load(k, data) != nil {
			return nil, missingResultError(fmt.Sprintf("the results of array %s are missing: its znode progress-%d is corrupt", a.id, k))
		}
	}
	states := make([]array.Letter, min(len(chosen), a.spec.Array.Count))
	for position := range states {
		if states[position] = progress.At(position); chosen[position] {
			states[position] = array.NotChosen
		} else {
			chosen[position] = states[position] != array.NotChosen
		}
	}
	return states, nil
}

// recordsTimeout is how long a worker keeps asking the other workers for element records. The
// worker that has them may be restarting.
const recordsTimeout = 5 * time.Second

// readElementResults passes the result of every element that ran to the write function. A later
// call for an element replaces an earlier call. Elements without a result may be omitted.
func (d dependencyReader) readElementResults(ctx context.Context, a finishedArray, states []array.Letter, write func(int, []byte) error) error {
	ran := func(position int) bool { return position >= 0 && position < len(states) && states[position].Ran() }
	known := make([]bool, len(states))
	for k := 0; ; k++ {
		data, found, err := d.get(ctx, array.ResultsPath(a.id, k))
		if err != nil {
			return err
		}
		if !found {
			break
		}
		for position, result := range array.Results(data) {
			if ran(position) {
				known[position] = true
				if err := write(position, result); err != nil {
					return err
				}
			}
		}
	}
	if _, exists, err := d.get(ctx, task.Path(a.id)); !exists {
		return cmp.Or(err, errElementsGone(a.id)) // the array moved to the history during the reads
	}
	if a.counts.HasAllResults() {
		return nil
	}
	for until := time.Now().Add(recordsTimeout); ; {
		unreachable, err := d.fetchRecords(ctx, a, func(position int, r task.Attempt) error {
			if !ran(position) || !states[position].Matches(r) {
				return nil
			}
			known[position] = true
			return write(position, r.Result)
		})
		missing := missingElements(a, states, known, unreachable)
		if err != nil || missing == nil || !time.Now().Before(until) {
			return cmp.Or(err, missing)
		}
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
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
	return missingResultError(text)
}

// fetchRecords passes every worker's records of an array's elements to the read function. The first
// result is the last error from a worker, and the second is any other error.
func (d dependencyReader) fetchRecords(ctx context.Context, a finishedArray, read func(int, task.Attempt) error) (unreachable, err error) {
	instances, _, err := d.s.Children(ctx, task.WorkersPath)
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
		client := http.Client{Transport: direct.Transport(at, direct.Addrs(at, d.local, d.servers)...)}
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

// get reads a znode. It retries temporary errors until ctx is done.
func (d dependencyReader) get(ctx context.Context, path string) (data []byte, found bool, err error) {
	pause := coordinator.Backoff{First: minBackoff, Most: maxBackoff}
	for {
		data, _, err = d.s.Get(ctx, path)
		switch {
		case errors.Is(err, coordinator.ErrNoNode):
			return nil, false, nil
		case err == nil || !isTemporary(err):
			return data, err == nil, err
		}
		if err := pause.Wait(ctx); err != nil {
			return nil, false, err
		}
	}
}
