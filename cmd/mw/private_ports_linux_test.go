package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/reference"
	"golang.org/x/sys/unix"
)

// stranger is an account that does not exist.
const stranger = 4102

func TestDevIsPrivateAndCandid(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can connect as another account")
	}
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

func TestServerMasterAndWorkerArePrivate(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can connect as another account")
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		t.Fatal(err)
	}
	member, _ := strconv.Atoi(nobody.Uid)
	for _, tt := range []struct {
		name    string
		flags   []string
		refused []int
	}{
		{"default", nil, []int{member, stranger}},
		{"group", []string{"--shared-group", nobody.Gid}, []int{stranger}},
		{"shared", []string{"--shared"}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			const free = "127.0.0.1:0"
			server := reference.FreeAddr(t)
			for _, process := range []struct {
				line  string
				ports int // the listeners, except the one for direct connections
			}{
				{"server --admin localhost:0 --id 1 --member 1=" + reference.FreeAddr(t) + " --listen " + server, 4},
				{"master --api-listen " + free, 3},
				{"worker", 2},
			} {
				pid := startProcess(t, server, slices.Concat(strings.Fields(process.line), []string{"--metrics", free}, tt.flags)...)
				hasDirect := !strings.HasPrefix(process.line, "server")
				addrs := awaitPorts(t, pid, process.ports, hasDirect)
				for _, uid := range []int{0, member, stranger} {
					got, want := 0, 0
					if slices.Contains(tt.refused, uid) {
						want = process.ports
					}
					for _, addr := range addrs {
						if strings.Contains(answerTo(t, addr, uid, anyRequest), socket.PeerRemedy) {
							got++
						}
					}
					if got != want {
						t.Errorf("mw %s: %d ports refuse user %d, want %d", process.line, got, uid, want)
					}
				}
			}
		})
	}
}

func TestZooCfgAdmitsEveryAccount(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can connect as another account")
	}
	dir, addr := t.TempDir(), reference.FreeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	config := "dataDir=" + dir + "\nclientPortAddress=127.0.0.1\nclientPort=" + port + "\nadmin.enableServer=false\n"
	if err := os.WriteFile(dir+"/zoo.cfg", []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitPorts(t, startProcess(t, addr, "server", "--config", dir+"/zoo.cfg"), 1, false)
	if !responds(t, addr, stranger) {
		t.Error("the server refuses another account")
	}
}

func TestAnotherAccountNeedsATokenForTheAPI(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can connect as another account")
	}
	_, banner := startDev(t)
	login := regexp.MustCompile(`API +http://(\S+)\ntoken +(\S+)`).FindStringSubmatch(banner)
	if login == nil {
		t.Fatalf("mw dev printed no token:\n%s", banner)
	}
	addr, valid := login[1], "Authorization: Bearer "+login[2]+"\r\n"
	for _, tt := range []struct{ path, header, status string }{
		{"/v1/tasks", valid, "200"},
		{"/prefix/v1/tasks", valid, "200"},
		{"/healthz", valid, "200"},
		{"/v1/tasks", "", "403"},
		{"/healthz", "", "403"},
		{"/", "", "403"},
		{"/healthz", "Authorization: Bearer wrong\r\n", "401"},
		{"/healthz?ticket=wrong", "", "401"},
	} {
		got := answerTo(t, addr, stranger, "GET "+tt.path+" HTTP/1.0\r\n"+tt.header+"\r\n")
		if !strings.HasPrefix(got, "HTTP/1.0 "+tt.status) {
			t.Errorf("GET %s with %q: want status %s, got:\n%s", tt.path, tt.header, tt.status, got)
		}
	}
}

func TestAnotherAccountLearnsWhyItIsRefused(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can connect as another account")
	}
	server := reference.FreeAddr(t)
	awaitPorts(t, startProcess(t, server, "server", "--listen", server), 1, false)
	program, err := os.Open("/proc/self/exe") // The other account cannot reach the program's directory.
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	home, err := os.MkdirTemp("/tmp", "mw-stranger-") // It cannot reach t.TempDir either.
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(home)
	if err := os.Chown(home, stranger, stranger); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"submit true", "doctor", "server status", "server members", "zk ls /", "master --api-listen none", "worker",
		"worker --servers " + server + "," + reference.FreeAddr(t),
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		cmd := exec.CommandContext(ctx, "/proc/self/fd/3", strings.Fields(line)...)
		cmd.Args[0], cmd.Dir, cmd.ExtraFiles = "mw", "/", []*os.File{program}
		cmd.Env = []string{"MW_ACCESS=none", "MW_SERVERS=" + server, "MW_CONNECT_TIMEOUT=0", "HOME=" + home}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: stranger, Gid: stranger}}
		out, err := cmd.CombinedOutput()
		cancel()
		if cmd.ProcessState.ExitCode() != 69 || !strings.Contains(string(out), socket.PeerRemedy) || strings.Contains(string(out), "maxClientCnxns") {
			t.Errorf("mw %s: %v, want exit code 69 and the remedy; output:\n%s", line, err, out)
		}
	}
}

// startProcess starts a server, master or worker that runs until the test ends, and returns its PID.
func startProcess(t *testing.T, server string, args ...string) (pid int) {
	cmd := exec.Command("mw", args...)
	cmd.Env = append(os.Environ(), "MW_ACCESS=none", "MW_DATA="+t.TempDir(), "MW_SERVERS="+server, "MW_CONNECT_TIMEOUT=0")
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	return cmd.Process.Pid
}

// awaitPorts waits until a process has n ports, and perhaps a further port for direct connections. It returns their addresses.
func awaitPorts(t *testing.T, pid, n int, hasDirect bool) []string {
	if hasDirect {
		n++
	}
	var previous []string // A process briefly opens another port to test its system, so the list must be stable.
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		addrs := listeningAddresses(t, pid)
		slices.Sort(addrs)
		if len(addrs) == n && slices.Equal(addrs, previous) {
			return addrs
		}
		previous = addrs
	}
	t.Fatalf("the process listens on %v, want %d ports", previous, n)
	return nil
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

// anyRequest is a four-letter word for a server, and a request for an HTTP server. It is longer than a member's
// greeting, so that the port for members does not wait for more.
var anyRequest = "srvr / HTTP/1.0\r\nPadding: " + strings.Repeat("x", 200) + "\r\n\r\n"

// responds reports whether a port answers an account in plain text, other than with a refusal.
func responds(t *testing.T, addr string, uid int) bool {
	answer := answerTo(t, addr, uid, anyRequest)
	return answer != "" && 'A' <= answer[0] && answer[0] <= 'Z' && !strings.Contains(answer, socket.PeerExplanation)
}

// answerTo sends a request as an account, and returns what arrives until the connection closes.
func answerTo(t *testing.T, addr string, uid int, request string) string {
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
	_, _ = io.WriteString(conn, request)
	answer, _ := io.ReadAll(conn)
	return string(answer)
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
