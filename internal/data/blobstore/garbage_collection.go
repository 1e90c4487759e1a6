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
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
)

// A collector deletes the blobs that nothing refers to. See the package documentation.
type collector struct {
	s        *coordinator.Session
	claimant *claimant

	// The inputs of a spec never change, so each spec is read only once.
	tree    string
	scanned []task.Seq // sorted
	roots   map[task.Seq][]Root
}

func newCollector(s *coordinator.Session) *collector {
	return &collector{s: s, claimant: newClaimant(s)}
}

var errBusy = errors.New("another master is collecting garbage")

// runIfDue collects garbage and publishes the usage. Unless force is true or a client has requested
// a collection, it does nothing if another master has collected recently.
func (c *collector) runIfDue(ctx context.Context, store *openStore, force bool) error {
	lock, err := createEphemeral(ctx, c.s, collectorPath)
	if err != nil {
		return err
	}
	defer deleteEphemeral(ctx, c.s, collectorPath)
	data, _, err := c.s.Get(ctx, Path)
	before := parseSettings(data)
	if err != nil || before.root() != store.root || !force && before.Collect <= before.Collected && lock.Ctime.Sub(before.Measured) < collectInterval/2 {
		return err
	}
	uploaded, _, _ := readUploaded(ctx, c.s) // after an error, uploads count twice until the next collection
	usage, failure := c.collect(ctx, store, lock.Ctime)
	if errors.Is(failure, errOutdated) { // this master is about to stop serving, and another may have the store
		return errBusy
	}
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

// A collection is the state of one garbage collection.
type collection struct {
	*collector
	store blob.Store
	usage Usage

	opened    *openStore
	claim     claim
	inspected time.Time // when the claim was last compared with the store

	sizes map[string]int64 // of all inputs, and of all namespaces of artifacts

	// These fields hold the candidates for deletion. Marking removes entries.
	inputs     map[string]int64 // sizes by key
	namespaces map[string]bool  // the namespaces of artifacts

	expanded map[string]bool // the keys of the manifests whose files are marked
	pins     map[string]Root // by name

	unsavedLedger []byte
	expiredPins   []Root
	incomplete    map[string]bool // the namespaces of inputs in which a spec's manifest is missing or malformed
}

// collect deletes garbage, given the time on ZooKeeper's clock. The caller must hold collectorPath.
// If the cluster has lost its claim, collect only measures the usage and deletes expired pins.
func (c *collector) collect(ctx context.Context, store *openStore, now time.Time) (Usage, error) {
	held, err := c.obtainClaim(ctx, store)
	if err != nil {
		return Usage{}, err
	}
	if dir, ok := store.Backend.(*blob.Dir); ok && held.Lost == "" {
		dir.RemoveAbandoned(time.Now().Add(-time.Hour))
	}
	run := &collection{
		collector: c, opened: store, store: blob.Store{Backend: store.Backend, Patience: ClientPatience},
		claim: held, usage: Usage{Measured: now.UTC(), Suspended: held.suspension()},
		sizes: map[string]int64{}, inputs: map[string]int64{}, namespaces: map[string]bool{},
		expanded: map[string]bool{}, incomplete: map[string]bool{}, pins: map[string]Root{},
	}
	// The order matters. References move from pins to schedules to tasks to the history, and each
	// copy is created before its original is deleted.
	err = run.store.Walk(ctx, "", run.addCandidate)
	if err == nil {
		err = run.markPins(ctx, now.Add(-PinLifetime))
	}
	if err != nil || held.Lost != "" {
		return run.usage, err
	}
	var steps []func(context.Context) error
	if len(run.inputs)+len(run.namespaces) > 0 {
		steps = append(steps, run.markSchedules, run.markTasks, run.markJournals, run.markHistory)
	}
	for _, step := range append(steps, run.spareUnknown, run.sweepArtifacts, run.sweepInputs) {
		if err := step(ctx); err != nil {
			return run.usage, err
		}
	}
	if err := run.saveLedger(ctx); err != nil { // the usage is valid nevertheless
		run.usage.Error = err.Error()
	}
	return run.usage, nil
}

// obtainClaim confirms the claim, or adopts the store if an operator has requested that.
func (c *collector) obtainClaim(ctx context.Context, store *openStore) (claim, error) {
	_, requested, err := c.s.Exists(ctx, adoptPath)
	if err != nil {
		return claim{}, err
	}
	if !requested {
		return c.claimant.confirm(ctx, store)
	}
	held, err := c.claimant.adopt(ctx, store)
	if err == nil {
		err = c.s.Delete(ctx, adoptPath, coordinator.AnyVersion)
	}
	return held, err
}

// addCandidate records an object of the store. It leaves objects with unknown keys alone.
func (c *collection) addCandidate(o blob.Object) {
	if !blob.ValidPath(o.Key) || !blob.RefOf(o.Key).Valid() {
		return
	}
	c.usage.Blobs, c.usage.Bytes = c.usage.Blobs+1, c.usage.Bytes+o.Size
	if namespace := artifactNamespace(o.Key); namespace != "" {
		c.namespaces[namespace] = true
		c.sizes[namespace] += o.Size
	} else if path.Dir(path.Dir(o.Key)) == inputsDir {
		c.inputs[o.Key], c.sizes[o.Key] = o.Size, o.Size
	}
}

// markPins marks the pinned inputs, and deletes the pins that were last renewed before the cutoff.
func (c *collection) markPins(ctx context.Context, cutoff time.Time) error {
	names, _, err := listChildren(ctx, c.s, pinsPath)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return c.pins[name] != Root{} })
	err = readChildren(ctx, c.s, pinsPath, names, func(name string, got coordinator.Got) error {
		expired := got.Stat.Mtime.Before(cutoff) && c.s.Delete(ctx, pinsPath+"/"+name, got.Stat.Version) == nil
		var root Root
		switch {
		case json.Unmarshal(got.Bytes, &root) != nil || !blob.ValidPath(root.Key) || !blob.RefOf(root.Key).Valid():
		case expired:
			c.expiredPins = append(c.expiredPins, root)
		default:
			c.pins[name] = root
		}
		return nil
	})
	if err != nil {
		return err
	}
	// A pinned manifest may not be completely uploaded yet. A later call tries again.
	_, err = c.markAvailable(ctx, slices.Collect(maps.Values(c.pins)))
	return err
}

// mark marks the inputs of specs. If a manifest is lost, its files get the grace period, because an
// operator may restore the manifest.
func (c *collection) mark(ctx context.Context, roots []Root) error {
	unreadable, err := c.markAvailable(ctx, roots)
	for _, key := range unreadable {
		c.incomplete[path.Dir(key)] = true
	}
	return err
}

// markAvailable removes the roots, and the files in their manifests, from the candidates. It returns
// the keys of the manifests that are missing or malformed.
func (c *collection) markAvailable(ctx context.Context, roots []Root) (unreadable []string, err error) {
	manifests := map[string]bool{}
	for _, root := range roots {
		if delete(c.inputs, root.Key); root.Manifest && !c.expanded[root.Key] {
			manifests[root.Key] = true
		}
	}
	if len(c.inputs) == 0 {
		return nil, nil
	}
	var mu sync.Mutex     // protects c.inputs, c.expanded and c.usage
	const concurrency = 2 // a manifest can be large
	err = async.Each(ctx, concurrency, slices.Collect(maps.Keys(manifests)), func(ctx context.Context, key string) error {
		if has, err := c.store.Has(ctx, key); !has {
			return err
		}
		m, err := c.store.ReadManifest(ctx, key)
		mu.Lock()
		defer mu.Unlock()
		if errors.Is(err, blob.ErrMismatch) { // the manifest may list any blob of its namespace
			maps.DeleteFunc(c.inputs, func(other string, _ int64) bool { return path.Dir(other) == path.Dir(key) })
			c.usage.Error = fmt.Sprintf("the manifest %s is damaged, so no input in its directory was deleted; restore or delete the manifest", key)
		} else if errors.Is(err, blob.ErrMalformed) {
			return nil
		} else if err != nil {
			return err
		}
		c.expanded[key] = true
		for _, e := range m {
			delete(c.inputs, blob.Key(path.Dir(key), e.Blob))
		}
		return nil
	})
	maps.DeleteFunc(manifests, func(key string, _ bool) bool { return c.expanded[key] })
	return slices.Collect(maps.Keys(manifests)), err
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
	return readAllChildren(ctx, c.s, task.SchedulesPath, func(_ string, got coordinator.Got) error {
		schedule, _ := task.ParseSchedule(got.Bytes)
		return c.mark(ctx, rootsOf([]byte(schedule.Spec)))
	})
}

// markTasks marks the inputs and artifacts of the tasks in the queue.
//
// A workflow can be archived between the listing and the read of its spec. The history may lack its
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
	names, stat, err := listChildren(ctx, c.s, task.TasksPath)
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
		err = readChildren(ctx, c.s, task.TasksPath, unread, func(name string, got coordinator.Got) error {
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
	names, _, err := listChildren(ctx, c.s, task.HistoryPath)
	if err != nil || len(c.inputs)+len(c.namespaces) == 0 {
		return err
	}
	return readChildren(ctx, c.s, task.HistoryPath, names, func(name string, got coordinator.Got) error {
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
		if len(c.inputs) == 0 {
			return nil
		}
		records := block.Having("inputs") // a record also has this word if only its definition has inputs
		if err := taskstore.RestoreSpecs(ctx, c.s, records); err != nil {
			return err
		}
		var roots []Root
		for _, f := range records {
			roots = append(roots, rootsOf([]byte(f.Spec))...)
		}
		return c.mark(ctx, roots)
	})
}

func (c *collection) sweepArtifacts(ctx context.Context) error {
	for namespace := range c.namespaces {
		var garbage []blob.Object
		if err := c.store.Walk(ctx, namespace, func(o blob.Object) { garbage = append(garbage, o) }); err != nil {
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
	defer deleteEphemeral(ctx, c.s, sweepPath)
	if _, err := createEphemeral(ctx, c.s, sweepPath); err != nil {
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
	for batch := range slices.Chunk(garbage, sweepSize) {
		if err := c.checkClaim(ctx); err != nil {
			return err
		}
		if err := c.deleteBatch(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// checkClaim returns an error if another cluster has adopted the store during the collection.
func (c *collection) checkClaim(ctx context.Context) error {
	if time.Since(c.inspected) < time.Second {
		return nil
	}
	held, _, err := c.claimant.inspect(ctx, c.opened)
	if err == nil && held.Lost != "" {
		err = errors.New(held.suspension())
	}
	c.inspected = time.Now()
	return err
}

func (c *collection) deleteBatch(ctx context.Context, garbage []blob.Object) error {
	var g errgroup.Group // a failure must not abandon requests, because they could take effect after the sweep
	g.SetLimit(Concurrency)
	for _, o := range garbage {
		g.Go(func() error {
			return c.store.Do(ctx, func(ctx context.Context) error {
				if !time.Now().Before(c.s.Lease()) { // clients stop waiting for the sweep when the session expires
					return fmt.Errorf("%w: the servers have not confirmed the session", coordinator.ErrSessionLost)
				}
				return errorOr(ctx, c.store.Backend.Delete(ctx, o.Key))
			})
		})
		c.usage.Blobs, c.usage.Bytes, c.usage.Freed = c.usage.Blobs-1, c.usage.Bytes-o.Size, c.usage.Freed+o.Size
	}
	return g.Wait()
}
