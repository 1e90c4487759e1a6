package zkserver

import (
	"path"
	"strings"
)

// isQueueProbe reports whether the path belongs to a task queue, and is one on which
// mw 1.1.0 calls exists without read permission. The queue may have any chroot. The list must
// not grow: newer clients must handle NoAuth, as they do on Apache ZooKeeper.
func (v *view) isQueueProbe(at string) bool {
	dir, name := path.Dir(at), path.Base(at)
	switch {
	case path.Base(dir) == "secrets" && v.hasQueueRole(path.Dir(dir)): // "mw secret ls" shows modification times
		return v.canRead(dir)
	case name == "access": // a process watches this znode while it waits for a rotated password
		return v.isQueue(dir)
	}
	return v.isListedTask(at) || v.isListedTask(dir) // the master finishes and archives unreadable hand-made tasks
}

// isListedTask reports whether the path is a task in a queue whose tasks the client may list.
func (v *view) isListedTask(at string) bool {
	dir := path.Dir(at)
	return path.Base(dir) == "tasks" && strings.HasPrefix(path.Base(at), "task-") &&
		v.canRead(dir) && v.isQueue(path.Dir(dir))
}

func (v *view) hasQueueRole(chroot string) bool {
	return v.canRead(chroot) && v.canRead(path.Join(chroot, "access"))
}

func (v *view) isQueue(chroot string) bool {
	return v.pathState(path.Join(chroot, "tasks")).Exists && v.pathState(path.Join(chroot, "assign")).Exists
}

func (v *view) canRead(at string) bool {
	_, _, err := v.tree.Get(at, v.conn.ids)
	return err == nil
}
