// Package acl applies role-based ACLs to the znodes of a running queue, or removes them again.
//
//	q := acl.Queue{Client: c, Chroot: "/batch"}
//	err := q.Close(ctx, identities)
//	err := q.Open(ctx)
//
// Close first writes /access, from which mw's processes derive the ACLs of new znodes. It then
// scans the tree with pipelined requests, and corrects each ACL that differs. A pass over a million
// tasks takes minutes. Passes are repeated until one changes nothing, in order to catch znodes that
// were created just as /access changed.
//
// If the queue has no chroot and shares the ensemble with other applications, only the queue's own
// znodes are modified; see [Pass.Others].
package acl
