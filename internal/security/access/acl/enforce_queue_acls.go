package acl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// settleTime is the period after a change to /access during which other processes may still create
// znodes with the old ACLs. A process sees the change immediately unless it is reconnecting.
const settleTime = 500 * time.Millisecond

// maxLatePasses limits the number of passes over the znode tree that start after settleTime. If
// such late passes still find wrong ACLs, some program is ignoring /access, as a client in another
// language might. Repeating the passes would then never end.
const maxLatePasses = 3

// trialPath is an ephemeral znode used to verify that a new ACL does not lock this client out.
const trialPath = "/access-trial"

var (
	// ErrNoQueue means that no queue exists at the chroot.
	ErrNoQueue = errors.New("there is no queue")

	// ErrNotServer means that this client does not have a server identity, so the new ACLs would
	// lock it out.
	ErrNotServer = errors.New("ZooKeeper does not recognize this client as a server of this queue")
)

// A Queue changes the ACLs of a running queue.
type Queue struct {
	Client *client.Client // must have a server identity
	Chroot string         // the queue's chroot, or ""

	// Passed, if not nil, is called after each pass over the znode tree. If the final pass changed
	// any ACL, some program is still creating znodes with its own ACLs.
	Passed func(Pass)
}

// Strangers lists the workers and the master that run without an access file, and that
// [Queue.Close] would therefore lock out. A draining worker is listed by its instance name, because
// its replacement may already be running under the same worker name, with an access file.
func (q Queue) Strangers(ctx context.Context) ([]string, error) {
	instances, _, err := q.Client.Children(ctx, q.Chroot+task.WorkersPath, false)
	if client.CodeOf(err) == wire.NoNode {
		return nil, ErrNoQueue
	}
	if err != nil {
		return nil, err
	}
	var strangers []string
	for _, instance := range instances {
		data, _, err := q.Client.Get(ctx, q.Chroot+task.WorkerPath(instance), false)
		if err != nil && client.CodeOf(err) != wire.NoNode {
			return nil, err
		}
		switch r := task.ParseRegistration(data); {
		case err != nil || r.Role != "": // the worker is gone or has an access file
		case r.Draining:
			strangers = append(strangers, fmt.Sprintf("worker %s (which exits when its tasks finish)", instance))
		default:
			strangers = append(strangers, "worker "+task.InstanceName(instance))
		}
	}
	slices.Sort(strangers)
	master, _, err := q.Client.Get(ctx, q.Chroot+task.MasterPath, false)
	if client.CodeOf(err) == wire.NoNode {
		return strangers, nil
	}
	if err != nil {
		return nil, err
	}
	term, _, err := q.Client.Get(ctx, q.Chroot+task.AssignPath, false)
	if err == nil && task.ParseTerm(term).Role == "" {
		strangers = append(strangers, fmt.Sprintf("master %s", master))
	}
	return strangers, err
}

// Close restricts access to the queue. It admits the identities in ids, and any identities that
// operators have added to /access. Processes that have one of these identities are not disturbed.
// If Close is interrupted, calling it again completes the work.
func (q Queue) Close(ctx context.Context, ids task.Identities) error {
	ids, err := q.withAdded(ctx, ids)
	if err != nil {
		return err
	}
	if err := ids.Check(); err != nil {
		return err
	}
	if _, err := q.Client.Exists(ctx, q.Chroot+task.TasksPath, false); err != nil {
		if client.CodeOf(err) == wire.NoNode {
			err = ErrNoQueue
		}
		return err
	}
	acl := aclOf(task.AccessOf(task.AccessPath), ids)
	if err := q.verifyNoLockout(ctx, acl); err != nil {
		return err
	}
	if err := q.write(ctx, task.AccessPath, ids.Encode(), acl); err != nil {
		return err
	}
	// Create the top-level znodes here, because most roles may not create them once the queue is
	// restricted.
	for _, root := range task.Roots() {
		_, err := q.Client.Create(ctx, q.Chroot+root, nil, wire.FlagPersistent, aclOf(task.AccessOf(root), ids))
		if err != nil && client.CodeOf(err) != wire.NodeExists {
			return err
		}
	}
	return q.settle(ctx, ids)
}

// withAdded returns ids plus the identities that operators have added to /access, such as their
// company's certificates.
func (q Queue) withAdded(ctx context.Context, ids task.Identities) (task.Identities, error) {
	data, _, err := q.Client.Get(ctx, q.Chroot+task.AccessPath, false)
	if client.CodeOf(err) == wire.NoNode {
		return ids, nil
	}
	if err != nil {
		return nil, err
	}
	acl, _, err := q.Client.GetACL(ctx, q.Chroot+task.AccessPath)
	if err != nil {
		return nil, err
	}
	stored, err := task.ParseIdentities(data)
	if err != nil || slices.ContainsFunc(acl, func(a wire.ACL) bool { return a.Scheme == "world" }) {
		return ids, nil // the record is damaged, or anyone could have written it
	}
	all := maps.Clone(ids)
	for role, of := range stored {
		// Skip the stored identities for mw's own passwords, because the ids parameter holds the
		// current ones.
		password := "digest:" + role.String() + ":"
		for _, id := range of {
			if !slices.Contains(all[role], id) && !strings.HasPrefix(id, password) {
				all[role] = append(slices.Clip(all[role]), id)
			}
		}
	}
	return all, nil
}

// Open removes /access and gives every client full access to the queue's znodes.
func (q Queue) Open(ctx context.Context) error {
	if err := q.Client.Delete(ctx, q.Chroot+task.AccessPath, -1); err != nil && client.CodeOf(err) != wire.NoNode {
		return err
	}
	return q.settle(ctx, nil)
}

// verifyNoLockout checks, on a temporary znode, that this client can still administer a znode with
// the given ACL.
func (q Queue) verifyNoLockout(ctx context.Context, acl []wire.ACL) error {
	path := q.Chroot + trialPath
	_, err := q.Client.Create(ctx, path, nil, wire.FlagEphemeral, acl)
	if client.CodeOf(err) == wire.InvalidACL {
		schemes := make([]string, len(acl))
		for i, entry := range acl {
			schemes[i] = entry.Scheme
		}
		slices.Sort(schemes)
		return fmt.Errorf("ZooKeeper does not support all of the authentication schemes that these identities use: %s", strings.Join(slices.Compact(schemes), ", "))
	}
	if err != nil {
		return err
	}
	_, err = q.Client.SetACL(ctx, path, acl, -1)
	if client.CodeOf(err) == wire.NoAuth {
		err = ErrNotServer
	}
	return errors.Join(err, q.Client.Delete(ctx, path, -1))
}

// write creates a znode, or replaces its ACL and data. It does not rewrite data that is unchanged.
func (q Queue) write(ctx context.Context, path string, data []byte, acl []wire.ACL) error {
	path = q.Chroot + path
	_, err := q.Client.SetACL(ctx, path, acl, -1) // set the ACL first, so that nobody else can overwrite the data
	if client.CodeOf(err) == wire.NoNode {
		_, err = q.Client.Create(ctx, path, data, wire.FlagPersistent, acl)
		return err
	}
	if err != nil {
		return err
	}
	old, _, err := q.Client.Get(ctx, path, false)
	if err == nil && !bytes.Equal(old, data) {
		_, err = q.Client.Set(ctx, path, data, -1)
	}
	return err
}

// settle repeats passes over the znode tree. It stops when a pass that started after settleTime
// changes nothing, or after maxLatePasses such late passes.
func (q Queue) settle(ctx context.Context, ids task.Identities) error {
	settled := time.Now().Add(settleTime)
	for late := 0; late < maxLatePasses; {
		if !time.Now().Before(settled) {
			late++
		}
		p, err := q.runPass(ctx, ids)
		if err != nil {
			return err
		}
		if q.Passed != nil {
			q.Passed(p)
		}
		if p.Changed > 0 {
			continue
		}
		if late > 0 {
			return nil
		}
		if err := async.Sleep(ctx, time.Until(settled)); err != nil {
			return err
		}
	}
	return nil
}
