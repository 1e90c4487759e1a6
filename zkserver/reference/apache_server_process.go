package reference

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/internal/testing/testenv"
)

// ServerScript and Shell are the paths of zkServer.sh and zkCli.sh in Debian's package.
const (
	ServerScript = "/usr/share/zookeeper/bin/zkServer.sh"
	Shell        = "/usr/share/zookeeper/bin/zkCli.sh"
)

// JVMFlags holds JVM options that more than halve the startup cost of a short-lived JVM. Pass them
// in the JVMFLAGS environment variable, which zkServer.sh and zkCli.sh read.
const JVMFlags = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xshare:auto"

// SuperDigest is the superuser digest of the servers that this package starts. The credentials are
// "super:secret".
const SuperDigest = "super:lK75jTNcA+U9vtVEw5vB51mj/w4="

// Version39 is a comment line for zoo.cfg. It makes [Start], [StartEnsemble] and [LaunchFile] run
// ZooKeeper 3.9.4 from conda-forge instead of Debian's 3.8.0. That server has no AdminServer.
const Version39 = "# Apache ZooKeeper 3.9"

// startTimeout limits the wait for a JVM to start, and allows for a busy machine.
const startTimeout = 90 * time.Second

// A Server is one Apache ZooKeeper process on a loopback port, either standalone or part of an
// [Ensemble].
type Server struct {
	t    testing.TB
	addr string
	cfg  string // path of its zoo.cfg
	dir  string
	cmd  *exec.Cmd

	// netty is set if the server uses NettyServerCnxnFactory, which TLS requires. Debian's script
	// does not put Netty on the class path.
	netty bool

	// classes holds the JVM flags for class loading. Default: the result of classSharingFlags.
	classes string
}

// Start starts a server with a temporary directory and stops it when the test ends. Call [Need]
// first.
//
// The tick is 500 ms, and session timeouts may range from 1 s to 10 min. TTL znodes are enabled,
// but containers and TTL znodes are not cleaned up automatically. Fsync is disabled. The given
// lines are appended to zoo.cfg. A clientPortAddress line replaces the default loopback address.
func Start(t testing.TB, lines ...string) *Server {
	t.Helper()
	s := newServer(t, lines...)
	s.run()
	return s
}

// LaunchFile starts a server with the unmodified zoo.cfg at path. addr must be the client address
// that the file configures. Use [Server.Serves] to wait for startup.
func LaunchFile(t testing.TB, path, addr string) *Server {
	t.Helper()
	s := &Server{t: t, dir: t.TempDir(), cfg: path, addr: addr}
	t.Cleanup(s.Kill)
	s.launch()
	return s
}

// Serves waits until the server is serving, and returns true. If the process exits first, Serves
// returns false and [Server.Log] shows the reason.
func (s *Server) Serves() bool {
	s.t.Helper()
	for deadline := time.Now().Add(startTimeout); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		switch {
		case s.Mode() != "":
			return true
		case s.exited():
			return false
		}
	}
	s.t.Fatalf("reference: server is neither serving nor has it exited after %v\n%s", startTimeout, s.Log())
	return false
}

// exited reports whether the process has exited, without reaping it. It needs /proc, and is false on other systems.
func (s *Server) exited() bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.cmd.Process.Pid))
	return err != nil && runtime.GOOS == "linux" || strings.Contains(string(stat), ") Z ")
}

// newServer writes a server's configuration but does not start it. The server is killed when the
// test ends.
func newServer(t testing.TB, lines ...string) *Server {
	t.Helper()
	s := &Server{t: t, dir: t.TempDir()}
	s.addr = FreeAddr(t)
	_, port, _ := net.SplitHostPort(s.addr)
	s.cfg = filepath.Join(s.dir, "zoo.cfg")
	text := fmt.Sprintf("tickTime=500\ndataDir=%s/data\nclientPort=%s\nclientPortAddress=127.0.0.1\n"+
		"admin.enableServer=false\nmaxClientCnxns=0\nmaxSessionTimeout=600000\n4lw.commands.whitelist=*\n"+
		"autopurge.purgeInterval=0\n", s.dir, port)
	for _, l := range lines {
		text += l + "\n" // a later line overrides an earlier line with the same key
		if host, ok := strings.CutPrefix(l, "clientPortAddress="); ok {
			s.addr = net.JoinHostPort(host, port)
		}
		s.netty = s.netty || strings.HasSuffix(l, "NettyServerCnxnFactory")
	}
	if err := os.WriteFile(s.cfg, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return s
}

// writeMyID writes the myid file that makes the server member n of an ensemble.
func (s *Server) writeMyID(n int) {
	s.t.Helper()
	data := filepath.Join(s.dir, "data")
	if err := os.MkdirAll(data, 0o700); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(data, "myid"), fmt.Append(nil, n), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// Addr returns where the server listens, as "host:port".
func (s *Server) Addr() string { return s.addr }

// Restart kills the server if it is running, and starts it again with the same data.
func (s *Server) Restart() {
	s.t.Helper()
	s.Kill()
	s.run()
}

// Kill kills the server with SIGKILL. It does nothing if the server is not running.
func (s *Server) Kill() {
	if s.cmd == nil {
		return
	}
	syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL)
	s.cmd.Wait() // the error is always "killed"
	s.cmd = nil
}

// Pause suspends the server with SIGSTOP until the returned function is called.
func (s *Server) Pause() (resume func()) {
	pid := s.cmd.Process.Pid
	syscall.Kill(-pid, syscall.SIGSTOP)
	return func() { syscall.Kill(-pid, syscall.SIGCONT) }
}

// Waiting returns the server's number of outstanding client requests.
func (s *Server) Waiting() int {
	n, _ := strconv.Atoi(s.srvr()["Outstanding"])
	return n
}

// Mode returns the mode that the "srvr" command reports, such as "standalone", "leader" or
// "follower". It returns "" while the server is not serving.
func (s *Server) Mode() string { return s.srvr()["Mode"] }

// srvr sends the "srvr" command and returns the fields of the response. The result is empty after
// an error.
func (s *Server) srvr() map[string]string {
	text, _ := socket.FourLetterClient{Timeout: time.Second}.Send(context.Background(), s.addr, "srvr")
	return socket.FourLetterFields(text)
}

// Log returns the last 4000 bytes of the server's output.
func (s *Server) Log() string {
	b, _ := os.ReadFile(filepath.Join(s.dir, "out"))
	return string(b[max(0, len(b)-4000):])
}

// run starts the server and waits until it serves.
func (s *Server) run() {
	s.t.Helper()
	s.launch()
	s.await()
}

// launch starts the process.
func (s *Server) launch() {
	s.t.Helper()
	cmd := s.command()
	out, err := os.OpenFile(filepath.Join(s.dir, "out"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		s.t.Fatal(err)
	}
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		s.t.Fatalf("reference: start: %v", err)
	}
	s.cmd = cmd
}

// command returns the command that runs the ZooKeeper version that the server's zoo.cfg selects.
func (s *Server) command() *exec.Cmd {
	s.t.Helper()
	const flags = "-Xmx512m " + JVMFlags + " -Dzookeeper.extendedTypesEnabled=true -Dzookeeper.forceSync=no" +
		" -Dznode.container.checkIntervalMs=3600000 -Dzookeeper.DigestAuthenticationProvider.superDigest=" + SuperDigest
	if text, _ := os.ReadFile(s.cfg); strings.Contains(string(text), Version39) {
		java, classPath := testenv.ZooKeeper39(s.t)
		args := strings.Fields(flags + " " + os.Getenv("SERVER_JVMFLAGS")) // as in zkServer.sh
		args = append(args, "-Dzookeeper.admin.enableServer=false", "-Dlog4j2.disableJmx=true", "-cp", classPath)
		return exec.Command(java, append(args, "org.apache.zookeeper.server.quorum.QuorumPeerMain", s.cfg)...)
	}
	if s.classes == "" && !s.netty {
		s.classes = classSharingFlags(s.t)
	}
	cmd := exec.Command(ServerScript, "start-foreground", s.cfg)
	cmd.Env = append(os.Environ(), "JMXDISABLE=true", "ZOO_LOG_DIR="+s.dir, "JVMFLAGS="+flags+s.classes+s.nettyFlag())
	return cmd
}

// nettyFlag returns the JVM flag that adds Debian's Netty JARs to the class path, if the server
// needs them.
func (s *Server) nettyFlag() string {
	if !s.netty {
		return ""
	}
	parts, _ := filepath.Glob("/usr/share/java/netty-*.jar")
	return " -Xbootclasspath/a:" + strings.Join(parts, ":")
}

// await waits until the server is serving. An open port is not enough, because the server listens
// before it serves.
func (s *Server) await() {
	s.t.Helper()
	if !s.Serves() {
		s.t.Fatalf("reference: the server at %s has exited\n%s", s.addr, s.Log())
	}
}

// FreeAddr returns a loopback address that was free a moment ago. Its port is below the ephemeral
// range, so the kernel cannot assign it to another socket while a killed server restarts.
func FreeAddr(t testing.TB) string {
	t.Helper()
	return "127.0.0.1:" + freePort(t)
}

// jar is the ZooKeeper JAR in Debian's package. Its manifest references its dependencies.
const jar = "/usr/share/java/zookeeper.jar"

var (
	archiving    sync.Once
	archiveFlags string
)

// classSharingFlags returns the JVM flags that enable class data sharing (CDS), which cuts the CPU
// time of the server's startup by a third. The first call on a machine creates the CDS archive in
// the user's cache directory. The archive is optional: the result is empty if there is no cache
// directory, and a JVM ignores an archive that it cannot use.
func classSharingFlags(t testing.TB) string {
	t.Helper()
	archiving.Do(func() {
		cache, err := os.UserCacheDir()
		if err != nil {
			return
		}
		file := filepath.Join(cache, "mw-interop", "zookeeper.jsa")
		defer lockInstalling(t)()
		if exists(file) || archiveClasses(t, file) {
			archiveFlags = " -cp " + jar + " -XX:SharedArchiveFile=" + file
		}
	})
	return archiveFlags
}

// archiveClasses starts and stops a server that dumps its loaded classes to the given file on exit.
func archiveClasses(t testing.TB, file string) (ok bool) {
	t.Helper()
	if os.MkdirAll(filepath.Dir(file), 0o700) != nil {
		return false
	}
	part := file + ".part"
	s := newServer(t, "initLimit=20", "syncLimit=10", "standaloneEnabled=false", "server.1=127.0.0.1:"+freePort(t)+":"+freePort(t))
	s.writeMyID(1)
	s.classes = " -cp " + jar + " -XX:+IgnoreUnrecognizedVMOptions -XX:ArchiveClassesAtExit=" + part
	s.launch()
	s.await()
	s.cmd.Process.Signal(syscall.SIGTERM)
	s.cmd.Wait() // the error is always "terminated"
	s.cmd = nil
	return os.Rename(part, file) == nil
}
