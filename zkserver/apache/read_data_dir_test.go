package apache_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// golden holds files written by Apache ZooKeeper 3.8.0. zkCli.sh created /a with two sequential
// children and deleted the first child. It then created a container /c, /t with a TTL of 100 s, an
// ephemeral /e, a world-readable /p, and /q for the digest user u. Finally it set the data of /a.
const golden = "testdata"

func read(t *testing.T, dir string) *apache.State {
	t.Helper()
	s, err := apache.Read(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestReadGoldenFiles(t *testing.T) {
	s := read(t, golden)
	want := []string{"/", "/a", "/a/s-0000000001", "/c", "/e", "/p", "/q", "/t", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"}
	if got := slices.Sorted(maps.Keys(s.Znodes)); !slices.Equal(got, want) {
		t.Errorf("znodes %q, want %q", got, want)
	}
	if s.Zxid != 11 || len(s.Sessions) != 1 || len(s.Warnings) != 0 {
		t.Errorf("zxid %d, sessions %v, warnings %q", s.Zxid, s.Sessions, s.Warnings)
	}
	a, e, q := s.Znodes["/a"], s.Znodes["/e"], s.Znodes["/q"]
	if string(a.Data) != "again" || a.Version != 1 || a.Creates != 2 || a.Czxid != 2 || a.Mzxid != 11 || a.Pzxid != 5 {
		t.Errorf("/a is %+v", *a)
	}
	if s.Znodes["/t"].TTL != 100_000 || s.Znodes["/c"].Lifetime != apache.Container || s.Sessions[e.Session] == 0 {
		t.Errorf("/t %+v, /c %+v, /e %+v", *s.Znodes["/t"], *s.Znodes["/c"], *e)
	}
	if fmt.Sprint(q.ACL) != "[{31 digest u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=}]" {
		t.Errorf("ACL of /q: %v", q.ACL)
	}
}

func TestStateRoundTripsThroughTree(t *testing.T) {
	s := read(t, golden)
	if n := s.DropEphemerals(); n != 1 {
		t.Errorf("%d ephemerals dropped, want 1", n)
	}
	dir := t.TempDir()
	name, err := apache.Write(dir, s)
	if err != nil {
		t.Fatal(err)
	}
	if want := filepath.Join(dir, "version-2", "snapshot.b"); name != want {
		t.Errorf("wrote %s, want %s", name, want)
	}
	for _, path := range []string{name, filepath.Dir(name)} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s is not private: %v, %v", path, info, err)
		}
	}
	if _, err := apache.Write(dir, s); err == nil {
		t.Error("Write succeeded in a directory that already has a snapshot")
	}
	first, err := read(t, dir).Tree()
	if err != nil {
		t.Fatal(err)
	}
	again := t.TempDir()
	if _, err := apache.Write(again, apache.FromTree(first, 0x20000000c)); err != nil {
		t.Fatal(err)
	}
	second, err := read(t, again).Tree()
	if err != nil {
		t.Fatal(err)
	}
	if first.Digest() != second.Digest() {
		t.Error("the tree changed in the round trip")
	}
	if z := second.LastZxid(); z != 0x20000000c {
		t.Errorf("the server's zxid was 0x20000000c, and came back as %#x", z)
	}
	r := second.Apply(tree.Txn{Zxid: 0x20000000d, Op: tree.Create{
		Path: "/a/s-", Mode: tree.PersistentSequential, ACL: []tree.ACL{{Perms: 31, Scheme: "world", ID: "anyone"}}}})
	if r.Path != "/a/s-0000000002" {
		t.Errorf("next sequential path = %q, %v", r.Path, r.Err)
	}
}

// copyOf copies the golden files to a new directory, and passes the named file's content through
// the change function. If that function returns nil, the file is omitted.
func copyOf(t *testing.T, name string, change func([]byte) []byte) string {
	t.Helper()
	dir := t.TempDir()
	for _, f := range []string{"snapshot.0", "log.1"} {
		b, err := os.ReadFile(filepath.Join(golden, "version-2", f))
		if err != nil {
			t.Fatal(err)
		}
		if f == name {
			b = change(b)
		}
		if b != nil {
			if err := os.WriteFile(filepath.Join(dir, f), b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dir
}

func TestSASLAndUnknownSchemesProduceWarnings(t *testing.T) {
	s := read(t, golden)
	for _, path := range []string{"/a", "/p"} {
		s.Znodes[path].ACL = []wire.ACL{{Perms: 31, Scheme: "sasl", ID: "u"}, {Perms: 1, Scheme: "sasl", ID: "v"}}
	}
	s.Znodes["/c"].ACL = append(s.Znodes["/c"].ACL, wire.ACL{Perms: 31, Scheme: "ours"})
	dir := t.TempDir()
	if _, err := apache.Write(dir, s); err != nil {
		t.Fatal(err)
	}
	if w := read(t, dir).Warnings; len(w) != 2 || !strings.HasSuffix(w[0], "znodes: 2)") || !strings.HasSuffix(w[1], `: "ours" (1)`) {
		t.Errorf("warnings %q", w)
	}
}

func TestACompressedSnapshotIsRead(t *testing.T) {
	dir := copyOf(t, "snapshot.0", func(b []byte) []byte {
		return nil
	})
	raw, err := os.ReadFile(filepath.Join(golden, "version-2", "snapshot.0"))
	if err != nil {
		t.Fatal(err)
	}
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	w.Write(raw)
	w.Close()
	if err := os.WriteFile(filepath.Join(dir, "snapshot.0.gz"), zipped.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	if s := read(t, dir); s.Zxid != 11 {
		t.Errorf("zxid %d", s.Zxid)
	}
}

// TestSnapshotsWithoutALogAreRefused guards against data loss: the log is usually in another
// directory and holds the newest acknowledged writes.
func TestSnapshotsWithoutALogAreRefused(t *testing.T) {
	dir := copyOf(t, "log.1", func([]byte) []byte { return nil })
	if _, err := apache.Read(dir, ""); !errors.Is(err, apache.ErrNoLog) || !strings.Contains(err.Error(), "snapshot.0") {
		t.Errorf("error %v", err)
	}
	if s, err := apache.ReadSnapshot(dir); err != nil || s.Znodes["/zookeeper"] == nil || s.Znodes["/a"] != nil {
		t.Errorf("the snapshot alone: %v, %v", s, err)
	}
	if s, err := apache.Read(dir, golden); err != nil || s.Zxid != 11 {
		t.Errorf("with a separate dataLogDir: %v, %v", s, err)
	}
	if _, err := apache.ReadSnapshot(golden); err == nil || !strings.Contains(err.Error(), "log.1") {
		t.Errorf("ReadSnapshot in a directory with a log: %v", err)
	}
}

// TestLogEndingBeforeSnapshotWarns simulates a stale log that was left behind when the server was
// given a dataLogDir.
func TestLogEndingBeforeSnapshotWarns(t *testing.T) {
	s := read(t, golden)
	s.Zxid = 0x20
	dir := t.TempDir()
	if _, err := apache.Write(dir, s); err != nil {
		t.Fatal(err)
	}
	if s := read(t, dir); len(s.Warnings) != 0 || s.Zxid != 0x20 {
		t.Errorf("an export: zxid %#x, warnings %q", s.Zxid, s.Warnings)
	}
	s, err := apache.Read(dir, golden)
	if err != nil || len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "dataLogDir") {
		t.Errorf("warnings %q, %v", s.Warnings, err)
	}
}

func TestEmptyDirectoryErrorNamesIt(t *testing.T) {
	dir := t.TempDir()
	if _, err := apache.Read(dir, ""); err == nil || !strings.Contains(err.Error(), dir) {
		t.Errorf("error %v", err)
	}
}

// rewritten changes the golden state, writes it to a new directory and reads it again.
func rewritten(t *testing.T, change func(*apache.State)) *apache.State {
	t.Helper()
	s, dir := read(t, golden), t.TempDir()
	change(s)
	if _, err := apache.Write(dir, s); err != nil {
		t.Fatal(err)
	}
	return read(t, dir)
}

func TestSnapshotNewerThanLogWarns(t *testing.T) {
	s := rewritten(t, func(s *apache.State) { s.Zxid = 9 })
	if len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "transaction 0xb, but the log ends before it") {
		t.Errorf("warnings %q", s.Warnings)
	}
}

func TestOtherDigestAlgorithmWarns(t *testing.T) {
	s := rewritten(t, func(s *apache.State) { s.Znodes["/q"].ACL[0].ID = "u:" + strings.Repeat("A", 43) + "=" })
	if len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "digestAlg (number of znodes: 1)") {
		t.Errorf("warnings %q", s.Warnings)
	}
}

func TestTTLInFormatOf353IsNotEphemeral(t *testing.T) {
	s := rewritten(t, func(s *apache.State) { s.Znodes["/e"].Session = -1<<63 + 5000 })
	if z := s.Znodes["/e"]; z.Lifetime != apache.TTL || z.TTL != 5000 || z.Session != 0 {
		t.Errorf("/e is %+v", *z)
	}
}

func TestPosition(t *testing.T) {
	position := func(dirs ...string) apache.Position {
		t.Helper()
		p, err := apache.ReadPosition(dirs...)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	whole := position(golden, filepath.Join(golden, "missing"))
	if whole.Zxid != 11 || whole.Time.UnixMilli() != read(t, golden).Znodes["/a"].Mtime {
		t.Errorf("the golden files end at %+v", whole)
	}
	cut := position(copyOf(t, "log.1", func(b []byte) []byte { return b[:offsets(b)[5]+20] }))
	if cut.Zxid != 5 || cut.After(whole) || !whole.After(cut) || whole.After(whole) {
		t.Errorf("a truncated log ends at %+v", cut)
	}
	if restarted := (apache.Position{Zxid: 1, Time: whole.Time.Add(1)}); !restarted.After(whole) {
		t.Error("a later transaction with a lower zxid does not count")
	}
	export := t.TempDir()
	snapshot, err := apache.Write(export, read(t, golden))
	if err != nil {
		t.Fatal(err)
	}
	if p := position(export); p != (apache.Position{}) {
		t.Errorf("an unused export ends at %+v", p)
	}
	if err := os.Rename(snapshot, snapshot+"1"); err != nil {
		t.Fatal(err)
	}
	if p := position(export); p.Zxid != 0xb1 {
		t.Errorf("a snapshot without a log ends at %+v", p)
	}
}
