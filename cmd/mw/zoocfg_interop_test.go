package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/mwqueue/mw/zkserver/reference"
)

// zooCfgs are realistic zoo.cfg files. DATA is replaced by a directory, and the ports by free
// ports.
var zooCfgs = []struct {
	name, text, myid string
	// refused is mw's error message if both mw and Apache ZooKeeper reject the file.
	refused string
	// mistakes is true if the file should cause warnings.
	mistakes bool
}{
	{name: "the sample", text: `# The number of milliseconds of each tick
tickTime=2000
# The number of ticks that the initial
# synchronization phase can take
initLimit=10
syncLimit=5
dataDir=DATA
clientPort=2181
#maxClientCnxns=60
#autopurge.purgeInterval=1
`},
	{name: "the tutorial's", text: "tickTime=2000\ndataDir=DATA\nclientPort=2181\n"},
	{name: "the container image's", myid: "1\n", text: `dataDir=DATA
dataLogDir=DATA/log
tickTime=2000
initLimit=5
syncLimit=2
autopurge.snapRetainCount=3
autopurge.purgeInterval=0
maxClientCnxns=60
standaloneEnabled=true
admin.enableServer=true
server.1=localhost:2888:3888;2181
`},
	{name: "a vendor's", myid: "1\nzk-1.example.com\n", text: vendorCfg},
	{name: "from Windows", text: "tickTime=2000\r\ndataDir=DATA\r\n\r\n# clients\r\nclientPort=2181\r\nclientPortAddress=127.0.0.1\r\n"},
	{name: "with a byte-order mark", text: "\ufeff# ZooKeeper\ndataDir=DATA\nclientPort=2181\n"},
	{name: "with tabs and colons", text: "\tdataDir\t=\tDATA\n  clientPort :\t2181\t\ntickTime 2000\nmaxClientCnxns\t0\n"},
	{name: "with a comment behind a port", text: "dataDir=DATA\nclientPort=2181 # for clients\n", refused: "a comment needs a line of its own"},
	{name: "with a comment behind a switch", mistakes: true, text: "dataDir=DATA\nclientPort=2181\nextendedTypesEnabled=false # nobody asks\nsnapCount=10000 # or so\n"},
	{name: "of a template without values", text: `dataDir=DATA
clientPort=2181
clientPortAddress=
admin.serverAddress=
snapCount=
preAllocSize=
maxCnxns=
4lw.commands.whitelist=
ssl.keyStore.location=
ssl.trustStore.location=
superDigest=
jute.maxbuffer=
`},
	{name: "of a template without a needed value", text: "dataDir=DATA\nclientPort=2181\ntickTime=\n", refused: `tickTime is "", must be a number of milliseconds`},
	{name: "with an address in brackets", text: "dataDir=DATA\nclientPort=2181\nclientPortAddress=[::1]\nadmin.serverAddress=[::1]\n"},
	{name: "that grew for ten years", mistakes: true, myid: "1", text: `dataDir=DATA
clientPort=2182
clientPort=2181
maxClientCnxns=-1
server.1=old:2888:3888
server.1=localhost:2888:3888
group.1=1
weight.1=1
leaderServes=yes
skipACL=no
client.portUnification=true
electionAlg=3
readonlymode.enabled=false
4lw.commands.whitelist=ruok
`},
	{name: "without a directory", text: "clientPort=2181\n", refused: "dataDir is not set"},
	{name: "with a myid that is none", myid: "zk1\n", text: "dataDir=DATA\nclientPort=2181\n", refused: `contains "zk1", must be a number`},
}

// vendorCfg is a zoo.cfg from a management tool that writes every key.
const vendorCfg = `tickTime=2000
initLimit=10
syncLimit=5
dataDir=DATA
dataLogDir=DATA
clientPort=2181
maxClientCnxns=300
maxCnxns=0
minSessionTimeout=4000
maxSessionTimeout=60000
autopurge.purgeInterval=24
autopurge.snapRetainCount=5
quorum.auth.enableSasl=false
quorum.cnxn.threads.size=20
admin.enableServer=true
admin.idleTimeout=30000
admin.commandURL=/commands
leaderServes=yes
4lw.commands.whitelist=conf,cons,crst,dirs,dump,envi,gtmk,ruok,stmk,srst,srvr,stat,wchs,mntr,isro
preAllocSize=65536
snapCount=100000
commitLogCount=500
snapSizeLimitInKb=4194304
globalOutstandingLimit=1000
fsync.warningthresholdms=1000
forceSync=yes
jute.maxbuffer=4194304
maxResponseCacheSize=400
maxGetChildrenResponseCacheSize=400
syncEnabled=true
extendedTypesEnabled=false
znode.container.checkIntervalMs=60000
znode.container.maxPerMinute=10000
cnxTimeout=5
electionPortBindRetry=3
observer.reconnectDelayMs=0
standaloneEnabled=true
reconfigEnabled=false
peerType=participant
electionAlg=3
quorumListenOnAllIPs=false
localSessionsEnabled=false
localSessionsUpgradingEnabled=false
sslQuorum=false
portUnification=false
sslQuorumReloadCertFiles=false
tcpKeepAlive=true
nio.numWorkerThreads=8
commitProcessor.numWorkerThreads=8
requestThrottleLimit=0
audit.enable=false
digest.enabled=true
enforceQuota=false
authProvider.1=org.apache.zookeeper.server.auth.DigestAuthenticationProvider
serverCnxnFactory=org.apache.zookeeper.server.NIOServerCnxnFactory
server.1=localhost:2888:3888
`

// writeZooCfg writes one of zooCfgs to disk and returns its path and client address.
func writeZooCfg(t *testing.T, text, myid string) (file, addr string) {
	t.Helper()
	dir := t.TempDir()
	addr = reference.FreeAddr(t)
	port := portOf(addr)
	if strings.Contains(text, "clientPortAddress=[::1]") {
		addr = "[::1]:" + port
	}
	admin, peers, election := portOf(reference.FreeAddr(t)), portOf(reference.FreeAddr(t)), portOf(reference.FreeAddr(t))
	data := filepath.Join(dir, "data")
	if err := os.MkdirAll(data, 0o700); err != nil {
		t.Fatal(err)
	}
	if myid != "" {
		if err := os.WriteFile(filepath.Join(data, "myid"), []byte(myid), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text = strings.NewReplacer("DATA", data, "2181", port, "2888", peers, "3888", election).Replace(text) + "admin.serverPort=" + admin + "\n"
	file = filepath.Join(dir, "zoo.cfg")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file, addr
}

// A zooCfgServer is an mw server process that was started with a zoo.cfg.
type zooCfgServer struct {
	addr  string
	log   logFile // the server's stderr
	ended chan struct{}
	stop  func()
	kill  func()
}

// A logFile is a path whose String method returns the file's current content.
type logFile string

func (f logFile) String() string {
	b, err := os.ReadFile(string(f))
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// startZooCfg runs mw server with a zoo.cfg until it is stopped or the test ends.
func startZooCfg(t *testing.T, file, addr string) *zooCfgServer {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	s := &zooCfgServer{addr: addr, log: logFile(log.Name()), ended: make(chan struct{})}
	cmd := exec.Command("mw", "server", "--config", file)
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { defer close(s.ended); cmd.Wait() }()
	s.stop = func() { cmd.Process.Signal(syscall.SIGTERM); <-s.ended }
	s.kill = func() { cmd.Process.Kill(); <-s.ended }
	t.Cleanup(s.stop)
	return s
}

// serves waits until the server either accepts clients or exits. It returns true if the server
// accepts clients.
func (s *zooCfgServer) serves(t *testing.T) bool {
	t.Helper()
	for deadline := time.After(time.Minute); ; {
		if _, err := servercmd.QueryStatus(t.Context(), new(net.Dialer).DialContext, s.addr); err == nil {
			return true
		}
		select {
		case <-s.ended:
			return false
		case <-deadline:
			s.stop()
			t.Fatalf("the server neither served nor exited within a minute\n%s", s.log)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func TestLongRealisticZooCfgsStart(t *testing.T) {
	for _, tt := range zooCfgs {
		t.Run(tt.name, func(t *testing.T) {
			file, addr := writeZooCfg(t, tt.text, tt.myid)
			s := startZooCfg(t, file, addr)
			serves := s.serves(t)
			s.stop()
			if serves != (tt.refused == "") || !strings.Contains(s.log.String(), tt.refused) {
				t.Errorf("serves = %v, log = %q; want %q", serves, s.log, tt.refused)
			}
			if warns := strings.Contains(s.log.String(), "warning"); warns != tt.mistakes {
				t.Errorf("warns = %v, log = %q", warns, s.log)
			}
		})
	}
}

// mw and Apache ZooKeeper accept the same files and listen on the same interfaces.
func TestInteropZooCfgsStartBothServersOrNone(t *testing.T) {
	reference.Need(t)
	for _, tt := range zooCfgs {
		t.Run(tt.name, func(t *testing.T) {
			file, addr := writeZooCfg(t, tt.text, tt.myid)
			s := reference.LaunchFile(t, file, addr)
			theirs := s.Serves()
			if theirs != (tt.refused == "") {
				t.Errorf("Apache ZooKeeper serves: %v\n%s", theirs, s.Log())
			}
			theirsOpen := listensEverywhere(t, addr)
			s.Kill()
			file, addr = writeZooCfg(t, tt.text, tt.myid)
			mw := startZooCfg(t, file, addr)
			ours, oursOpen := mw.serves(t), listensEverywhere(t, addr)
			mw.stop()
			if ours != theirs || oursOpen != theirsOpen {
				t.Errorf("serves: mw %v, Apache ZooKeeper %v; listens on all interfaces: %v, %v; mw logged:\n%s", ours, theirs, oursOpen, theirsOpen, mw.log)
			}
		})
	}
}

// threeOnOneMachine writes the zoo.cfg files from the ZooKeeper tutorial for a local ensemble.
// These files do not configure the AdminServer, so all three servers try to bind port 8080.
func threeOnOneMachine(t *testing.T) (files, addrs []string) {
	t.Helper()
	text := "tickTime=2000\ninitLimit=5\nsyncLimit=2\n"
	for n := range 3 {
		text += fmt.Sprintf("server.%d=%s:%s\n", n+1, strings.Replace(reference.FreeAddr(t), "127.0.0.1", "localhost", 1), portOf(reference.FreeAddr(t)))
	}
	for n := range 3 {
		data := t.TempDir()
		addr, file := reference.FreeAddr(t), filepath.Join(data, "zoo.cfg")
		for name, text := range map[string]string{
			file:                        fmt.Sprintf("%sdataDir=%s\nclientPort=%s\n", text, data, portOf(addr)),
			filepath.Join(data, "myid"): fmt.Sprintln(n + 1),
		} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		files, addrs = append(files, file), append(addrs, addr)
	}
	return files, addrs
}

func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func TestAdminPortConflictIsNotFatal(t *testing.T) {
	files, addrs := threeOnOneMachine(t)
	var members []*zooCfgServer
	for i, file := range files {
		members = append(members, startZooCfg(t, file, addrs[i]))
	}
	without := 0
	for i, m := range members {
		if !m.serves(t) {
			t.Errorf("member %d does not serve", i+1)
		}
	}
	for _, m := range members {
		m.stop()
		without += strings.Count(m.log.String(), "no AdminServer: choose another port with admin.serverPort")
	}
	if without < 2 {
		t.Errorf("%d of 3 members logged that they have no AdminServer, want 2", without)
	}
}

func TestInteropThreeMembersOnOneMachineServe(t *testing.T) {
	reference.Need(t)
	files, addrs := threeOnOneMachine(t)
	var members []*reference.Server
	for i, file := range files {
		members = append(members, reference.LaunchFile(t, file, addrs[i]))
	}
	for i, m := range members {
		if !m.Serves() {
			t.Errorf("member %d does not serve\n%s", i+1, m.Log())
		}
	}
}

// A member that has never had a quorum answers the four-letter words like Apache ZooKeeper, with
// and without read-only mode.
func TestInteropAMemberWithoutAFirstQuorumAnswersWords(t *testing.T) {
	reference.Need(t)
	for _, readOnly := range []bool{true, false} {
		// Apache ZooKeeper ignores this key in zoo.cfg.
		t.Setenv("SERVER_JVMFLAGS", fmt.Sprintf("-Dreadonlymode.enabled=%v", readOnly))
		files, addrs := threeOnOneMachine(t)
		for _, file := range files {
			f, err := os.OpenFile(file, os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(f, "readonlymode.enabled=%v\n4lw.commands.whitelist=*\nadmin.enableServer=false\n", readOnly)
			f.Close()
		}
		reference.LaunchFile(t, files[0], addrs[0])
		want := wordsWithoutQuorum(t, addrs[0], readOnly)
		startZooCfg(t, files[1], addrs[1])
		if diff := cmp.Diff(want, wordsWithoutQuorum(t, addrs[1], readOnly)); diff != "" {
			t.Errorf("read-only mode %v (-theirs +ours): %s", readOnly, diff)
		}
	}
}

// wordsWithoutQuorum waits until a lone member has started or entered read-only mode. It returns
// the member's responses to the four-letter words that are deterministic in that state.
func wordsWithoutQuorum(t *testing.T, addr string, readOnly bool) map[string]string {
	t.Helper()
	ask := func(word string) string {
		text, _ := servercmd.SendFourLetterWord(t.Context(), new(net.Dialer).DialContext, addr, word)
		return text
	}
	state := "not currently serving"
	if readOnly {
		state = "Mode: read-only"
	}
	for deadline := time.Now().Add(time.Minute); !strings.Contains(ask("srvr"), state); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("srvr is answered %q for a minute, want %s", ask("srvr"), state)
		}
	}
	answers := make(map[string]string)
	for _, word := range []string{"isro", "ruok", "lead", "wchs", "crst", "srst"} {
		answers[word] = ask(word)
	}
	differs := regexp.MustCompile(`(?m)^(Zookeeper version|Latency|Received|Sent|Connections).*\n`)
	answers["srvr"] = differs.ReplaceAllString(ask("srvr"), "")
	return answers
}

// listensEverywhere reports whether a socket listens on addr's port on all interfaces. It reads
// /proc/net/tcp, where each line has the local and remote address in hexadecimal, and state 0A
// means listening.
func listensEverywhere(t *testing.T, addr string) bool {
	t.Helper()
	port, err := strconv.Atoi(portOf(addr))
	if err != nil {
		t.Fatal(err)
	}
	everywhere := regexp.MustCompile(fmt.Sprintf(`(?m)^ *\d+: 0+:%04X [0-9A-F]+:[0-9A-F]+ 0A `, port))
	for _, table := range []string{"/proc/self/net/tcp", "/proc/self/net/tcp6"} {
		if b, err := os.ReadFile(table); err == nil && everywhere.Match(b) {
			return true
		}
	}
	return false
}
