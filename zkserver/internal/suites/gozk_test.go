package suites

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/reference"
)

var recordGozk = flag.Bool("suites.gozk", false, "run go-zookeeper's tests against Apache ZooKeeper and record the results")

// gozkTests lists the go-zookeeper tests that need a single server. All other tests that need
// servers are in gozkEnsembleTests and gozkLongTests.
var gozkTests = []string{"StateChanges", "Create", "CreateTTL", "CreateContainer", "OpsAfterCloseDontDeadlock", "Multi",
	"IfAuthdataSurvivesReconnect", "MultiFailures", "GetSetACL", "Auth", "Children", "ChildWatch",
	"SetWatchers", "ExpiringWatch", "SlowServer", "MaxBufferSize", "Lock", "MultiLevelLock", "WaitForClose", "BadSession", "DNSHostProviderCreate"}

// gozkEnsembleTests and gozkLongTests list the tests that need three servers. The long tests run in
// their own process, because they take half as long as all other tests together.
var (
	gozkEnsembleTests = []string{"BasicCluster", "ClientClusterFailover", "RecurringReAuthHang", "DNSHostProviderReconnect", "IncrementalReconfig", "Reconfig"}
	gozkLongTests     = []string{"NoQuorum"}
)

const gozkReference = "testdata/gozk/reference.txt"

// gozkPatches lists the changes to go-zookeeper's test helpers. The original helpers detect a
// server's startup with the "srvr" command, but cannot parse its output in ZooKeeper 3.5 or later.
// They also pick random ports that may be in use.
var gozkPatches = []struct{ file, was, is string }{
	{"server_help_test.go", "_, ok := FLWSrvr(serverAddrs, time.Second)", "ok := serves(serverAddrs[0])"},
	{"server_help_test.go", "startPort := int(rand.Int31n(6000) + 10000)", "startPort := freePort()"},
	{"server_help_test.go", "\t\"math/rand\"\n", ""},
}

// gozk builds go-zookeeper's tests with [gozkPatches], runs them against mw's server, and compares
// the results with the recorded reference.
func gozk(t *testing.T) {
	work := t.TempDir()
	tests := buildGozk(t, work)
	if *recordGozk {
		o := runGozk(t, work, tests, "ref", fmt.Sprintf("export JVMFLAGS=\"$SERVER_JVMFLAGS\" ZOO_LOG_DIR=%s\nexec %s \"$@\"\n", work, reference.ServerScript))
		record(t, o)
	}
	b, err := os.ReadFile(gozkReference)
	if err != nil {
		t.Fatal(err)
	}
	theirs := parseOutcomes(string(b))
	mw := filepath.Join(work, "mw")
	must(t, "../../..", "go", "build", "-o", mw, "./cmd/mw")
	began := time.Now()
	ours := runGozk(t, work, tests, "ours", "exec "+mw+ourGozkFlags)
	if less := theirs.missed(ours); len(less) > 0 { // retry once: the tests are timing-sensitive, and the machine may be busy
		t.Logf("retrying: %s", strings.Join(less, " "))
		again := runGozkTests(t, work, tests, filepath.Join(work, "ours"), topLevel(less))
		ours.names, ours.raw = append(ours.names, again.names...), again.raw
		for _, name := range again.names {
			delete(ours.reasons, name)
		}
		maps.Copy(ours.reasons, again.reasons)
	}
	for _, name := range theirs.missed(ours) {
		t.Errorf("%s passes on Apache ZooKeeper; on ours %s\n%s", name, ours.reasons[name], ours.raw)
	}
	t.Logf("%d of %d tests pass on Apache ZooKeeper, %v", len(theirs.names)-len(theirs.reasons), len(theirs.names), time.Since(began).Round(time.Second/10))
}

// ourGozkFlags is a shell fragment that translates the arguments of zkServer.sh into arguments for
// mw. It passes on the configuration file. It also extracts the superuser's digest from the JVM
// flags, because the Reconfig test needs it.
const ourGozkFlags = ` server --config "$2" --set extendedTypesEnabled=true \
	--set "superDigest=$(echo "$SERVER_JVMFLAGS" | sed 's/.*superDigest=\([^ ]*\).*/\1/')" \
	--listen "127.0.0.1:$(sed -n s/^clientPort=//p "$2")"
`

// missed returns the tests that passed on Apache ZooKeeper but not on mw. The receiver holds Apache
// ZooKeeper's results, and the parameter holds mw's.
func (o outcomes) missed(ours outcomes) []string {
	return slices.DeleteFunc(slices.Clone(o.names), func(name string) bool {
		_, failedThere := o.reasons[name]
		_, failedHere := ours.reasons[name]
		return failedThere || !failedHere && slices.Contains(ours.names, name)
	})
}

// topLevel maps test and subtest names to distinct top-level names, in the form that gozkTests
// uses.
func topLevel(names []string) []string {
	var top []string
	for _, name := range names {
		name, _, _ = strings.Cut(strings.TrimPrefix(name, "TestIntegration_"), "/")
		if !slices.Contains(top, name) {
			top = append(top, name)
		}
	}
	return top
}

// buildGozk builds go-zookeeper's patched test binary and returns its path.
func buildGozk(t *testing.T, work string) string {
	t.Helper()
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/go-zookeeper/zk").Output()
	if err != nil {
		t.Fatalf("find the module: %v", err)
	}
	dir := filepath.Join(work, "zk")
	must(t, "", "cp", "-r", strings.TrimSpace(string(out)), dir)
	must(t, "", "chmod", "-R", "u+w", dir)
	for _, c := range gozkPatches {
		file := filepath.Join(dir, c.file)
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(b), c.was) {
			t.Fatalf("cannot patch %s: it does not contain %q", file, c.was)
		}
		if err := os.WriteFile(file, []byte(strings.Replace(string(b), c.was, c.is, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "serves_test.go"), []byte(servesSource), 0o600); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(work, "zk.test")
	must(t, dir, "go", "test", "-c", "-o", program, ".")
	return program
}

// servesSource is added to go-zookeeper's tests. It defines the functions that gozkPatches refers
// to.
const servesSource = `package zk

import (
	"fmt"
	"io"
	"math/rand"
	"net"
	"strings"
	"time"
)

func serves(addr string) bool {
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		return false
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(time.Second))
	io.WriteString(nc, "srvr")
	b, _ := io.ReadAll(nc)
	return strings.Contains(string(b), "Mode: ")
}

// freePort returns the first of nine consecutive free ports, enough for three servers.
// The ports are below the ephemeral range.
func freePort() int {
	for {
		first := 10000 + rand.Intn(20000)
		free := 0
		for free < 9 {
			l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", first+free))
			if err != nil {
				break
			}
			l.Close()
			free++
		}
		if free == 9 {
			return first
		}
	}
}
`

// runGozk runs all the tests. The script parameter is the body of the zkServer.sh that the tests
// call.
func runGozk(t *testing.T, work, program, name, script string) outcomes {
	t.Helper()
	bin := filepath.Join(work, name)
	if err := os.Mkdir(bin, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(bin, "zkServer.sh"), []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	half := len(gozkTests) * 3 / 5 // splits the tests into two groups of about equal duration
	parts := [][]string{gozkTests[:half], gozkTests[half:], gozkEnsembleTests, gozkLongTests}
	outs := make([]outcomes, len(parts))
	var wg sync.WaitGroup
	for i, tests := range parts {
		wg.Go(func() { outs[i] = runGozkTests(t, work, program, bin, tests) })
	}
	wg.Wait()
	all := outcomes{reasons: map[string]string{}}
	for _, o := range outs {
		all.names, all.raw = append(all.names, o.names...), all.raw+o.raw
		maps.Copy(all.reasons, o.reasons)
	}
	return all
}

// runGozkTests runs the named tests sequentially, in one process.
func runGozkTests(t *testing.T, work, program, bin string, tests []string) outcomes {
	ctx, cancel := context.WithTimeout(t.Context(), suiteTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "-test.v", "-test.run", "^TestIntegration_("+strings.Join(tests, "|")+")$")
	cmd.Env = append(os.Environ(), "ZOOKEEPER_BIN_PATH="+bin, "ZK_VERSION=3.8.0")
	cmd.Dir = filepath.Join(work, "zk")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a process group, so that Cancel also kills the servers
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 5 * time.Second
	out, _ := cmd.CombinedOutput() // test failures are parsed from the output
	return parseGozk(string(out))
}

// parseGozk parses lines such as "--- PASS: NAME (1.00s)", including those of subtests.
func parseGozk(text string) outcomes {
	o := outcomes{reasons: map[string]string{}, raw: text}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) != 4 || f[0] != "---" || f[1] != "PASS:" && f[1] != "FAIL:" {
			continue
		}
		o.names = append(o.names, f[2])
		if f[1] == "FAIL:" {
			o.reasons[f[2]] = "it failed"
		}
	}
	return o
}

// record saves Apache ZooKeeper's results as the reference.
func record(t *testing.T, o outcomes) {
	t.Helper()
	var b strings.Builder
	for _, name := range o.names {
		verdict := "ok"
		if _, failed := o.reasons[name]; failed {
			verdict = "FAIL"
		}
		fmt.Fprintln(&b, verdict, name)
	}
	if err := os.WriteFile(gozkReference, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
