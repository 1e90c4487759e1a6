package apache_test

import (
	"bytes"
	"flag"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// roundTripZnodes is the size of the tree in the round-trip test. Use 100,000 for manual runs.
var roundTripZnodes = flag.Int("apache.znodes", 20_000, "number of znodes in the round-trip test")

// A znodeView is a znode as a client sees it.
type znodeView struct {
	Data string
	ACL  []wire.ACL
	Stat wire.Stat
}

// TestInteropImportExportRoundTrip builds a tree in Apache ZooKeeper, and imports its files while
// it is running. It then exports the tree to a new Apache ZooKeeper. After each step, clients must
// see the same tree.
func TestInteropImportExportRoundTrip(t *testing.T) {
	reference.Interop(t)
	from := t.TempDir()
	first := reference.Start(t, reference.Version39, "dataDir="+from, "snapCount=20000")
	c := dial(t, first.Addr())
	populate(t, c)
	want := readTree(t, c)
	if len(want) < *roundTripZnodes {
		t.Fatalf("%d znodes, want %d", len(want), *roundTripZnodes)
	}

	state, err := apache.Read(from, "")
	if err != nil {
		t.Fatal(err)
	}
	if n := state.DropEphemerals(); n != 1 {
		t.Errorf("%d ephemerals left out, want 1", n)
	}
	tree, err := state.Tree()
	if err != nil {
		t.Fatal(err)
	}
	ours := filepath.Join(t.TempDir(), "ours")
	if err := zkserver.Import(ours, tree); err != nil {
		t.Fatal(err)
	}
	server := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.Dir = ours })
	here := dial(t, server.Addr())
	compare(t, "imported", readTree(t, here), want)
	checkSequences(t, here)

	state, err = apache.Read(from, "")
	if err != nil {
		t.Fatal(err)
	}
	state.DropEphemerals()
	if tree, err = state.Tree(); err != nil {
		t.Fatal(err)
	}
	back := t.TempDir()
	if _, err := apache.Write(back, apache.FromTree(tree, tree.LastZxid())); err != nil {
		t.Fatal(err)
	}
	second := reference.Start(t, reference.Version39, "dataDir="+back)
	existing := dial(t, second.Addr())
	compare(t, "exported", readTree(t, existing), want)
	checkSequences(t, existing)
}

func dial(t *testing.T, addr string) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), client.Config{Servers: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.AddAuth(t.Context(), "digest", []byte("u:p")); err != nil {
		t.Fatal(err)
	}
	return c
}

// populate creates a tree with every kind of znode, ACL and counter.
func populate(t *testing.T, c *client.Client) {
	t.Helper()
	ctx := t.Context()
	mine := []wire.ACL{{Perms: wire.PermAll, Scheme: "auth"}, {Perms: wire.PermRead, Scheme: "world", ID: "anyone"}}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for dir := range *roundTripZnodes / 1000 {
		path := fmt.Sprintf("/d%03d", dir)
		acl := client.OpenACL
		if dir%3 == 0 {
			acl = mine
		}
		_, err := c.Create(ctx, path, nil, wire.FlagPersistent, acl)
		must(err)
		for batch := range 10 {
			var ops []wire.MultiOp
			for i := range 100 {
				flags, name := int32(wire.FlagPersistent), fmt.Sprintf("%s/n%04d", path, batch*100+i)
				if i%2 == 0 {
					flags, name = wire.FlagSequential, path+"/s-"
				}
				ops = append(ops, wire.MultiOp{Op: wire.OpCreate2, Request: &wire.CreateRequest{
					Path: name, Data: []byte(name), ACL: acl, Flags: flags}})
			}
			_, err := c.Multi(ctx, ops...)
			must(err)
		}
		must(c.Delete(ctx, fmt.Sprintf("%s/n%04d", path, 1), -1))
		_, err = c.Set(ctx, fmt.Sprintf("%s/n%04d", path, 3), []byte("again"), 0)
		must(err)
		_, err = c.SetACL(ctx, fmt.Sprintf("%s/n%04d", path, 5), mine, 0)
		must(err)
	}
	for i := range 200 { // replace the znodes deleted above
		_, err := c.Create(ctx, fmt.Sprintf("/x%d", i), []byte{}, wire.FlagPersistent, client.OpenACL)
		must(err)
	}
	_, _, err := c.CreateContainer(ctx, "/container", nil, client.OpenACL)
	must(err)
	_, _, err = c.CreateTTL(ctx, "/ttl", nil, 5, client.OpenACL, 1e9)
	must(err)
	_, err = c.Create(ctx, "/x0/ephemeral", nil, wire.FlagEphemeral, client.OpenACL)
	must(err)
}

// checkSequences checks that sequential counters continue from their old values.
func checkSequences(t *testing.T, c *client.Client) {
	t.Helper()
	for _, dir := range []string{"/d000", "/d010"} {
		got, err := c.Create(t.Context(), dir+"/s-", nil, wire.FlagSequential, client.OpenACL)
		if want := dir + "/s-0000001000"; err != nil || got != want {
			t.Errorf("next sequential path = %q, %v, want %q", got, err, want)
		}
	}
}

// readTree reads the whole tree except for /zookeeper and /x0. It skips /x0 because that znode has
// an ephemeral child, which is not migrated.
func readTree(t *testing.T, c *client.Client) map[string]znodeView {
	t.Helper()
	paths := []string{"/"}
	list := func(dir, prefix string) {
		names, _, err := c.Children(t.Context(), dir, false)
		if err != nil {
			t.Fatalf("children of %s: %v", dir, err)
		}
		for _, name := range names {
			paths = append(paths, prefix+name)
		}
	}
	list("/", "/")
	paths = slices.DeleteFunc(paths, func(path string) bool { return path == "/zookeeper" || path == "/x0" })
	for _, dir := range paths {
		if strings.HasPrefix(dir, "/d") {
			list(dir, dir+"/")
		}
	}
	all := make(map[string]znodeView, len(paths))
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(64)
	for _, path := range paths {
		g.Go(func() error {
			data, stat, err := c.Get(t.Context(), path, false)
			if err != nil {
				return fmt.Errorf("get %s: %w", path, err)
			}
			z := znodeView{Data: string(data), Stat: stat}
			if z.ACL, _, err = c.GetACL(t.Context(), path); err != nil {
				return fmt.Errorf("ACL of %s: %w", path, err)
			}
			mu.Lock()
			defer mu.Unlock()
			all[path] = z
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	return all
}

func compare(t *testing.T, what string, got, want map[string]znodeView) {
	t.Helper()
	wrong := 0
	for path, w := range want {
		if diff := cmp.Diff(w, got[path]); diff != "" {
			if wrong++; wrong <= 3 {
				t.Errorf("%s: %s (-want +got):\n%s", what, path, diff)
			}
		}
	}
	if len(got) != len(want) || wrong > 0 {
		t.Errorf("%s: %d znodes, want %d; %d differ", what, len(got), len(want), wrong)
	}
}

// TestInteropExportPreservesLastZxid exports a server whose last writes only created sessions and
// did not change the tree. Apache ZooKeeper, started from the export, must accept a client that has
// seen those zxids.
func TestInteropExportPreservesLastZxid(t *testing.T) {
	reference.Need(t)
	ours := zktest.NewServer(t)
	dial(t, ours.Addr()) // keep the session open, because closing it would write to the tree
	var raw bytes.Buffer
	ours.Stop()
	if err := zkserver.BackupDir(t.Context(), ours.Dir(), &raw); err != nil {
		t.Fatal(err)
	}
	b, err := zkserver.ReadBackup(&raw)
	if err != nil {
		t.Fatal(err)
	}
	if b.Zxid <= b.Tree.LastZxid() {
		t.Fatalf("test setup: zxid %#x is not newer than the tree's %#x", b.Zxid, b.Tree.LastZxid())
	}
	dir := t.TempDir()
	if _, err := apache.Write(dir, apache.FromTree(b.Tree, b.Zxid)); err != nil {
		t.Fatal(err)
	}
	if s := read(t, dir); s.Zxid != b.Zxid || len(s.Warnings) > 0 {
		t.Errorf("zxid %#x comes back as %#x, warnings %q", b.Zxid, s.Zxid, s.Warnings)
	}
	theirs := reference.Start(t, "dataDir="+dir)
	if !accepts(t, theirs.Addr(), b.Zxid) {
		t.Errorf("a client that has seen %#x is turned away\n%s", b.Zxid, theirs.Log())
	}
	if accepts(t, theirs.Addr(), b.Zxid+1<<32) {
		t.Error("a client with a future zxid was accepted, so the test proves nothing")
	}
	// Apache ZooKeeper must be able to write its own files next to the exported files.
	if _, err := dial(t, theirs.Addr()).Create(t.Context(), "/there", nil, wire.FlagPersistent, client.OpenACL); err != nil {
		t.Fatal(err)
	}
	theirs.Restart()
	if s := read(t, dir); s.Znodes["/there"] == nil || len(s.Warnings) > 0 {
		t.Errorf("%d znodes, warnings %q", len(s.Znodes), s.Warnings)
	}
	if _, _, err := dial(t, theirs.Addr()).Get(t.Context(), "/there", false); err != nil {
		t.Error(err)
	}
}

// accepts reports whether the server at addr grants a session to a client whose last seen zxid is
// the seen parameter.
func accepts(t *testing.T, addr string, seen int64) bool {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if err := nc.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	hello := wire.ConnectRequest{LastZxidSeen: seen, TimeoutMillis: 10_000, Password: make([]byte, 16)}
	if _, err := nc.Write(wire.AppendBytes(nil, hello.Append(nil))); err != nil {
		t.Fatal(err)
	}
	body, err := wire.ReadFrame(nc, nil, 1<<20)
	if err != nil {
		return false
	}
	var answer wire.ConnectResponse
	d := wire.NewDecoder(body)
	answer.Decode(&d)
	return d.Err() == nil && answer.SessionID != 0
}
