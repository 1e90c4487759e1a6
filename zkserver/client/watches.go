package client

import (
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

// watches holds a session's registered watches, keyed by full server path. Client.mu guards it.
type watches struct{ data, exist, child, persistent, recursive map[string]struct{} }

func newWatches() watches {
	return watches{
		data: map[string]struct{}{}, exist: map[string]struct{}{}, child: map[string]struct{}{},
		persistent: map[string]struct{}{}, recursive: map[string]struct{}{},
	}
}

// The watcher types that ZooKeeper 3.9 adds to those in package wire.
const (
	watchPersistent = 4
	watchRecursive  = 5
)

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
func (w *watches) apply(a watchChange, code wire.Code) []wire.EventType {
	if a.op == wire.OpExists && code == wire.NoNode {
		w.exist[a.path] = struct{}{}
	}
	if code != wire.OK {
		return nil
	}
	switch a.op {
	case wire.OpExists, wire.OpGetData:
		w.data[a.path] = struct{}{}
	case wire.OpGetChildren, wire.OpGetChildren2:
		w.child[a.path] = struct{}{}
	case wire.OpAddWatch:
		if a.kind == wire.AddPersistentRecursive {
			w.recursive[a.path] = struct{}{}
		} else {
			w.persistent[a.path] = struct{}{}
		}
	case wire.OpRemoveWatches:
		return w.remove(a.path, a.kind)
	}
	return nil
}

// has reports whether path has a watch of the given kind. It matches the same watches as
// [watches.remove].
func (w *watches) has(path string, kind int32) bool {
	any := func(sets ...map[string]struct{}) bool {
		for _, set := range sets {
			if _, ok := set[path]; ok {
				return true
			}
		}
		return false
	}
	switch kind {
	case wire.WatchChildren:
		return any(w.child)
	case wire.WatchData:
		return any(w.data, w.exist)
	case watchPersistent:
		return any(w.persistent)
	case watchRecursive:
		return any(w.recursive)
	}
	return any(w.child, w.data, w.exist, w.persistent, w.recursive)
}

// remove removes the watches of a kind on a path, and returns an event type for each kind that existed.
func (w *watches) remove(path string, kind int32) (removed []wire.EventType) {
	drop := func(event wire.EventType, sets ...map[string]struct{}) {
		found := false
		for _, set := range sets {
			_, ok := set[path]
			delete(set, path)
			found = found || ok
		}
		if found {
			removed = append(removed, event)
		}
	}
	if kind == wire.WatchChildren || kind == wire.WatchAny {
		drop(wire.EventChildWatchRemoved, w.child)
	}
	if kind == wire.WatchData || kind == wire.WatchAny {
		drop(wire.EventDataWatchRemoved, w.data, w.exist)
	}
	switch kind {
	case watchPersistent:
		drop(wire.EventPersistentWatchRemoved, w.persistent)
	case watchRecursive:
		drop(wire.EventPersistentWatchRemoved, w.recursive)
	case wire.WatchAny:
		drop(wire.EventPersistentWatchRemoved, w.persistent, w.recursive)
	}
	return removed
}

// trigger removes the one-shot watches that e fires, and reports whether any watch matched e.
func (w *watches) trigger(e wire.WatcherEvent) (matched bool) {
	take := func(sets ...map[string]struct{}) {
		for _, set := range sets {
			_, ok := set[e.Path]
			delete(set, e.Path)
			matched = matched || ok
		}
	}
	switch e.Type {
	case wire.EventCreated, wire.EventDataChanged:
		take(w.data, w.exist)
	case wire.EventChildrenChanged:
		take(w.child)
	case wire.EventDeleted:
		take(w.data, w.exist, w.child)
	default:
		return true
	}
	return matched || w.hasPersistent(e.Path)
}

// hasPersistent reports whether a persistent or recursive watch covers path.
func (w *watches) hasPersistent(path string) bool {
	if _, ok := w.persistent[path]; ok {
		return true
	}
	for len(w.recursive) > 0 {
		if _, ok := w.recursive[path]; ok {
			return true
		}
		i := strings.LastIndexByte(path, '/')
		switch {
		case i < 0 || path == "/":
			return false
		case i == 0:
			path = "/"
		default:
			path = path[:i]
		}
	}
	return false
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
func (w *watches) restoreRequests(zxid int64) []restoreRequest {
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
	fill := func(set map[string]struct{}, list func() *[]string) {
		for path := range set {
			*list() = append(*list(), path)
			if size += 4 + len(path); size >= maxRestoreBytes {
				flush()
			}
		}
	}
	fill(w.data, func() *[]string { return &chunk.Data })
	fill(w.exist, func() *[]string { return &chunk.Exist })
	fill(w.child, func() *[]string { return &chunk.Child })
	fill(w.persistent, func() *[]string { return &chunk.Persistent })
	fill(w.recursive, func() *[]string { return &chunk.PersistentRecursive })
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
