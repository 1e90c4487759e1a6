package machine

import (
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// Listener describes the local server process that listens on addr: its file descriptor limit and
// the disk that holds its log. It returns nil if there is no such process, or if the process
// belongs to another user.
func Listener(addr netip.AddrPort) *Machine { return listener("/proc", addr) }

func listener(proc string, addr netip.AddrPort) *Machine {
	sockets := listening(proc, addr)
	if len(sockets) == 0 {
		return nil
	}
	processes, _ := filepath.Glob(filepath.Join(proc, "[0-9]*"))
	for _, process := range processes {
		files := openedBy(process)
		if !slices.ContainsFunc(files, func(file string) bool { return slices.Contains(sockets, file) }) {
			continue
		}
		m := &Machine{OpenFiles: openFilesOf(process)}
		if i := slices.IndexFunc(files, serverLog().MatchString); i >= 0 {
			// Resolve the path through the process's root directory, which differs from ours in a
			// container.
			dir := filepath.Join(process, "root", filepath.Dir(files[i]))
			if m.Disk = DiskOf(dir); m.Disk != nil {
				logs, _ := filepath.Glob(filepath.Join(dir, "log.*"))
				m.Disk.Dir, m.Disk.Logs = filepath.Dir(files[i]), len(logs)
			}
		}
		return m
	}
	return nil
}

// serverLog matches the path of a transaction log of mw or Apache ZooKeeper.
var serverLog = lazyregexp.New(`/([0-9a-f]{16}\.log|version-2/log\.[0-9a-f]+)$`)

// openedBy returns the targets of a process's file descriptors, such as "/path" or "socket:[123]".
func openedBy(process string) (files []string) {
	dir := filepath.Join(process, "fd")
	entries, _ := os.ReadDir(dir) // empty for another user's process
	for _, e := range entries {
		if file, err := os.Readlink(filepath.Join(dir, e.Name())); err == nil {
			files = append(files, file)
		}
	}
	return files
}

// openFilesOf returns a process's file descriptor limit, or 0 if it is unknown.
func openFilesOf(process string) int64 {
	text, _ := os.ReadFile(filepath.Join(process, "limits"))
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			n, _ := strconv.ParseInt(strings.Fields(rest + " 0")[0], 10, 64)
			return n
		}
	}
	return 0
}

// ListensEverywhere reports whether a local process listens on addr's port with a wildcard address,
// so that other machines may be able to reach it.
func ListensEverywhere(addr netip.AddrPort) bool {
	return len(listening("/proc", netip.AddrPortFrom(netip.Addr{}, addr.Port()))) > 0
}

// listening returns the sockets that accept connections to addr, in the form "socket:[inode]".
func listening(proc string, addr netip.AddrPort) (sockets []string) {
	const listens = "0A"
	for _, table := range []string{"tcp", "tcp6"} {
		text, _ := os.ReadFile(filepath.Join(proc, "net", table))
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) < 10 || fields[3] != listens {
				continue
			}
			at, ok := parseAddr(fields[1])
			if ok && at.Port() == addr.Port() && (at.Addr().IsUnspecified() || at.Addr() == addr.Addr().Unmap()) {
				sockets = append(sockets, "socket:["+fields[9]+"]")
			}
		}
	}
	return sockets
}

// parseAddr parses an address from /proc/net/tcp: 32-bit words in host byte order, a colon and the
// port, all in hexadecimal.
func parseAddr(text string) (netip.AddrPort, bool) {
	host, port, _ := strings.Cut(text, ":")
	raw, err := hex.DecodeString(host)
	number, portErr := strconv.ParseUint(port, 16, 16)
	if err != nil || portErr != nil || len(raw)%4 != 0 {
		return netip.AddrPort{}, false
	}
	for word := range slices.Chunk(raw, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	ip, ok := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(ip.Unmap(), uint16(number)), ok
}
