package acl

import (
	"slices"
	"testing"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A draining worker without an access file is listed by its instance name, because its replacement
// has the same worker name and does have an access file.
func TestStrangersNamesDrainingWorkerByInstance(t *testing.T) {
	t.Parallel()
	c := dialAt(t, zktest.NewServer(t).Addr(), "", "")
	for _, znode := range []struct {
		path string
		task.Registration
	}{
		{path: task.WorkersPath},
		{task.WorkerPath("w1-00000001"), task.Registration{Draining: true}},
		{task.WorkerPath("w1-00000002"), task.Registration{Role: "worker"}},
		{task.WorkerPath("w2-00000003"), task.Registration{}},
	} {
		if _, err := c.Create(t.Context(), znode.path, znode.Encode(), wire.FlagPersistent, client.OpenACL); err != nil {
			t.Fatal(err)
		}
	}
	got, err := Queue{Client: c}.Strangers(t.Context())
	if want := []string{"worker w1-00000001 (which exits when its tasks finish)", "worker w2"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

// Close must return even if a program keeps creating znodes with the open ACL.
func TestCloseReturnsWhileOthersCreate(t *testing.T) {
	t.Parallel()
	addr := zktest.NewServer(t).Addr()
	server, submitter := dialAt(t, addr, "", "server:s"), dialAt(t, addr, "", "client:c")
	if _, err := server.Create(t.Context(), task.TasksPath, nil, wire.FlagPersistent, client.OpenACL); err != nil {
		t.Fatal(err)
	}
	var last Pass
	q := Queue{Client: server, Passed: func(p Pass) {
		last = p
		if _, err := submitter.Create(t.Context(), task.PathPrefix, nil, wire.FlagSequential, client.OpenACL); err != nil {
			t.Error(err)
		}
	}}
	ids := task.Identities{task.RoleServer: {digest("server:s")}, task.RoleClient: {digest("client:c")}}
	if err := q.Close(t.Context(), ids); err != nil || last.Changed != 1 {
		t.Errorf("%v, and the last pass was %+v", err, last)
	}
}
