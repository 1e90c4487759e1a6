package zkshell

import (
	"context"
	"fmt"
	"strconv"

	"github.com/mwqueue/mw/zkserver/wire"
)

// maxTTL is the largest TTL that a znode can have, in milliseconds.
const maxTTL = 1<<40 - 1

// A createMode holds the parsed options of the create command.
type createMode struct {
	flags     int32
	container bool
	hasTTL    bool
	ttl       int64
}

// parseCreateMode parses and validates the options of the create command.
func parseCreateMode(p parsed) (createMode, error) {
	m := createMode{container: p.has("c"), hasTTL: p.has("t")}
	if m.container && (p.has("e") || p.has("s")) {
		return m, failf("-c cannot be combined with -s or -e. Containers cannot be ephemeral or sequential.")
	}
	if m.hasTTL {
		var err error
		if m.ttl, err = strconv.ParseInt(p.values["t"], 10, 64); err != nil {
			return m, failf("-t argument must be a long value")
		}
	}
	switch {
	case m.hasTTL && p.has("e"):
		return m, failf("TTLs cannot be used with Ephemeral znodes")
	case m.hasTTL && m.container:
		return m, failf("TTLs cannot be used with Container znodes")
	case m.hasTTL && (m.ttl <= 0 || m.ttl > maxTTL):
		return m, failf("ttl must be positive and cannot be larger than: %d", int64(maxTTL))
	}
	if p.has("e") {
		m.flags |= wire.FlagEphemeral
	}
	if p.has("s") {
		m.flags |= wire.FlagSequential
	}
	if m.hasTTL {
		m.flags = wire.FlagPersistentTTL + m.flags/wire.FlagSequential
	}
	return m, nil
}

func create(ctx context.Context, inv *invocation) error {
	m, err := parseCreateMode(inv.parsed)
	if err != nil {
		return err
	}
	path := inv.args[1]
	var data []byte
	if len(inv.args) > 2 {
		data = []byte(inv.args[2])
	}
	checked := path
	if m.flags == wire.FlagSequential || m.flags == wire.FlagEphemeralSequential || m.flags == wire.FlagPersistentSequentialTTL {
		// Validate the path with a sample sequence suffix. The path may end with a slash, because
		// the suffix alone is a valid name.
		checked += "1"
	}
	if err := checkPath(checked); err != nil {
		return err
	}
	var acl []wire.ACL
	if len(inv.args) > 3 {
		acl = parseACL(inv.args[3], inv.err)
	} else {
		acl = inv.cfg.ACL(ctx, inv.c, path)
	}
	created, err := inv.create(ctx, m, path, data, acl)
	if r, ok := err.(*keeperError); ok {
		switch r.code {
		case wire.InvalidACL:
			fmt.Fprintln(inv.err, r.exceptionText())
		case wire.EphemeralOnLocalSession:
			fmt.Fprintln(inv.err, "Unable to create ephemeral node on a local session")
		}
	}
	if err == nil {
		fmt.Fprintf(inv.out, "Created %s\n", created)
	}
	return err
}

func (inv *invocation) create(ctx context.Context, m createMode, path string, data []byte, acl []wire.ACL) (created string, err error) {
	if len(acl) == 0 {
		return "", &keeperError{code: wire.InvalidACL, path: noPath}
	}
	ctx, cancel := context.WithTimeout(ctx, inv.timeout)
	defer cancel()
	switch {
	case m.container:
		created, _, err = inv.c.CreateContainer(ctx, path, data, acl)
	case m.hasTTL:
		created, _, err = inv.c.CreateTTL(ctx, path, data, m.flags, acl, m.ttl)
	default:
		created, err = inv.c.Create(ctx, path, data, m.flags, acl)
	}
	return created, toKeeperError(err, path)
}

func set(ctx context.Context, inv *invocation) error {
	v, err := inv.intOption("v", anyVersion)
	if err != nil {
		return err
	}
	s, err := inv.set(ctx, inv.args[1], []byte(inv.args[2]), v)
	if err == nil {
		inv.printStatIfRequested(s)
	}
	return err
}

func deleteOne(ctx context.Context, inv *invocation) error {
	v, err := inv.intOption("v", anyVersion)
	if err != nil {
		return err
	}
	return inv.delete(ctx, inv.args[1], v)
}

// anyVersion is the default of the option -v. It matches any version.
const anyVersion = -1

func (inv *invocation) intOption(name string, byDefault int32) (int32, error) {
	if !inv.has(name) {
		return byDefault, nil
	}
	n, err := strconv.ParseInt(inv.values[name], 10, 32)
	if err != nil {
		return 0, failf("-%s argument must be an int value", name)
	}
	return int32(n), nil
}

// defaultBatch is the default number of znodes that deleteall deletes per multi.
const defaultBatch = 1000

// deleteAll deletes a subtree bottom-up, in batches. It is not atomic: a concurrent create makes a
// batch fail, and earlier batches stay deleted.
func deleteAll(ctx context.Context, inv *invocation) error {
	batch, err := inv.intOption("b", defaultBatch)
	if err != nil {
		return err
	}
	tree := []string{inv.args[1]}
	for i := 0; i < len(tree); i++ { // breadth-first: the loop appends to the slice that it iterates over
		names, _, err := inv.children(ctx, tree[i], false)
		if err != nil {
			return err
		}
		for _, name := range names {
			tree = append(tree, join(tree[i], name))
		}
	}
	var ops []wire.MultiOp
	for i := len(tree) - 1; i >= 0; i-- {
		ops = append(ops, wire.MultiOp{Op: wire.OpDelete, Request: &wire.DeleteRequest{Path: tree[i], Version: -1}})
		if len(ops) != int(batch) && i > 0 {
			continue
		}
		err := inv.request(ctx, inv.args[1], func(ctx context.Context) error {
			_, err := inv.c.Multi(ctx, ops...)
			return err
		})
		if err != nil {
			fmt.Fprintln(inv.err, "Failed to delete some node(s) in the subtree!")
			return nil
		}
		ops = ops[:0]
	}
	return nil
}
