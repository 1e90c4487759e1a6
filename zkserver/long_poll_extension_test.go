package zkserver_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// reads concatenates request frames into the read list of an await.
func reads(each ...[]byte) []byte { return slices.Concat(each...) }

func read(op wire.Op, path string) []byte {
	return frame(&wire.RequestHeader{Op: op}, &wire.PathWatchRequest{Path: path})
}

func readAndWatch(op wire.Op, path string) []byte {
	return frame(&wire.RequestHeader{Op: op}, &wire.PathWatchRequest{Path: path, Watch: true})
}

func (c *client) await(when int32, path string, zxid int64, reads []byte) (xid int32) {
	c.t.Helper()
	return c.send(wire.OpAwait, &wire.AwaitRequest{When: when, Path: path, Zxid: zxid, Reads: reads})
}

// wantReply reads the next frame, which must answer xid.
func (c *client) wantReply(xid int32, code wire.Code, out wire.Record) reply {
	c.t.Helper()
	r := c.reply()
	if r.Xid != xid || r.Err != code {
		c.t.Fatalf("reply %+v, want xid %d and %v", r.ReplyHeader, xid, code)
	}
	if out != nil {
		c.decode(r.body, out)
	}
	return r
}

func TestAwaitAnswersAllItsReadsAtTheEvent(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c, other := connect(t, s), connect(t, s)
	xid := c.await(wire.AwaitExists, "/a", 0, reads(read(wire.OpGetData, "/a"), read(wire.OpExists, "/b"), readAndWatch(wire.OpGetChildren, "/a")))
	other.create("/b", "", 0)
	c.ping() // fails if a reply arrives first
	other.create("/a", "x", 0)

	var data wire.GetDataResponse
	r := c.wantReply(xid, wire.OK, &data)
	if string(data.Data) != "x" || r.Zxid != data.Stat.Czxid {
		t.Errorf("read %q at %#x, want x at %#x", data.Data, r.Zxid, data.Stat.Czxid)
	}
	c.wantReply(xid, wire.OK, nil)
	c.wantReply(xid, wire.OK, nil)
	other.create("/a/1", "", 0)
	c.wantEvent(wire.EventChildrenChanged, "/a") // the last read set a watch
	c.ping()
}

func TestAwaitIsAnsweredImmediatelyIfConditionHolds(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c := connect(t, s)
	c.create("/a", "", 0)
	c.create("/a/1", "", 0)
	_, stat, _ := c.get("/a", false)
	tests := []struct {
		name string
		when int32
		path string
		zxid int64
		now  bool
	}{
		{"znode exists", wire.AwaitExists, "/a", 0, true},
		{"znode does not exist", wire.AwaitExists, "/none", 0, false},
		{"children have changed", wire.AwaitChildren, "/a", stat.Pzxid - 1, true},
		{"children have not changed", wire.AwaitChildren, "/a", stat.Pzxid, false},
		{"parent was deleted", wire.AwaitChildren, "/none", 0, true},
		{"data has changed", wire.AwaitData, "/a", stat.Mzxid - 1, true},
		{"data has not changed", wire.AwaitData, "/a", stat.Mzxid, false},
	}
	for _, tt := range tests {
		c := connect(t, s)
		c.t = t
		xid := c.await(tt.when, tt.path, tt.zxid, read(wire.OpExists, "/"))
		if tt.now {
			c.wantReply(xid, wire.OK, nil)
		}
		if r := c.ping(); r.Xid != wire.XidPing {
			t.Errorf("%s: answered at once", tt.name)
		}
	}
}

// Each await fires only for its own kind of change. This also holds if one multi deletes and
// recreates the znode.
func TestAwaitsOfChildrenAndData(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c, other := connect(t, s), connect(t, s)
	other.create("/a", "", 0)
	_, stat, _ := c.get("/a", false)
	children := c.await(wire.AwaitChildren, "/a", stat.Czxid, read(wire.OpExists, "/a"))
	data := c.await(wire.AwaitData, "/a", stat.Czxid, read(wire.OpExists, "/a"))
	other.create("/a/1", "", 0)
	c.wantReply(children, wire.OK, nil)
	other.delete("/a/1")
	c.ping()
	again := &wire.MultiRequest{Ops: []wire.MultiOp{
		{Op: wire.OpDelete, Request: &wire.DeleteRequest{Path: "/a", Version: -1}},
		{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: "/a", ACL: openACL}},
	}}
	other.do(wire.OpMulti, again, nil)
	c.wantReply(data, wire.OK, nil)
}

// AwaitOthers ignores the connection's own changes, such as a worker deleting its assignments.
func TestAwaitOthersIgnoresOwnChanges(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c, other := connect(t, s), connect(t, s)
	c.create("/a", "", 0)
	_, stat, _ := c.get("/a", false)
	xid := c.await(wire.AwaitOthers, "/a", stat.Pzxid, read(wire.OpGetChildren2, "/a"))
	c.create("/a/own", "", 0) // fails on any other reply
	c.ping()
	other.create("/a/others", "", 0)
	var list wire.Children2Response
	if c.wantReply(xid, wire.OK, &list); len(list.Children) != 2 {
		t.Errorf("children: %q", list.Children)
	}
}

// The replies to an await show the result of the whole multi, so all of the multi's events must be
// sent first.
func TestEventsComeBeforeTheRepliesOfAwaits(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c, other := connect(t, s), connect(t, s)
	c.exists("/a", true)
	c.exists("/b", true)
	first := c.await(wire.AwaitExists, "/a", 0, readAndWatch(wire.OpGetData, "/b"))
	second := c.await(wire.AwaitExists, "/a", 0, read(wire.OpGetData, "/a"))
	both := &wire.MultiRequest{Ops: []wire.MultiOp{
		{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: "/a", ACL: openACL}},
		{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: "/b", ACL: openACL}},
	}}
	other.do(wire.OpMulti, both, nil)
	c.wantEvent(wire.EventCreated, "/a")
	c.wantEvent(wire.EventCreated, "/b")
	c.wantReply(first, wire.OK, nil)
	c.wantReply(second, wire.OK, nil)
	c.ping()
	c.send(wire.OpSetData, &wire.SetDataRequest{Path: "/b", Version: -1})
	c.wantEvent(wire.EventDataChanged, "/b")
	c.wantReply(c.xid, wire.OK, nil)
}

func TestRemovedAwaitIsNotAnswered(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c, other := connect(t, s), connect(t, s)
	xid := c.await(wire.AwaitExists, "/a", 0, read(wire.OpExists, "/a"))
	other.await(wire.AwaitRemove, "", int64(xid), nil)
	other.wantReply(other.xid, wire.NoWatcher, nil) // the await belongs to another connection
	for _, want := range []wire.Code{wire.OK, wire.NoWatcher} {
		c.await(wire.AwaitRemove, "", int64(xid), nil)
		c.wantReply(c.xid, want, nil)
	}
	other.create("/a", "", 0)
	c.ping()
}

func TestInvalidAwaitsAreRejected(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	one := read(wire.OpExists, "/")
	tests := []struct {
		name string
		when int32
		path string
		zxid int64
		read []byte
	}{
		{"nothing", wire.AwaitExists, "/", 0, nil},
		{"a write", wire.AwaitExists, "/", 0, reads(one, read(wire.OpDelete, "/a"))},
		{"an await", wire.AwaitExists, "/", 0, read(wire.OpAwait, "/")},
		{"a sync", wire.AwaitExists, "/", 0, read(wire.OpSync, "/")},
		{"half a request", wire.AwaitExists, "/", 0, reads(one, one[:5])},
		{"too many", wire.AwaitExists, "/", 0, bytes.Repeat(one, wire.MaxAwaitReads+1)},
		{"too long", wire.AwaitExists, "/", 0, read(wire.OpExists, "/"+string(make([]byte, wire.MaxAwaitBytes)))},
		{"no path", wire.AwaitExists, "", 0, one},
		{"unknown condition", 5, "/", 0, one},
	}
	for _, tt := range tests {
		c.await(tt.when, tt.path, tt.zxid, tt.read)
		if r := c.reply(); r.Err != wire.BadArguments || r.Xid != c.xid || len(r.body) != 0 {
			t.Errorf("%s: %+v, want bad arguments", tt.name, r.ReplyHeader)
		}
	}
	c.send(wire.OpAwait, &wire.Empty{})
	c.wantReply(c.xid, wire.BadArguments, nil)
	c.ping()
}

func TestAwaitChecksACLs(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c, owner := connect(t, s), connect(t, s)
	owner.auth("digest", "o:o")
	xid := c.await(wire.AwaitExists, "/secret", 0, reads(read(wire.OpGetData, "/secret"), read(wire.OpExists, "/secret")))
	q := wire.CreateRequest{Path: "/secret", Data: []byte("x"), ACL: []wire.ACL{{Perms: wire.PermAll, Scheme: "auth"}}}
	owner.do(wire.OpCreate, &q, nil)
	c.wantReply(xid, wire.NoAuth, nil)
	c.wantReply(xid, wire.NoAuth, nil)

	// Waiting would reveal when the znode changes.
	xid = c.await(wire.AwaitData, "/secret", 1<<62, reads(read(wire.OpExists, "/secret")))
	c.wantReply(xid, wire.NoAuth, nil)
}

// An await above the watch limit is answered immediately, so that the client retries instead of
// waiting forever.
func TestAwaitAboveTheLimitIsAnsweredAtOnce(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.MaxWatchesPerConn = 2 }))
	c.exists("/a", true)
	kept := c.await(wire.AwaitExists, "/a", 0, read(wire.OpExists, "/a"))
	c.ping()
	c.await(wire.AwaitExists, "/a", 0, read(wire.OpExists, "/a"))
	c.wantReply(c.xid, wire.NoNode, nil)
	if r := c.do(wire.OpExists, &wire.PathWatchRequest{Path: "/b", Watch: true}, nil); r.Err != wire.OperationTimeout {
		t.Errorf("a third watch: %v", r.Err)
	}
	c.await(wire.AwaitRemove, "", int64(kept), nil)
	c.wantReply(c.xid, wire.OK, nil)
	c.exists("/b", true)
}

// Reads that find the output buffer full are answered after the client has drained it. The test
// uses a pipe, which has no buffer, so all pending output stays in the server.
func TestAwaitRepliesRespectBackpressure(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, zktest.InMemory)
	c, other := connect(t, s), connect(t, s)
	other.create("/large", string(make([]byte, 500_000)), 0)
	xid := c.await(wire.AwaitExists, "/a", 0, bytes.Repeat(read(wire.OpGetData, "/large"), wire.MaxAwaitReads))
	c.ping()
	other.create("/a", "", 0)
	other.set("/large", "small")
	sizes := make([]int, 0, wire.MaxAwaitReads)
	for range wire.MaxAwaitReads {
		var out wire.GetDataResponse
		c.wantReply(xid, wire.OK, &out)
		sizes = append(sizes, len(out.Data))
	}
	if sizes[0] != 500_000 || sizes[len(sizes)-1] != 5 {
		t.Errorf("read %v bytes, want the last reads to show the newer state", sizes)
	}
	c.ping()
}

func TestNewChildrenComeWithTheirData(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c := connect(t, s)
	c.create("/a", "", 0)
	c.create("/a/old", "old", 0)
	_, stat, _ := c.get("/a/old", false)
	for _, name := range []string{"1", "2", "3"} {
		c.create("/a/"+name, "data of "+name, 0)
	}
	c.setACL("/a/2", wire.ACL{Perms: wire.PermAll, Scheme: "digest", ID: "x:x"})
	list := func(since int64) (out wire.NewChildrenResponse) {
		t.Helper()
		if r := c.do(wire.OpGetNewChildren, &wire.NewChildrenRequest{Path: "/a", Since: since, Watch: true}, &out); r.Err != wire.OK {
			t.Fatal(r.Err)
		}
		if len(out.Children) != 4 || out.Stat.NumChildren != 4 {
			t.Errorf("children %q, stat %+v", out.Children, out.Stat)
		}
		return out
	}
	got := list(stat.Czxid)
	if len(got.New) != 2 {
		t.Fatalf("%d are new, want 1 and 3", len(got.New))
	}
	for i, name := range []string{"1", "3"} {
		if n := got.New[i]; got.Children[n.Index] != name || string(n.Data) != "data of "+name || n.Stat.Czxid <= stat.Czxid {
			t.Errorf("new %d: %q, %q, %+v", i, got.Children[n.Index], n.Data, n.Stat)
		}
	}
	if got := list(got.Stat.Pzxid); len(got.New) != 0 {
		t.Errorf("%d are new since the last change", len(got.New))
	}
	connect(t, s).create("/a/5", "", 0)
	c.wantEvent(wire.EventChildrenChanged, "/a")
	if r := c.do(wire.OpGetNewChildren, &wire.NewChildrenRequest{Path: "/none"}, nil); r.Err != wire.NoNode {
		t.Errorf("children of a missing znode: %v", r.Err)
	}
}

func TestNewChildrenAboveTheLimitHaveNoData(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	c.create("/a", "", 0)
	for _, name := range []string{"1", "2", "3"} {
		c.create("/a/"+name, string(make([]byte, 200_000)), 0)
	}
	var out wire.NewChildrenResponse
	c.do(wire.OpGetNewChildren, &wire.NewChildrenRequest{Path: "/a"}, &out)
	if len(out.Children) != 3 || len(out.New) != 2 || out.Children[out.New[0].Index] != "1" {
		t.Errorf("%d of %d children have data, want the two oldest", len(out.New), len(out.Children))
	}
}

// The server advertises mw's protocol extensions through a pseudo-znode that is visible only to
// "exists" requests.
func TestServerAdvertisesExtensions(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	var out wire.StatResponse
	if r := c.do(wire.OpExists, &wire.PathWatchRequest{Path: wire.OwnOpsPath}, &out); r.Err != wire.OK || out.Stat != (wire.Stat{}) {
		t.Errorf("exists: %v, %+v", r.Err, out.Stat)
	}
	if _, _, code := c.get(wire.OwnOpsPath, false); code != wire.NoNode {
		t.Errorf("getData: %v", code)
	}
	if names := c.children("/zookeeper", false); slices.Contains(names, "mw") {
		t.Errorf("children of /zookeeper: %q", names)
	}
}
