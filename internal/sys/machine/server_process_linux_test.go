package machine

import (
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
)

// The test process acts as the server: it listens and keeps a log file open.
func TestListenerIsFoundWithItsLog(t *testing.T) {
	for _, at := range []string{"127.0.0.1:0", "[::1]:0", ":0"} {
		ln, err := net.Listen("tcp", at)
		if err != nil {
			t.Logf("%s: %v", at, err) // a machine without IPv6
			continue
		}
		defer ln.Close()
		addr := ln.Addr().(*net.TCPAddr).AddrPort()
		if addr.Addr().IsUnspecified() {
			addr = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), addr.Port())
		}
		dir := t.TempDir()
		log, err := os.Create(filepath.Join(dir, "00000000000000a1.log"))
		if err != nil {
			t.Fatal(err)
		}
		m := Listener(addr)
		if m == nil || m.OpenFiles != openFiles() || m.Disk == nil || m.Disk.Dir != dir || m.Disk.Size == 0 {
			t.Errorf("%s: %+v", at, m)
		}
		_ = log.Close()
		if m := Listener(netip.AddrPortFrom(addr.Addr(), 1)); m != nil {
			t.Errorf("got %+v for an unused port, want nil", m)
		}
	}
}

func TestProcessLimitReadsCgroups(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := processLimit(root, 0); got != 0 {
		t.Errorf("without cgroups there is a limit of %d", got)
	}
	write("proc/self/cgroup", "0::/system.slice/mw-worker.service\n")
	write("sys/fs/cgroup/system.slice/mw-worker.service/pids.max", "max\n")
	if got := processLimit(root, 0); got != 0 {
		t.Errorf("with max there is a limit of %d", got)
	}
	write("sys/fs/cgroup/system.slice/pids.max", "100\n")
	if got := processLimit(root, 0); got != 100 {
		t.Errorf("limit = %d, want the parent cgroup's 100", got)
	}
}
