package upgrade_test

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
)

// checkpointingJob works until the file "finish" exists. On one of the signals in $2, it takes $3 seconds to save a
// checkpoint, and exits.
const checkpointingJob = `cd "$1"
trap 'sleep $3; touch checkpoint; echo saved >>events; exit 0' $2
if [ -e checkpoint ]; then echo resumed; else echo started; fi >>events
until [ -e finish ]; do sleep 0.1; done
echo finished >>events`

func TestInteropUpgradeGuideSignal(t *testing.T) {
	guideRow(t, "handles its `--signal`")
	requireInterop(t)
	t.Parallel()
	// The outage exceeds a tolerance of 10s, but not a tolerance of 45s. 1.2.0 reported a success if the job exited
	// after its tolerance would have ended, so the checkpoint takes that long.
	for _, tt := range []struct {
		name, binary                 string
		tolerance, signals, saveTime string
		want                         string
	}{
		{"1.2.0 counts an unfinished job as a success", binaryOf(t, releases[3]), "45s", "USR1", "45", "started saved"},
		{"the job finishes", current, "45s", "USR1", "45", "started finished"},
		{"the job restarts after its tolerance", current, "10s", "USR1", "0", "started started finished"},
		{"a SIGTERM handler saves a checkpoint", current, "10s", "USR1 TERM", "0", "started saved resumed finished"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			shortSession := withEnv(map[string][]string{"w1": {"MW_SESSION_TIMEOUT=10s"}})
			c, dir := start(t, clustertest.Config{Binary: tt.binary, Via: shortSession}), t.TempDir()
			must(c.StartMaster("m1"))(t)
			startWorker(t, c, "w1", 2)
			id := submit(t, c, "job", "--timeout", "24h", "--signal", "USR1@39", "--lost-after", tt.tolerance,
				"--grace", "5s", "--", "sh", "-c", checkpointingJob, "job", dir, tt.signals, tt.saveTime)
			awaitEvents(t, dir, "started")

			causeOutage(t, c)
			check(t, os.WriteFile(filepath.Join(dir, "finish"), nil, 0o644))
			awaitEvents(t, dir, tt.want)
			mw(t, c, "wait", id)
			awaitEvents(t, dir, tt.want) // No further attempt has run.
		})
	}
}

// causeOutage stops the only server until the worker has been without a session for 8 seconds. A task measures that
// time: it receives SIGTERM at the end of its tolerance, less its grace period.
func causeOutage(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	dir := t.TempDir()
	submit(t, c, "timer", "--at-most-once", "--lost-after", "13s", "--grace", "5s",
		"--", "sh", "-c", checkpointingJob, "timer", dir, "TERM", "0")
	awaitEvents(t, dir, "started")
	check(t, c.Server().Kill())
	awaitEvents(t, dir, "started saved")
	check(t, c.Server().Start())
}

func TestInteropUpgradeGuideGPUs(t *testing.T) {
	guideRow(t, "offer the same GPUs")
	requireInterop(t)
	t.Parallel()
	for _, device := range []string{"/dev/nvidiactl", "/dev/kfd"} {
		if _, err := os.Stat(device); err == nil {
			t.Skip("simulates nodes on a host without GPUs")
		}
	}
	const job = `cd "$1"; echo "${MW_WORKER%-*}:$CUDA_VISIBLE_DEVICES" >>events; until [ -e finish ]; do sleep 0.1; done`
	for _, tt := range []struct {
		name, binary, offer string
		want                string // the workers and GPUs of the tasks that run concurrently
	}{
		{"1.2.0 hands out the GPUs twice", binaryOf(t, releases[3]), "gpus=2", "g1:0,1 g2:0,1"},
		{"the second task waits", current, "gpus=2", "g1:0,1"},
		{"listed IDs simulate separate nodes", current, "gpus=0,1", "g1:0,1 g2:0,1"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			withOffer := []string{"sh", "-c", `exec "$@" --offer "$0"`, tt.offer}
			via := func(name string) []string { return map[string][]string{"g1": withOffer, "g2": withOffer}[name] }
			c, dir := start(t, clustertest.Config{Binary: tt.binary, Via: via}), t.TempDir()
			must(c.StartMaster("m1"))(t)
			startWorker(t, c, "g1", 2)
			first := submit(t, c, "first", "--gpus", "2", "--", "sh", "-c", job, "job", dir)
			awaitEvents(t, dir, "g1:0,1")

			startWorker(t, c, "g2", 2)
			second := submit(t, c, "second", "--gpus", "2", "--", "sh", "-c", job, "job", dir)
			mw(t, c, "submit", "true") // The master has considered the second task once a later task has run.
			awaitEvents(t, dir, tt.want)
			waiting := strings.Contains(mw(t, c, "ps", "--state", "waiting", "-o", "id"), second)
			if want := !strings.Contains(tt.want, "g2"); waiting != want {
				t.Errorf("the second task is waiting: %v, want %v", waiting, want)
			}
			check(t, os.WriteFile(filepath.Join(dir, "finish"), nil, 0o644))
			mw(t, c, "wait", first, second)
		})
	}
}

// awaitEvents waits until the file "events" in dir consists of the given words.
func awaitEvents(t *testing.T, dir, want string) {
	t.Helper()
	var got []byte
	defer func() {
		if t.Failed() {
			t.Logf("events: %q", got)
		}
	}()
	await(t, "the events "+want, func() bool {
		got, _ = os.ReadFile(filepath.Join(dir, "events")) // The first event creates the file.
		return slices.Equal(strings.Fields(string(got)), strings.Fields(want))
	})
}

func TestInteropUpgradeGuideSharedDev(t *testing.T) {
	guideRow(t, "use one `mw dev`")
	requireInterop(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can start a client as another account")
	}
	for _, tt := range []struct {
		name, binary string
		flags        []string
		served       bool
	}{
		{"1.2.0 runs another account's command as the owner", binaryOf(t, releases[3]), nil, true},
		{"another account is refused", current, nil, false},
		{"--shared admits another account", current, []string{"--shared"}, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := startDevQueue(t, tt.binary, t.TempDir(), tt.flags...)
			program := must(os.Open(tt.binary))(t) // The other account cannot reach the binary's directory.
			defer program.Close()
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, "/proc/self/fd/3", "submit", "echo uid=$(id -u)")
			cmd.Args[0], cmd.Dir, cmd.ExtraFiles = "mw", "/", []*os.File{program}
			cmd.Env = append(c.Environ(), "HOME=/nonexistent")
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4102, Gid: 4102}}
			out, err := cmd.CombinedOutput()

			want := `private "mw dev" of another account`
			if tt.served {
				want = "uid=0\n"
			}
			if (err == nil) != tt.served || !strings.Contains(string(out), want) {
				t.Errorf("mw submit: error %v and output %q, want %q", err, out, want)
			}
		})
	}
}

func TestInteropUpgradeGuideJavaFlags(t *testing.T) {
	guideRow(t, "finds JVM flags")
	requireInterop(t)
	t.Parallel()
	const restriction = "-Dzookeeper.enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=digest"
	released, override := binaryOf(t, releases[3]), []string{"--set", "enforce.auth.enabled=false"}
	for _, tt := range []struct {
		name, binary          string
		inFile, inEnvironment string
		flags                 []string
		want                  wire.Code // the result of an anonymous client's write; the default is OK
	}{
		{name: "1.2.0 ignores java.env", binary: released, inFile: restriction},
		{name: "1.2.0 ignores the environment", binary: released, inEnvironment: restriction},
		{name: "java.env applies", binary: current, inFile: restriction, want: wire.SessionClosedRequireSASLAuth},
		{name: "the environment applies", binary: current, inEnvironment: restriction, want: wire.SessionClosedRequireSASLAuth},
		{name: "the flags are removed", binary: current},
		{name: "--set overrides java.env", binary: current, inFile: restriction, flags: override},
		{name: "--set overrides the environment", binary: current, inEnvironment: restriction, flags: override},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir, addr := t.TempDir(), holdAddress(t)
			host, port, _ := strings.Cut(addr, ":")
			config := filepath.Join(dir, "zoo.cfg")
			keys := []string{"dataDir=" + dir + "/data", "clientPortAddress=" + host, "clientPort=" + port, "admin.enableServer=false"}
			check(t, os.WriteFile(config, []byte(strings.Join(keys, "\n")), 0o644))
			check(t, os.WriteFile(filepath.Join(dir, "java.env"), []byte(`SERVER_JVMFLAGS="`+tt.inFile+`"`), 0o644))
			env := []string{"HOME=" + dir, "MW_ACCESS=none", "JVMFLAGS=" + tt.inEnvironment}
			startProgram(t, env, append([]string{tt.binary, "server", "--config", config}, tt.flags...)...)
			await(t, "the server", func() bool {
				conn, err := net.Dial("tcp", addr)
				return err == nil && conn.Close() == nil
			})

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			anonymous := must(client.Dial(ctx, client.Config{Servers: []string{addr}, SessionTimeout: 30 * time.Second}))(t)
			defer anonymous.Close()
			if _, err := anonymous.Set(ctx, "/", []byte("anonymous"), -1); client.CodeOf(err) != tt.want {
				t.Errorf("an anonymous write returned %v, want %v", err, tt.want)
			}
		})
	}
}
