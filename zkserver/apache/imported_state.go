package apache

import (
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// ErrDamaged means that a file is corrupt. The wrapping error names the file and, if known, the
// offset.
var ErrDamaged = errors.New("apache: damaged")

// A State is the znode tree and the sessions at one zxid.
type State struct {
	Zxid   int64
	Znodes map[string]*Znode // by path; "/" is the root

	// Sessions maps the ID of each session that is alive at Zxid to its timeout in milliseconds.
	Sessions map[int64]int32

	// Warnings describes the data that was skipped, with one line per warning.
	Warnings []string
}

// A Znode is a znode as stored in Apache ZooKeeper's files.
type Znode struct {
	Path string
	Data []byte // nil (null) and empty data are distinct
	ACL  []wire.ACL

	Czxid, Mzxid, Pzxid int64
	Ctime, Mtime        int64 // milliseconds since 1970
	Version, Aversion   int32
	Creates             int32 // number of children ever created, which is the next sequential suffix

	Lifetime Lifetime
	Session  int64 // the owner of an ephemeral znode
	TTL      int64 // time to live of a TTL znode, in milliseconds

	noACL bool // the snapshot lacks the ACL, so the log must provide it
}

// A Lifetime determines when a znode is removed automatically.
type Lifetime uint8

const (
	Persistent Lifetime = iota
	Ephemeral           // removed when its session ends
	Container           // removed after its last child is deleted
	TTL                 // removed when it has no children and its TTL has passed since the last write
)

// In Apache ZooKeeper's files, a znode's owner field also encodes its lifetime
// (EphemeralType.java).
const (
	containerOwner = -1 << 63
	ttlMark        = 0xff00 << 48
	ttlMarkMask    = 0xffff << 48
	maxTTL         = 1<<40 - 1
	oldTTLMark     = -1 << 63 // of ZooKeeper 3.5.3 (EphemeralTypeEmulate353.java)
)

// setOwner decodes the stored owner field into Lifetime, Session and TTL.
func (z *Znode) setOwner(owner int64) {
	z.Lifetime, z.Session, z.TTL = Persistent, 0, 0
	switch {
	case owner == 0:
	case owner == containerOwner:
		z.Lifetime = Container
	case uint64(owner)&ttlMarkMask == ttlMark:
		z.Lifetime, z.TTL = TTL, owner&maxTTL
	default:
		z.Lifetime, z.Session = Ephemeral, owner
	}
}

// owner encodes Lifetime, Session and TTL as the stored owner field.
func (z *Znode) owner() int64 {
	switch z.Lifetime {
	case Container:
		return containerOwner
	case TTL:
		mark := uint64(ttlMark)
		return int64(mark) | z.TTL&maxTTL
	case Ephemeral:
		return z.Session
	}
	return 0
}

func newState() *State {
	return &State{Znodes: map[string]*Znode{}, Sessions: map[int64]int32{}}
}

// empty returns the tree of a new server.
func empty() *State {
	s := newState()
	for _, path := range []string{"/", "/zookeeper", "/zookeeper/quota"} {
		s.Znodes[path] = &Znode{Path: path, Data: []byte{}, ACL: openACL()}
	}
	return s
}

func openACL() []wire.ACL {
	return []wire.ACL{{Perms: wire.PermAll, Scheme: "world", ID: "anyone"}}
}

// DropEphemerals removes all sessions and their ephemeral znodes, because another server cannot
// resume the sessions. The parents' create counters do not change.
func (s *State) DropEphemerals() (dropped int) {
	for path, z := range s.Znodes {
		if z.Lifetime == Ephemeral {
			delete(s.Znodes, path)
			dropped++
		}
	}
	clear(s.Sessions)
	return dropped
}

// check returns an error unless every znode has its parent.
func (s *State) check() error {
	for path := range s.Znodes {
		if path != "/" && s.Znodes[parentOf(path)] == nil {
			return fmt.Errorf("%w: %q has no parent", ErrDamaged, path)
		}
	}
	return nil
}

// checkACLs returns an error if a znode's ACL was in neither the snapshot nor the log.
func (s *State) checkACLs() error {
	for path, z := range s.Znodes {
		if z.noACL {
			return fmt.Errorf("%w: the ACL of %q is neither in the snapshot nor in the log", ErrDamaged, path)
		}
	}
	return nil
}

// warnUnknownSchemes adds a warning if ACLs use schemes that mw does not support, such as plug-in
// schemes. It adds a separate warning for the sasl scheme, which needs configuration.
func (s *State) warnUnknownSchemes() {
	known := []string{"world", "digest", "ip", "x509", "auth"}
	counts := map[string]int{}
	for _, z := range s.Znodes {
		seen := map[string]bool{}
		for _, a := range z.ACL {
			if !slices.Contains(known, a.Scheme) && !seen[a.Scheme] {
				seen[a.Scheme] = true
				counts[a.Scheme]++
			}
		}
	}
	if n := counts["sasl"]; n > 0 {
		delete(counts, "sasl")
		s.Warnings = append(s.Warnings, fmt.Sprintf("sasl ACL entries grant access only if the server has a JAAS file "+
			"with DIGEST-MD5 users; Kerberos is not supported (number of znodes: %d)", n))
	}
	if len(counts) == 0 {
		return
	}
	var each []string
	for _, scheme := range slices.Sorted(maps.Keys(counts)) {
		each = append(each, fmt.Sprintf("%.40q (%d)", scheme, counts[scheme]))
	}
	const most = 10
	if len(each) > most {
		each = append(each[:most], "…")
	}
	s.Warnings = append(s.Warnings, "ACL entries with these unsupported schemes grant no access (number of znodes): "+strings.Join(each, ", "))
}

// warnOtherDigests adds a warning if digest ACLs have hashes of another algorithm than SHA-1.
func (s *State) warnOtherDigests() {
	otherDigest := func(a wire.ACL) bool {
		_, encoded, _ := strings.Cut(a.ID, ":")
		hash, err := base64.StdEncoding.DecodeString(encoded)
		return a.Scheme == "digest" && err == nil && slices.Contains([]int{16, 28, 32, 48, 64}, len(hash))
	}
	n := 0
	for _, z := range s.Znodes {
		if slices.ContainsFunc(z.ACL, otherDigest) {
			n++
		}
	}
	if n > 0 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("digest ACL entries that do not use SHA-1 grant access only if the server has "+
			"ZooKeeper's value of DigestAuthenticationProvider.digestAlg (number of znodes: %d)", n))
	}
}

// modes maps lifetimes to the modes of package tree.
var modes = map[Lifetime]tree.Mode{
	Persistent: tree.Persistent, Ephemeral: tree.Ephemeral, Container: tree.Container, TTL: tree.PersistentTTL,
}

// Tree converts the state to a [tree.Tree]. The state must not be used afterwards.
func (s *State) Tree() (*tree.Tree, error) { return tree.Load(s.Zxid, s.records()) }

func (s *State) records() iter.Seq[tree.Record] {
	return func(yield func(tree.Record) bool) {
		for _, z := range s.Znodes {
			r := tree.Record{
				// At most one of Session and TTL is nonzero.
				Path: z.Path, Data: z.Data, Mode: modes[z.Lifetime], Owner: z.Session + z.TTL,
				Czxid: z.Czxid, Mzxid: z.Mzxid, Pzxid: z.Pzxid, Ctime: z.Ctime, Mtime: z.Mtime,
				Version: z.Version, Aversion: z.Aversion, Creates: z.Creates,
			}
			for _, a := range z.ACL {
				r.ACL = append(r.ACL, tree.ACL(a))
			}
			if !yield(r) {
				return
			}
		}
	}
}

// FromTree converts a tree to a State without sessions. The tree must not change while the state is
// in use. The zxid parameter is the server's last zxid, which can be newer than the tree's last
// zxid. The State must keep that zxid, because a server rejects clients that have seen a newer zxid
// than its own.
func FromTree(t *tree.Tree, zxid int64) *State {
	s := newState()
	s.Zxid = max(zxid, t.LastZxid())
	for r := range t.Records() {
		z := &Znode{
			Path: r.Path, Data: r.Data,
			Czxid: r.Czxid, Mzxid: r.Mzxid, Pzxid: r.Pzxid, Ctime: r.Ctime, Mtime: r.Mtime,
			Version: r.Version, Aversion: r.Aversion, Creates: r.Creates,
		}
		switch r.Mode {
		case tree.Ephemeral:
			z.Lifetime, z.Session = Ephemeral, r.Owner
		case tree.PersistentTTL:
			z.Lifetime, z.TTL = TTL, r.Owner
		case tree.Container:
			z.Lifetime = Container
		}
		for _, a := range r.ACL {
			z.ACL = append(z.ACL, wire.ACL(a))
		}
		s.Znodes[r.Path] = z
	}
	return s
}
