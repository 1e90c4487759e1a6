package blobstore

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/attempts"
	"github.com/mwqueue/mw/internal/blob"
	"github.com/mwqueue/mw/task"
)

// A collector deletes the blobs that nothing refers to. See the package documentation.
type collector struct {
	s *coordinator.Session

	// The inputs of a spec never change, so each spec is read only once.
	tree    string
	scanned []task.Seq // sorted
	roots   map[task.Seq][]Root
}

var errBusy = errors.New("another master is collecting garbage")

// runIfDue collects garbage and publishes the usage. Unless force is true or a client has requested
// a collection, it does nothing if another master has collected recently.
func (c *collector) runIfDue(ctx context.Context, store *openStore, force bool) error {
	lock, err := c.createEphemeral(ctx, collectorPath)
	if err != nil {
		return err
	}
	defer c.deleteEphemeral(ctx, collectorPath)
	data, _, err := c.s.Get(ctx, Path)
	before := parseSettings(data)
	if err != nil || before.root() != store.root || !force && before.Collect <= before.Collected && lock.Ctime.Sub(before.Measured) < collectInterval/2 {
		return err
	}
	uploaded, _, _ := readUploaded(ctx, c.s) // after an error, uploads count twice until the next collection
	usage, failure := c.collect(ctx, store.Backend, lock.Ctime)
	_, err = update(ctx, c.s, func(s *Settings) bool {
		if failure != nil {
			s.Error = failure.Error()
		} else if s.root() == store.root {
			s.Usage, s.Counted = usage, max(s.Counted, uploaded)
		}
		s.Collected = before.Collect
		return true
	})
	return errors.Join(failure, err)
}

// createEphemeral creates a znode that only one session can have, and returns its stat.
func (c *collector) createEphemeral(ctx context.Context, path string) (coordinator.Stat, error) {
	for {
		_, err := c.s.Create(ctx, path, nil, coordinator.Ephemeral)
		if errors.Is(err, coordinator.ErrUnknownOutcome) {
			continue
		}
		if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
			return coordinator.Stat{}, err
		}
		stat, _, err := c.s.Exists(ctx, path)
		if err == nil && stat.EphemeralOwner != c.s.ID() {
			err = errBusy
		}
		return stat, err
	}
}

// deleteEphemeral retries until the znode or the session is gone, because others wait for the znode.
func (c *collector) deleteEphemeral(ctx context.Context, path string) {
	for pause := (coordinator.Backoff{}); ctx.Err() == nil; _ = pause.Wait(ctx) {
		if c.s.Sync(ctx, path) != nil {
			continue
		}
		stat, _, err := c.s.Exists(ctx, path)
		if err == nil && (stat.EphemeralOwner != c.s.ID() || c.s.Delete(ctx, path, coordinator.AnyVersion) == nil) {
			return
		}
	}
}

// A collection is the state of one garbage collection.
type collection struct {
	*collector
	store blob.Store
	usage Usage

	// These fields hold the candidates for deletion. Marking removes entries.
	inputs     map[string]int64 // sizes by key
	namespaces map[string]bool  // the namespaces of artifacts

	expanded map[string]bool // the keys of the manifests whose files are marked
	pins     map[string]Root // by name
}

// collect deletes garbage, given the time on ZooKeeper's clock. The caller must hold collectorPath.
func (c *collector) collect(ctx context.Context, backend blob.Backend, now time.Time) (Usage, error) {
	if dir, ok := backend.(*blob.Dir); ok {
		dir.RemoveAbandoned(time.Now().Add(-time.Hour))
	}
	run := &collection{
		collector: c, store: blob.Store{Backend: backend, Patience: ClientPatience}, usage: Usage{Measured: now.UTC()},
		inputs: map[string]int64{}, namespaces: map[string]bool{}, expanded: map[string]bool{}, pins: map[string]Root{},
	}
	// The order matters. References move from pins to schedules to tasks to the history, and each
	// copy is created before its original is deleted.
	err := backend.List(ctx, "", run.addCandidate)
	if err == nil {
		err = run.markPins(ctx, now.Add(-PinLifetime))
	}
	if err != nil || len(run.inputs)+len(run.namespaces) == 0 {
		return run.usage, err
	}
	for _, step := range []func(context.Context) error{run.markSchedules, run.markTasks, run.markHistory, run.sweepArtifacts, run.sweepInputs} {
		if err := step(ctx); err != nil {
			return run.usage, err
		}
	}
	return run.usage, nil
}

// addCandidate records an object of the store. It leaves objects with unknown keys alone.
func (c *collection) addCandidate(o blob.Object) {
	if !blob.ValidPath(o.Key) || !blob.RefOf(o.Key).Valid() {
		return
	}
	c.usage.Blobs, c.usage.Bytes = c.usage.Blobs+1, c.usage.Bytes+o.Size
	switch parts := strings.SplitN(o.Key, "/", 4); {
	case len(parts) == 3 && parts[0] == inputsDir:
		c.inputs[o.Key] = o.Size
	case len(parts) == 4 && parts[0] == tasksDir:
		c.namespaces[strings.Join(parts[:3], "/")] = true
	}
}

// readChildren reads the data of some children of a znode. It skips deleted and unreadable children.
func (c *collection) readChildren(ctx context.Context, parent string, names []string, read func(name string, got coordinator.Got) error) error {
	for some := range slices.Chunk(names, 32) {
		paths := make([]string, len(some))
		for i, name := range some {
			paths[i] = parent + "/" + name
		}
		for i, got := range c.s.GetEach(ctx, paths) {
			err := got.Err
			if err == nil {
				err = read(some[i], got)
			} else if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) && parent == task.TasksPath {
				continue // a task that the master cannot read never runs
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// children returns the current children of a znode, which need not exist.
func (c *collection) children(ctx context.Context, path string) ([]string, coordinator.Stat, error) {
	if err := c.s.Sync(ctx, "/"); err != nil {
		return nil, coordinator.Stat{}, err
	}
	names, stat, err := c.s.Children(ctx, path)
	if errors.Is(err, coordinator.ErrNoNode) && path != task.TasksPath {
		err = nil
	}
	return names, stat, err
}

// markPins marks the pinned inputs, and deletes the pins that were last renewed before the cutoff.
func (c *collection) markPins(ctx context.Context, cutoff time.Time) error {
	names, _, err := c.children(ctx, pinsPath)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return c.pins[name] != Root{} })
	err = c.readChildren(ctx, pinsPath, names, func(name string, got coordinator.Got) error {
		if got.Stat.Mtime.Before(cutoff) && c.s.Delete(ctx, pinsPath+"/"+name, got.Stat.Version) == nil {
			return nil
		}
		var root Root
		if json.Unmarshal(got.Bytes, &root) == nil && blob.ValidPath(root.Key) && blob.RefOf(root.Key).Valid() {
			c.pins[name] = root
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.mark(ctx, slices.Collect(maps.Values(c.pins)))
}

// mark removes the roots, and the files in their manifests, from the candidates.
func (c *collection) mark(ctx context.Context, roots []Root) error {
	manifests := map[string]bool{}
	for _, root := range roots {
		if delete(c.inputs, root.Key); root.Manifest && !c.expanded[root.Key] {
			manifests[root.Key] = true
		}
	}
	if len(c.inputs) == 0 {
		return nil
	}
	var mu sync.Mutex // protects c.inputs, c.expanded and c.usage
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(2) // a manifest can be large
	for key := range manifests {
		g.Go(func() error {
			// A pinned manifest may not be completely uploaded yet. A later call tries again.
			if has, err := c.store.Has(ctx, key); !has {
				return err
			}
			m, err := c.store.ReadManifest(ctx, key)
			mu.Lock()
			defer mu.Unlock()
			if errors.Is(err, blob.ErrMismatch) { // the manifest may list any blob of its namespace
				maps.DeleteFunc(c.inputs, func(other string, _ int64) bool { return path.Dir(other) == path.Dir(key) })
				c.usage.Error = fmt.Sprintf("the manifest %s is damaged, so no input in its directory was deleted; restore or delete the manifest", key)
			} else if err != nil && !errors.Is(err, blob.ErrMalformed) {
				return err
			}
			c.expanded[key] = true
			for _, e := range m {
				delete(c.inputs, blob.Key(path.Dir(key), e.Blob))
			}
			return nil
		})
	}
	return g.Wait()
}

// rootsOf returns the inputs of an encoded spec, even if other fields of the spec are invalid.
func rootsOf(spec []byte) []Root {
	if !bytes.Contains(spec, []byte("inputs")) {
		return nil
	}
	var s struct {
		Inputs   *task.Inputs   `json:"inputs"`
		Workflow *task.Workflow `json:"workflow"`
	}
	_ = json.Unmarshal(spec, &s)
	return specRoots(task.Spec{Inputs: s.Inputs, Workflow: s.Workflow})
}

func (c *collection) markSchedules(ctx context.Context) error {
	names, _, err := c.children(ctx, task.SchedulesPath)
	if err != nil {
		return err
	}
	return c.readChildren(ctx, task.SchedulesPath, names, func(_ string, got coordinator.Got) error {
		schedule, _ := task.ParseSchedule(got.Bytes)
		return c.mark(ctx, rootsOf([]byte(schedule.Spec)))
	})
}

// markTasks marks the inputs and artifacts of the tasks in the queue.
//
// A workflow can be archived between the listing and the read of its spec. The history lacks its
// plan, and the listing may lack the steps that the master created from that plan. A second listing
// has those steps, unless they are in the history. Steps cannot be workflows, so two listings suffice.
func (c *collection) markTasks(ctx context.Context) error {
	vanished, err := c.markListedTasks(ctx)
	if vanished && err == nil {
		_, err = c.markListedTasks(ctx)
	}
	return err
}

// markListedTasks lists the tasks once, and reports whether a spec was gone before it could be read.
func (c *collection) markListedTasks(ctx context.Context) (vanished bool, err error) {
	names, stat, err := c.children(ctx, task.TasksPath)
	if err != nil {
		return false, err
	}
	if tree := attempts.TreeID(stat); tree != c.tree {
		c.tree, c.scanned, c.roots = tree, nil, nil
	}
	var numbers []task.Seq
	var unread []string
	roots := map[task.Seq][]Root{}
	for _, name := range names {
		n, ok := task.ParseSeq(name)
		if !ok {
			continue
		}
		delete(c.namespaces, TaskNamespace(c.tree, task.ID(name)))
		if _, known := slices.BinarySearch(c.scanned, n); !known {
			unread = append(unread, name)
		} else if numbers = append(numbers, n); c.roots[n] != nil {
			roots[n] = c.roots[n]
		}
	}
	if len(c.inputs) > 0 {
		listed := len(numbers) + len(unread)
		err = c.readChildren(ctx, task.TasksPath, unread, func(name string, got coordinator.Got) error {
			n, _ := task.ParseSeq(name)
			if found := rootsOf(got.Bytes); found != nil {
				roots[n] = found
			}
			numbers = append(numbers, n)
			return nil
		})
		vanished = len(numbers) < listed
	}
	slices.Sort(numbers)
	if c.scanned, c.roots = numbers, roots; err != nil {
		return false, err
	}
	return vanished, c.mark(ctx, slices.Concat(slices.Collect(maps.Values(roots))...))
}

func (c *collection) markHistory(ctx context.Context) error {
	names, _, err := c.children(ctx, task.HistoryPath)
	if err != nil || len(c.inputs)+len(c.namespaces) == 0 {
		return err
	}
	return c.readChildren(ctx, task.HistoryPath, names, func(name string, got coordinator.Got) error {
		n, ok := task.ParseHistoryBlock(name)
		if !ok {
			return nil
		}
		block := task.ParseHistory(n, got.Bytes)
		for i := range task.Seq(task.HistoryBlock) {
			number := n*task.HistoryBlock + i
			if namespace := TaskNamespace(c.tree, number.TaskID()); c.namespaces[namespace] {
				if _, found := block.Find(number); found {
					delete(c.namespaces, namespace)
				}
			}
		}
		var roots []Root
		for _, f := range block.Having("inputs") {
			roots = append(roots, rootsOf([]byte(f.Spec))...)
		}
		return c.mark(ctx, roots)
	})
}

func (c *collection) sweepArtifacts(ctx context.Context) error {
	for namespace := range c.namespaces {
		var garbage []blob.Object
		if err := c.store.Backend.List(ctx, namespace, func(o blob.Object) { garbage = append(garbage, o) }); err != nil {
			return err
		}
		if err := c.delete(ctx, garbage); err != nil {
			return err
		}
	}
	return nil
}

// sweepSize is the number of inputs that one sweep deletes. Uploads wait for a sweep, so it is small.
const sweepSize = 200

func (c *collection) sweepInputs(ctx context.Context) error {
	for keys := range slices.Chunk(slices.Collect(maps.Keys(c.inputs)), sweepSize) {
		if err := c.sweep(ctx, keys); err != nil {
			return err
		}
	}
	return nil
}

// sweep deletes the given inputs, except those that have been pinned in the meantime.
func (c *collection) sweep(ctx context.Context, keys []string) error {
	defer c.deleteEphemeral(ctx, sweepPath)
	if _, err := c.createEphemeral(ctx, sweepPath); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := c.markPins(ctx, time.Time{}); err != nil {
		return err
	}
	var garbage []blob.Object
	for _, key := range keys {
		if size, unmarked := c.inputs[key]; unmarked {
			garbage = append(garbage, blob.Object{Key: key, Size: size})
		}
	}
	return c.delete(ctx, garbage)
}

func (c *collection) delete(ctx context.Context, garbage []blob.Object) error {
	garbage = slices.DeleteFunc(garbage, func(o blob.Object) bool { return !blob.ValidPath(o.Key) || !blob.RefOf(o.Key).Valid() })
	var g errgroup.Group // a failure must not abandon requests, because they could take effect after the sweep
	g.SetLimit(Concurrency)
	for _, o := range garbage {
		g.Go(func() error {
			if !time.Now().Before(c.s.Lease()) { // clients stop waiting for the sweep when the session expires
				return fmt.Errorf("%w: the servers have not confirmed the session", coordinator.ErrSessionLost)
			}
			return errorOr(ctx, c.store.Backend.Delete(ctx, o.Key))
		})
		c.usage.Blobs, c.usage.Bytes, c.usage.Freed = c.usage.Blobs-1, c.usage.Bytes-o.Size, c.usage.Freed+o.Size
	}
	return g.Wait()
}
