package acl

import (
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestPassClosesAndOpensAQueue(t *testing.T) {
	t.Parallel()
	addr := zktest.NewServer(t).Addr()
	for _, tt := range []struct {
		chroot string
		others []string
	}{{"", nil}, {"", []string{"kafka"}}, {"/teams/batch", nil}} {
		t.Run(fmt.Sprint(tt.chroot, tt.others), func(t *testing.T) {
			ctx := t.Context()
			server, viewer, anonymous := dialAt(t, addr, "", "server:s"), dialAt(t, addr, "", "viewer:v"), dialAt(t, addr, "", "")
			create := func(path string) {
				if _, err := anonymous.Create(ctx, path, nil, wire.FlagPersistent, client.OpenACL); err != nil && client.CodeOf(err) != wire.NodeExists {
					t.Fatal(err)
				}
			}
			for _, name := range tt.others {
				create("/" + name)
				defer anonymous.Delete(ctx, "/"+name, -1)
			}
			znodes := []string{"/tasks"}
			if tt.chroot != "" {
				create("/teams")
				znodes = append([]string{""}, znodes...)
			}
			for n := range 60 {
				path := fmt.Sprintf("/tasks/task-%010d", n)
				znodes = append(znodes, path, path+"/status")
			}
			for _, path := range znodes {
				create(tt.chroot + path)
			}
			const values = "/tasks/task-0000000007"
			spec := task.Spec{Shell: "true", Array: &task.Array{Count: 2, Values: []int{0}}}
			if _, err := anonymous.Set(ctx, tt.chroot+values, spec.Encode(), -1); err != nil {
				t.Fatal(err)
			}

			q := Queue{Client: server, Chroot: tt.chroot}
			ids := task.Identities{task.RoleServer: {digest("server:s")}, task.RoleClient: {digest("client:c")}, task.RoleViewer: {digest("viewer:v")}}
			closed := len(znodes)
			if tt.chroot == "" && tt.others == nil {
				closed++ // the root
			}
			for _, want := range []Pass{{closed, closed, tt.others}, {closed, 0, tt.others}} {
				if got, err := q.runPass(ctx, ids); err != nil || !cmp.Equal(got, want, cmpopts.EquateEmpty()) {
					t.Fatalf("%+v, %v; want %+v", got, err, want)
				}
			}
			status := tt.chroot + "/tasks/task-0000000042/status"
			if _, _, err := anonymous.Get(ctx, status, false); client.CodeOf(err) != wire.NoAuth {
				t.Errorf("anonymous read of %s: %v, want NoAuth", status, err)
			}
			if _, _, err := viewer.Get(ctx, status, false); err != nil {
				t.Errorf("viewer's read of %s: %v", status, err)
			}
			if _, err := viewer.Set(ctx, status, nil, -1); client.CodeOf(err) != wire.NoAuth {
				t.Errorf("viewer's write to %s: %v, want NoAuth", status, err)
			}
			submitter := dialAt(t, addr, tt.chroot, "client:c")
			for path, want := range map[string]wire.Code{values + "/values-0": wire.OK, "/tasks/task-0000000008/attempt-1": wire.NoAuth} {
				if _, err := submitter.Create(ctx, path, nil, wire.FlagEphemeral, client.OpenACL); client.CodeOf(err) != want {
					t.Errorf("client's create of %s: %v, want %v", path, err, want)
				}
			}
			submitter.Close()
			if acl, _, err := anonymous.GetACL(ctx, "/"); tt.others != nil && !slices.Equal(acl, client.OpenACL) {
				t.Errorf("ACL of a shared root = %v, %v, want it open", acl, err)
			}

			if err := q.write(ctx, task.AccessPath, ids.Encode(), client.OpenACL); err != nil {
				t.Fatal(err)
			}
			for path, open := range map[string]bool{"/tasks/task-": false, "/elsewhere": tt.others != nil} {
				c := dialAt(t, addr, tt.chroot, "server:s")
				if acl := Of(ctx, c, path); sameACL(acl, client.OpenACL) != open {
					t.Errorf("Of(%s) = %v", path, acl)
				}
			}
			server.Delete(ctx, tt.chroot+task.AccessPath, -1)

			if got, err := q.runPass(ctx, nil); err != nil || got.Changed != closed {
				t.Errorf("opens %+v, %v; want %d", got, err, closed)
			}
			if _, err := anonymous.Set(ctx, status, nil, -1); err != nil {
				t.Errorf("%s stays closed: %v", status, err)
			}
		})
	}
}

// A second call of Queue.Close keeps the identities that operators have added to /access. It drops
// old passwords, and ignores the content of /access if anyone could have written it.
func TestAddedIdentitiesAreKept(t *testing.T) {
	t.Parallel()
	ctx, c := t.Context(), dialAt(t, zktest.NewServer(t).Addr(), "", "server:s")
	const company = "x509:CN=batch,O=Example"
	authority := task.Identities{task.RoleServer: {digest("server:s")}, task.RoleWorker: {digest("worker:new")}}
	stored := task.Identities{task.RoleServer: {digest("server:s")}, task.RoleWorker: {digest("worker:old"), company}}
	if _, err := c.Create(ctx, task.AccessPath, stored.Encode(), wire.FlagPersistent, client.OpenACL); err != nil {
		t.Fatal(err)
	}
	both := task.Identities{task.RoleServer: {digest("server:s")}, task.RoleWorker: {digest("worker:new"), company}}
	for _, want := range []task.Identities{authority, both} {
		if got, err := (Queue{Client: c}).withAdded(ctx, authority); err != nil || !got.Equal(want) {
			t.Errorf("%s, %v; want %s", got.Encode(), err, want.Encode())
		}
		if _, err := c.SetACL(ctx, task.AccessPath, aclOf(task.AccessOf(task.AccessPath), authority), -1); err != nil {
			t.Fatal(err)
		}
	}
}

func dialAt(t *testing.T, addr, chroot, secret string) *client.Client {
	t.Helper()
	cfg := client.Config{Servers: []string{addr}, Chroot: chroot}
	if secret != "" {
		cfg.Auth = func() (string, string) { return "digest", secret }
	}
	c, err := client.Dial(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func digest(secret string) string {
	user, _, _ := strings.Cut(secret, ":")
	sum := sha1.Sum([]byte(secret))
	return "digest:" + user + ":" + base64.StdEncoding.EncodeToString(sum[:])
}
