package zkshell

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

func list(ctx context.Context, inv *invocation) error {
	path := inv.args[1]
	if inv.has("R") {
		return inv.walk(ctx, path, inv.has("w"), func(path string) error {
			_, err := fmt.Fprintln(inv.out, path)
			return err
		})
	}
	names, s, err := inv.children(ctx, path, inv.has("w"))
	if err != nil {
		return err
	}
	slices.Sort(names)
	io.WriteString(inv.out, formatList(names))
	inv.printStatIfRequested(s)
	return nil
}

// walk visits path and all its descendants. It visits all children of a znode before it visits any
// of their children.
func (inv *invocation) walk(ctx context.Context, path string, watch bool, visit func(string) error) error {
	if _, _, err := inv.get(ctx, path, watch); err != nil {
		return err
	}
	if err := visit(path); err != nil {
		return err
	}
	return inv.walkBelow(ctx, path, watch, visit)
}

// walkBelow visits the descendants of path and skips znodes that are deleted concurrently. It uses
// an explicit stack because the tree can be very deep.
func (inv *invocation) walkBelow(ctx context.Context, path string, watch bool, visit func(string) error) error {
	stack := []string{path}
	for len(stack) > 0 {
		path, stack = stack[len(stack)-1], stack[:len(stack)-1]
		names, _, err := inv.children(ctx, path, watch)
		if hasCode(err, wire.NoNode) {
			continue
		}
		if err != nil {
			return err
		}
		slices.Sort(names)
		for _, name := range names {
			if err := visit(join(path, name)); err != nil {
				return err
			}
		}
		for _, name := range slices.Backward(names) {
			stack = append(stack, join(path, name))
		}
	}
	return nil
}

func get(ctx context.Context, inv *invocation) error {
	data, s, err := inv.get(ctx, inv.args[1], inv.has("w"))
	if err != nil {
		return err
	}
	io.WriteString(inv.out, formatData(data))
	inv.printStatIfRequested(s)
	return nil
}

func stat(ctx context.Context, inv *invocation) error {
	s, err := inv.exists(ctx, inv.args[1], inv.has("w"))
	if err != nil {
		return err
	}
	io.WriteString(inv.out, formatStat(s, inv.cfg.Location))
	return nil
}

func allChildrenNumber(ctx context.Context, inv *invocation) error {
	var n int
	err := inv.request(ctx, inv.args[1], func(ctx context.Context) (err error) {
		n, err = inv.c.AllChildrenNumber(ctx, inv.args[1])
		return err
	})
	if err == nil {
		fmt.Fprintln(inv.out, n)
	}
	return err
}

func ephemerals(ctx context.Context, inv *invocation) error {
	prefix := "/"
	if len(inv.args) > 1 {
		prefix = inv.args[1]
	}
	var paths []string
	err := inv.request(ctx, prefix, func(ctx context.Context) (err error) {
		paths, err = inv.c.Ephemerals(ctx, prefix)
		return err
	})
	if err == nil {
		io.WriteString(inv.out, formatList(paths))
	}
	return err
}

func syncPath(ctx context.Context, inv *invocation) error {
	err := inv.request(ctx, inv.args[1], func(ctx context.Context) error { return inv.c.Sync(ctx, inv.args[1]) })
	if r, ok := err.(*keeperError); ok {
		fmt.Fprintf(inv.out, "Sync has failed. rc=%d\n", int32(r.code))
		return nil
	}
	if err == nil {
		fmt.Fprintln(inv.out, "Sync is OK")
	}
	return err
}

func addWatch(ctx context.Context, inv *invocation) error {
	if len(inv.args) != 2 {
		return inv.cmd.usageError()
	}
	mode := wire.AddPersistentRecursive
	if inv.has("m") {
		switch strings.ToUpper(inv.values["m"]) {
		case "PERSISTENT":
			mode = wire.AddPersistent
		case "PERSISTENT_RECURSIVE":
		default:
			return inv.cmd.usageError()
		}
	}
	return inv.request(ctx, inv.args[1], func(ctx context.Context) error { return inv.c.AddWatch(ctx, inv.args[1], mode) })
}

func removeWatches(ctx context.Context, inv *invocation) error {
	path, kind := inv.args[1], wire.WatchAny
	switch {
	case inv.has("c"):
		kind = wire.WatchChildren
	case inv.has("d"):
		kind = wire.WatchData
	case inv.has("p"):
		kind = 4 // WatcherType.Persistent
	case inv.has("r"):
		kind = 5 // WatcherType.PersistentRecursive
	}
	ours := inv.c.Watching(path, kind)
	err := inv.request(ctx, path, func(ctx context.Context) error { return inv.c.RemoveWatches(ctx, path, kind) })
	if hasCode(err, wire.ConnectionLoss) && inv.has("l") {
		err = nil
		inv.c.ForgetWatches(path, kind)
	}
	if err == nil && !ours {
		return &keeperError{code: wire.NoWatcher, path: path}
	}
	return err
}
