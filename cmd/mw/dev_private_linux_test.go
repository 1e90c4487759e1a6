package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
	"golang.org/x/sys/unix"
)

func TestDevIsPrivateAndCandid(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can connect as another account")
	}
	const stranger = 4102
	for _, tt := range []struct {
		flags    []string
		banner   string
		isShared bool
	}{
		{nil, `temporary: .* --data DIR keeps them\naccess +only root;`, false},
		{[]string{"--shared", "--data", t.TempDir()}, `data +\S+\naccess +every account on this machine can run commands as root`, true},
	} {
		pid, banner := startDev(t, tt.flags...)
		if !regexp.MustCompile(tt.banner).MatchString(banner) {
			t.Errorf("mw dev %s printed:\n%s\nwant %s", tt.flags, banner, tt.banner)
		}
		served := 0
		for _, addr := range listeningAddresses(t, pid) {
			if !responds(t, addr, 0) { // A direct connection needs a secret that only the server has.
				continue
			}
			served++
			if got := responds(t, addr, stranger); got != tt.isShared {
				t.Errorf("mw dev %s: %s responds to another account: %v, want %v", tt.flags, addr, got, tt.isShared)
			}
		}
		if served != 5 {
			t.Errorf("%d ports respond to the owner, want those of the server, the API, two masters and a worker", served)
		}
	}
}

func TestLongAnotherAccountLearnsWhyItIsRefused(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can connect as another account")
	}
	_, banner := startDev(t)
	program, err := os.Open("/proc/self/exe") // The other account cannot reach the program's directory.
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	for _, line := range []string{"--connect-timeout 1m submit true", "doctor", "server status"} {
		cmd := exec.CommandContext(t.Context(), "/proc/self/fd/3", strings.Fields(line)...)
		cmd.Args[0], cmd.Dir, cmd.ExtraFiles = "mw", "/", []*os.File{program}
		cmd.Env = []string{"MW_ACCESS=none", "MW_SERVERS=" + strings.Fields(banner)[1]}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4102, Gid: 4102}}
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != 69 || !strings.Contains(string(out), socket.PeerRemedy) || strings.Contains(string(out), "maxClientCnxns") {
			t.Errorf("mw %s: %v, want exit code 69 and the remedy; output:\n%s", line, err, out)
		}
	}
}

// startDev starts "mw dev" on free ports, and returns its PID and its start-up summary.
func startDev(t *testing.T, flags ...string) (pid int, banner string) {
	cmd := exec.Command("mw", append([]string{"dev", "--listen", "127.0.0.1:0", "--api-listen", "127.0.0.1:0", "--workers", "1"}, flags...)...)
	cmd.Env = append(os.Environ(), "MW_ACCESS=none", "MW_DATA="+t.TempDir())
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	for lines := bufio.NewScanner(stdout); !strings.Contains(banner, "Ctrl-C") && lines.Scan(); {
		banner += lines.Text() + "\n"
	}
	return cmd.Process.Pid, banner
}

// listeningAddresses returns the loopback addresses on which a process listens.
func listeningAddresses(t *testing.T, pid int) (addrs []string) {
	dir := fmt.Sprintf("/proc/%d/", pid)
	files, _ := os.ReadDir(dir + "fd")
	table, err := os.ReadFile(dir + "net/tcp")
	if err != nil {
		t.Fatal(err)
	}
	isOpen := make(map[string]bool)
	for _, f := range files {
		target, _ := os.Readlink(dir + "fd/" + f.Name())
		isOpen[target] = true
	}
	for line := range strings.Lines(string(table)) {
		const local, state, inode, listens = 1, 3, 9, "0A"
		if fields := strings.Fields(line); fields[state] == listens && isOpen["socket:["+fields[inode]+"]"] {
			_, hex, _ := strings.Cut(fields[local], ":")
			port, _ := strconv.ParseUint(hex, 16, 16)
			addrs = append(addrs, fmt.Sprintf("127.0.0.1:%d", port))
		}
	}
	return addrs
}

// responds reports whether a port answers an account in plain text. The request is a four-letter word for a
// server, and a bad request for an HTTP server.
func responds(t *testing.T, addr string, uid int) bool {
	runtime.LockOSThread()
	_ = unix.Setfsuid(uid) // A new socket belongs to the thread's file system user.
	conn, err := net.Dial("tcp", addr)
	_ = unix.Setfsuid(0)
	runtime.UnlockOSThread()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	_, _ = io.WriteString(conn, "srvr\r\n\r\n")
	answer := make([]byte, 1024)
	_, _ = conn.Read(answer)
	return 'A' <= answer[0] && answer[0] <= 'Z' && !strings.Contains(string(answer), socket.PeerExplanation)
}

func TestPeerOfMappedIPv6AndClosedSockets(t *testing.T) {
	for _, tt := range []struct{ listen, dial string }{{"127.0.0.1:0", "127.0.0.1"}, {"[::1]:0", "::1"}} {
		l, err := net.Listen("tcp", tt.listen)
		if err != nil {
			t.Logf("not tested: %v", err)
			continue
		}
		defer l.Close()
		// An IPv6 socket reaches an IPv4 listener through a mapped address.
		fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Skipf("no IPv6: %v", err)
		}
		if err := unix.Connect(fd, &unix.SockaddrInet6{Port: l.Addr().(*net.TCPAddr).Port, Addr: [16]byte(net.ParseIP(tt.dial))}); err != nil && err != unix.EINTR {
			t.Fatal(err)
		}
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if uid, err := socket.PeerUser(conn); err != nil || uid != os.Geteuid() {
			t.Errorf("%s: the peer is %d, %v; want this account", tt.dial, uid, err)
		}
		unix.Close(fd)
		_, _ = conn.Read(make([]byte, 1)) // waits for the close
		if uid, err := socket.PeerUser(conn); err == nil {
			t.Errorf("%s: a closed socket belongs to %d, want an error", tt.dial, uid)
		}
	}
}
