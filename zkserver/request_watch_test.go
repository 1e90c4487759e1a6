package zkserver_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func (c *client) wantEvent(typ wire.EventType, path string) {
	c.t.Helper()
	e := c.event()
	if e.Type != typ || e.Path != path || e.State != wire.StateSyncConnected {
		c.t.Fatalf("event %+v, want type %d on %s", e, typ, path)
	}
}

func (c *client) children(path string, watch bool) []string {
	c.t.Helper()
	var out wire.ChildrenResponse
	c.do(wire.OpGetChildren, &wire.PathWatchRequest{Path: path, Watch: watch}, &out)
	return out.Children
}

func (c *client) delete(path string) {
	c.t.Helper()
	if r := c.do(wire.OpDelete, &wire.DeleteRequest{Path: path, Version: -1}, nil); r.Err != wire.OK {
		c.t.Fatalf("delete %s: %v", path, r.Err)
	}
}

func TestWatchFiresOnce(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c, other := connect(t, s), connect(t, s)
	other.create("/a", "0", 0)
	c.get("/a", true)
	other.set("/a", "1")
	c.wantEvent(wire.EventDataChanged, "/a")
	other.set("/a", "2")
	c.ping() // fails if an event arrives
}

func TestEventComesBeforeTheReplyOfItsOwnWrite(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	c.exists("/a", true)
	c.send(wire.OpCreate, &wire.CreateRequest{Path: "/a", ACL: openACL})
	c.wantEvent(wire.EventCreated, "/a")
	if r := c.reply(); r.Xid != c.xid {
		t.Errorf("after the event: %+v", r.ReplyHeader)
	}
}

// "A client will see the watch event for a znode it is watching before seeing
// the new data that corresponds to that znode" (Programmer's Guide, "Watches").
func TestEventComesBeforeTheNewData(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	writer, c := connect(t, s), connect(t, s)
	writer.create("/a", "0", 0)
	for i := range 200 {
		old, next := fmt.Sprint(i), fmt.Sprint(i+1)
		if data, _, _ := c.get("/a", true); data != old {
			t.Fatalf("data = %q, want %q", data, old)
		}
		writer.send(wire.OpSetData, &wire.SetDataRequest{Path: "/a", Data: []byte(next), Version: -1})
		for data, fired := old, false; data != next; {
			c.send(wire.OpGetData, &wire.PathWatchRequest{Path: "/a", Watch: true})
			r := c.reply()
			if r.Xid == wire.XidWatch {
				fired = true
				r = c.reply()
			}
			var out wire.GetDataResponse
			c.decode(r.body, &out)
			if data = string(out.Data); data == next && !fired {
				t.Fatalf("read %q before the event", data)
			}
		}
		writer.reply()
	}
}

func TestDeleteFiresOneEventForAllWatchesOfAZnode(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	c.create("/p", "", 0)
	c.create("/p/a", "", 0)
	c.get("/p/a", true)
	c.exists("/p/a", true)
	c.children("/p/a", true)
	c.children("/p", true)
	c.send(wire.OpDelete, &wire.DeleteRequest{Path: "/p/a", Version: -1})
	c.wantEvent(wire.EventDeleted, "/p/a")
	c.wantEvent(wire.EventChildrenChanged, "/p")
	c.reply()
	c.ping()
}

func TestReadOfMissingZnodeSetsNoWatch(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	c.get("/a", true)
	c.children("/a", true)
	c.create("/a", "", 0) // fails if an event arrives
}

func TestWatchesEndWithTheConnection(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	old := connect(t, s)
	old.create("/a", "", 0)
	old.get("/a", true)
	c, _ := reconnect(t, s, old)
	c.set("/a", "x") // fails if an event arrives
}

func TestExpiryFiresWatches(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	owner, c := connect(t, s), connect(t, s)
	owner.create("/e", "", wire.FlagEphemeral)
	c.get("/e", true)
	owner.do(wire.OpCloseSession, &wire.Empty{}, nil)
	c.wantEvent(wire.EventDeleted, "/e")
}

func TestSetWatchesFiresMissedEvents(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c := connect(t, s)
	for _, path := range []string{"/same", "/changed", "/deleted", "/parent", "/quiet"} {
		c.create(path, "", 0)
	}
	seen := c.ping().Zxid
	c.set("/changed", "x")
	c.delete("/deleted")
	c.create("/new", "", 0)
	c.create("/parent/child", "", 0)

	c, _ = reconnect(t, s, c)
	c.write(frame(&wire.RequestHeader{Xid: wire.XidSetWatches, Op: wire.OpSetWatches}, &wire.SetWatchesRequest{
		RelativeZxid: seen,
		Data:         []string{"/same", "/changed", "/deleted"},
		Exist:        []string{"/new", "/never"},
		Child:        []string{"/parent", "/quiet", "/gone"},
	}))
	c.wantEvent(wire.EventDataChanged, "/changed")
	c.wantEvent(wire.EventDeleted, "/deleted")
	c.wantEvent(wire.EventCreated, "/new")
	c.wantEvent(wire.EventChildrenChanged, "/parent")
	c.wantEvent(wire.EventDeleted, "/gone")
	if r := c.reply(); r.Xid != wire.XidSetWatches || r.Err != wire.OK {
		t.Fatalf("setWatches: %+v", r.ReplyHeader)
	}

	// The watches that missed no event are set again.
	other := connect(t, s)
	other.set("/same", "x")
	c.wantEvent(wire.EventDataChanged, "/same")
	other.create("/never", "", 0)
	c.wantEvent(wire.EventCreated, "/never")
	other.create("/quiet/child", "", 0)
	c.wantEvent(wire.EventChildrenChanged, "/quiet")
	c.ping()
}

// CVE-2026-59739: setWatches revealed changes of znodes that the client was not allowed to read.
func TestSetWatchesChecksACLs(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	owner := connect(t, s)
	owner.auth("digest", "owner:x")
	owner.create("/secret", "", 0)
	owner.setACL("/secret", wire.ACL{Perms: wire.PermAll, Scheme: "auth"})

	c := connect(t, s)
	c.write(frame(&wire.RequestHeader{Xid: wire.XidSetWatches, Op: wire.OpSetWatches2}, &wire.SetWatches2Request{
		SetWatchesRequest:   wire.SetWatchesRequest{Data: []string{"/secret"}, Child: []string{"/secret"}},
		Persistent:          []string{"/secret"},
		PersistentRecursive: []string{"/secret"},
	}))
	if r := c.reply(); r.Xid != wire.XidSetWatches {
		t.Fatalf("got %+v, want the reply to setWatches", r.ReplyHeader)
	}
	owner.set("/secret", "1")
	owner.create("/secret/child", "", 0)
	c.ping()
}

func TestPersistentWatchStays(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c, other := connect(t, s), connect(t, s)
	var added wire.ErrorResponse
	for path, mode := range map[string]int32{"/p": wire.AddPersistent, "/r": wire.AddPersistentRecursive} {
		if r := c.do(wire.OpAddWatch, &wire.AddWatchRequest{Path: path, Mode: mode}, &added); r.Err != wire.OK {
			t.Fatalf("addWatch: %v", r.Err)
		}
	}
	if r := c.do(wire.OpAddWatch, &wire.AddWatchRequest{Path: "/p", Mode: 2}, nil); r.Err != wire.MarshallingError {
		t.Errorf("addWatch of mode 2: %v, want marshalling error", r.Err)
	}

	other.create("/p", "", 0)
	c.wantEvent(wire.EventCreated, "/p")
	other.create("/p/c", "", 0)
	c.wantEvent(wire.EventChildrenChanged, "/p")
	other.set("/p", "x")
	c.wantEvent(wire.EventDataChanged, "/p")
	other.create("/r", "", 0)
	c.wantEvent(wire.EventCreated, "/r")
	other.create("/r/a", "", 0)
	c.wantEvent(wire.EventCreated, "/r/a")
	c.ping()
}

func TestRemoveWatches(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	c.create("/a", "", 0)
	remove := func(op wire.Op, path string, kind int32) wire.Code {
		t.Helper()
		return c.do(op, &wire.RemoveWatchesRequest{Path: path, Type: kind}, nil).Err
	}
	c.get("/a", true)
	c.children("/a", true)
	steps := []struct {
		op   wire.Op
		kind int32
		want wire.Code
	}{
		{wire.OpCheckWatches, wire.WatchData, wire.OK},
		{wire.OpRemoveWatches, wire.WatchData, wire.OK},
		{wire.OpCheckWatches, wire.WatchData, wire.NoWatcher},
		{wire.OpRemoveWatches, wire.WatchData, wire.NoWatcher},
		{wire.OpRemoveWatches, wire.WatchAny, wire.OK},
		{wire.OpCheckWatches, wire.WatchChildren, wire.NoWatcher},
		{wire.OpRemoveWatches, 0, wire.MarshallingError},
		{wire.OpRemoveWatches, 9, wire.MarshallingError},
	}
	for i, step := range steps {
		if got := remove(step.op, "/a", step.kind); got != step.want {
			t.Errorf("step %d, %v of kind %d: %v, want %v", i, step.op, step.kind, got, step.want)
		}
	}
	c.set("/a", "x") // fails if an event arrives
}

// Monitoring reports and watch requests each lock both the connections and the watch table. An
// inconsistent lock order would deadlock.
func TestReportsAndWatchesDoNotDeadlock(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.Words = []string{"*"} })
	watcher := connect(t, s)
	var asking sync.WaitGroup
	asking.Go(func() {
		for i := range 200 {
			c := dial(t, s)
			c.nc.Write([]byte([]string{"srvr", "mntr", "stat", "cons", "dump", "wchp", "crst", "srst"}[i%8]))
			if b, err := readAll(c); err != nil || len(b) == 0 {
				t.Errorf("word %d: %d bytes, %v", i, len(b), err)
				return
			}
			c.nc.Close()
		}
	})
	for i := range 3000 {
		watcher.exists(fmt.Sprintf("/%d", i), true)
	}
	asking.Wait()
}

// The lists before a null list are still processed.
func TestSetWatchesStopsAtANullList(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	c.create("/a", "", 0)
	request := frame(&wire.RequestHeader{Xid: wire.XidSetWatches, Op: wire.OpSetWatches},
		&wire.SetWatchesRequest{RelativeZxid: 1 << 60, Data: []string{"/a"}, Exist: []string{"/a"}})
	copy(request[len(request)-4:], "\xff\xff\xff\xff") // make the list of child watches null
	c.write(request)
	if e := c.event(); e.Type != wire.EventCreated || e.Path != "/a" {
		t.Errorf("event = %+v, want created", e)
	}
	if r := c.reply(); r.Err != wire.MarshallingError {
		t.Errorf("setWatches: %v, want marshalling error", r.Err)
	}
	xid := c.send(wire.OpSetData, &wire.SetDataRequest{Path: "/a", Version: -1})
	if e := c.event(); e.Type != wire.EventDataChanged {
		t.Errorf("event = %+v, want data changed", e)
	}
	if r := c.reply(); r.Xid != xid || r.Err != wire.OK {
		t.Errorf("set: %+v", r.ReplyHeader)
	}
}

func TestPingIsAnsweredWithItsOwnXid(t *testing.T) {
	t.Parallel()
	c := connect(t, zktest.NewServer(t))
	c.write(frame(&wire.RequestHeader{Xid: 7, Op: wire.OpPing}))
	if r := c.reply(); r.Xid != wire.XidPing || r.Err != wire.OK {
		t.Errorf("reply = %+v, want xid -2", r.ReplyHeader)
	}
}

// events returns the events that the client has received so far.
func (c *client) events() (all []wire.WatcherEvent) {
	c.t.Helper()
	c.write(frame(&wire.RequestHeader{Xid: wire.XidPing, Op: wire.OpPing}))
	for {
		b := c.frame()
		d := wire.NewDecoder(b)
		var h wire.ReplyHeader
		if h.Decode(&d); h.Xid == wire.XidPing {
			return all
		}
		var e wire.WatcherEvent
		e.Decode(&d)
		if d.Err() != nil || h.Xid != wire.XidWatch {
			c.t.Fatalf("frame %x", b)
		}
		all = append(all, e)
	}
}

// The expected events were recorded from Apache ZooKeeper 3.8.0. They include paths with a trailing slash.
func TestRecursiveWatchEventsMatchApache(t *testing.T) {
	t.Parallel()
	create := func(path string, flags int32) func(*client) {
		return func(c *client) {
			c.do(wire.OpCreate, &wire.CreateRequest{Path: path, ACL: openACL, Flags: flags}, nil)
		}
	}
	set := func(path string) func(*client) { return func(c *client) { c.set(path, "x") } }
	add := func(path string, mode int32) func(*client) {
		return func(c *client) { c.do(wire.OpAddWatch, &wire.AddWatchRequest{Path: path, Mode: mode}, nil) }
	}
	remove := func(path string) func(*client) {
		return func(c *client) {
			c.do(wire.OpRemoveWatches, &wire.RemoveWatchesRequest{Path: path, Type: wire.WatchAny}, nil)
		}
	}
	read := func(op wire.Op, path string) func(*client) {
		return func(c *client) { c.do(op, &wire.PathWatchRequest{Path: path, Watch: true}, nil) }
	}
	created, changed, children := wire.EventCreated, wire.EventDataChanged, wire.EventChildrenChanged
	type heard struct {
		Type wire.EventType
		Path string
	}
	steps := []struct {
		name  string
		watch []func(*client) // run by the watching client
		do    func(*client)   // run by the other client
		want  []heard
	}{
		{name: "no parent", watch: []func(*client){add("/w", 1)}, do: create("/w/q/", wire.FlagSequential)},
		{name: "sequential without a name", do: create("/w/", wire.FlagSequential), want: []heard{{created, "/w/0000000000"}}},
		{name: "child", do: create("/w/a", 0), want: []heard{{created, "/w/a"}}},
		{name: "watch with a trailing slash", watch: []func(*client){add("/w/a/", 1)}, do: create("/w/a/x", 0), want: []heard{{created, "/w/a/x"}}},
		{name: "sequential below it", do: create("/w/a/", wire.FlagSequential), want: []heard{{created, "/w/a/0000000001"}}},
		{name: "exists watch with a trailing slash", watch: []func(*client){read(wire.OpExists, "/w/a/")}, do: set("/w/a"), want: []heard{{changed, "/w/a"}}},
		{name: "only the slash is watched", watch: []func(*client){remove("/w"), add("/w/", 1)}, do: create("/w/b", 0)},
		{name: "the root", watch: []func(*client){remove("/w/"), add("/", 1)}, do: create("/w/c", 0), want: []heard{{created, "/w/c"}}},
		{name: "the empty path", watch: []func(*client){remove("/"), add("", 1)}, do: create("/w/d", 0)},
		{name: "persistent watch with a trailing slash", watch: []func(*client){remove(""), add("/w/", 0)}, do: create("/w/e", 0)},
		{name: "two nested watches", watch: []func(*client){add("/", 1), add("/w", 1)}, do: create("/w/f", 0), want: []heard{{created, "/w/f"}}},
		{name: "data watch replaces a recursive watch", watch: []func(*client){read(wire.OpGetData, "/w")}, do: set("/w"), want: []heard{{changed, "/w"}}},
		{name: "root watch still fires", do: set("/w"), want: []heard{{changed, "/w"}}},
		{name: "additional child watch", watch: []func(*client){read(wire.OpGetChildren, "/w")}, do: create("/w/g", 0),
			want: []heard{{created, "/w/g"}, {children, "/w"}}},
	}
	s := zktest.NewServer(t)
	c, other := connect(t, s), connect(t, s)
	other.create("/w", "", 0)
	for _, step := range steps {
		for _, watch := range step.watch {
			watch(c)
		}
		step.do(other)
		var got []heard
		for _, e := range c.events() {
			got = append(got, heard{e.Type, e.Path})
		}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}

func TestPersistentWatchOutlivesOneShotWatch(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	writer := connect(t, s)
	writer.create("/a", "", 0)
	for mode, watcherType := range map[int32]int32{wire.AddPersistent: 4, wire.AddPersistentRecursive: 5} {
		c := connect(t, s)
		c.do(wire.OpAddWatch, &wire.AddWatchRequest{Path: "/a", Mode: mode}, nil)
		c.exists("/a", true)
		for range 3 {
			want := wire.ReplyHeader{Xid: wire.XidWatch, Zxid: writer.set("/a", "").Mzxid}
			if got := c.reply().ReplyHeader; got != want {
				t.Errorf("mode %d: event %+v, want %+v", mode, got, want)
			}
		}
		for _, step := range []struct {
			watcherType int32
			want        wire.Code
		}{{wire.WatchData, wire.NoWatcher}, {watcherType, wire.OK}, {wire.WatchAny, wire.NoWatcher}} {
			got := c.do(wire.OpRemoveWatches, &wire.RemoveWatchesRequest{Path: "/a", Type: step.watcherType}, nil).Err
			if got != step.want {
				t.Errorf("mode %d: remove type %d: %v, want %v", mode, step.watcherType, got, step.want)
			}
		}
	}
}
