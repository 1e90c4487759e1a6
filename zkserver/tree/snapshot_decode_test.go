package tree

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// sampleTree returns a small tree with every kind of znode.
func sampleTree(t testing.TB) *Tree {
	t.Helper()
	tr := New()
	for i, op := range []Op{
		Create{Path: "/a", Data: []byte("data"), ACL: []ACL{{31, "world", "anyone"}}},
		Create{Path: "/a/e", ACL: []ACL{{1, "world", "anyone"}, {2, "digest", "u:h"}}, Mode: Ephemeral},
		Create{Path: "/a/c", Data: []byte{}, ACL: []ACL{{31, "world", "anyone"}}, Mode: Container},
		Create{Path: "/a/t", ACL: []ACL{{31, "ip", "192.0.2.0/24"}}, Mode: PersistentSequentialTTL, TTL: 77},
		SetData{Path: "/a", Data: []byte("more"), Version: 0},
	} {
		if r := tr.Apply(Txn{Zxid: int64(i) + 1<<32, Time: 1e12, Session: 5, Op: op}); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return tr
}

// TestReadDetectsAllCorruption truncates and corrupts a snapshot at every byte. Each error must
// include the offset.
func TestReadDetectsAllCorruption(t *testing.T) {
	bin := snapshotOf(t, sampleTree(t))
	if _, err := Read(bytes.NewReader(bin)); err != nil {
		t.Fatal(err)
	}
	offset := regexp.MustCompile(`^tree: read snapshot: offset \d+: .`)
	for i := range bin {
		if _, err := Read(bytes.NewReader(bin[:i])); err == nil || !offset.MatchString(err.Error()) {
			t.Errorf("cut at %d: error = %v", i, err)
		}
		for _, flip := range []byte{0x01, 0x80} {
			bad := bytes.Clone(bin)
			bad[i] ^= flip
			if _, err := Read(bytes.NewReader(bad)); err == nil || !offset.MatchString(err.Error()) {
				t.Errorf("byte %d changed by %#x: error = %v", i, flip, err)
			}
		}
	}
}

// TestReadStopsAtEndOfSnapshot checks that Read does not consume the bytes after the snapshot.
func TestReadStopsAtEndOfSnapshot(t *testing.T) {
	r := bytes.NewReader(append(snapshotOf(t, sampleTree(t)), "rest"...))
	if _, err := Read(r); err != nil {
		t.Fatal(err)
	}
	if rest, _ := io.ReadAll(r); string(rest) != "rest" {
		t.Errorf("left %q", rest)
	}
}

// forge builds a snapshot with a single section that contains arbitrary records. Its checksums are
// valid.
func forge(h header, count uint32, records []byte) []byte {
	b := appendHeader(nil, h)
	if count > 0 {
		section := append(make([]byte, sectionHead), records...)
		putSectionHead(section, count)
		b = append(b, section...)
	}
	b = append(b, make([]byte, sectionHead)...)
	return appendFooter(b, uint64(min(count, 1)), uint64(count))
}

// TestReadRejectsInvalidTrees reads snapshots that have valid checksums but an invalid structure.
func TestReadRejectsInvalidTrees(t *testing.T) {
	world := newACLTable()
	open := world.intern([]ACL{{31, "world", "anyone"}})
	system := func(change func(path string, n *node)) (nodes []*node) {
		for path, children := range map[string]int32{rootPath: 1, systemPath: 2, configPath: 0, quotaPath: 0} {
			n := &node{path: path, acl: open, numChildren: children}
			change(path, n)
			nodes = append(nodes, n)
		}
		return nodes
	}
	tests := []struct {
		name  string
		nodes []*node
		want  string
	}{
		{"no root", nil, `"/" is missing`},
		{"no children where the record has some", system(func(path string, n *node) {
			if path == quotaPath {
				n.numChildren = 1
			}
		}), `has 0 children, but its record declares 1`},
		{"an orphan", append(system(func(string, *node) {}), &node{path: "/a/b", acl: open}), `"/a/b" has no parent`},
		{"a child where the record has none", system(func(path string, n *node) {
			if path == systemPath {
				n.numChildren = 0
			}
		}), `"/zookeeper" has children, but its record declares 0`},
		{"an ephemeral parent", system(func(path string, n *node) {
			if path == systemPath {
				n.kind = ephemeral
			}
		}), `is ephemeral`},
		{"an illegal path", []*node{{path: "/a//b", acl: open}}, `invalid path "/a//b"`},
		{"an unknown kind", []*node{{path: "/a", acl: open, kind: kindEnd}}, `unknown kind 4 of "/a"`},
		{"a path twice", []*node{{path: "/a", acl: open}, {path: "/a", acl: open}}, `"/a" occurs twice`},
		{"wrong number of znodes", system(func(string, *node) {}), `found 4 znodes, but the header declares 99`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var records []byte
			acls := make(map[*aclEntry]uint64)
			for _, n := range tt.nodes {
				records = appendRecord(records, n, acls)
			}
			_, err := Read(bytes.NewReader(forge(header{znodes: 99}, uint32(len(tt.nodes)), records)))
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error = %v, want %q", err, tt.want)
			}
		})
	}
}

// TestReadOfAnotherVersion checks that the error names the unsupported version.
func TestReadOfAnotherVersion(t *testing.T) {
	bin := snapshotOf(t, New())
	bin[len(magic)-1] = 9
	_, err := Read(bytes.NewReader(bin))
	if err == nil || !strings.Contains(err.Error(), "unsupported format version 9; this program supports version 1") {
		t.Errorf("error = %v", err)
	}
}

// TestReadDistrustsDeclaredLengths checks that huge declared lengths do not cause huge allocations.
func TestReadDistrustsDeclaredLengths(t *testing.T) {
	long := appendHeader(nil, header{znodes: math.MaxUint64})
	long = binary.BigEndian.AppendUint64(long, math.MaxInt64)
	long = append(long, make([]byte, 100)...)
	var record []byte
	record = appendString(record, "/a")
	record = append(record, make([]byte, countersSize)...)
	record = append(record, 0, 1, 0, 0, 0, 1)
	world := append([]byte("\x05world\x06anyone"), 0)
	tests := map[string][]byte{
		"section length": long,
		"records":        forge(header{znodes: 1 << 60}, math.MaxUint32, append(record, world...)),
		"path length":    forge(header{}, 1, binary.AppendUvarint(nil, math.MaxUint64)),
		"scheme length":  forge(header{}, 1, binary.AppendUvarint(record, 1<<62)),
	}
	for name, bin := range tests {
		t.Run(name, func(t *testing.T) {
			if n := allocated(func() {
				if _, err := Read(bytes.NewReader(bin)); err == nil {
					t.Error("no error")
				}
			}); n > 4<<20 {
				t.Errorf("allocated %d bytes for %d", n, len(bin))
			}
		})
	}
}

func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// FuzzRead wraps the input in a snapshot with valid checksums, so that the input reaches the record
// decoder.
func FuzzRead(f *testing.F) {
	bin := snapshotOf(f, sampleTree(f))
	f.Add(bin, uint32(0), uint64(0))
	var records []byte
	acls := make(map[*aclEntry]uint64)
	for n := range sampleTree(f).all() {
		records = appendRecord(records, n, acls)
	}
	f.Add(records, uint32(8), sampleTree(f).Digest())
	f.Fuzz(func(t *testing.T, in []byte, count uint32, digest uint64) {
		if count == 0 {
			if tr, err := Read(bytes.NewReader(in)); err == nil {
				checkInvariants(t, tr)
			}
			return
		}
		tr, err := Read(bytes.NewReader(forge(header{digest: digest, znodes: uint64(count)}, count, in)))
		if err != nil {
			return
		}
		checkInvariants(t, tr)
		snapshotRoundTrip(t, tr)
		tr.Apply(Txn{Zxid: 1, Op: Create{Path: "/new-", Mode: PersistentSequential, ACL: []ACL{{31, "world", "anyone"}}}})
		checkInvariants(t, tr)
	})
}

// TestUnusedACLsAreReleased checks that the ACL table drops entries that no znode uses.
func TestUnusedACLsAreReleased(t *testing.T) {
	tr := New()
	for i := range 1000 {
		acl := []ACL{{31, "world", "anyone"}, {1, "digest", fmt.Sprintf("u%d:h", i)}}
		tr.Apply(Txn{Zxid: 1, Op: Create{Path: "/a", ACL: acl}})
		tr.Apply(Txn{Zxid: 2, Op: Create{Path: "/a", ACL: acl}})
		tr.Apply(Txn{Zxid: 3, Op: Delete{Path: "/a", Version: -1}})
	}
	if got := len(tr.acls.byKey); got != 2 {
		t.Errorf("%d ACLs kept, want 2", got)
	}
}

// TestReadDistrustsDeclaredChildCounts reads many parents that each declare an impossible number of
// children. Memory use must stay small.
func TestReadDistrustsDeclaredChildCounts(t *testing.T) {
	open := newACLTable()
	acl := open.intern([]ACL{{31, "world", "anyone"}})
	var records []byte
	acls := make(map[*aclEntry]uint64)
	count := uint32(0)
	add := func(path string, children int32) {
		records = appendRecord(records, &node{path: path, acl: acl, numChildren: children}, acls)
		count++
	}
	for path, children := range map[string]int32{rootPath: 1, systemPath: 2, configPath: 0, quotaPath: 0} {
		add(path, children)
	}
	const parents = 2000
	for i := range parents {
		add(fmt.Sprintf("/p%d", i), 1<<30)
		add(fmt.Sprintf("/p%d/c", i), 0)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := Read(bytes.NewReader(forge(header{znodes: uint64(count)}, count, records)))
	runtime.ReadMemStats(&after)
	if err == nil {
		t.Fatal("read")
	}
	if took := after.TotalAlloc - before.TotalAlloc; took > 32<<20 {
		t.Errorf("took %d MiB for a snapshot of %d KiB", took>>20, len(records)>>10)
	}
}
