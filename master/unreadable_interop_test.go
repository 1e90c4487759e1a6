package master_test

import (
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/reference"
)

// ZooKeeper 3.9 denies "exists" for an unreadable znode. Here, the chroot's parent, one task and the
// status of another task are unreadable. The master must still start, and delete both finished tasks.
func TestInteropUnreadableZnodes(t *testing.T) {
	reference.Interop(t)
	servers := []string{reference.Start(t, reference.Version39).Addr()}
	q := &cluster{t: t, cfg: coordinator.Config{Servers: servers, Chroot: "/apps/mw", SessionTimeout: 30 * time.Second}}
	conn, _, err := zk.Connect(servers, q.cfg.SessionTimeout, zk.WithLogInfo(false))
	q.must(err)
	defer conn.Close()
	create := func(path, data string, perms int32) {
		_, err := conn.Create(path, []byte(data), 0, zk.WorldACL(perms))
		q.must(err)
	}
	const unreadable = zk.PermAll &^ zk.PermRead
	create("/apps", "", unreadable)
	q.s = q.connect(q.cfg)
	q.must(q.s.EnsureTree(t.Context()))
	for n, perms := range []struct{ task, status int32 }{{zk.PermAll, unreadable}, {unreadable, zk.PermAll}} {
		id := task.Seq(n).TaskID()
		create(q.cfg.Chroot+task.Path(id), "cmd", perms.task)
		create(q.cfg.Chroot+task.StatusPath(id), "done", perms.status)
	}
	q.leads(q.master(func(c *master.Config) { c.Retention = time.Millisecond }))
	q.children(task.TasksPath, 0)
}
