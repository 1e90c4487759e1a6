package dashboard

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// maxElementFailures limits the failed elements that a worker's page lists.
const maxElementFailures = 10

// An ElementFailure is a failed attempt of an array element. A later attempt may have succeeded.
type ElementFailure struct {
	ID    string    `json:"id" doc:"An element such as 42.7."`
	Name  string    `json:"name,omitempty" doc:"The array's name."`
	Ended time.Time `json:"ended"` // When the attempt ended.
	Error string    `json:"error" doc:"Why the attempt failed. Other owners see only how it ended."`

	owner, how string
	submitted  time.Time
	origin     seal.Origin
}

// arrayFailures holds the failed attempts of one array's elements.
type arrayFailures struct {
	byInstance map[string]*workerFailures
	partial    bool // a worker did not respond, or sent only a sample
}

type workerFailures struct {
	ends   []millis         // of all attempts
	newest []ElementFailure // newest first
}

// arraysWithFailures returns the recent arrays that may have failed attempts, newest first. The counts
// of an array with retries do not reveal such attempts.
func (x *index) arraysWithFailures(now time.Time) (rows []TaskRow) {
	since := millisOf(now.Add(-failurePeriod))
	for _, e := range slices.Backward(x.entries()) {
		if p := e.array; p != nil && (e.ended == 0 || e.ended >= since) &&
			(p.counts.Failed+p.counts.TimedOut > 0 || p.hasRetries && (p.counts.Done > 0 || x.assigned(e) != nil)) {
			rows = append(rows, x.row(e, nobody, millisOf(now)))
		}
	}
	return rows
}

// elementFailures asks the workers for the failed elements of the first arrays. It also returns the
// arrays whose failures are incomplete.
func (s *Service) elementFailures(ctx context.Context, arrays []TaskRow) (all []arrayFailures, partial []task.ID) {
	all = readArrays(ctx, &s.failures, arrays, func(ctx context.Context, row TaskRow) (arrayFailures, error) {
		a, err := ops.Unwrap(s.queue).Array(ctx, row.ID)
		if err != nil {
			return arrayFailures{partial: true}, err
		}
		attempts, err := a.FailedAttempts(ctx)
		f := newArrayFailures(row, *a.Spec.Array, attempts)
		f.partial = f.partial || err != nil
		return f, err
	})
	for i, row := range arrays {
		if i >= len(all) || all[i].partial {
			partial = append(partial, row.ID)
		}
	}
	return all, partial
}

func newArrayFailures(row TaskRow, shape task.Array, attempts []submit.Element) arrayFailures {
	attempts = slices.DeleteFunc(attempts, func(e submit.Element) bool { return !attempt{outcome: e.Outcome}.failed() })
	slices.SortFunc(attempts, func(a, b submit.Element) int { return b.Ended.Compare(a.Ended) })
	f := arrayFailures{byInstance: make(map[string]*workerFailures), partial: len(attempts) < row.Elements.Failed+row.Elements.TimedOut}
	for _, e := range attempts {
		w := cmp.Or(f.byInstance[e.Worker], new(workerFailures))
		f.byInstance[e.Worker], w.ends = w, append(w.ends, millisOf(e.Ended))
		if len(w.newest) < maxElementFailures {
			w.newest = append(w.newest, ElementFailure{
				ID: row.ID.Short() + "." + strconv.Itoa(shape.Number(e.Position)), Name: row.Name, Ended: e.Ended.UTC(),
				Error: shorten(ops.Cause(e.Attempt)), owner: row.Owner, submitted: row.Submitted, origin: row.origin, how: e.How(),
			})
		}
	}
	return f
}

// newestFailures returns the newest failed elements of a worker, which is a name or an instance.
func newestFailures(arrays []arrayFailures, worker string, mayRead MayRead) (newest []ElementFailure) {
	for _, f := range arrays {
		for instance, w := range f.byInstance {
			if isWorker(instance, worker) {
				newest = append(newest, w.newest...)
			}
		}
	}
	slices.SortFunc(newest, func(a, b ElementFailure) int { return cmp.Or(b.Ended.Compare(a.Ended), cmp.Compare(a.ID, b.ID)) })
	newest = page(newest, 0, maxElementFailures)
	for i, e := range newest {
		if !mayRead(e.owner, e.submitted, e.origin) {
			newest[i].Error = e.how
		}
	}
	return newest
}

// addCommonCauses appends the most common cause to the problems of arrays with failed elements.
func (s *Service) addCommonCauses(ctx context.Context, problems []ClusterProblem) {
	var arrays []TaskRow
	var of []*ClusterProblem
	for i, p := range problems {
		if p.array != nil {
			arrays, of = append(arrays, *p.array), append(of, &problems[i])
		}
	}
	for i, cause := range readArrays(ctx, &s.causes, arrays, s.readCommonCause) {
		of[i].Detail += cause
	}
}

// readCommonCause returns the end of a sentence about an array's failed elements, or "" if their causes are unknown.
func (s *Service) readCommonCause(ctx context.Context, row TaskRow) (string, error) {
	f, err := s.queue.ElementFailures(ctx, row.ID)
	if f == nil || len(f.Groups) == 0 {
		return "", err
	}
	common := f.Groups[0]
	cause := shorten(cmp.Or(ops.WithoutColors(common.Text), common.How))
	if common.Count < f.Failed {
		return ", most often with: " + cause, err
	}
	return ": " + cause, err
}
