package zkserver_test

import (
	"testing"

	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestExistsRequiresReadPermission(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	member, stranger := connect(t, s), connect(t, s)
	member.do(wire.OpAuth, &wire.AuthRequest{Scheme: "digest", Auth: []byte("viewer:secret")}, nil)
	members := []wire.ACL{{Perms: wire.PermAll, Scheme: "auth"}}
	unreadable := []wire.ACL{{Perms: wire.PermAll &^ wire.PermRead, Scheme: "world", ID: "anyone"}}
	for _, test := range []struct {
		path             string
		acl              []wire.ACL
		member, stranger wire.Code
	}{
		{"/open", openACL, wire.OK, wire.OK},
		{"/open/unreadable", unreadable, wire.NoAuth, wire.NoAuth},
		{"/members", members, wire.OK, wire.NoAuth},
		{"/members/open", openACL, wire.OK, wire.OK},

		{"/secrets", openACL, wire.OK, wire.OK}, // the root is not a task queue
		{"/secrets/a", unreadable, wire.NoAuth, wire.NoAuth},
		{"/queue", openACL, wire.OK, wire.OK},
		{"/queue/access", members, wire.OK, wire.NoAuth},
		{"/queue/secrets", members, wire.OK, wire.NoAuth},
		{"/queue/secrets/a", unreadable, wire.OK, wire.NoAuth},
		{"/queue/seal-key", unreadable, wire.NoAuth, wire.NoAuth},
	} {
		if r := member.do(wire.OpCreate, &wire.CreateRequest{Path: test.path, ACL: test.acl}, nil); r.Err != wire.OK {
			t.Fatalf("create %s: %v", test.path, r.Err)
		}
		for c, want := range map[*client]wire.Code{member: test.member, stranger: test.stranger} {
			got := c.do(wire.OpExists, &wire.PathWatchRequest{Path: test.path, Watch: true}, nil).Err
			watch := c.do(wire.OpCheckWatches, &wire.RemoveWatchesRequest{Path: test.path, Type: wire.WatchAny}, nil).Err
			if got != want || (watch == wire.OK) != (want == wire.OK) {
				t.Errorf("%s (member: %v): exists = %v, want %v; checkWatches = %v", test.path, c == member, got, want, watch)
			}
		}
	}
}
