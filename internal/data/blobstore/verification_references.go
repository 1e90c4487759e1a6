package blobstore

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A Referrer is a task or a schedule.
type Referrer struct {
	Task     task.ID `json:"task,omitempty"`     // The task that refers to the blob.
	Schedule string  `json:"schedule,omitempty"` // The schedule that refers to the blob.
}

// A Reference is the use of a blob by a task or schedule.
type Reference struct {
	Referrer
	Content string `json:"content" doc:"What the blob holds, such as stdout or the name of a file."`
	Key     string `json:"key" doc:"The blob's path below the store's subdirectory."`
}

type blobKind int

const (
	plainKind blobKind = iota
	manifestKind
	segmentKind
	elementsKind // not a blob, but the directory of an array's segments
)

type typedReference struct {
	Reference
	kind      blobKind
	spooledOn string      // the name of the worker that may not have uploaded the blob yet
	elements  int         // for elementsKind, the number of elements that must have a record
	submitted time.Time   // of that array
	shape     *task.Array // of that array, if the reference comes from its spec
}

type references []typedReference

// add adds a reference, unless its key is empty or malformed.
func (r *references) add(by Referrer, content, key string, kind blobKind) {
	if blob.ValidPath(key) && (kind == elementsKind || blob.RefOf(key).Valid()) {
		*r = append(*r, typedReference{Reference: Reference{by, content, key}, kind: kind})
	}
}

func (r *references) addArtifacts(by Referrer, prefix string, attempt task.Attempt) {
	a, first := attempt.Artifacts, len(*r)
	r.add(by, prefix+"stdout", ArtifactKey(a, a.Stdout), plainKind)
	r.add(by, prefix+"stderr", ArtifactKey(a, a.Stderr), plainKind)
	r.add(by, prefix+"result", ArtifactKey(a, a.Result), plainKind)
	r.add(by, prefix+"files", ArtifactKey(a, a.Files), manifestKind)
	r.add(by, prefix+"inherited files", ArtifactKey(a, a.Passed), plainKind)
	for i := first; a.Spooled && i < len(*r); i++ {
		(*r)[i].spooledOn = task.InstanceName(attempt.Worker)
	}
}

// A submission identifies a task, and holds the time at which it was submitted.
type submission struct {
	tree string
	id   task.ID
	time time.Time
}

func (s submission) elementsDir() string { return TaskNamespace(s.tree, s.id) + "/elements" }

// addAttempt adds an attempt's artifacts, or the elements of a finished array.
func (r *references) addAttempt(of submission, a task.Attempt) {
	r.addArtifacts(Referrer{Task: of.id}, "", a)
	if len(a.Elements) > 0 {
		counts := array.ParseCounts(a.Elements)
		*r = append(*r, typedReference{
			Reference: Reference{Referrer{Task: of.id}, "element", of.elementsDir()},
			kind:      elementsKind, elements: counts.Done + counts.Failed, submitted: of.time,
		})
	}
}

func (r *references) addInputs(by Referrer, spec []byte) {
	for _, root := range rootsOf(spec) {
		kind := plainKind
		if root.Manifest {
			kind = manifestKind
		}
		r.add(by, "input", root.Key, kind)
	}
}

// addSpec adds a task's inputs, and the elements of an array.
func (r *references) addSpec(of submission, spec []byte) {
	r.addInputs(Referrer{Task: of.id}, spec)
	var s struct{ Array *task.Array }
	if json.Unmarshal(spec, &s) == nil && s.Array != nil && blob.ValidPath(of.elementsDir()) {
		*r = append(*r, typedReference{
			Reference: Reference{Referrer{Task: of.id}, "element", of.elementsDir()}, kind: elementsKind, shape: s.Array,
		})
	}
}

// readReferences returns the blobs that znodes refer to. It reads them in the collector's order.
func (c *Client) readReferences(ctx context.Context) (all references, err error) {
	err = c.retryWithSession(ctx, func(s *coordinator.Session) error {
		all = nil
		if err := all.readSchedules(ctx, s); err != nil {
			return err
		}
		tree, err := all.readTasks(ctx, s)
		if err != nil {
			return err
		}
		if err := all.readJournals(ctx, s); err != nil {
			return err
		}
		if err := all.readHistory(ctx, s, tree); err != nil {
			return err
		}
		store, _, err := s.Exists(ctx, Path)
		for i := range all {
			if all[i].submitted.Before(store.Ctime) { // the array may have run without a store
				all[i].elements = 0
			}
		}
		return err
	})
	return all, err
}

func (r *references) readSchedules(ctx context.Context, s *coordinator.Session) error {
	return readAllChildren(ctx, s, task.SchedulesPath, func(name string, got coordinator.Got) error {
		schedule, _ := task.ParseSchedule(got.Bytes)
		r.addInputs(Referrer{Schedule: name}, []byte(schedule.Spec))
		return nil
	})
}

func (r *references) readTasks(ctx context.Context, s *coordinator.Session) (tree string, err error) {
	names, stat, err := listChildren(ctx, s, task.TasksPath)
	if err != nil {
		return "", err
	}
	tree = attempts.TreeID(stat)
	var started []submission
	err = readChildren(ctx, s, task.TasksPath, names, func(name string, got coordinator.Got) error {
		t := submission{tree, task.ID(name), got.Stat.Ctime}
		r.addSpec(t, got.Bytes)
		if got.Stat.NumChildren > 0 {
			started = append(started, t)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	artifacts, err := async.Map(ctx, Concurrency, started, func(ctx context.Context, t submission) (references, error) {
		var own references
		err := own.readAttempts(ctx, s, t)
		return own, err
	})
	*r = append(*r, slices.Concat(artifacts...)...)
	return tree, err
}

func (r *references) readAttempts(ctx context.Context, s *coordinator.Session, of submission) error {
	names, _, err := s.Children(ctx, task.Path(of.id))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		_, isAttempt := task.AttemptNumber(name)
		return !isAttempt && !strings.HasPrefix(name, records.LeaseFailurePrefix)
	})
	return readChildren(ctx, s, task.Path(of.id), names, func(_ string, got coordinator.Got) error {
		r.addAttempt(of, task.ParseAttempt(got.Bytes))
		return nil
	})
}

func (r *references) readHistory(ctx context.Context, s *coordinator.Session, tree string) error {
	return readAllChildren(ctx, s, task.HistoryPath, func(name string, got coordinator.Got) error {
		n, ok := task.ParseHistoryBlock(name)
		if !ok {
			return nil
		}
		records := task.ParseHistory(n, got.Bytes).Tasks()
		if err := taskstore.RestoreSpecs(ctx, s, records); err != nil {
			return err
		}
		for _, f := range records {
			t := submission{tree, f.ID, f.Submitted}
			r.addSpec(t, []byte(f.Spec))
			r.addAttempt(t, f.Last)
		}
		return nil
	})
}

// spoolingWorkers returns the names of the workers that have pending uploads.
func (c *Client) spoolingWorkers(ctx context.Context) (map[string]bool, error) {
	spooling := map[string]bool{}
	return spooling, c.withSession(ctx, func(s *coordinator.Session) error {
		return readAllChildren(ctx, s, task.WorkersPath, func(instance string, got coordinator.Got) error {
			if task.ParseRegistration(got.Bytes).Spooled > 0 {
				spooling[task.InstanceName(instance)] = true
			}
			return nil
		})
	})
}
