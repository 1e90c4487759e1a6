package client

import (
	"bytes"
	"context"
	"errors"

	"github.com/mwqueue/mw/zkserver/wire"
)

// Each exported method in this file performs one ZooKeeper operation. Paths are relative to the
// chroot. A result code other than OK is returned as an *[Error]. See [Client.Do] for other errors.

// doPath calls Do and adds path to a resulting *[Error].
func (c *Client) doPath(ctx context.Context, op wire.Op, path string, request, reply wire.Record) error {
	_, err := c.Do(ctx, op, request, reply)
	if e, ok := errors.AsType[*Error](err); ok {
		e.Path = path
	}
	return err
}

// Create creates a znode and returns its path, including the suffix of a sequential znode. flags is
// one of the wire.Flag constants. For containers and TTL znodes, use [Client.CreateContainer] and
// [Client.CreateTTL].
func (c *Client) Create(ctx context.Context, path string, data []byte, flags int32, acl []wire.ACL) (string, error) {
	var r wire.CreateResponse
	err := c.doPath(ctx, wire.OpCreate, path, &wire.CreateRequest{Path: c.serverPath(path), Data: data, ACL: acl, Flags: flags}, &r)
	return c.clientPath(r.Path), err
}

// Create2 is like Create, but also returns the new znode's stat.
func (c *Client) Create2(ctx context.Context, path string, data []byte, flags int32, acl []wire.ACL) (string, wire.Stat, error) {
	var r wire.Create2Response
	err := c.doPath(ctx, wire.OpCreate2, path, &wire.CreateRequest{Path: c.serverPath(path), Data: data, ACL: acl, Flags: flags}, &r)
	return c.clientPath(r.Path), r.Stat, err
}

// CreateContainer creates a container znode. The server deletes a container some time after its
// last child is deleted.
func (c *Client) CreateContainer(ctx context.Context, path string, data []byte, acl []wire.ACL) (string, wire.Stat, error) {
	var r wire.Create2Response
	q := wire.CreateRequest{Path: c.serverPath(path), Data: data, ACL: acl, Flags: wire.FlagContainer}
	err := c.doPath(ctx, wire.OpCreateContainer, path, &q, &r)
	return c.clientPath(r.Path), r.Stat, err
}

// CreateTTL creates a znode that the server deletes once it has no children and has not been
// modified for ttl milliseconds. flags must be [wire.FlagPersistentTTL] or
// [wire.FlagPersistentSequentialTTL].
func (c *Client) CreateTTL(ctx context.Context, path string, data []byte, flags int32, acl []wire.ACL, ttl int64) (string, wire.Stat, error) {
	var r wire.Create2Response
	q := wire.CreateTTLRequest{Path: c.serverPath(path), Data: data, ACL: acl, Flags: flags, TTL: ttl}
	err := c.doPath(ctx, wire.OpCreateTTL, path, &q, &r)
	return c.clientPath(r.Path), r.Stat, err
}

// Delete deletes a znode that has no children. Version -1 matches any version.
func (c *Client) Delete(ctx context.Context, path string, version int32) error {
	return c.doPath(ctx, wire.OpDelete, path, &wire.DeleteRequest{Path: c.serverPath(path), Version: version}, nil)
}

// Exists returns a znode's stat. If watch is true, OnEvent is called once when the znode is
// created, changed or deleted. The watch is set even if the znode does not exist.
func (c *Client) Exists(ctx context.Context, path string, watch bool) (wire.Stat, error) {
	var r wire.StatResponse
	err := c.doPath(ctx, wire.OpExists, path, &wire.PathWatchRequest{Path: c.serverPath(path), Watch: watch}, &r)
	return r.Stat, err
}

// Get returns a znode's data and stat. Null data is returned as nil.
func (c *Client) Get(ctx context.Context, path string, watch bool) ([]byte, wire.Stat, error) {
	var r wire.GetDataResponse
	err := c.doPath(ctx, wire.OpGetData, path, &wire.PathWatchRequest{Path: c.serverPath(path), Watch: watch}, &r)
	return r.Data, r.Stat, err
}

// Set replaces a znode's data. Version -1 matches any version.
func (c *Client) Set(ctx context.Context, path string, data []byte, version int32) (wire.Stat, error) {
	var r wire.StatResponse
	err := c.doPath(ctx, wire.OpSetData, path, &wire.SetDataRequest{Path: c.serverPath(path), Data: data, Version: version}, &r)
	return r.Stat, err
}

// GetACL returns a znode's ACL.
func (c *Client) GetACL(ctx context.Context, path string) ([]wire.ACL, wire.Stat, error) {
	var r wire.GetACLResponse
	err := c.doPath(ctx, wire.OpGetACL, path, &wire.PathRequest{Path: c.serverPath(path)}, &r)
	return r.ACL, r.Stat, err
}

// SetACL replaces a znode's ACL. version is the expected ACL version, or -1 to match any.
func (c *Client) SetACL(ctx context.Context, path string, acl []wire.ACL, version int32) (wire.Stat, error) {
	var r wire.StatResponse
	err := c.doPath(ctx, wire.OpSetACL, path, &wire.SetACLRequest{Path: c.serverPath(path), ACL: acl, Version: version}, &r)
	return r.Stat, err
}

// Children returns the names of a znode's children, in no order.
func (c *Client) Children(ctx context.Context, path string, watch bool) ([]string, wire.Stat, error) {
	var r wire.Children2Response
	err := c.doPath(ctx, wire.OpGetChildren2, path, &wire.PathWatchRequest{Path: c.serverPath(path), Watch: watch}, &r)
	return r.Children, r.Stat, err
}

// AllChildrenNumber returns how many znodes there are below path.
func (c *Client) AllChildrenNumber(ctx context.Context, path string) (int, error) {
	var r wire.CountResponse
	err := c.doPath(ctx, wire.OpGetAllChildrenNumber, path, &wire.PathRequest{Path: c.serverPath(path)}, &r)
	return int(r.Count), err
}

// Ephemerals returns the paths of this session's ephemeral znodes, limited to the paths that start
// with prefix.
func (c *Client) Ephemerals(ctx context.Context, prefix string) ([]string, error) {
	var r wire.ChildrenResponse
	err := c.doPath(ctx, wire.OpGetEphemerals, prefix, &wire.PathRequest{Path: c.serverPath(prefix)}, &r)
	for i := range r.Children {
		r.Children[i] = c.clientPath(r.Children[i])
	}
	return r.Children, err
}

// Sync waits until the connected server has applied every write that was committed before the call.
func (c *Client) Sync(ctx context.Context, path string) error {
	return c.doPath(ctx, wire.OpSync, path, &wire.PathRequest{Path: c.serverPath(path)}, new(wire.PathResponse))
}

// Multi applies ops atomically. If an operation fails, Multi returns an *[Error] with that
// operation's type, path and code, and every result is an error (see [wire.MultiResponse]).
func (c *Client) Multi(ctx context.Context, ops ...wire.MultiOp) ([]wire.MultiResult, error) {
	r, err := c.multi(ctx, wire.OpMulti, ops)
	for i, res := range r {
		if code := res.Err(); err == nil && code != wire.OK && code != wire.RuntimeInconsistency && i < len(ops) {
			err = &Error{Op: ops[i].Op, Path: pathOf(ops[i].Request), Code: code}
		}
	}
	return r, err
}

// MultiRead performs several getData and getChildren operations in one request. Each succeeds or
// fails independently.
func (c *Client) MultiRead(ctx context.Context, ops ...wire.MultiOp) ([]wire.MultiResult, error) {
	return c.multi(ctx, wire.OpMultiRead, ops)
}

func (c *Client) multi(ctx context.Context, op wire.Op, ops []wire.MultiOp) ([]wire.MultiResult, error) {
	q := wire.MultiRequest{Ops: make([]wire.MultiOp, len(ops))}
	for i, o := range ops {
		q.Ops[i] = wire.MultiOp{Op: o.Op, Request: c.withChroot(o.Request)}
	}
	var r wire.MultiResponse
	if _, err := c.Do(ctx, op, &q, &r); err != nil {
		return nil, err
	}
	for _, res := range r.Results {
		switch reply := res.Reply.(type) {
		case *wire.CreateResponse:
			reply.Path = c.clientPath(reply.Path)
		case *wire.Create2Response:
			reply.Path = c.clientPath(reply.Path)
		}
	}
	return r.Results, nil
}

// AddAuth authenticates the current connection and every later connection of the session. If the
// server rejects the credentials, the client stops with [ErrAuthFailed].
func (c *Client) AddAuth(ctx context.Context, scheme string, auth []byte) error {
	_, err := c.Do(ctx, wire.OpAuth, &wire.AuthRequest{Scheme: scheme, Auth: bytes.Clone(auth)}, nil)
	if CodeOf(err) == wire.AuthFailed {
		select { // wait for the client to stop, so that the next call fails with the same error
		case <-c.ended:
		case <-ctx.Done():
		}
		return ErrAuthFailed
	}
	return err
}

// WhoAmI returns the connection's identities.
func (c *Client) WhoAmI(ctx context.Context) ([]wire.ID, error) {
	var r wire.WhoAmIResponse
	_, err := c.Do(ctx, wire.OpWhoAmI, nil, &r)
	return r.IDs, err
}

// AddWatch sets a persistent watch, which stays registered after it fires. mode is
// [wire.AddPersistent] or [wire.AddPersistentRecursive].
func (c *Client) AddWatch(ctx context.Context, path string, mode int32) error {
	return c.doPath(ctx, wire.OpAddWatch, path, &wire.AddWatchRequest{Path: c.serverPath(path), Mode: mode}, new(wire.ErrorResponse))
}

// RemoveWatches removes the watches of the given kind on path. The kind parameter is one of the
// wire.Watch constants. OnEvent is called for each removed watch.
func (c *Client) RemoveWatches(ctx context.Context, path string, kind int32) error {
	return c.doPath(ctx, wire.OpRemoveWatches, path, &wire.RemoveWatchesRequest{Path: c.serverPath(path), Type: kind}, nil)
}

// Watching reports whether the client has registered a watch of the given kind on path. It sends no
// request.
func (c *Client) Watching(path string, kind int32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.watches.has(c.serverPath(path), kind)
}

// Reconfig changes the members of the ensemble and returns the new configuration.
func (c *Client) Reconfig(ctx context.Context, q wire.ReconfigRequest) ([]byte, wire.Stat, error) {
	var r wire.GetDataResponse
	_, err := c.Do(ctx, wire.OpReconfig, &q, &r)
	return r.Data, r.Stat, err
}

// ForgetWatches removes watches of the given kind locally, so that they are not restored after a
// reconnect. It calls OnEvent for each removed watch, possibly concurrently with the read loop.
func (c *Client) ForgetWatches(path string, kind int32) {
	c.mu.Lock()
	removed := c.watches.remove(c.serverPath(path), kind)
	c.mu.Unlock()
	c.notifyRemoved(c.serverPath(path), removed)
}

// pathOf returns the path in a multi operation's request.
func pathOf(r wire.Record) string {
	switch r := r.(type) {
	case *wire.CreateRequest:
		return r.Path
	case *wire.CreateTTLRequest:
		return r.Path
	case *wire.DeleteRequest:
		return r.Path
	case *wire.SetDataRequest:
		return r.Path
	case *wire.CheckRequest:
		return r.Path
	case *wire.PathWatchRequest:
		return r.Path
	}
	return ""
}
