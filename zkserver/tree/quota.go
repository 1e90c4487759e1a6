package tree

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// Quotas work as in Apache ZooKeeper (Administrator's Guide, "Quotas"; DataTree, StatsTrack). To
// limit /a, a client writes the limits to /zookeeper/quota/a/zookeeper_limits and creates
// /zookeeper/quota/a/zookeeper_stats. The tree writes the usage to the stats znode. A usage update
// changes only that znode's data: it does not increment the version or trigger watches.
const (
	quotaLimitsName = "zookeeper_limits"
	quotaStatsName  = "zookeeper_stats"
)

// maxTrack limits the data length of a quota znode, because every write under the quota parses and
// rewrites that data.
const maxTrack = 1 << 10

// A track is the parsed data of a quota znode, like Apache ZooKeeper's StatsTrack: a list of named
// numbers. A missing number reads as -1.
type track []trackField

type trackField struct {
	name  string
	value int64
}

const (
	trackCount     = "count"
	trackBytes     = "bytes"
	trackHardCount = "countHardLimit"
	trackHardBytes = "byteHardLimit"
)

// parseTrack parses data such as "count=4,bytes=5=;countHardLimit=10;byteHardLimit=10". Fields may
// be separated by any mix of commas and semicolons. If a name occurs twice, the last value wins.
func parseTrack(data []byte) (track, bool) {
	if len(data) > maxTrack {
		return nil, false
	}
	var t track
	s := strings.TrimRight(string(data), ",;")
	for s != "" {
		end := strings.IndexAny(s, ",;")
		field := s
		if end >= 0 {
			field, s = s[:end], strings.TrimLeft(s[end:], ",;")
		} else {
			s = ""
		}
		name, rest, ok := strings.Cut(strings.TrimRight(field, "="), "=")
		if !ok {
			return nil, false
		}
		text, _, _ := strings.Cut(rest, "=")
		value := int64(-1)
		if text != "" {
			var err error
			if value, err = strconv.ParseInt(text, 10, 64); err != nil {
				return nil, false
			}
		}
		t.set(name, value)
	}
	return t, true
}

func (t track) get(name string) int64 {
	for _, f := range t {
		if f.name == name {
			return f.value
		}
	}
	return -1
}

func (t *track) set(name string, value int64) {
	for i := range *t {
		if (*t)[i].name == name {
			(*t)[i].value = value
			return
		}
	}
	*t = append(*t, trackField{name, value})
}

// encode formats the quota data so that ZooKeeper 3.4 can also parse it. It writes the "count" and
// "bytes" fields first. An "=" follows, at which 3.4 parsers stop, and then the other fields sorted
// by name.
func (t track) encode() []byte {
	var b []byte
	b = append(b, "count="...)
	b = strconv.AppendInt(b, t.get(trackCount), 10)
	b = append(b, ",bytes="...)
	b = strconv.AppendInt(b, t.get(trackBytes), 10)
	others := slices.DeleteFunc(slices.Clone(t), func(f trackField) bool {
		return f.name == trackCount || f.name == trackBytes
	})
	slices.SortFunc(others, func(a, b trackField) int { return strings.Compare(a.name, b.name) })
	if len(others) > 0 {
		b = append(b, '=')
	}
	for _, f := range others {
		b = append(b, ';')
		b = append(b, f.name...)
		b = append(b, '=')
		b = strconv.AppendInt(b, f.value, 10)
	}
	return b
}

// quotaZnode parses the path of a quota's limits or stats znode. It returns the path that the quota
// applies to ("" for the root) and the name of the quota znode. For any other path, ok is false.
func quotaZnode(path string) (target, name string, ok bool) {
	below, ok := strings.CutPrefix(path, quotaPath+"/")
	if !ok {
		return "", "", false
	}
	slash := strings.LastIndexByte(below, '/')
	name = below[slash+1:]
	if name != quotaLimitsName && name != quotaStatsName {
		return "", "", false
	}
	return path[len(quotaPath) : len(path)-len(name)-1], name, true
}

// checkQuotaData rejects invalid data in a quota znode, and a quota on the root. Apache ZooKeeper
// 3.8.0 accepts both and then fails to restart (CVE-2026-100300).
func checkQuotaData(txn *Txn, path string, data []byte) error {
	if txn.Rules&AnyQuotaData != 0 {
		return nil
	}
	target, _, ok := quotaZnode(path)
	if !ok {
		return nil
	}
	if _, valid := parseTrack(data); !valid || target == "" {
		return ErrBadArguments
	}
	return nil
}

// linkQuota and unlinkQuota update the quotas when a znode is added or removed.
func (t *Tree) linkQuota(n *node) {
	if target, name, ok := quotaZnode(n.path); ok && target != "" && name == quotaLimitsName {
		t.quotas.add(target)
	}
}

func (t *Tree) unlinkQuota(n *node) {
	if target, name, ok := quotaZnode(n.path); ok && target != "" && name == quotaLimitsName {
		t.quotas.remove(target)
	}
}

// readQuota returns a quota's limits or stats znode and its parsed data. The parsed data is empty
// if the znode's data is invalid, which can happen only after an import.
func (t *Tree) readQuota(target, name string) (*node, track) {
	n := t.find(quotaPath + target + "/" + name)
	if n == nil {
		return nil, nil
	}
	numbers, _ := parseTrack(n.data)
	return n, numbers
}

// checkQuota checks a write at path against the quota. The size and count parameters are the bytes
// and znodes that the write adds. It returns ErrQuotaExceeded if the write would exceed a hard
// limit, and sets r.OverQuota if it would exceed a soft limit. The usage includes earlier
// operations of the same multi.
func (t *Tree) checkQuota(txn *Txn, path string, size, count int64, r *Result) error {
	if txn.Rules&EnforceQuota == 0 {
		return nil
	}
	target := t.quotas.longest(path)
	if target == "" {
		return nil
	}
	_, limits := t.readQuota(target, quotaLimitsName)
	stats, used := t.readQuota(target, quotaStatsName)
	if stats == nil {
		return nil
	}
	over := func(diff int64, soft, hard string) error {
		if diff == 0 || limits.get(soft) < 0 && limits.get(hard) < 0 {
			return nil
		}
		now := used.get(soft) + diff
		switch {
		case limits.get(hard) >= 0 && now > limits.get(hard):
			return ErrQuotaExceeded
		case limits.get(hard) < 0 && now > limits.get(soft):
			r.OverQuota = target
		}
		return nil
	}
	if err := over(count, trackCount, trackHardCount); err != nil {
		return err
	}
	return over(size, trackBytes, trackHardBytes)
}

// addUsage adds the given number of bytes (size) and znodes (count) to the usage of the quota that
// covers path.
func (t *Tree) addUsage(path string, size, count int64) {
	target := t.quotas.longest(path)
	if target == "" {
		return
	}
	old, used := t.readQuota(target, quotaStatsName)
	if old == nil {
		return
	}
	used.set(trackCount, used.get(trackCount)+count)
	used.set(trackBytes, used.get(trackBytes)+size)
	t.setTrack(old, used)
}

// setTrack replaces the data of a stats znode without changing its version or timestamps.
func (t *Tree) setTrack(old *node, numbers track) {
	data := numbers.encode()
	if bytes.Equal(old.data, data) {
		return
	}
	n := *old
	n.data = data
	t.replace(n.path, &n)
}

// recount recomputes a quota's usage from the tree.
func (t *Tree) recount(target string) {
	n, _ := t.readQuota(target, quotaStatsName)
	if n == nil {
		return
	}
	count, size := t.sizeOf(target)
	t.setTrack(n, track{{trackCount, count}, {trackBytes, size}})
}

// RecountQuotas recomputes the usage of all quotas, for snapshots written by programs that did not
// track usage. The order matters, because one quota's stats znode may count toward another quota.
// Quotas are therefore processed in sorted order, so that all members get the same result.
func (t *Tree) RecountQuotas() {
	for _, target := range slices.Sorted(slices.Values(t.quotas.all())) {
		t.recount(target)
	}
}

// quotaPaths is a trie of the paths that have a quota, keyed by path component. Most trees have few
// quotas, so most lookups end at the first component. The zero value is empty.
//
// Invariant: every trie node except the root has a path or children.
type quotaPaths struct {
	path     string // the quota's path, or "" if this trie node has no quota
	children map[string]*quotaPaths
}

// firstName splits an absolute path into its first component and the rest.
func firstName(path string) (name, rest string) {
	if end := strings.IndexByte(path[1:], '/'); end >= 0 {
		return path[1 : 1+end], path[1+end:]
	}
	return path[1:], ""
}

// add adds a valid path other than the root.
func (q *quotaPaths) add(path string) {
	for rest := path; rest != ""; {
		var name string
		name, rest = firstName(rest)
		next := q.children[name]
		if next == nil {
			next = new(quotaPaths)
			if q.children == nil {
				q.children = make(map[string]*quotaPaths)
			}
			q.children[name] = next
		}
		q = next
	}
	q.path = path
}

// remove removes a path and prunes the trie nodes that become unused.
func (q *quotaPaths) remove(path string) {
	keep, branch := q, "" // keep.children[branch] is the largest subtrie that leads only to path
	for rest := path; rest != ""; {
		var name string
		name, rest = firstName(rest)
		if branch == "" || q.path != "" || len(q.children) > 1 {
			keep, branch = q, name
		}
		if q = q.children[name]; q == nil {
			return
		}
	}
	q.path = ""
	if len(q.children) == 0 {
		delete(keep.children, branch)
	}
}

// longest returns the path of the innermost quota that covers a valid path, or "" if there is none.
func (q *quotaPaths) longest(path string) string {
	found := ""
	for rest := path; len(rest) > 1 && len(q.children) > 0; {
		var name string
		name, rest = firstName(rest)
		if q = q.children[name]; q == nil {
			break
		}
		if q.path != "" {
			found = q.path
		}
	}
	return found
}

// all returns the paths, in no order.
func (q *quotaPaths) all() []string {
	var paths []string
	for todo := []*quotaPaths{q}; len(todo) > 0; {
		last := len(todo) - 1
		q, todo = todo[last], todo[:last]
		if q.path != "" {
			paths = append(paths, q.path)
		}
		for _, next := range q.children {
			todo = append(todo, next)
		}
	}
	return paths
}
