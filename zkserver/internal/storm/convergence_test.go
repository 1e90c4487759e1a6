package storm

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/zkserver/internal/storm/history"
)

// A znode is the state of a znode that clients can observe.
type znode struct {
	data string
	stat zk.Stat
	acl  string
}

// readTree reads a member's whole tree after a sync, bypassing the proxies.
func readTree(m *member) (map[string]znode, error) {
	conn, events, err := zk.Connect([]string{m.client}, 10*time.Second, zk.WithLogger(quietLogger{}))
	if err != nil {
		return nil, err
	}
	go func() { // exits when the connection is closed
		for range events {
		}
	}()
	defer conn.Close()
	if _, err := conn.Sync("/"); err != nil {
		return nil, fmt.Errorf("sync %s: %w", m.name, err)
	}
	found := map[string]znode{}
	var look func(path string) error
	look = func(path string) error {
		data, stat, err := conn.Get(path)
		if err != nil {
			return fmt.Errorf("get %s from %s: %w", path, m.name, err)
		}
		acl, _, err := conn.GetACL(path)
		if err != nil {
			return fmt.Errorf("get ACL of %s from %s: %w", path, m.name, err)
		}
		names, _, err := conn.Children(path)
		if err != nil {
			return fmt.Errorf("list %s of %s: %w", path, m.name, err)
		}
		found[path] = znode{string(data), *stat, fmt.Sprint(acl)}
		for _, name := range names {
			if err := look(strings.TrimSuffix(path, "/") + "/" + name); err != nil && !errors.Is(err, zk.ErrNoNode) {
				return err
			}
		}
		return nil
	}
	return found, look("/")
}

// readTrees reads the trees of all members concurrently.
func (e *ensemble) readTrees() ([]map[string]znode, error) {
	all := make([]map[string]znode, len(e.members))
	var g errgroup.Group
	for i, m := range e.members {
		g.Go(func() (err error) {
			all[i], err = readTree(m)
			return err
		})
	}
	return all, g.Wait()
}

// checkConvergence waits until every member is serving and all ephemeral znodes are gone. It then
// checks that all members have the same tree, and records a final read of each znode that the
// workload uses as a register. It returns the tree.
func (e *ensemble) checkConvergence(t testing.TB, l *load) map[string]znode {
	t.Helper()
	for _, m := range e.members {
		await(t, 2*time.Minute, m.name+" serves again", func() bool { return m.mode() != "" })
	}
	last := connect(t, &l.rec, "last", nil, e.clientAddrs())
	defer last.conn.Close()
	await(t, time.Minute, "no ephemeral znode is left", func() bool {
		o := last.list(ephemerals)
		return o.Code == history.OK && len(o.Names) == 0
	})
	last.conn.Close()

	begin := now()
	trees, err := e.readTrees()
	if err != nil {
		t.Fatal(err)
	}
	end := now()
	for i, tree := range trees {
		for _, d := range differences(trees[0], tree, e.product.mustMatch) {
			t.Errorf("%s and %s differ: %s", e.members[0].name, e.members[i].name, d)
		}
		e.recordFinalReads(l, tree, begin, end)
	}
	return trees[0]
}

// recordFinalReads adds one read of every register znode to the history. The values come from the
// given final tree.
func (e *ensemble) recordFinalReads(l *load, tree map[string]znode, begin, end int64) {
	paths := map[string]bool{}
	for _, o := range l.rec.Ops() {
		if strings.HasPrefix(o.Path, registers+"/") {
			paths[o.Path] = true
		}
	}
	for path := range paths {
		o := history.Op{Client: "last", Kind: history.Read, Path: path, Begin: begin, End: end, Code: history.NoNode}
		if z, ok := tree[path]; ok {
			o.Code, o.Value, o.Version, o.Zxid = history.OK, z.data, z.stat.Version, z.stat.Mzxid
		}
		l.rec.Add(o)
	}
}

// differences describes the first five differences between two trees.
func differences(a, b map[string]znode, alike func(path string) bool) []string {
	var d []string
	both := maps.Clone(a)
	maps.Copy(both, b)
	for _, path := range slices.Sorted(maps.Keys(both)) {
		if a[path] != b[path] && alike(path) && len(d) < 5 {
			d = append(d, fmt.Sprintf("%s: %+v, %+v", path, a[path], b[path]))
		}
	}
	return d
}
