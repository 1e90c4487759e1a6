package zkserver_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// withControl enables the control socket. It deliberately uses a directory whose path is too long
// for a socket address.
func withControl(t *testing.T) func(*zkserver.Config) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("long", 20), "data")
	return func(cfg *zkserver.Config) { cfg.Control, cfg.Dir = true, dir }
}

// backUpRunning waits for the control socket in dir and returns a backup of its server.
func backUpRunning(t *testing.T, dir string) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := backUpOnceRunning(t, dir, &b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func backUpOnceRunning(t *testing.T, dir string, w io.Writer) error {
	for deadline := time.Now().Add(30 * time.Second); ; {
		if err := zkserver.BackupRunning(t.Context(), dir, w); !errors.Is(err, zkserver.ErrNoControl) || time.Now().After(deadline) {
			return err
		}
	}
}

// A failingFS returns errors when snapshots are created or opened.
type failingFS struct {
	wal.FS
	create, open error
}

func (u failingFS) Create(name string) (wal.File, error) {
	if u.create != nil && strings.Contains(filepath.Base(name), ".snap") {
		return nil, u.create
	}
	return u.FS.Create(name)
}

func (u failingFS) Open(name string) (wal.File, error) {
	if u.open != nil && strings.Contains(filepath.Base(name), ".snap") {
		return nil, u.open
	}
	return u.FS.Open(name)
}

// A failed backup must not return ErrNoControl. The caller would then fall back to reading the data
// directory, and would report that the directory is in use instead of the real error.
func TestFailedBackupIsNotErrNoControl(t *testing.T) {
	t.Parallel()
	for want, disk := range map[string]failingFS{
		"make room":        {FS: wal.OS, create: syscall.ENOSPC},
		"file descriptors": {FS: wal.OS, create: syscall.EMFILE},
		"see its log":      {FS: wal.OS, open: syscall.EACCES},
	} {
		s := zktest.NewServer(t, withControl(t), func(cfg *zkserver.Config) { cfg.FS = disk })
		connect(t, s).create("/p", "", 0)
		if err := backUpOnceRunning(t, s.Dir(), io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}

func TestOnlineBackupRestoresOnAnotherServer(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, withControl(t))
	c := connect(t, s)
	c.create("/p", "", 0)
	c.create("/p/s-", "one", wire.FlagSequential)
	c.create("/e", "mine", wire.FlagEphemeral)
	raw := backUpRunning(t, s.Dir())
	c.create("/p/s-", "after the backup", wire.FlagSequential)

	b, err := zkserver.ReadBackup(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	if b.Sessions() != 1 || b.Tree.Len() != 4+3 || b.Zxid == 0 || b.Zxid != b.Tree.LastZxid() {
		t.Errorf("%d sessions, %d znodes, zxid %#x of %#x", b.Sessions(), b.Tree.Len(), b.Zxid, b.Tree.LastZxid())
	}
	dir := filepath.Join(t.TempDir(), "restored")
	if err := b.Restore(dir); err != nil {
		t.Fatal(err)
	}
	if err := b.Restore(dir); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("restore over a directory: %v", err)
	}

	other := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.Dir = dir })
	back, ok := reconnect(t, other, c)
	if !ok {
		t.Fatal("the session is not in the backup")
	}
	if data, _, _ := back.get("/e", false); data != "mine" {
		t.Errorf("/e is %q", data)
	}
	if got := back.create("/p/s-", "", wire.FlagSequential); got != "/p/s-0000000001" {
		t.Errorf("next sequential name = %s", got)
	}
	if z := back.ping().Zxid; z <= b.Zxid {
		t.Errorf("zxid %#x after a backup at %#x", z, b.Zxid)
	}
}

// A client that has seen writes that are newer than the restored backup must start a new session.
// This holds even if the original server has advanced by several epochs since the backup.
func TestClientsAheadOfBackupLoseTheirSession(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, withControl(t))
	c := connect(t, s)
	c.create("/kept", "", 0)
	c.create("/e", "mine", wire.FlagEphemeral)
	b, err := zkserver.ReadBackup(bytes.NewReader(backUpRunning(t, s.Dir())))
	if err != nil {
		t.Fatal(err)
	}
	b.EndSessions()
	dir := filepath.Join(t.TempDir(), "restored")
	if err := b.Restore(dir); err != nil {
		t.Fatal(err)
	}
	s.Restart()
	s.Restart()
	c, _ = reconnect(t, s, c)
	c.create("/lost", "", 0)

	other := zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.Dir = dir })
	if dial(t, other).handshake(wire.ConnectRequest{
		TimeoutMillis: 10_000, SessionID: c.conn.SessionID, Password: c.conn.Password, LastZxidSeen: c.ping().Zxid,
	}) {
		t.Error("a session that has seen lost writes was resumed")
	}
	anew := connect(t, other)
	if !anew.exists("/kept", false) || anew.exists("/e", false) {
		t.Error("the tree must be there, without ephemeral znodes")
	}
}

func TestOfflineBackupHasAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c := connect(t, s)
	for i := range 50 {
		c.create(fmt.Sprintf("/n%d", i), "x", 0)
	}
	var raw bytes.Buffer
	if err := zkserver.BackupDir(t.Context(), s.Dir(), &raw); err == nil || raw.Len() > 0 {
		t.Error("backup of a directory in use succeeded")
	}
	s.Stop()
	if err := zkserver.BackupDir(t.Context(), s.Dir(), &raw); err != nil {
		t.Fatal(err)
	}
	b, err := zkserver.ReadBackup(&raw)
	if err != nil || b.Tree.Len() != 4+50 {
		t.Fatalf("backup: %v", err)
	}
	if err := zkserver.BackupDir(t.Context(), t.TempDir(), &raw); err == nil {
		t.Error("backup of an empty directory succeeded")
	}
}

// Each multi creates a pair of znodes while backups run. No backup may contain only one znode of a
// pair.
func TestBackupIsConsistent(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, withControl(t))
	stop := make(chan struct{})
	var writing sync.WaitGroup
	c := connect(t, s)
	writing.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
				c.do(wire.OpMulti, &wire.MultiRequest{Ops: []wire.MultiOp{
					{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: fmt.Sprintf("/a%d", i), ACL: openACL}},
					{Op: wire.OpCreate, Request: &wire.CreateRequest{Path: fmt.Sprintf("/b%d", i), ACL: openACL}},
				}}, new(wire.MultiResponse))
			}
		}
	})
	for range 5 {
		b, err := zkserver.ReadBackup(bytes.NewReader(backUpRunning(t, s.Dir())))
		if err != nil {
			t.Fatal(err)
		}
		if b.Tree.Len()%2 != 0 {
			t.Errorf("%d znodes: half a multi is in the backup", b.Tree.Len())
		}
	}
	close(stop)
	writing.Wait()
}

// A backup must not create files in the data directory. They would belong to the user who took the
// backup, and the server could not open them.
func TestOfflineBackupDoesNotModifyDirectory(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	connect(t, s).create("/a", "data", 0)
	s.Stop()
	before := listing(t, s.Dir())
	if err := zkserver.BackupDir(t.Context(), s.Dir(), new(bytes.Buffer)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(before, listing(t, s.Dir())); diff != "" {
		t.Errorf("the directory was changed (-before +after):\n%s", diff)
	}
}

// listing returns the mode, size and modification time of each file in dir.
func listing(t *testing.T, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		all[e.Name()] = fmt.Sprint(info.Mode(), info.Size(), info.ModTime())
	}
	return all
}

// The test flips a bit in every byte, and truncates the backup at every length.
func TestADamagedBackupIsRefused(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t)
	c := connect(t, s)
	c.create("/a", "data", 0)
	s.Stop()
	var raw bytes.Buffer
	if err := zkserver.BackupDir(t.Context(), s.Dir(), &raw); err != nil {
		t.Fatal(err)
	}
	for i := range raw.Len() {
		b := bytes.Clone(raw.Bytes())
		if _, err := zkserver.ReadBackup(bytes.NewReader(b[:i])); !errors.Is(err, zkserver.ErrBackup) {
			t.Fatalf("cut at %d: %v", i, err)
		}
		b[i] ^= 0x10
		if _, err := zkserver.ReadBackup(bytes.NewReader(b)); !errors.Is(err, zkserver.ErrBackup) {
			t.Fatalf("byte %d changed: %v", i, err)
		}
	}
}

func TestControlSocketPermissionsAndReuse(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, withControl(t))
	backUpRunning(t, s.Dir())
	socket := filepath.Join(s.Dir(), "CONTROL")
	if info, err := os.Stat(socket); err != nil || info.Mode().Type() != os.ModeSocket || info.Mode().Perm() != 0o600 {
		t.Errorf("control socket: %v, %v", info, err)
	}
	s.Stop()
	if err := os.Remove(socket); err == nil {
		t.Log("the killed server left its socket behind")
	}
	// A stale socket from a killed server is replaced.
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	if err != nil {
		t.Fatal(err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false)
	l.Close()
	if err := os.Rename(l.Addr().String(), socket); err != nil {
		t.Fatal(err)
	}
	s.Restart()
	backUpRunning(t, s.Dir())
}

// Every member yields the same backup, whether it is running or stopped.
func TestBackupWorksOnEveryMember(t *testing.T) {
	t.Parallel()
	e := zktest.NewEnsemble(t, 3, func(cfg *zkserver.Config) { cfg.Control = true })
	c := connect(t, e.Leader())
	c.create("/x", "data", 0)
	c.nc.Close()
	read := func(from func(context.Context, string, io.Writer) error, dir string) *zkserver.Backup {
		t.Helper()
		var raw bytes.Buffer
		if err := from(t.Context(), dir, &raw); err != nil {
			t.Fatal(err)
		}
		b, err := zkserver.ReadBackup(&raw)
		if err != nil {
			t.Fatal(err)
		}
		if data, _, err := b.Tree.Get("/x", nil); err != nil || string(data) != "data" {
			t.Errorf("/x has %q, %v", data, err)
		}
		return b
	}
	for _, s := range e.Servers() {
		read(zkserver.BackupRunning, s.Dir())
	}
	for _, s := range e.Servers() {
		s.Stop()
		read(zkserver.BackupDir, s.Dir())
	}
}

// Callers respond to ErrNoControl by reading the data directory. A cancelled backup must not return
// that error, because a suspended server may still be using the directory.
func TestCancelledBackupIsNotErrNoControl(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := zkserver.BackupRunning(ctx, t.TempDir(), io.Discard); !errors.Is(err, context.Canceled) || errors.Is(err, zkserver.ErrNoControl) {
		t.Errorf("error %v", err)
	}
}

func TestABackupOfAMemberWithoutAQuorumFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := []zkserver.Member{{Number: 1, Address: "a:1"}, {Number: 2, Address: "b:1"}, {Number: 3, Address: "c:1"}}
		s, err := zkserver.Open(zkserver.Config{
			Listener: zktest.NewListener(), Dir: "/data", FS: waltest.New(1),
			Ensemble: zkserver.Ensemble{
				Number: 1, Members: members, Listener: zktest.NewListener(),
				Dial: func(context.Context, zkserver.Member) (net.Conn, error) { return nil, errors.New("unreachable") },
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Run(ctx) }()
		if err := s.Backup(ctx, io.Discard); !errors.Is(err, zkserver.ErrNoQuorum) {
			t.Errorf("got error %v, want ErrNoQuorum", err)
		}
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

// The directory may be a mount point, so a restore must neither replace it nor create anything next
// to it.
func TestRestoreIntoExistingDirectory(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	dir := filepath.Join(parent, "volume")
	if err := os.MkdirAll(filepath.Join(dir, "lost+found"), 0o755); err != nil {
		t.Fatal(err)
	}
	before, err := os.Stat(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := zkserver.Import(dir, tree.New()); err != nil {
		t.Fatal(err)
	}
	if after, err := os.Stat(dir); err != nil || !os.SameFile(before, after) {
		t.Errorf("the directory was replaced: %v", err)
	}
	names := listing(t, dir)
	for name := range names {
		if strings.HasPrefix(name, ".part-") {
			t.Errorf("%s is left over", name)
		}
	}
	if len(listing(t, parent)) != 1 || names["IDENTITY"] == "" || names["lost+found"] == "" {
		t.Errorf("made %v", names)
	}
	connect(t, zktest.NewServer(t, func(cfg *zkserver.Config) { cfg.Dir = dir })).create("/a", "", 0)
}

// An interrupted restore must be detected both by a later restore and by a starting server.
func TestInterruptedRestoreIsDetected(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := zkserver.Import(filepath.Join(dir, "whole"), tree.New()); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "whole"), filepath.Join(dir, ".part-1")); err != nil {
		t.Fatal(err)
	}
	if err := zkserver.Import(dir, tree.New()); err == nil || !strings.Contains(err.Error(), "was interrupted") {
		t.Errorf("restore: %v", err)
	}
	if _, err := zkserver.Open(zkserver.Config{Dir: dir}); err == nil {
		t.Error("a server opened the incomplete directory")
	}
}

// A running server needs space for a snapshot. Without it, the backup fails and names the remedies.
func TestBackupWithAFullDisk(t *testing.T) {
	t.Parallel()
	disk := waltest.New(1)
	s := zktest.NewServer(t, zktest.OnDisk(disk), func(cfg *zkserver.Config) {
		cfg.Control, cfg.Dir = true, t.TempDir() // the control socket needs a real directory
	})
	connect(t, s).create("/a", "data", 0)
	disk.SetCapacity(1)
	var raw bytes.Buffer
	err := backUpOnceRunning(t, s.Dir(), &raw)
	if !errors.Is(err, wal.ErrDiskFull) || !strings.Contains(err.Error(), "stop the server") || raw.Len() > 0 {
		t.Fatalf("backup: %d bytes and %v, want no output and ErrDiskFull with the remedy", raw.Len(), err)
	}
	disk.SetCapacity(0)
	b, err := zkserver.ReadBackup(bytes.NewReader(backUpRunning(t, s.Dir())))
	if err != nil {
		t.Fatal(err)
	}
	if data, _, err := b.Tree.Get("/a", nil); string(data) != "data" {
		t.Errorf("after space was freed, the backup has %q, %v", data, err)
	}
}

// A later restore of the same backup must start above the zxids of an earlier restore, because
// clients may have seen those zxids.
func TestSecondRestoreHasHigherZxids(t *testing.T) {
	t.Parallel()
	s := zktest.NewServer(t, withControl(t))
	connect(t, s).create("/a", "data", 0)
	raw := backUpRunning(t, s.Dir())
	epochAfter := func(age time.Duration) int64 {
		b, err := zkserver.ReadBackup(bytes.NewReader(raw))
		if err != nil {
			t.Fatal(err)
		}
		b.Time = time.Now().Add(-age)
		b.EndSessions()
		return b.Zxid >> 32
	}
	if first, second := epochAfter(time.Hour), epochAfter(24*time.Hour); second <= first+1000 {
		t.Errorf("the restores begin in the epochs %d and %d, want room for the first restore's elections", first, second)
	}
}
