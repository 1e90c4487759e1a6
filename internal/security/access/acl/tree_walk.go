package acl

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// maxInFlight limits the number of pipelined requests. A higher limit does not speed up a pass, and
// slows down the queue's own requests.
const maxInFlight = 256

// A Pass is the result of one scan of the queue's znode tree.
type Pass struct {
	Seen, Changed int // numbers of znodes visited and modified

	// Others lists the top-level znodes that do not belong to the queue. Their ACLs are not
	// modified. If there are any, the root's ACL is not restricted either.
	Others []string
}

// runPass visits every znode once and sets its ACL according to ids. If ids is nil, it sets the
// open ACL.
func (q Queue) runPass(ctx context.Context, ids task.Identities) (Pass, error) {
	p := &walker{Queue: q, identities: ids, responses: make(chan *visit, maxInFlight), acls: make(map[task.Access][]wire.ACL)}
	err := p.begin(ctx)
	if err == nil {
		err = p.run(ctx)
	}
	return p.Pass, err
}

// A walker holds the state of a pass in progress. The goroutine that runs the pass owns the walker.
// The client's goroutine only sends on the responses channel.
type walker struct {
	Queue
	Pass
	identities task.Identities
	acls       map[task.Access][]wire.ACL
	todo       []siblings
	responses  chan *visit // buffered for all requests in flight, so that the client never blocks
	inFlight   int
}

// siblings holds the unvisited children of one znode. There can be a million of them, so full paths
// are built on demand.
type siblings struct {
	parent string // includes the chroot; "" for the root
	names  []string
}

// A visit holds the requests and responses for one znode. It has at most one request in flight.
type visit struct {
	path     string // includes the chroot
	call     client.Call
	acl      wire.GetACLResponse
	data     wire.GetDataResponse
	children wire.ChildrenResponse
	access   task.Access // the permissions that the znode should have
}

func (p *walker) begin(ctx context.Context) error {
	if p.Chroot != "" {
		dir, name := path.Split(p.Chroot)
		p.todo = []siblings{{strings.TrimSuffix(dir, "/"), []string{name}}}
		return nil
	}
	names, _, err := p.Client.Children(ctx, "/", false)
	if err != nil {
		return err
	}
	ours := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !task.IsRoot(name) })
	p.Others = slices.DeleteFunc(names, func(name string) bool { return task.IsRoot(name) || name == "zookeeper" })
	slices.Sort(p.Others)
	p.todo = []siblings{{"", ours}}
	if len(p.Others) == 0 || p.identities == nil {
		return p.send(ctx, &visit{path: "/"}, wire.OpGetACL)
	}
	return nil
}

// run sends requests, up to maxInFlight at a time, and handles the responses until every znode has
// been visited.
func (p *walker) run(ctx context.Context) error {
	for {
		if next, ok := p.next(); ok {
			if err := p.send(ctx, &visit{path: next}, wire.OpGetACL); err != nil {
				return err
			}
			continue
		}
		if p.inFlight == 0 {
			return nil
		}
		select {
		case v := <-p.responses:
			p.inFlight--
			if err := p.handleResponse(ctx, v); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// next removes one path from p.todo and returns it. The ok result is false if p.todo is empty or
// too many requests are in flight.
func (p *walker) next() (path string, ok bool) {
	if p.inFlight >= maxInFlight {
		return "", false
	}
	for len(p.todo) > 0 {
		last := &p.todo[len(p.todo)-1]
		if len(last.names) > 0 {
			name := last.names[len(last.names)-1]
			last.names = last.names[:len(last.names)-1]
			return last.parent + "/" + name, true
		}
		p.todo = p.todo[:len(p.todo)-1]
	}
	return "", false
}

func (p *walker) send(ctx context.Context, v *visit, op wire.Op) error {
	v.call = client.Call{Op: op, Done: func(*client.Call) { p.responses <- v }}
	switch op {
	case wire.OpGetACL:
		v.call.Request, v.call.Reply = &wire.PathRequest{Path: v.path}, &v.acl
	case wire.OpSetACL:
		v.call.Request = &wire.SetACLRequest{Path: v.path, ACL: p.aclOf(v.access), Version: -1}
	case wire.OpGetData:
		v.call.Request, v.call.Reply = &wire.PathWatchRequest{Path: v.path}, &v.data
		v.call.Done = func(*client.Call) {
			v.data.Data = bytes.Clone(v.data.Data) // the client reuses its buffer
			p.responses <- v
		}
	default:
		v.call.Request, v.call.Reply = &wire.PathWatchRequest{Path: v.path}, &v.children
	}
	p.inFlight++
	return p.Client.Send(ctx, &v.call)
}

// handleResponse processes a response and sends the next request for the same znode: it sets the
// ACL if necessary, and then lists the children. For a task znode, it first reads the spec, because
// the ACL depends on the spec; see [task.Spec.Access].
func (p *walker) handleResponse(ctx context.Context, v *visit) error {
	op := v.call.Op
	switch code := v.call.Header.Err; {
	case errors.Is(v.call.Err, client.ErrConnectionLost), code == wire.ThrottledOp:
		return p.send(ctx, v, op) // all of these requests are idempotent
	case v.call.Err != nil:
		return v.call.Err
	case code == wire.NoNode: // deleted since it was listed
		return nil
	case code != wire.OK:
		return &client.Error{Op: op, Path: v.path, Code: code}
	}
	switch {
	case op == wire.OpGetACL:
		p.Seen++
		rel := cmp.Or(strings.TrimPrefix(v.path, p.Chroot), "/")
		v.access = task.AccessOf(rel)
		if sameACL(v.acl.ACL, p.aclOf(v.access)) {
			break
		}
		if path.Dir(rel) == task.TasksPath && p.identities != nil {
			return p.send(ctx, v, wire.OpGetData)
		}
		return p.setACL(ctx, v)
	case op == wire.OpGetData:
		if spec, err := task.ParseSpec(v.data.Data); err == nil {
			v.access = spec.Access()
		}
		if !sameACL(v.acl.ACL, p.aclOf(v.access)) {
			return p.setACL(ctx, v)
		}
	case op == wire.OpGetChildren:
		p.todo = append(p.todo, siblings{v.path, v.children.Children})
		return nil
	}
	if v.acl.Stat.NumChildren > 0 && v.path != "/" {
		return p.send(ctx, v, wire.OpGetChildren)
	}
	return nil
}

func (p *walker) setACL(ctx context.Context, v *visit) error {
	p.Changed++
	return p.send(ctx, v, wire.OpSetACL)
}

// aclOf returns the ACL that enforces the given permissions, and caches the result.
func (p *walker) aclOf(access task.Access) []wire.ACL {
	if p.identities == nil {
		return client.OpenACL
	}
	acl, ok := p.acls[access]
	if !ok {
		acl = aclOf(access, p.identities)
		p.acls[access] = acl
	}
	return acl
}

func aclOf(access task.Access, ids task.Identities) []wire.ACL {
	var acl []wire.ACL
	for _, grant := range ids.Grants(access) {
		acl = append(acl, wire.ACL{Perms: grant.Perms, Scheme: grant.Scheme, ID: grant.ID})
	}
	return acl
}

// Of returns the ACL to use for a new znode at the given path. It returns the role-based ACL if
// /access defines identities and the parent is restricted, and the open ACL otherwise. If /access
// exists but cannot be read, Of returns the parent's ACL.
func Of(ctx context.Context, c *client.Client, at string) []wire.ACL {
	parent, _, err := c.GetACL(ctx, path.Dir(at))
	if err != nil || sameACL(parent, client.OpenACL) {
		return client.OpenACL
	}
	data, _, err := c.Get(ctx, task.AccessPath, false)
	if client.CodeOf(err) == wire.NoNode {
		return client.OpenACL
	}
	if err != nil {
		return parent
	}
	ids, err := task.ParseIdentities(data)
	if err != nil {
		return client.OpenACL
	}
	return aclOf(task.AccessOf(at), ids)
}

// sameACL reports whether a and b have the same entries, in any order.
func sameACL(a, b []wire.ACL) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(entry wire.ACL) bool { return !slices.Contains(b, entry) })
}
