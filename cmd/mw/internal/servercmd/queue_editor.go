package servercmd

import (
	"crypto/rand"
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/tree"
)

// maxSkip is the most task numbers that a restore skips. It keeps restored tasks well within 2³¹
// numbers of new tasks; see [task.Seq.Compare].
const maxSkip = 1 << 29

// defaultSkip returns how many task numbers to skip when data of the given age is restored:
// 10,000,000 plus 1,000 per second. Because the result grows with time, a second restore of the same
// backup also skips the numbers that were issued after the first restore.
func defaultSkip(age time.Duration) int {
	return int(min(10_000_000+1000*int64(max(age, 0)/time.Second), maxSkip))
}

// A queueEditor changes the task queues in a copy of a tree while no server is running. It advances their task
// counters, so that IDs issued after a backup are not issued again. It also pauses the cluster and records the restore.
type queueEditor struct {
	original *tree.Tree
	zxid     int64
	clusters []*storedCluster
	changed  map[string]tree.Record // new and replaced znodes, by path
	deleted  map[string]bool
}

// A storedCluster is one task queue in the tree. Several clusters can share a tree through chroots.
type storedCluster struct {
	Tasks string   // the path of its /tasks znode
	Next  task.Seq // the number of its next task

	root  string // the chroot; "" if there is none
	tasks tree.Record
	names []string // the children of /tasks
}

// newQueueEditor finds the clusters in a tree whose last transaction has the given zxid.
func newQueueEditor(t *tree.Tree, zxid int64) *queueEditor {
	e := &queueEditor{original: t, zxid: zxid, changed: make(map[string]tree.Record), deleted: make(map[string]bool)}
	byPath := make(map[string]*storedCluster)
	for r := range t.Records() {
		if root, ok := strings.CutSuffix(r.Path, task.TasksPath); ok {
			byPath[r.Path] = &storedCluster{Tasks: r.Path, Next: task.Seq(r.Creates), root: root, tasks: r}
		}
	}
	for r := range t.Records() {
		dir, name := path.Split(r.Path)
		if _, isTask := task.ParseSeq(name); isTask {
			if c := byPath[strings.TrimSuffix(dir, "/")]; c != nil {
				c.names = append(c.names, name)
			}
		}
	}
	for _, p := range slices.Sorted(maps.Keys(byPath)) {
		if c := byPath[p]; len(c.names) > 0 || e.exists(c.root+task.AssignPath) {
			e.clusters = append(e.clusters, c)
		}
	}
	return e
}

func (e *queueEditor) exists(path string) bool {
	_, err := e.original.Exists(path)
	return err == nil
}

// Clusters returns the clusters, ordered by path.
func (e *queueEditor) Clusters() []*storedCluster { return e.clusters }

// Skip advances a cluster's task counter by n numbers.
func (e *queueEditor) Skip(c *storedCluster, n uint32) {
	if n == 0 {
		return
	}
	c.Next += task.Seq(n)
	c.tasks.Creates = int32(c.Next)
	// The record supplies the counter's highest bit. It may advance only if no task lacks its key's znode.
	if keyed := task.ParseKeyed(c.tasks.Data); keyed.All(c.tasks.Version) || len(c.names) == 0 {
		keyed.Below = c.Next
		c.tasks.Data = keyed.Encode()
	}
	e.changed[c.Tasks] = c.tasks
}

// Wrap moves a cluster's task counter past the number at which Apache ZooKeeper stops counting. It
// returns false and changes nothing if the counter is far from that number.
func (e *queueEditor) Wrap(c *storedCluster) bool {
	if c.Next < records.EarliestCounter || c.Next >= records.CounterWrapped {
		return false
	}
	to := task.Seq(records.CounterWrapped)
	if c.Next == records.CounterWrapped-1 {
		// A stuck server issues negative numbers to pipelined requests, without storing the counter.
		to += task.Seq(defaultSkip(0))
	}
	e.Skip(c, uint32(to-c.Next))
	return true
}

// Pause writes the record that pauses all queues and schedules of a cluster. It returns false and changes nothing if
// the cluster has neither tasks nor queues, because its znodes then belong to another program.
func (e *queueEditor) Pause(c *storedCluster) bool {
	now := time.Now().UnixMilli()
	created := func(path string, acl []tree.ACL) tree.Record {
		return tree.Record{Path: path, ACL: acl, Czxid: e.zxid, Mzxid: e.zxid, Pzxid: e.zxid, Ctime: now, Mtime: now}
	}
	if !e.exists(c.root+task.QueuesPath) && len(c.names) == 0 {
		return false
	}
	parent := created(c.root+task.QueuesPath, c.tasks.ACL)
	for r := range e.original.Records() {
		if r.Path == parent.Path {
			parent = r
		}
	}
	pause := created(c.root+restorepause.Path, childACL(parent.ACL))
	pause.Data = new(restorepause.Record).Encode()
	if !e.exists(pause.Path) {
		parent.Creates, parent.Pzxid = parent.Creates+1, e.zxid
	}
	e.changed[pause.Path], e.changed[parent.Path] = pause, parent
	return true
}

// EndLeases removes a cluster's remote workers, as the end of their sessions removes other workers. They would
// otherwise fetch their assignments of the time of the backup, and run those tasks again.
func (e *queueEditor) EndLeases(c *storedCluster) {
	for r := range e.original.Records() {
		if instance, ok := strings.CutPrefix(r.Path, c.root+records.LeaseDir+"/"); ok && e.exists(c.root+task.AssignmentsPath(instance)) {
			e.deleted[r.Path], e.deleted[c.root+task.WorkerPath(instance)] = true, true
		}
	}
}

// childACL returns the ACL for a queue's settings, given the ACL of /queues. Identities that may
// create settings may also change them.
func childACL(parent []tree.ACL) []tree.ACL {
	acl := slices.Clone(parent)
	for i := range acl {
		if acl[i].Perms&tree.PermCreate != 0 {
			acl[i].Perms |= tree.PermWrite
		}
	}
	return acl
}

// MarkRestored adds a restore to a cluster's [records.RestoreLog]. The cluster then deletes no blobs until
// an operator hands the store over. MarkRestored reports whether the cluster has a blob store.
func (e *queueEditor) MarkRestored(c *storedCluster) (hasStore bool) {
	for r := range e.original.Records() {
		switch r.Path {
		case c.root + blobstore.Path:
			var settings blobstore.Settings
			hasStore = json.Unmarshal(r.Data, &settings) == nil && settings.URL != ""
		case c.root + records.RestoreLogPath:
			r.Version++
			r.Data, r.Mzxid, r.Mtime = records.AppendRestore(r.Data, rand.Text()), e.zxid, time.Now().UnixMilli()
			e.changed[r.Path] = r
		}
	}
	return hasStore
}

// Tokens returns the names of a cluster's API tokens, in order.
func (e *queueEditor) Tokens(c *storedCluster) (names []string) {
	dir := c.root + task.TokensPath + "/"
	for r := range e.original.Records() {
		if name, ok := strings.CutPrefix(r.Path, dir); ok {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// JoinTokens returns the IDs of the unexpired join tokens of a cluster that "mw cluster" manages.
func (e *queueEditor) JoinTokens() (ids []string) {
	znodes := make(map[string][]byte)
	for r := range e.original.Records() {
		if strings.HasPrefix(r.Path, enroll.Path) {
			znodes[r.Path] = r.Data
		}
	}
	stored, _ := enroll.ParseStored(znodes) // A cluster that was set up manually has no join tokens.
	for _, t := range stored.Tokens(stored.Cluster) {
		if !t.Expired(time.Now()) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// Tree returns the edited tree. It returns the original tree if nothing was changed.
func (e *queueEditor) Tree() (*tree.Tree, error) {
	if len(e.changed) == 0 {
		return e.original, nil
	}
	return tree.Load(e.zxid, func(yield func(tree.Record) bool) {
		for r := range e.original.Records() {
			if _, replaced := e.changed[r.Path]; !replaced && !e.deleted[r.Path] && !yield(r) {
				return
			}
		}
		for _, r := range e.changed {
			if !yield(r) {
				return
			}
		}
	})
}
