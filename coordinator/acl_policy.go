package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/task"
)

// An accessTable holds the ACLs that are derived from the queue's /access znode. It is immutable.
type accessTable struct {
	ids  task.Identities
	acls map[task.Access][]zk.ACL // nil if /access does not exist, which permits everything
	err  error                    // set if /access cannot be parsed; all creates then fail

	unreadable bool // the session is not permitted to read /access
}

// newAccessTable builds the table for the identities listed in /access.
func newAccessTable(ids task.Identities) *accessTable {
	a := &accessTable{ids: ids, acls: make(map[task.Access][]zk.ACL)}
	for _, row := range task.Accesses() {
		a.acls[row] = aclFor(row, ids)
	}
	return a
}

// acl returns the ACL for an access level. The ACLs of the common levels are precomputed.
func (a *accessTable) acl(of task.Access) []zk.ACL {
	if a.acls == nil {
		return worldACL
	}
	if acl, ok := a.acls[of]; ok {
		return acl
	}
	return aclFor(of, a.ids)
}

// parseAccess builds the table from the data of /access. Data that is not a JSON object is ignored,
// because another program may own a znode with that name.
func parseAccess(data []byte) *accessTable {
	if !strings.HasPrefix(strings.TrimLeft(string(data), " \t\r\n"), "{") {
		return new(accessTable)
	}
	ids, err := task.ParseIdentities(data)
	if err != nil {
		return &accessTable{err: fmt.Errorf(`%w: cannot create znodes until "mw access enforce" repairs %s: %w`, ErrNoAuth, task.AccessPath, err)}
	}
	return newAccessTable(ids)
}

// aclFor returns an ACL that grants each identity the permissions of its role.
func aclFor(access task.Access, ids task.Identities) []zk.ACL {
	var acl []zk.ACL
	for _, grant := range ids.Grants(access) {
		acl = append(acl, zk.ACL{Perms: grant.Perms, Scheme: grant.Scheme, ID: grant.ID})
	}
	return acl
}

var worldACL = zk.WorldACL(zk.PermAll)

// A DeniedError is an [ErrNoAuth] from a queue that enforces roles. It names the role that the
// operation requires.
type DeniedError struct {
	Path  string    // the znode whose ACL denied the operation
	Role  task.Role // the session's role, from [Config]
	Least task.Role // the lowest permitted role; 0 if only servers are permitted
}

func (e *DeniedError) Error() string {
	least := e.Least
	if least == 0 {
		least = task.RoleServer
	}
	switch {
	case e.Role == 0:
		return fmt.Sprintf("%v: an access file with at least the %s role is required", ErrNoAuth, least)
	case !e.Role.Permits(e.Least):
		return fmt.Sprintf("%v: this access file has the %s role, but the %s role is required", ErrNoAuth, e.Role, least)
	}
	return fmt.Sprintf("%v, although this access file has the %s role: %s does not list its identity, or the ACL of %s was changed manually", ErrNoAuth, e.Role, task.AccessPath, e.Path)
}

func (e *DeniedError) Unwrap() error { return ErrNoAuth }

// Admits checks, without sending a request, whether the session may act in the given role. It
// returns a [DeniedError] if the queue requires an access file and does not recognize the session.
// A nil result does not guarantee that later operations are permitted.
func (s *Session) Admits(least task.Role) error {
	if s.acls.table.Load().unreadable {
		return &DeniedError{Path: "/", Role: s.cfg.Role, Least: least}
	}
	return nil
}

func readRole(a task.Access) task.Role { return a.Read }

func writeRole(a task.Access) task.Role { return a.Write }

func createRole(a task.Access) task.Role { return a.Create }

func deleteRole(a task.Access) task.Role { return a.Delete }

// OpenToAll reports whether anyone who can reach the service may create children of the znode at
// path. If the znode does not exist, the result describes the ACL that this package would create it
// with.
func (s *Session) OpenToAll(ctx context.Context, path string) (bool, error) {
	return s.access.openToAll(ctx, path)
}

// An aclPolicy chooses the ACLs of new znodes and explains permission errors. It is safe for concurrent use.
type aclPolicy struct {
	role  task.Role                   // the session's role, for error messages
	table atomic.Pointer[accessTable] // never nil; replaced by accessManager
}

func newACLPolicy(role task.Role) *aclPolicy {
	p := &aclPolicy{role: role}
	p.table.Store(new(accessTable))
	return p
}

// forCreate returns the ACL for a new znode at path, which is relative to the chroot. Every create
// in this package uses it. Callers must not modify the result.
func (p *aclPolicy) forCreate(path string) ([]zk.ACL, error) {
	a := p.table.Load()
	// The session cannot read the identities in /access. Refuse to create the znode, which would
	// otherwise be open to everyone.
	if a.unreadable {
		parent := parentOf(path)
		return nil, &DeniedError{Path: parent, Role: p.role, Least: task.AccessOf(parent).Create}
	}
	if a.acls == nil {
		return worldACL, a.err
	}
	return a.acl(task.AccessOf(path)), nil
}

// explain converts an ErrNoAuth into a DeniedError if the queue enforces roles. The path parameter
// is the znode whose ACL denied the operation. Other errors are returned unchanged.
func (p *aclPolicy) explain(err error, path string, needs func(task.Access) task.Role) error {
	if a := p.table.Load(); a.acls == nil && !a.unreadable || !errors.Is(err, ErrNoAuth) {
		return err
	}
	return &DeniedError{Path: path, Role: p.role, Least: needs(task.AccessOf(path))}
}

// enforced reports whether the queue has a readable, valid /access znode.
func (p *aclPolicy) enforced() bool { return p.table.Load().acls != nil }

// An accessManager sets up access control for a new queue, and keeps an aclPolicy in sync with /access.
type accessManager struct {
	tr     *transport
	reader *reader
	writer *writer
	acls   *aclPolicy

	identities task.Identities // identities to set up in a new queue; nil means no access control
}

// reload reads /access and updates the policy.
func (m *accessManager) reload(ctx context.Context) error {
	got := m.reader.readOne(ctx, ReadData(task.AccessPath))
	switch err := got.Err; {
	case err == nil:
		m.acls.table.Store(parseAccess(got.Bytes))
	case errors.Is(err, ErrNoNode):
		m.acls.table.Store(new(accessTable))
	case errors.Is(err, ErrNoAuth):
		m.acls.table.Store(&accessTable{unreadable: true})
	default:
		return err
	}
	return nil
}

// openToAll implements [Session.OpenToAll].
func (m *accessManager) openToAll(ctx context.Context, path string) (bool, error) {
	acl, err := m.reader.getACL(ctx, path)
	if errors.Is(err, ErrNoNode) {
		if m.identities != nil {
			return false, nil
		}
		acl, err = m.acls.forCreate(path)
	}
	return slices.ContainsFunc(acl, func(a zk.ACL) bool { return a.Scheme == "world" && a.Perms&zk.PermCreate != 0 }), err
}

// follow loads /access, and starts a goroutine that reloads it after every change until the session
// ends. This keeps the ACLs of new znodes correct.
func (m *accessManager) follow(ctx context.Context) error {
	changed, err := m.watch(ctx)
	if err != nil {
		return err
	}
	m.tr.life.spawn(func() {
		pause := Backoff{Most: minBackoff}
		for {
			var again <-chan time.Time
			if m.acls.table.Load().unreadable {
				again = time.After(jitter(accessRetryInterval))
			} else if changed == nil || err != nil {
				again = time.After(jitter(accessPollInterval))
			}
			select {
			case <-changed:
				changed, err = m.watch(m.tr.life.ctx)
			case <-again:
				if changed == nil {
					changed, err = m.watch(m.tr.life.ctx)
				} else {
					err = m.reload(m.tr.life.ctx)
				}
			case <-m.tr.life.ctx.Done():
				return
			}
			if pause.Wait(m.tr.life.ctx) != nil { // limits the read rate if /access changes constantly
				return
			}
		}
	})
	return nil
}

// watch reads /access and sets a watch on it. The channel is nil if the server refuses the watch.
func (m *accessManager) watch(ctx context.Context) (changed <-chan struct{}, err error) {
	got, changed, err := m.reader.watch(ctx, ReadExists(task.AccessPath))
	switch {
	case errors.Is(err, ErrNoAuth), errors.Is(err, ErrRefused):
		return nil, m.reload(ctx)
	case err != nil:
		return nil, err
	case got.Err != nil:
		m.acls.table.Store(new(accessTable))
		return changed, nil
	}
	return changed, m.reload(ctx)
}

// ensure creates /access if the queue is new and identities are configured.
func (m *accessManager) ensure(ctx context.Context) error {
	if m.identities == nil || m.acls.enforced() {
		return nil
	}
	if exists, err := m.reader.readOne(ctx, ReadExists(task.TasksPath)).exists(); err != nil {
		return err
	} else if exists {
		return m.reload(ctx) // The queue exists, but may have been created after this session first read /access.
	}
	if m.reader.root != "" {
		if err := m.writer.ensure(ctx, "/"); err != nil {
			return err
		}
	}
	acl := aclFor(task.AccessOf(task.AccessPath), m.identities)
	err := m.writer.createIfMissing(ctx, m.reader.root.abs(task.AccessPath), m.identities.Encode(), acl)
	if errors.Is(err, ErrRefused) {
		err = fmt.Errorf("%w: the server does not support identities such as %s", err, m.identities[task.RoleServer][0])
	}
	if err != nil {
		return fmt.Errorf("ensure %s: %w", task.AccessPath, err)
	}
	return m.reload(ctx) // another client may have created /access first
}

// restrictRoot sets the ACL of the queue's root if the root is still open to everyone. That can
// happen if the client that created the queue's znodes exited before restricting the root. Without
// a chroot, the root stays open if other programs have znodes there.
func (m *accessManager) restrictRoot(ctx context.Context) error {
	open, err := m.openToAll(ctx, "/")
	if err != nil || !open {
		return err
	}
	if m.reader.root == "" {
		list := m.reader.readOne(ctx, ReadChildren("/"))
		if list.Err != nil {
			return list.Err
		}
		if i := slices.IndexFunc(list.Names, func(name string) bool { return !task.IsRoot(name) && name != "zookeeper" }); i >= 0 {
			m.tr.log.Warn().Str("path", "/"+list.Names[i]).Msg("other programs use this service, so the root stays open and any client can become the queue's master: " +
				"give the queue a path of its own (--servers HOST:PORT/PATH)")
			return nil
		}
	}
	acl, err := m.acls.forCreate("/")
	if err != nil {
		return err
	}
	_, err = libWrite(ctx, m.tr, func(conn *zk.Conn) (*zk.Stat, error) { return conn.SetACL(m.reader.root.abs("/"), acl, AnyVersion) })
	if errors.Is(err, ErrNoAuth) || m.tr.life.mayRetry(ctx, err) {
		// Either another client restricted the root first, or the outcome is unknown and the next
		// EnsureTree tries again.
		err = nil
	}
	if err != nil {
		return fmt.Errorf("set the ACL of /: %w", err)
	}
	return nil
}

const (
	// accessPollInterval is how often /access is read if the server refuses to set a watch on it.
	accessPollInterval = time.Minute

	// accessRetryInterval is how often the session retries reading /access while it lacks
	// permission. Permission can come at any time, because a reconnect may present a new password.
	accessRetryInterval = time.Second
)
