package tree

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// An aclTable interns ACLs: it stores each distinct ACL once, and keeps it as long as any znode
// uses it. Most trees have only a few distinct ACLs.
type aclTable struct {
	byKey  map[string]*aclEntry
	key    []byte // scratch buffer for allocation-free lookups
	packed packedACLs
}

// packedACLs maps ACL numbers to ACLs. A packed znode (see [shard]) stores a one-byte number
// instead of a pointer to its ACL. Number 0 is not used.
type packedACLs [1 << 8]*aclEntry

// assignNumber gives e an ACL number, unless it already has a number. It returns false if all
// numbers are taken.
func (p *packedACLs) assignNumber(e *aclEntry) bool {
	if e.number > 0 {
		return true
	}
	free := slices.Index(p[1:], nil) + 1
	if free > 0 {
		e.number, p[free] = uint8(free), e
	}
	return free > 0
}

// An aclEntry is one interned ACL. Only the refs and number fields ever change, so a snapshot
// writer can read the other fields while the tree changes.
type aclEntry struct {
	acl   []ACL
	key   string // the ACL in its snapshot encoding
	hash  uint64 // hash of key
	world int32  // permissions granted to everyone

	// refs counts the znodes that use this ACL. A snapshot writer must not access it.
	refs int

	// number is the entry's index in packedACLs, or 0 if it has no number. A snapshot writer must
	// not access it.
	number uint8
}

func newACLTable() aclTable { return aclTable{byKey: make(map[string]*aclEntry)} }

// intern returns the table's entry for acl. If there is none, it returns a new entry, which refers
// to the acl slice without copying it.
func (t *aclTable) intern(acl []ACL) *aclEntry {
	t.key = appendACL(t.key[:0], acl)
	if e, ok := t.byKey[string(t.key)]; ok {
		return e
	}
	e := &aclEntry{acl: acl, key: string(t.key), hash: xxhash.Sum64(t.key)}
	for _, a := range acl {
		if a.Scheme == "world" {
			e.world |= a.Perms
		}
	}
	return e
}

// retain increments the reference count of e. An entry stays in the table until the release method
// has decremented its count to 0.
func (t *aclTable) retain(e *aclEntry) {
	if e.refs++; e.refs == 1 {
		t.byKey[e.key] = e
	}
}

func (t *aclTable) release(e *aclEntry) {
	if e.refs--; e.refs > 0 {
		return
	}
	if t.byKey[e.key] == e {
		delete(t.byKey, e.key)
	}
	t.packed[e.number], e.number = nil, 0
}

func (e *aclEntry) allows(perm int32, auth []ID) bool {
	return e.world&perm != 0 || allows(e.acl, perm, auth)
}

func appendACL(b []byte, acl []ACL) []byte {
	b = binary.AppendUvarint(b, uint64(len(acl)))
	for _, a := range acl {
		b = binary.BigEndian.AppendUint32(b, uint32(a.Perms))
		b = appendString(b, a.Scheme)
		b = appendString(b, a.ID)
	}
	return b
}

func appendString(b []byte, s string) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}
