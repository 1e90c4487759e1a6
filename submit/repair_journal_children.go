package submit

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// A childJournal holds what the journal of a durable function has recorded about other tasks.
type childJournal struct {
	steps    []journal.Entry
	children []task.ID               // the tasks that the function has submitted outside steps, oldest first
	effects  map[task.ID]childEffect // of the children, of their steps, and of the other tasks that the function has awaited
	awaited  []awaitedFailure        // the failures that a resume reads again
	reopened []journal.Key           // the final failures that a resume must mark, so that the function reads them again
}

// A childEffect is what the failure of a task has done to the function that has submitted or awaited it.
type childEffect int

const (
	notRecorded childEffect = iota
	notRead                 // the function has not seen an outcome
	sawSuccess
	wasHandled // the function has continued after the failure
	endedParent
)

// An awaitedFailure is a task whose failure is stored in a result or in the step of a script.
type awaitedFailure struct {
	id    task.ID
	entry journal.Entry
}

// A recordedChild is an item in the value of a [journal.Child] entry.
type recordedChild struct {
	ID    task.ID                  `json:"id"`
	Steps map[string]recordedChild `json:"tasks"`
}

// newChildJournal interprets entries that have their values. The failures with the given keys run again, although the
// function has handled them.
func newChildJournal(entries []journal.Entry, reopened []journal.Key) *childJournal {
	j := &childJournal{effects: make(map[task.ID]childEffect), reopened: reopened}
	var submitted []recordedChild
	for _, e := range entries {
		e.Rerun = e.Rerun || slices.Contains(reopened, e.Key)
		switch {
		case e.Kind == journal.Step:
			j.steps = append(j.steps, e)
		case e.Kind == journal.Child && e.Done:
			var some []recordedChild
			_ = json.Unmarshal(e.Value, &some) // A worker in another language may use another format.
			submitted = append(submitted, some...)
		case e.Kind == journal.Result && e.Done && !e.Cancelled:
			j.note(task.ID(e.Name), sawSuccess)
		}
		for _, id := range e.FailedTasks() {
			j.note(id, wasHandled)
			if e.Rerun {
				j.note(id, endedParent)
				j.awaited = append(j.awaited, awaitedFailure{id, e})
			}
		}
	}
	for _, child := range submitted {
		j.children = append(j.children, child.ID)
		j.note(child.ID, notRead)
		for _, step := range child.Steps {
			if effect := j.effects[step.ID]; effect >= wasHandled {
				j.note(child.ID, effect)
			}
		}
	}
	return j
}

func (j *childJournal) note(id task.ID, effect childEffect) {
	j.effects[id] = max(j.effects[id], effect)
}

// effectOf returns the effect of a task, of its earlier runs or of its workflow.
func (j *childJournal) effectOf(w *work) childEffect {
	effect := max(j.effects[w.ID], j.effects[w.FamilyRoot()])
	if w.workflow != nil {
		effect = max(effect, j.effectOf(w.workflow))
	}
	return effect
}

// stepAt returns the first step that has finished or failed after the given time, or nil.
func (j *childJournal) stepAt(at time.Time) *journal.Entry {
	if i := slices.IndexFunc(j.steps, func(e journal.Entry) bool { return !e.At.Before(at) }); i >= 0 {
		return &j.steps[i]
	}
	return nil
}

// isSubmittedAgain reports whether the step that has awaited a task submits another task in its place when it runs again.
// A step finds only the single task that its first try has submitted with a key that stays in use.
func (j *childJournal) isSubmittedAgain(f awaitedFailure, t Task) bool {
	if step := j.stepAt(t.Submitted); step == nil || step.Key != f.entry.Key || keepsKey(t.Spec) {
		return false
	}
	isWorkflow := t.Spec.Workflow != nil || t.Spec.StepOf != ""
	return f.entry.Attempts > 1 || isWorkflow || t.Spec.RetryRoot == "" && !taskstore.HasChildKey(&t.Spec)
}

// withJournals returns the set of the given journals that exist.
func (c *Repairer) withJournals(ctx context.Context, ids []task.ID) (map[task.ID]bool, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	return fetch(ctx, c.client, "look for journals", func(s *coordinator.Session) (map[task.ID]bool, error) {
		holdings, err := durable.ReadHoldings(ctx, s, ids)
		exists := make(map[task.ID]bool)
		for i, h := range holdings {
			exists[ids[i]] = !h.Written.IsZero()
		}
		return exists, err
	})
}

// readChildJournal reads the journal of the given run. The failures with the given names run again. The error may be a refusal.
func (c *Repairer) readChildJournal(ctx context.Context, id, run task.ID, from []string) (*childJournal, error) {
	l, err := fetch(ctx, c.client, "read the journal of "+string(id), func(s *coordinator.Session) (journal.Listing, error) {
		return durable.List(ctx, s, id)
	})
	if err != nil {
		return nil, err
	}
	for i, e := range l.Entries {
		if e.Kind != journal.Child || e.Blob == "" {
			continue
		}
		if l.Entries[i].Value, err = c.client.Blobs().Store(blobstore.ClientPatience).ReadAll(ctx, e.Blob, journal.MaxValue); err != nil {
			return nil, fmt.Errorf("%s %w: download the list of its children: %v", id, ErrNotAgain, err)
		}
	}
	reopened, _ := durable.FindFailures(l.Entries, from) // The request has been validated.
	if collected := collectedFailures(l.Entries); len(collected) > 0 {
		t, err := c.client.Handle(run).load(ctx, taskstore.Parts{Attempts: 1})
		if err != nil && !errors.Is(err, taskstore.ErrNoTask) {
			return nil, err
		}
		reopened = append(reopened, raisedFailures(collected, t.Last().Attempt.Error)...)
	}
	return newChildJournal(l.Entries, reopened), nil
}

// collectedFailures returns the final failures of tasks after which the function has only waited for further outcomes.
// No call has compensated for them, so the function can safely read them again.
func collectedFailures(entries []journal.Entry) (collected []journal.Entry) {
	for _, e := range entries {
		switch isWait := e.Kind == journal.Result || e.Kind == journal.Select; {
		case e.Cancelled:
			return nil
		case !isWait && e.Kind != journal.Publish:
			collected = nil
		case e.Failed && !e.Rerun:
			collected = append(collected, e)
		}
	}
	return collected
}

var taskIDPattern = regexp.MustCompile(`task-\d{10,}`)

// raisedFailures returns the collected failures that have ended a function with the given error: the first failure that
// the error names, and the later failures. The function has handled the earlier failures.
func raisedFailures(collected []journal.Entry, errorText string) (keys []journal.Key) {
	named := taskIDPattern.FindAllString(errorText, -1)
	for _, e := range collected {
		isNamed := func(id string) bool { return id == e.Name || strings.Contains(e.Error, id) } // The error may name a retry.
		if len(keys) > 0 || slices.ContainsFunc(named, isNamed) {
			keys = append(keys, e.Key)
		}
	}
	return keys
}
