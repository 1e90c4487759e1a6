package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/attempts"
	"github.com/mwqueue/mw/internal/mask"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A jobID identifies one assignment. It includes the attempt's number, which a cancelled assignment
// may lack.
type jobID struct {
	task    task.ID
	attempt int
	fence   int64
}

func (id jobID) String() string { return fmt.Sprintf("%s:%d:%d", id.task, id.attempt, id.fence) }

func parseJobID(text string) (id jobID, err error) {
	name, rest, _ := strings.Cut(text, ":")
	attempt, fence, _ := strings.Cut(rest, ":")
	id.task = task.ID(name)
	id.attempt, _ = strconv.Atoi(attempt)
	id.fence, _ = strconv.ParseInt(fence, 10, 64)
	_, isMarker, isUnit := array.ParseUnit(name)
	if _, ok := id.task.Seq(); !ok && !isUnit || isMarker || id.attempt < 1 || id.attempt > task.MaxAttempts || id.String() != text {
		return id, invalidf("%.80q is not a job ID; use the id of a fetched job", text)
	}
	return id, nil
}

// A job is an assignment of a remote worker.
type job struct {
	jobID
	assigned  task.Assignment
	stat      coordinator.Stat // of the assignment
	cancelled bool             // the assignment is a cancel marker, whose zxid is not the job's fence
	element   *element         // nil unless the task is an array

	// These fields are set by Worker.load.
	owner   string // the verified owner, if the task has secrets
	spec    task.Spec
	fault   error     // why the task cannot run
	expires time.Time // in server time; zero if the task does not expire
	secrets map[string]string

	after []api.DependencyResult // set by Worker.loadResults
}

// newMask returns a masker for the job's secrets. The job does not keep it, because a masker can take
// a hundred times the memory of its secrets, and one request can load thousands of jobs.
func (j *job) newMask() *mask.Masker { return mask.New(slices.Collect(maps.Values(j.secrets))) }

// size returns the approximate bytes that the job adds to a response.
func (j *job) size() int {
	n := len(j.spec.Payload)
	for _, variables := range []map[string]string{j.spec.Env, j.secrets} {
		for name, value := range variables {
			n += len(name) + len(value)
		}
	}
	return n
}

func (w *Worker) path(j *job) string {
	if j.cancelled {
		return task.CancelPath(w.instance, j.task)
	}
	return task.AssignmentPath(w.instance, j.task)
}

// readJobs reads assignments. It returns nil in place of each missing assignment.
func (w *Worker) readJobs(ctx context.Context, names []string) ([]*job, error) {
	paths, jobs := make([]string, len(names)), make([]*job, len(names))
	for i, name := range names {
		paths[i] = task.AssignmentPath(w.instance, task.ID(name))
	}
	for i, got := range w.s.GetEach(ctx, paths) {
		if errors.Is(got.Err, coordinator.ErrNoNode) {
			continue
		}
		if got.Err != nil {
			return nil, got.Err
		}
		name, cancelled := task.CutCancel(names[i])
		a := task.ParseAssignment(got.Bytes)
		jobs[i] = &job{jobID: jobID{task.ID(name), a.Attempt, got.Stat.Czxid}, assigned: a, stat: got.Stat, cancelled: cancelled}
		if u, _, ok := array.ParseUnit(name); ok {
			jobs[i].element = newElement(u, array.ParseAssignment(got.Bytes).Owed)
			jobs[i].attempt = jobs[i].element.letter.Charged() + 1
		}
	}
	return jobs, nil
}

// listJobs returns all of the worker's assignments, oldest first.
func (w *Worker) listJobs(ctx context.Context) ([]*job, error) {
	names, _, err := w.s.Children(ctx, task.AssignmentsPath(w.instance))
	if err != nil {
		return nil, expiredIfMissing(err)
	}
	jobs, err := w.readJobs(ctx, names)
	if err != nil {
		return nil, err
	}
	for i, j := range jobs {
		if j == nil { // The assignment was reported or cancelled after the listing.
			marker, err := w.readJobs(ctx, []string{names[i] + task.CancelSuffix})
			if err != nil {
				return nil, err
			}
			jobs[i] = marker[0]
		}
	}
	jobs = slices.DeleteFunc(jobs, func(j *job) bool { return j == nil })
	slices.SortFunc(jobs, func(a, b *job) int { return cmp.Or(cmp.Compare(a.fence, b.fence), task.CompareIDs(a.task, b.task)) })
	return w.applyCancellations(ctx, jobs)
}

// findJobs loads the jobs with the given IDs. It returns nil in place of each stale or repeated job.
func (w *Worker) findJobs(ctx context.Context, texts []string) (jobs []*job, err error) {
	ids, names := make([]jobID, len(texts)), make([]string, len(texts))
	for i, text := range texts {
		if ids[i], err = parseJobID(text); err != nil {
			return nil, err
		}
		names[i] = string(ids[i].task)
	}
	if jobs, err = w.readJobs(ctx, names); err != nil {
		return nil, err
	}
	found := make(map[task.ID]bool)
	for i, j := range jobs {
		if j == nil {
			marker, err := w.readJobs(ctx, []string{names[i] + task.CancelSuffix})
			if err != nil {
				return nil, err
			}
			j = marker[0]
		}
		if jobs[i] = nil; j != nil && j.matches(ids[i]) && !found[j.task] {
			jobs[i], j.jobID, found[j.task] = j, ids[i], true
			if err := w.load(ctx, j); err != nil {
				return nil, err
			}
		}
	}
	return jobs, nil
}

// matches reports whether the assignment is the one for which the ID was issued.
func (j *job) matches(id jobID) bool {
	if j.element != nil {
		return j.jobID == id && !j.cancelled
	}
	return j.task == id.task && (j.cancelled || j.fence == id.fence) && (j.assigned.Attempt == 0 || j.assigned.Attempt == id.attempt)
}

// load reads a job's spec and secrets. A typical job needs no read.
func (w *Worker) load(ctx context.Context, j *job) error {
	if j.assigned.Spec != "" {
		j.spec, j.fault = attempts.ParseSpec([]byte(j.assigned.Spec), j.element != nil, capabilities)
	}
	if j.assigned.Spec == "" || j.spec.Expire > 0 {
		data, stat, err := w.s.Get(ctx, task.Path(j.id()))
		if errors.Is(err, coordinator.ErrNoNode) {
			j.fault = errors.New("the task was deleted")
			return nil
		}
		if err != nil {
			return err
		}
		if j.spec, j.fault = attempts.ParseSpec(data, j.element != nil, capabilities); j.spec.Expire > 0 {
			j.expires = j.spec.Expires(stat.Ctime)
		}
	}
	if j.attempt == 0 { // The assignment was created by hand.
		names, _, err := w.s.Children(ctx, task.Path(j.task))
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
		j.attempt = 1 + task.LastAttempt(names)
	}
	if j.fault == nil && !slices.Contains(w.registration.Handlers, j.spec.Handler) {
		j.fault = fmt.Errorf("this worker has no handler %q", j.spec.Handler)
	}
	if j.fault != nil || len(j.spec.Secrets) == 0 {
		return nil
	}
	owner, err := attempts.VerifyOwner(ctx, w.s, &w.sealKey, j.spec)
	if err == nil {
		j.owner = owner
		j.secrets, err = attempts.ReadSecrets(ctx, w.s, owner, j.spec)
	}
	if _, refused := errors.AsType[attempts.Refusal](err); refused {
		j.fault = err
		return nil
	}
	return err
}
