package tree

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sync/errgroup"
)

// A snapshot is loaded in two parallel phases. First, the section decoders insert the znodes into their
// shards in any order. Then finishLoad links each znode to its parent.

// loadedNodes accumulates the totals and parent links of the znodes that one goroutine has loaded.
// The goroutine computes them right after it decodes each znode, while the znode is still in the
// CPU cache.
type loadedNodes struct {
	digest  uint64
	counts  Counts
	listed  []*node // ephemeral znodes and quota znodes, which must be indexed
	parents []*node // znodes whose records declare children

	// The links field holds one [link] per znode. The shard of the znode's parent determines the
	// bucket.
	links [bucketCount]linkList
}

// bucketCount is the number of buckets into which znodes are grouped before they are linked to
// their parents. With this many buckets, the child names of one bucket fit in the CPU cache. With
// more buckets, the tails of all link lists would not fit in the cache while the lists grow.
const bucketCount = 64

// A linkList is a chunked list of links. It grows by adding chunks instead of copying, because
// garbage collection is off while a snapshot loads.
type linkList [][]link

const (
	minLinkChunk = 16
	maxLinkChunk = 1024
)

func (l *linkList) add(v link) {
	last := len(*l) - 1
	if last >= 0 && len((*l)[last]) < cap((*l)[last]) {
		(*l)[last] = append((*l)[last], v)
		return
	}
	size := minLinkChunk
	if last >= 0 {
		size = min(maxLinkChunk, 2*cap((*l)[last]))
	}
	*l = append(*l, append(make([]link, 0, size), v))
}

// A link holds the data needed to add a child to its parent.
type link struct {
	path   string // the child's path
	tag    uint32 // hash tag of the child's name
	parent uint32 // low bits of the hash of the parent's path, enough to select its shard
}

// add records a loaded znode. It takes the hash of the znode's path and the znode's encoded
// counters.
func (in *loadedNodes) add(n *node, hash uint64, counters *[countersSize]byte) {
	in.digest += digestContent(hash, n) + digestOfCounters(hash, counters)
	in.counts.Znodes++
	in.counts.Bytes += int64(len(n.path) + len(n.data))
	in.counts.addKind(n, 1)
	if n.kind == ephemeral || strings.HasPrefix(n.path, quotaPath) {
		in.listed = append(in.listed, n)
	}
	if n.numChildren != 0 {
		in.parents = append(in.parents, n)
	}
	if n.path == rootPath {
		return
	}
	parentPath, name := splitValid(n.path)
	parent := uint32(xxhash.Sum64String(parentPath))
	in.links[bucketOf(parent)].add(link{n.path, tag(name), parent})
}

// bucketOf returns the bucket that covers the shard of a parent with the given hash.
func bucketOf(parent uint32) int { return int(parent % bucketCount) }

// splitValid is like split, but requires a valid path other than the root.
func splitValid(path string) (parent, name string) {
	slash := strings.LastIndexByte(path, '/')
	return path[:max(1, slash)], path[slash+1:]
}

// finishLoad builds the tree's derived state. All znodes must already be in their shards and
// recorded in the loaded parameter. It returns an error if the znodes do not form a valid tree. It
// may modify nodes, because nothing else refers to them yet.
func (t *Tree) finishLoad(loaded []*loadedNodes) error {
	for _, path := range [...]string{rootPath, systemPath, configPath, quotaPath} {
		if t.find(path) == nil {
			return fmt.Errorf("%q is missing", path)
		}
	}
	for _, in := range loaded {
		t.digest += in.digest
		t.counts.add(in.counts)
		for _, n := range in.listed {
			t.index(n)
		}
	}
	if err := t.linkAll(loaded); err != nil {
		return err
	}
	for _, in := range loaded {
		for _, n := range in.parents {
			if err := checkChildren(n); err != nil {
				return err
			}
		}
	}
	return nil
}

// markLoaded sets the last zxid of a loaded tree and makes all loaded znodes eligible for packing.
func (t *Tree) markLoaded(zxid int64) {
	t.lastZxid = zxid
	for i := range t.shards {
		t.shards[i].lastPackZxid = zxid
	}
}

func checkChildren(n *node) error {
	have := 0
	if n.children != nil {
		have = n.children.len()
	}
	if have != int(n.numChildren) {
		return fmt.Errorf("%q has %d children, but its record declares %d", n.path, have, n.numChildren)
	}
	return nil
}

// linkAll adds every znode to its parent's children, processing the buckets in parallel.
func (t *Tree) linkAll(loaded []*loadedNodes) error {
	// Each record declares a child count, which is untrusted. The budget limits the total number of
	// child names that are preallocated from those counts. A valid tree cannot have more children
	// than znodes.
	var budget atomic.Int64
	budget.Store(int64(t.counts.Znodes))
	var next atomic.Int32
	var g errgroup.Group
	for range runtime.GOMAXPROCS(0) {
		g.Go(func() error { // only this goroutine modifies the parents in its buckets
			for {
				bucket := int(next.Add(1)) - 1
				if bucket >= bucketCount {
					return nil
				}
				if err := t.linkBucket(bucket, loaded, &budget); err != nil {
					return err
				}
			}
		})
	}
	return g.Wait()
}

// linkBucket adds the znodes of one bucket to their parents' children. budget is the number of
// child names for which memory may still be preallocated.
func (t *Tree) linkBucket(bucket int, loaded []*loadedNodes, budget *atomic.Int64) error {
	var recent [256]*node // cache of recently found parents, indexed by hash
	for _, in := range loaded {
		for _, batch := range in.links[bucket] {
			if !allAbsolute(batch) {
				return errors.New("a path does not begin with a slash")
			}
			for _, l := range batch {
				parentPath, name := splitValid(l.path)
				at := &recent[l.parent/bucketCount%uint32(len(recent))]
				if *at == nil || (*at).path != parentPath {
					parent, err := t.parentOf(l, parentPath, budget)
					if err != nil {
						return err
					}
					*at = parent
				}
				(*at).children.addTagged(l.tag, name)
			}
		}
		in.links[bucket] = nil
	}
	return nil
}

// allAbsolute reports whether all paths start with a slash. It also serves as a prefetch: its
// memory loads can overlap, unlike those in linkBucket's loop, and they bring the paths into the
// CPU cache.
func allAbsolute(links []link) bool {
	for i := range links {
		if links[i].path[0] != '/' {
			return false
		}
	}
	return true
}

// parentOf returns the parent znode of a link, and allocates the parent's child set if necessary.
func (t *Tree) parentOf(l link, path string, budget *atomic.Int64) (*node, error) {
	parent := t.shards[shardOf(uint64(l.parent))].get(path, &t.acls.packed)
	switch {
	case parent == nil:
		return nil, fmt.Errorf("%q has no parent", l.path)
	case parent.kind == ephemeral:
		return nil, fmt.Errorf("the parent of %q is ephemeral", l.path)
	case parent.numChildren <= 0:
		return nil, fmt.Errorf("%q has children, but its record declares %d", path, parent.numChildren)
	}
	if parent.children == nil {
		parent.children = new(nameSet)
		if n := int64(parent.numChildren); budget.Add(-n) >= 0 {
			parent.children.reserve(int(n))
		}
	}
	return parent, nil
}
