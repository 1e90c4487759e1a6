package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/zkserver/reference"
	"golang.org/x/sys/unix"
)

// serviceAccount is a system account that does not exist.
const serviceAccount = 871

func needsRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can act as another account")
	}
}

// mwCommand returns a command that has its own state directory, and inherits no settings.
func mwCommand(t *testing.T, line string, env ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "mw", strings.Fields(line)...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "MW_ACCESS=none"}, env...)
	return cmd
}

// onOwnThread calls a function that changes its thread, and then discards the thread.
func onOwnThread(do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		do()
	}()
	<-done
}

// startWithoutNetlink starts a command in a sandbox that blocks sock_diag. Only root can also hide /proc.
func startWithoutNetlink(cmd *exec.Cmd, hidesProc bool) (err error) {
	const load, jumpIfEqual, call, firstArgument = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, 0, 16
	filter := []unix.SockFilter{
		{Code: load, K: call},
		{Code: jumpIfEqual, K: unix.SYS_SOCKET, Jf: 3},
		{Code: load, K: firstArgument},
		{Code: jumpIfEqual, K: unix.AF_NETLINK, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EAFNOSUPPORT)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	onOwnThread(func() {
		if hidesProc {
			if err = hideProc(cmd.Path); err != nil {
				return
			}
		}
		if err = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return
		}
		if _, _, errno := syscall.RawSyscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
			err = errno
			return
		}
		err = cmd.Start()
	})
	return err
}

// hideProc gives the calling thread a mount namespace in which /proc has only the link to a program.
func hideProc(program string) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", "/proc", "tmpfs", 0, ""); err != nil {
		return err
	}
	return errors.Join(os.Mkdir("/proc/self", 0o755), os.Symlink(program, "/proc/self/exe"))
}

func TestAccountsAreIdentifiedWithoutSockDiag(t *testing.T) {
	needsRoot(t)
	if !inOwnNetwork(t) {
		return
	}
	run := func(line string) (string, error) {
		var out strings.Builder
		cmd := mwCommand(t, line, "MW_CONNECT_TIMEOUT=1m")
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := startWithoutNetlink(cmd, false); err != nil {
			t.Fatal(err)
		}
		err := cmd.Wait()
		return out.String(), err
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	stop := forwardAs(t, stranger, silent.Addr().String())
	if out, err := run("submit true"); err == nil || !strings.Contains(out, "another account, user 4102") {
		t.Errorf("a submit to another account's port: %v\n%s", err, out)
	}
	stop()

	dev := mwCommand(t, "dev --workers 1")
	if err := startWithoutNetlink(dev, false); err != nil {
		t.Fatal(err)
	}
	defer dev.Wait()
	defer dev.Process.Signal(syscall.SIGTERM)
	if out, err := run("submit true"); err != nil {
		t.Fatalf("the owner's submit: %v\n%s", err, out)
	}
	if answer := answerTo(t, coordinator.DefaultServer, stranger, "ruok"); !strings.Contains(answer, socket.PeerExplanation) {
		t.Errorf("another account is answered with %q", answer)
	}
}

func TestProcessThatCannotIdentifyAccountsDoesNotStart(t *testing.T) {
	t.Parallel()
	needsRoot(t)
	server := reference.FreeAddr(t)
	for _, line := range []string{"server --listen " + server, "dev --listen " + server, "master --api-listen none", "worker"} {
		var out strings.Builder
		cmd := mwCommand(t, line, "MW_SERVERS="+server)
		cmd.Stderr = &out
		if err := startWithoutNetlink(cmd, true); os.IsPermission(err) {
			t.Skip("this container does not permit mount namespaces")
		} else if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Wait(); err == nil || !strings.Contains(out.String(), "use access files, or admit every account with --shared") {
			t.Errorf("mw %s: %v, want the remedy; output:\n%s", line, err, &out)
		}
	}
	cmd := mwCommand(t, "server --shared --listen "+server)
	if err := startWithoutNetlink(cmd, true); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	if out, err := mwCommand(t, "zk ls /", "MW_SERVERS="+server, "MW_CONNECT_TIMEOUT=1m").CombinedOutput(); err != nil {
		t.Errorf("a shared server does not serve: %v\n%s", err, out)
	}
}

// inOwnNetwork reports whether the test has its own network namespace. Otherwise, it runs the test in such a namespace.
func inOwnNetwork(t *testing.T) bool {
	const variable = "TEST_HAS_OWN_NETWORK"
	if os.Getenv(variable) == "" {
		t.Parallel()
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), variable+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if out, err := cmd.CombinedOutput(); os.IsPermission(err) {
			t.Skip("this container does not permit network namespaces")
		} else if err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return false
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	loopback, _ := unix.NewIfreq("lo")
	loopback.SetUint16(unix.IFF_UP)
	if err := unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, loopback); err != nil {
		t.Fatal(err)
	}
	return true
}

// forwardAs makes a server available at the default address, on a port of another account.
func forwardAs(t *testing.T, uid int, server string) (stop func()) {
	var l net.Listener
	var err error
	opened, stopped := make(chan struct{}), make(chan struct{})
	go onOwnThread(func() {
		defer close(stopped)
		_ = unix.Setfsuid(uid) // New and accepted sockets belong to the thread's file system user.
		l, err = net.Listen("tcp", coordinator.DefaultServer)
		for close(opened); err == nil; {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go forward(client, server) // returns when either end closes its connection
		}
	})
	if <-opened; err != nil {
		t.Fatal(err)
	}
	return func() {
		l.Close()
		<-stopped
	}
}

func forward(client net.Conn, addr string) {
	defer client.Close()
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	go func() { // returns when forward closes the client
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	_, _ = io.Copy(client, server)
}

func TestDefaultAddressNeedsATrustedAccount(t *testing.T) {
	needsRoot(t)
	if !inOwnNetwork(t) {
		return
	}
	server := reference.FreeAddr(t)
	awaitPorts(t, startProcess(t, server, "server", "--listen", server), 1, false)
	startProcess(t, server, "master", "--api-listen", "none")

	stop := forwardAs(t, stranger, server)
	implied := []string{"MW_SERVERS=" + coordinator.DefaultServer, coordinator.ImpliedServersVariable + "=" + coordinator.DefaultServer}
	for _, tt := range []struct {
		line string
		env  []string
	}{
		{"submit true", nil}, {"submit true", implied}, {"doctor", nil}, {"server status", nil}, {"zk ls /", nil},
		{"master --api-listen none", nil}, {"worker", nil}, {"worker --shared-group mw", nil}, {"autoscale --max 1", nil},
	} {
		out, err := mwCommand(t, tt.line, tt.env...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "another account, user 4102; if you trust it, pass --servers") {
			t.Errorf("%s mw %s: %v, want the account and the remedy; output:\n%s", tt.env, tt.line, err, out)
		}
	}
	if out, _ := mwCommand(t, "submit true", implied...).CombinedOutput(); !strings.Contains(string(out), "or to its worker") {
		t.Errorf("a task's remedy does not name its worker:\n%s", out)
	}
	t.Setenv("MW_SERVERS", "")
	client, err := mw.Open(mw.ClientConfig{Access: "none"})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := mw.Define[int, int]("double").Submit(ctx, client, 1); !socket.IsRefusal(err) || ctx.Err() != nil {
		t.Errorf("the library's submit returned %v, want an immediate refusal", err)
	}
	for _, cmd := range []*exec.Cmd{mwCommand(t, "zk ls /", implied[0]), mwCommand(t, "zk --servers 127.0.0.1:2181 ls /", implied...)} {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s with a named address: %v\n%s", cmd.Args, err, out)
		}
	}
	stop()

	stop = forwardAs(t, serviceAccount, server)
	if out, err := mwCommand(t, "worker").CombinedOutput(); err == nil || !strings.Contains(string(out), "another account") {
		t.Errorf("a worker on an unrelated service's port: %v, want a refusal; output:\n%s", err, out)
	}
	inContainer := fmt.Sprint(coordinator.ServerAccountsVariable, "=", serviceAccount)
	if out, err := mwCommand(t, "zk ls /", append(implied, inContainer)...).CombinedOutput(); err != nil {
		t.Errorf("a task in a container on the packaged server: %v\n%s", err, out)
	}
	stop()

	defer forwardAs(t, 0, server)()
	startProcess(t, "", "worker")
	if out, err := mwCommand(t, "submit printenv").Output(); err != nil || !strings.Contains(string(out), implied[1]) {
		t.Errorf("a task on root's server: %v, want %s in:\n%s", err, implied[1], out)
	}
}

func TestMetricsArePrivateWithAccessFiles(t *testing.T) {
	t.Parallel()
	needsRoot(t)
	dir, server := t.TempDir(), reference.FreeAddr(t)
	for _, line := range []string{"access new " + server, "access issue --role server", "access issue --role master m"} {
		cmd := mwCommand(t, line, "HOME="+dir)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("mw %s: %v\n%s", line, err, out)
		}
	}
	start := func(line, file string, ports int) (metrics, own string) {
		metrics, own = reference.FreeAddr(t), server
		if !strings.HasPrefix(line, "server") {
			own = reference.FreeAddr(t)
		}
		flags := []string{"--access", filepath.Join(dir, file), "--metrics", metrics, "--listen", own}
		awaitPorts(t, startProcess(t, server, slices.Concat(strings.Fields(line), flags)...), ports, own != server)
		return metrics, own
	}
	serverMetrics, _ := start("server", "127.0.0.1.access", 2)
	masterMetrics, master := start("master --api-listen none", "m.access", 2)
	workerMetrics, worker := start("worker", "m.access", 2)
	sharedMetrics, _ := start("worker --shared", "m.access", 2)
	for _, tt := range []struct {
		addr, path string
		isPublic   bool
	}{
		{serverMetrics, "/metrics", false}, {masterMetrics, "/metrics", false}, {workerMetrics, "/metrics", false},
		{master, "/metrics", false}, {master, "/api/board", false}, {worker, "/metrics", false}, {worker, "/healthz", false},
		{master, "/healthz", true}, {sharedMetrics, "/metrics", true},
	} {
		const nobody, dynamic = 65534, 61500
		for uid, isTrusted := range map[int]bool{0: true, serviceAccount: true, dynamic: true, nobody: false, stranger: false} {
			answer := answerTo(t, tt.addr, uid, "GET "+tt.path+" HTTP/1.0\r\nHost: localhost\r\n\r\n")
			if isRefused := strings.Contains(answer, socket.PeerExplanation); answer == "" || isRefused == (isTrusted || tt.isPublic) {
				t.Errorf("%s%s answers user %d with:\n%.200s", tt.addr, tt.path, uid, answer)
			}
		}
	}
}

func TestLocalLoginReachesOnlyItsMaster(t *testing.T) {
	t.Parallel()
	state, addr := t.TempDir(), reference.FreeAddr(t)
	env := []string{"MW_DATA=" + state, "MW_URL=http://" + addr}
	dev := mwCommand(t, "dev --workers 1 --listen 127.0.0.1:0 --api-listen "+addr, env[0])
	stdout, err := dev.StdoutPipe()
	if err == nil {
		err = dev.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stdout); lines.Scan() && !strings.Contains(lines.Text(), "Ctrl-C"); {
	}
	if answer := answerTo(t, addr, os.Geteuid(), "GET /healthz HTTP/1.0\r\n\r\n"); !strings.HasPrefix(answer, "HTTP/1.0 200") {
		t.Errorf("plain HTTP is answered with %q", answer)
	}
	nested := mwCommand(t, "submit", env...)
	nested.Args = append(nested.Args, "--", "sh", "-c", "mw submit --detach true > /dev/null && env -0")
	taskEnv, err := nested.Output()
	if err != nil {
		t.Errorf("a task that submits a task: %v", err)
	}
	login, err := os.ReadFile(filepath.Join(state, "dev-login.json"))
	_ = dev.Process.Signal(syscall.SIGTERM)
	_ = dev.Wait()
	if err := errors.Join(err, os.WriteFile(filepath.Join(state, "dev-login.json"), login, 0o600)); err != nil { // as after a crash
		t.Fatal(err)
	}

	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	other := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("another program has received %s %s", r.Method, r.URL)
	})}
	defer other.Close()
	go func() { _ = other.Serve(l) }() // returns after Close
	for _, env := range [][]string{env, strings.Split(strings.TrimSuffix(string(taskEnv), "\x00"), "\x00")} {
		out, err := mwCommand(t, "submit --connect-timeout 2s true", env...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), addr) {
			t.Errorf("got %v, want an error about %s; output:\n%s", err, addr, out)
		}
	}
}
