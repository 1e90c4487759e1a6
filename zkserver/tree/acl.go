package tree

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// The permission bits that an [ACL] can grant. PermCreate and PermDelete are checked on the parent
// znode.
const (
	PermRead   int32 = 1 << iota // read data, list children
	PermWrite                    // set data
	PermCreate                   // create children
	PermDelete                   // delete children
	PermAdmin                    // set the ACL
	PermAll    = PermRead | PermWrite | PermCreate | PermDelete | PermAdmin
)

// An ACL grants permissions to the connections that have a given identity. Each znode has a list of
// ACLs. Children do not inherit the list.
type ACL struct {
	Perms  int32
	Scheme string // world, auth, digest, ip, x509 or sasl
	ID     string
}

// An ID is one identity of a client connection: {"ip", "192.0.2.1"}, {"digest", "user:hash"} after
// password authentication, {"sasl", "user"} after SASL authentication, or {"x509", "CN=…"} with a
// client certificate. The scheme "super" has every permission.
type ID struct{ Scheme, ID string }

// maxACL is the maximum number of entries in a znode's ACL. Apache ZooKeeper has no such limit
// apart from the frame size, and it takes quadratic time on long lists.
const maxACL = 1024

// maxACLBytes limits the size of an ACL after its "auth" entries are expanded. Without the limit,
// every repeated "auth" entry would add a copy of all the client's identities.
const maxACLBytes = 64 << 10

// resolveACL converts an ACL sent by a client into the ACL to store. It replaces "auth" entries
// with the client's identities and drops duplicates. It returns ErrInvalidACL if the result is
// empty or too long, or if an entry is invalid.
func resolveACL(acl []ACL, txn *Txn) ([]ACL, error) {
	if len(acl) == 0 || len(acl) > maxACL || aclBytes(acl) > maxACLBytes {
		return nil, ErrInvalidACL
	}
	if len(acl) == 1 && validID(txn.Rules, acl[0].Scheme, acl[0].ID) { // fast path for the common case
		return acl, nil
	}
	size, done := 0, 0 // the first "done" entries of the resolved list take "size" bytes
	resolved := make([]ACL, 0, len(acl))
	for _, a := range withoutDuplicates(acl) {
		switch {
		case a.Scheme == "auth":
			for _, id := range txn.Auth {
				if id.Scheme == "digest" || id.Scheme == "x509" || id.Scheme == "sasl" { // only authenticated identities
					resolved = append(resolved, ACL{Perms: a.Perms, Scheme: id.Scheme, ID: id.ID})
				}
			}
			if len(resolved) == done {
				return nil, ErrInvalidACL
			}
		case validID(txn.Rules, a.Scheme, a.ID):
			resolved = append(resolved, a)
		default:
			return nil, ErrInvalidACL
		}
		size += aclBytes(resolved[done:])
		if done = len(resolved); done > maxACL || size > maxACLBytes {
			return nil, ErrInvalidACL
		}
	}
	return resolved, nil
}

// aclBytes returns the approximate size of an ACL in a snapshot.
func aclBytes(acl []ACL) int {
	size := 0
	for _, a := range acl {
		size += 4 + len(a.Scheme) + len(a.ID)
	}
	return size
}

func withoutDuplicates(acl []ACL) []ACL {
	seen := make(map[ACL]bool, len(acl))
	unique := make([]ACL, 0, len(acl))
	for _, a := range acl {
		if !seen[a] {
			seen[a] = true
			unique = append(unique, a)
		}
	}
	return unique
}

func validID(rules Rules, scheme, id string) bool {
	switch scheme {
	case "world":
		return id == "anyone"
	case "digest":
		return validDigest(id)
	case "ip":
		_, ok := parseNetwork(id)
		return ok
	case "x509":
		return rules&NoX509 == 0 && validName(id)
	case "sasl":
		return rules&SASL != 0 && validPrincipal(id)
	}
	return false
}

// validPrincipal reports whether id has no "@", or has the form "name@realm" or "name/host@realm".
// It matches Apache ZooKeeper's KerberosName.
func validPrincipal(id string) bool {
	name, realm, ok := strings.Cut(id, "@")
	return !ok || strings.Count(name, "/") <= 1 && !strings.ContainsAny(realm, "/@")
}

// validName reports whether id looks like an X.509 distinguished name: name=value pairs separated
// by commas. Apache ZooKeeper follows RFC 2253, which is stricter. This check must never change, or
// existing logs would replay differently. Stricter validation happens in package txn, before a
// write enters the log.
func validName(id string) bool {
	for part := range strings.SplitSeq(strings.ReplaceAll(id, `\,`, ""), ",") {
		name, _, ok := strings.Cut(part, "=")
		if !ok || strings.TrimSpace(name) == "" {
			return id == ""
		}
	}
	return true
}

// validDigest reports whether id has the form "user:hash". As in Apache ZooKeeper, the user may be
// empty and trailing colons are ignored.
func validDigest(id string) bool {
	_, hash, ok := strings.Cut(strings.TrimRight(id, ":"), ":")
	return ok && !strings.Contains(hash, ":")
}

// allows reports whether an ACL grants one of the permissions in perm to a
// connection with these identities.
func allows(acl []ACL, perm int32, auth []ID) bool {
	for _, id := range auth {
		if id.Scheme == "super" {
			return true
		}
	}
	for _, a := range acl {
		if a.Perms&perm != 0 && a.grantedTo(auth) {
			return true
		}
	}
	return false
}

func (a ACL) grantedTo(auth []ID) bool {
	switch a.Scheme {
	case "world":
		return a.ID == "anyone"
	case "digest", "x509":
		for _, id := range auth {
			if id.Scheme == a.Scheme && id.ID == a.ID {
				return true
			}
		}
	case "sasl":
		// As in Apache ZooKeeper, the user "super" matches every entry. This case needs no rule,
		// because only transactions with the rule SASL have sasl identities.
		return slices.Contains(auth, ID{"sasl", a.ID}) || slices.Contains(auth, ID{"sasl", "super"})
	case "ip":
		network, ok := parseNetwork(a.ID)
		for _, id := range auth {
			if ok && id.Scheme == "ip" && network.has(id.ID) {
				return true
			}
		}
	}
	return false
}

// masked returns a copy of acl with every digest hash replaced by "x". The copy is for clients that
// may read a znode but not administer it (CVE-2019-0201).
func masked(acl []ACL) []ACL {
	shown := make([]ACL, len(acl))
	for i, a := range acl {
		if user, _, ok := strings.Cut(a.ID, ":"); ok && a.Scheme == "digest" {
			a.ID = user + ":x"
		}
		shown[i] = a
	}
	return shown
}

// A network is the ID of an ip ACL: an address and a prefix length.
type network struct{ prefix netip.Prefix }

// parseNetwork parses "address" or "address/bits". For IPv4 it is as lenient as Apache ZooKeeper,
// which accepts "01.2.3.4" and "10.0.0.0/+8".
func parseNetwork(s string) (network, bool) {
	s, bits, cut := strings.Cut(s, "/")
	addr, ok := parseAddr(s)
	if !ok {
		return network{}, false
	}
	n := addr.BitLen()
	if cut {
		var err error
		if n, err = strconv.Atoi(bits); err != nil {
			return network{}, false
		}
	}
	prefix, err := addr.Prefix(n)
	return network{prefix}, err == nil
}

func (n network) has(s string) bool {
	addr, ok := parseAddr(s)
	return ok && n.prefix.Contains(addr)
}

func parseAddr(s string) (netip.Addr, bool) {
	if strings.Contains(s, ":") {
		addr, err := netip.ParseAddr(s)
		return addr.Unmap(), err == nil && addr.Zone() == ""
	}
	var addr [4]byte
	parts := strings.SplitN(s, ".", 5)
	if len(parts) != 4 {
		return netip.Addr{}, false
	}
	for i, part := range parts {
		b, err := strconv.Atoi(part)
		if err != nil || b < 0 || b > 255 {
			return netip.Addr{}, false
		}
		addr[i] = byte(b)
	}
	return netip.AddrFrom4(addr), true
}
