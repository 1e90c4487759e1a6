package client

import (
	"cmp"

	"github.com/mwqueue/mw/zkserver/wire"
)

// watches holds a session's registered watches, keyed by full server path. Client.mu guards it.
type watches map[string]watchSet

// A watchSet is a bit set of the watches on one path.
type watchSet uint8

const (
	dataWatch watchSet = 1 << iota
	existWatch
	childWatch
	persistentWatch
	recursiveWatch

	allWatches = ^watchSet(0)
)

// The watcher types that ZooKeeper 3.9 adds to those in package wire.
const (
	watchPersistent = 4
	watchRecursive  = 5
)

// watchesOfKind maps each watcher type of the protocol to the watches that it selects.
var watchesOfKind = map[int32]watchSet{
	wire.WatchChildren: childWatch,
	wire.WatchData:     dataWatch | existWatch,
	wire.WatchAny:      allWatches,
	watchPersistent:    persistentWatch,
	watchRecursive:     recursiveWatch,
}

// A watchChange is the watch that a call adds or removes once the server has replied.
type watchChange struct {
	op   wire.Op // 0 if the call changes no watch
	path string
	kind int32 // the mode of an addWatch request, or the watcher type of a removeWatches request
}

// watchChangeOf extracts the watch change from a call's request.
func watchChangeOf(call *Call) watchChange {
	switch r := call.Request.(type) {
	case *wire.PathWatchRequest:
		if r.Watch {
			return watchChange{op: call.Op, path: r.Path}
		}
	case *wire.AddWatchRequest:
		return watchChange{op: call.Op, path: r.Path, kind: r.Mode}
	case *wire.RemoveWatchesRequest:
		if call.Op == wire.OpRemoveWatches {
			return watchChange{op: call.Op, path: r.Path, kind: r.Type}
		}
	}
	return watchChange{}
}

// apply performs a watch change, given the server's result code. It returns an event type for each
// kind of watch that was removed.
func (w watches) apply(a watchChange, code wire.Code) []wire.EventType {
	if a.op == wire.OpExists && code == wire.NoNode {
		w[a.path] |= existWatch
	}
	if code != wire.OK {
		return nil
	}
	switch a.op {
	case wire.OpExists, wire.OpGetData:
		w[a.path] |= dataWatch
	case wire.OpGetChildren, wire.OpGetChildren2:
		w[a.path] |= childWatch
	case wire.OpAddWatch:
		if a.kind == wire.AddPersistentRecursive {
			w[a.path] |= recursiveWatch
		} else {
			w[a.path] |= persistentWatch
		}
	case wire.OpRemoveWatches:
		return w.remove(a.path, a.kind)
	}
	return nil
}

// has reports whether path has a watch of the given kind. It matches the same watches as
// [watches.remove].
func (w watches) has(path string, kind int32) bool {
	return w[path]&cmp.Or(watchesOfKind[kind], allWatches) != 0
}

// take removes the selected watches from a path, and reports whether it had any of them.
func (w watches) take(path string, selected watchSet) bool {
	found := w[path]&selected != 0
	w[path] &^= selected
	if w[path] == 0 {
		delete(w, path)
	}
	return found
}

// remove removes the watches of a kind on a path, and returns an event type for each kind that existed.
func (w watches) remove(path string, kind int32) (removed []wire.EventType) {
	drop := func(event wire.EventType, set watchSet) {
		if w.take(path, set&watchesOfKind[kind]) {
			removed = append(removed, event)
		}
	}
	drop(wire.EventChildWatchRemoved, childWatch)
	drop(wire.EventDataWatchRemoved, dataWatch|existWatch)
	drop(wire.EventPersistentWatchRemoved, persistentWatch|recursiveWatch)
	return removed
}

// trigger removes the one-shot watches that e fires, and reports whether any watch matched e.
func (w watches) trigger(e wire.WatcherEvent) (matched bool) {
	switch e.Type {
	case wire.EventCreated, wire.EventDataChanged:
		matched = w.take(e.Path, dataWatch|existWatch)
	case wire.EventChildrenChanged:
		matched = w.take(e.Path, childWatch)
	case wire.EventDeleted:
		matched = w.take(e.Path, dataWatch|existWatch|childWatch)
	default:
		return true
	}
	return matched || w.hasPersistent(e.Path)
}

// hasPersistent reports whether a persistent or recursive watch covers path.
func (w watches) hasPersistent(path string) bool {
	for i := range len(path) {
		if ancestor := path[:max(i, 1)]; path[i] == '/' && w[ancestor]&recursiveWatch != 0 {
			return true
		}
	}
	return w[path]&(persistentWatch|recursiveWatch) != 0
}

// A restoreRequest is one setWatches or setWatches2 request.
type restoreRequest struct {
	op   wire.Op
	body wire.Record
}

// maxRestoreBytes limits the total size of the paths in one setWatches request, to stay well below
// the server's frame limit. Apache's client uses the same value.
const maxRestoreBytes = 128 << 10

// restoreRequests returns the requests that register all watches on a new connection. It uses
// setWatches2 instead of setWatches only for persistent watches, because servers before ZooKeeper
// 3.6 do not support setWatches2.
func (w watches) restoreRequests(zxid int64) []restoreRequest {
	var all []restoreRequest
	chunk := &wire.SetWatches2Request{}
	size := 0
	flush := func() {
		if size == 0 {
			return
		}
		chunk.RelativeZxid = zxid
		if len(chunk.Persistent)+len(chunk.PersistentRecursive) > 0 {
			all = append(all, restoreRequest{wire.OpSetWatches2, chunk})
		} else {
			all = append(all, restoreRequest{wire.OpSetWatches, &chunk.SetWatchesRequest})
		}
		chunk, size = &wire.SetWatches2Request{}, 0
	}
	fill := func(selected watchSet, list func() *[]string) {
		for path, set := range w {
			if set&selected == 0 {
				continue
			}
			*list() = append(*list(), path)
			if size += 4 + len(path); size >= maxRestoreBytes {
				flush()
			}
		}
	}
	fill(dataWatch, func() *[]string { return &chunk.Data })
	fill(existWatch, func() *[]string { return &chunk.Exist })
	fill(childWatch, func() *[]string { return &chunk.Child })
	fill(persistentWatch, func() *[]string { return &chunk.Persistent })
	fill(recursiveWatch, func() *[]string { return &chunk.PersistentRecursive })
	flush()
	return all
}

// updateWatches adds or removes the watch that an answered call requested. The read loop calls it
// before the call's Done callback.
func (c *Client) updateWatches(call *Call, code wire.Code) {
	a := call.watch
	if a.op == 0 {
		return
	}
	c.mu.Lock()
	removed := c.watches.apply(a, code)
	c.mu.Unlock()
	c.notifyRemoved(a.path, removed)
}

// notifyRemoved calls OnEvent for each type of removed watch, as Apache's client does.
func (c *Client) notifyRemoved(path string, removed []wire.EventType) {
	for _, t := range removed {
		c.cfg.OnEvent(wire.WatcherEvent{Type: t, State: wire.StateSyncConnected, Path: c.clientPath(path)})
	}
}

// dispatchEvent passes a watch event to OnEvent. It drops events that match no registered watch.
func (c *Client) dispatchEvent(e wire.WatcherEvent) {
	c.mu.Lock()
	matched := c.watches.trigger(e)
	c.mu.Unlock()
	if !matched {
		return
	}
	e.Path = c.clientPath(e.Path)
	c.cfg.OnEvent(e)
}
