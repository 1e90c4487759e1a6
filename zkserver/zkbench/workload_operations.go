package zkbench

import (
	"context"
	"strconv"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// value is the data that the benchmark writes to znodes.
var value = make([]byte, 100)

// An operation defines the requests of a benchmark row.
type operation struct {
	name string

	// write is true if every request is a write.
	write bool

	// prepare creates the znodes that one connection needs under dir.
	prepare func(ctx context.Context, c *client.Client, dir string) error

	// requests returns a generator of one connection's requests.
	requests func(dir string) generator
}

// A generator returns the next request of a connection.
type generator func() (wire.Op, wire.Record)

// The keys constant is the number of znodes that each connection reads and writes.
const keys = 100

var operations = []operation{
	{"create", true, createDir, creates},
	{"set", true, createDirWithKeys, sets},
	{"get", false, createDirWithKeys, gets},
	{"exists", false, createDirWithKeys, existences},
	{"children", false, createDirWithKeys, listings},
	{"mix", false, createDirWithKeys, mixes},
	{"multi", true, createDir, multis},
}

func createDir(ctx context.Context, c *client.Client, dir string) error {
	_, err := c.Create(ctx, dir, nil, wire.FlagPersistent, client.OpenACL)
	return err
}

func createDirWithKeys(ctx context.Context, c *client.Client, dir string) error {
	if err := createDir(ctx, c, dir); err != nil {
		return err
	}
	var ops []wire.MultiOp
	for i := range keys {
		ops = append(ops, wire.MultiOp{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: key(dir, i), Data: value, ACL: client.OpenACL}})
	}
	_, err := c.Multi(ctx, ops...)
	return err
}

func key(dir string, i int) string { return dir + "/" + strconv.Itoa(i%keys) }

// paths returns a function that cycles through the paths of the connection's znodes under dir.
func paths(dir string) func() string {
	all := make([]string, keys)
	for i := range all {
		all[i] = key(dir, i)
	}
	i := 0
	return func() string { i++; return all[i%keys] }
}

// The generators below allocate a new record for each request, because a generator may be called
// again before Send has encoded the previous record.

func creates(dir string) generator {
	n := 0
	return func() (wire.Op, wire.Record) {
		n++
		return wire.OpCreate, &wire.CreateRequest{Path: dir + "/n" + strconv.Itoa(n), Data: value, ACL: client.OpenACL}
	}
}

func sets(dir string) generator {
	path := paths(dir)
	return func() (wire.Op, wire.Record) {
		return wire.OpSetData, &wire.SetDataRequest{Path: path(), Data: value, Version: -1}
	}
}

func gets(dir string) generator {
	return reads(wire.OpGetData, paths(dir))
}

func existences(dir string) generator {
	return reads(wire.OpExists, paths(dir))
}

func listings(dir string) generator {
	return reads(wire.OpGetChildren, func() string { return dir })
}

func reads(op wire.Op, path func() string) generator {
	return func() (wire.Op, wire.Record) {
		return op, &wire.PathWatchRequest{Path: path()}
	}
}

// mixes generates a mixed workload of nine getData requests for each setData request.
func mixes(dir string) generator {
	get, set, n := gets(dir), sets(dir), 0
	return func() (wire.Op, wire.Record) {
		if n++; n%10 == 0 {
			return set()
		}
		return get()
	}
}

// multis generates multi requests that contain 100 creates each.
func multis(dir string) generator {
	create := creates(dir)
	return func() (wire.Op, wire.Record) { return wire.OpMulti, multiOf(create) }
}

// multiOf combines the next 100 requests of a generator.
func multiOf(next generator) *wire.MultiRequest {
	ops := make([]wire.MultiOp, 100)
	for i := range ops {
		ops[i].Op, ops[i].Request = next()
	}
	return &wire.MultiRequest{Ops: ops}
}
