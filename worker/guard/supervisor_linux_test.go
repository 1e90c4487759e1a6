package guard

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"
)

// newTestLauncher starts a guard whose lease 1 ends in an hour.
func newTestLauncher(tb testing.TB) *Launcher {
	tb.Helper()
	c := NewLauncher(guardArgv(), zerolog.Nop())
	tb.Cleanup(c.Close)
	c.Extend(1, time.Now().Add(time.Hour), time.Minute)
	return c
}

// script returns a request that runs a shell script.
func script(tb testing.TB, text string) Request {
	dir := tb.TempDir()
	return Request{
		Lease: 1, Path: "/bin/sh", Argv: []string{"sh", "-c", text}, Env: []string{"PATH=/usr/bin:/bin"}, Dir: dir,
		Stdout: filepath.Join(dir, "stdout"), Stderr: filepath.Join(dir, "stderr"), Limit: 1 << 20,
	}
}

// tagged adds a unique tag to a request.
func tagged(req Request) Request {
	req.Env = append(req.Env, "MW_WORKER="+uuid.NewString(), "MW_FENCE=1")
	return req
}

func mustStart(tb testing.TB, c *Launcher, req Request) *Command {
	tb.Helper()
	cmd, err := c.Start(tb.Context(), req)
	if err != nil {
		tb.Fatal(err)
	}
	return cmd
}

// fifo creates a named pipe. The returned channel receives the PID that a script writes to it.
func fifo(tb testing.TB) (path string, pid <-chan int) {
	tb.Helper()
	path = filepath.Join(tb.TempDir(), "pid")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		tb.Fatal(err)
	}
	ch := make(chan int, 1)
	go func() {
		b, _ := os.ReadFile(path)
		n, _ := strconv.Atoi(strings.TrimSpace(string(b)))
		ch <- n
	}()
	return path, ch
}

// awaitDeath fails the test unless the process exits soon. The timeout is long enough for a busy
// machine, but much shorter than the sleeps in the test scripts.
func awaitDeath(tb testing.TB, what string, pid int) {
	tb.Helper()
	fd, err := unix.PidfdOpen(pid, 0)
	if err == unix.ESRCH {
		return
	}
	if err != nil {
		tb.Fatal(err)
	}
	defer unix.Close(fd)
	ready, err := 0, error(unix.EINTR)
	const within = 10 * time.Second
	for deadline := time.Now().Add(within); err == unix.EINTR; {
		left := max(time.Until(deadline), 0)
		ready, err = pollOne(fd, left)
	}
	if err != nil || ready != 1 {
		tb.Errorf("%s (process %d) is alive after %v (%v)", what, pid, within, err)
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

func pollOne(fd int, within time.Duration) (int, error) {
	return unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(within.Milliseconds()))
}

func TestCommandEnds(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	tests := []struct {
		name, script   string
		code           int
		signal         syscall.Signal
		stdout, stderr string
	}{
		{name: "silent", script: "exit 0"},
		{name: "both streams and a code", script: "echo out; echo err >&2; exit 3", code: 3, stdout: "out\n", stderr: "err\n"},
		{name: "signal", script: "kill -TERM $$", signal: 15},
		{name: "background child holds the pipe", script: "sleep 1000 & echo up", stdout: "up\n"},
		{name: "reads end of file", script: "cat; echo eof", stdout: "eof\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			req := script(t, tt.script)
			e := await(t, "end", mustStart(t, c, req).ended)
			if e.Code != tt.code || e.Signal != tt.signal || e.Revoked || e.Errno != 0 {
				t.Errorf("ended = %+v, want code %d, signal %d", e, tt.code, tt.signal)
			}
			checkStream(t, "stdout", e.Stdout, req.Stdout, tt.stdout)
			checkStream(t, "stderr", e.Stderr, req.Stderr, tt.stderr)
		})
	}
}

// checkStream checks a stream's tail and file. An empty stream must have no file.
func checkStream(t *testing.T, name string, got Output, file, want string) {
	t.Helper()
	if string(got.Tail) != want || got.Bytes != int64(len(want)) || got.Fault != "" {
		t.Errorf("%s = %+v, want %q", name, got, want)
	}
	b, err := os.ReadFile(file)
	if string(b) != want || os.IsNotExist(err) != (want == "") {
		t.Errorf("%s file = %q, %v, want %q", name, b, err, want)
	}
}

func TestCommandThatCannotStart(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	req := script(t, "")
	req.Path = "/nowhere"
	if e := await(t, "end", mustStart(t, c, req).ended); syscall.Errno(e.Errno) != syscall.ENOENT {
		t.Errorf("ended = %+v, want ENOENT", e)
	}
}

// If the guard never became ready, the command is reported as unstarted.
func TestGuardThatDoesNotRun(t *testing.T) {
	t.Parallel()
	c := NewLauncher([]string{"false"}, zerolog.Nop())
	t.Cleanup(c.Close)
	if e := await(t, "end", mustStart(t, c, script(t, "")).ended); !e.GuardDied || !e.Unstarted {
		t.Errorf("ended = %+v, want unstarted", e)
	}
}

func TestOutputIsCutAtTheLimit(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	req := script(t, "head -c 100000 /dev/zero | tr '\\0' x; echo; echo end")
	req.Limit = 5000
	e := await(t, "end", mustStart(t, c, req).ended)
	if e.Stdout.Bytes != 100005 || len(e.Stdout.Tail) != tailBytes || !strings.HasSuffix(string(e.Stdout.Tail), "x\nend\n") {
		t.Errorf("%d bytes, tail of %d: %.20q", e.Stdout.Bytes, len(e.Stdout.Tail), e.Stdout.Tail)
	}
	b, _ := os.ReadFile(req.Stdout)
	if want := strings.Repeat("x", 5000); string(b) != want {
		t.Errorf("file has %d bytes: %q…, want %d", len(b), b[max(0, len(b)-60):], len(want))
	}
}

func TestFullDiskDoesNotStopTheCommand(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	req := script(t, "seq 100000; exit 7")
	req.Stdout = "/dev/full"
	e := await(t, "end", mustStart(t, c, req).ended)
	if e.Code != 7 || !strings.Contains(e.Stdout.Fault, "no space left") || !strings.HasSuffix(string(e.Stdout.Tail), "\n100000\n") {
		t.Errorf("code %d, fault %q, tail …%q", e.Code, e.Stdout.Fault, e.Stdout.Tail[max(0, len(e.Stdout.Tail)-20):])
	}
}

// A command inherits the worker's umask, but the output files are private regardless.
func TestCommandHasTheWorkersUmask(t *testing.T) {
	c := NewLauncher([]string{"sh", "-c", `umask 002; exec "$0" guard`, os.Args[0]}, zerolog.Nop())
	t.Cleanup(c.Close)
	c.Extend(1, time.Now().Add(time.Hour), time.Minute)
	req := script(t, "umask; touch made")
	if e := await(t, "end", mustStart(t, c, req).ended); string(e.Stdout.Tail) != "0002\n" {
		t.Errorf("umask = %q, want 0002", e.Stdout.Tail)
	}
	for path, want := range map[string]os.FileMode{req.Stdout: 0o600, filepath.Join(req.Dir, "made"): 0o664} {
		if info, err := os.Stat(path); err != nil || info.Mode() != want {
			t.Errorf("%s: %v, %v, want %v", path, info.Mode(), err, want)
		}
	}
}

// A command must not inherit descriptors that the worker's parent left open.
func TestCommandHasOnlyItsStreamsOpen(t *testing.T) {
	t.Parallel()
	c := NewLauncher([]string{"sh", "-c", `exec 3</ 9</; exec "$0" guard`, os.Args[0]}, zerolog.Nop())
	t.Cleanup(c.Close)
	c.Extend(1, time.Now().Add(time.Hour), time.Minute)
	list := "for fd in $(seq 0 300); do [ ! -e /proc/$$/fd/$fd ] || printf '%s ' $fd; done"
	if e := await(t, "end", mustStart(t, c, script(t, list)).ended); string(e.Stdout.Tail) != "0 1 2 " {
		t.Errorf("open descriptors %q, want 0 1 2", e.Stdout.Tail)
	}
}

func TestCloseOnExec(t *testing.T) {
	fd, err := unix.Open("/", unix.O_RDONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	closeOnExec("/proc/self/fd")
	if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC == 0 {
		t.Errorf("flags = %#x, %v, want FD_CLOEXEC", flags, err)
	}
}

func TestSignalReachesTheGroup(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	path, pid := fifo(t)
	cmd := mustStart(t, c, script(t, "sh -c 'echo $$ >"+path+"; exec sleep 1000' & wait"))
	child := await(t, "child", pid)
	cmd.signal(syscall.SIGTERM)
	if e := await(t, "end", cmd.ended); e.Signal != 15 {
		t.Errorf("ended = %+v, want signal 15", e)
	}
	awaitDeath(t, "child in the group", child)
}

func TestDescendantsAreKilledWhenCommandExits(t *testing.T) {
	t.Parallel()
	tests := []struct{ name, leave string }{
		{"in the group", "sh -c 'echo $$ >%s; exec sleep 1000' &"},
		{"in a session of its own", "setsid sh -c 'echo $$ >%s; exec sleep 1000' &"},
		{"child of a daemon", "setsid sh -c 'setsid sh -c \"echo \\$\\$ >%s; exec sleep 1000\" & wait' &"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := newTestLauncher(t)
			// Keep another command running. Otherwise the guard would kill all orphans regardless
			// of their tags.
			still := mustStart(t, c, tagged(script(t, "sleep 1000")))

			path, pid := fifo(t)
			done := filepath.Join(t.TempDir(), "done")
			if err := unix.Mkfifo(done, 0o600); err != nil {
				t.Fatal(err)
			}
			cmd := mustStart(t, c, tagged(script(t, fmt.Sprintf(tt.leave, path)+" read x <"+done)))
			left := await(t, "leftover process", pid)
			if err := os.WriteFile(done, []byte("\n"), 0); err != nil {
				t.Fatal(err)
			}
			await(t, "end", cmd.ended)
			awaitDeath(t, tt.name, left)
			select {
			case e := <-still.ended:
				t.Errorf("the other command ended: %+v", e)
			default:
			}
		})
	}
}

// The guard may be killed before it has reported a new command's PID. The command's untagged
// children must still die.
func TestUntaggedChildDiesWithGuard(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	path, pid := fifo(t)
	cmd := mustStart(t, c, tagged(script(t, "env -i /bin/sh -c 'echo $$ >"+path+"; exec /bin/sleep 1000' & wait")))
	left := await(t, "child", pid)
	cmd.link.kill()
	if e := await(t, "end", cmd.ended); !e.GuardDied {
		t.Errorf("ended = %+v, want GuardDied", e)
	}
	awaitDeath(t, "child without its environment", left)
}

// A daemon survives as long as the command that started it is running.
func TestDaemonLivesWithItsCommand(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	path, pid := fifo(t)
	mustStart(t, c, tagged(script(t, "setsid -f sh -c 'echo $$ >"+path+"; exec sleep 1000'; sleep 1000")))
	daemon := await(t, "daemon", pid)
	for range 3 { // each exit triggers a sweep for orphans
		await(t, "end", mustStart(t, c, script(t, "exit 0")).ended)
	}
	if err := syscall.Kill(daemon, 0); err != nil {
		t.Errorf("the daemon of a running command is gone: %v", err)
	}
}

func TestLeaseEndKillsAndRefuses(t *testing.T) {
	c := newTestLauncher(t)
	path, pid := fifo(t)
	cmd := mustStart(t, c, script(t, "setsid sh -c 'echo $$ >"+path+"; exec sleep 1000' & sleep 1000"))
	escaped := await(t, "escaped child", pid)
	c.Extend(1, time.Now().Add(300*time.Millisecond), time.Minute)

	if e := await(t, "end", cmd.ended); !e.Revoked || e.Signal != 9 {
		t.Errorf("ended = %+v, want revoked by signal 9", e)
	}
	awaitDeath(t, "escaped child", escaped)
	if lease := await(t, "revoked", c.Revoked()); lease != 1 {
		t.Errorf("revoked lease %d, want 1", lease)
	}

	c.Extend(1, time.Now().Add(time.Hour), time.Minute) // too late: lease 1 has already expired
	if e := await(t, "refusal", mustStart(t, c, script(t, "exit 0")).ended); !e.Revoked {
		t.Errorf("start under a lease that has ended: %+v, want revoked", e)
	}
	c.Extend(2, time.Now().Add(time.Hour), time.Minute)
	req := script(t, "exit 0")
	req.Lease = 2
	if e := await(t, "end", mustStart(t, c, req).ended); e.Revoked || e.Code != 0 {
		t.Errorf("start under the next lease: %+v, want code 0", e)
	}
}

// A stopped guard cannot enforce the lease. The owner kills the guard after the last acknowledged
// deadline, even if the owner has sent further extensions.
func TestStoppedGuardIsKilled(t *testing.T) {
	c := newTestLauncher(t)
	path, pid := fifo(t)
	cmd := mustStart(t, c, tagged(script(t, "setsid sh -c 'echo $$ >"+path+"; exec sleep 1000' & sleep 1000")))
	escaped := await(t, "escaped child", pid)
	const lease = 2 * time.Second
	renew := time.NewTicker(lease / 8)
	defer renew.Stop()
	extend := func() { c.Extend(1, time.Now().Add(lease), 100*time.Millisecond) }
	for sent, acked := cmd.link.extensions(); acked < sent || sent < 2; sent, acked = cmd.link.extensions() {
		extend()
		<-renew.C
	}
	if err := cmd.link.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	for stopped := time.Now(); ; {
		select {
		case <-renew.C:
			extend()
			if time.Since(stopped) < 10*time.Second {
				continue
			}
			t.Fatal("the stopped guard was not killed")
		case e := <-cmd.ended:
			if !e.GuardDied {
				t.Errorf("ended = %+v, want guard died", e)
			}
		}
		break
	}
	awaitDeath(t, "escaped child", escaped)
}

func TestRevokeKillsTheCommandsOfTheLease(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	cmd := mustStart(t, c, script(t, "sleep 1000"))
	c.Revoke(1)
	if e := await(t, "end", cmd.ended); !e.Revoked {
		t.Errorf("ended = %+v, want revoked", e)
	}
}

func TestGuardDeathIsReported(t *testing.T) {
	t.Parallel()
	c := newTestLauncher(t)
	path, pid := fifo(t)
	escapedPath, escapedPid := fifo(t)
	cmd := mustStart(t, c, tagged(script(t, "sh -c 'echo $$ >"+path+"; exec sleep 1000' & setsid sh -c 'echo $$ >"+escapedPath+"; exec sleep 1000' & wait")))
	child, escaped := await(t, "child", pid), await(t, "escaped child", escapedPid)
	cmd.link.kill()
	if e := await(t, "end", cmd.ended); !e.GuardDied || e.Unstarted {
		t.Errorf("ended = %+v, want guard died", e)
	}
	awaitDeath(t, "child in the group", child)
	awaitDeath(t, "escaped child", escaped)
	if e := await(t, "end", mustStart(t, c, script(t, "exit 4")).ended); e.Code != 4 {
		t.Errorf("with the next guard: %+v, want code 4", e)
	}
}

func TestCommandsHaveTheTimerSlackOfTheirWorker(t *testing.T) {
	want, err := os.ReadFile("/proc/self/timerslack_ns")
	if err != nil {
		t.Skip(err)
	}
	c := newTestLauncher(t)
	cmd := mustStart(t, c, script(t, "cat /proc/self/timerslack_ns"))
	if e := await(t, "end", cmd.ended); string(e.Stdout.Tail) != string(want) {
		t.Errorf("a command has a timer slack of %q ns, its worker %q", e.Stdout.Tail, want)
	}
}

func TestCommandsDoNotInheritIgnoredSignals(t *testing.T) {
	c := newTestLauncher(t)
	cmd := mustStart(t, c, script(t, "grep SigIgn /proc/self/status"))
	e := await(t, "end", cmd.ended)
	var ignored uint64 // bit 0 is signal 1
	if _, err := fmt.Sscanf(string(e.Stdout.Tail), "SigIgn: %x", &ignored); err != nil {
		t.Fatalf("%v in %q", err, e.Stdout.Tail)
	}
	if ignored>>34 != 0 || ignored&(1<<(syscall.SIGCHLD-1)) != 0 {
		t.Errorf("command's ignored signal mask = %x, want no SIGCHLD or real-time signals", ignored)
	}
}

func init() { testRoles["slow-exec"] = func([]string) int { return withSlowExec() } }

// withSlowExec runs a guard with one fork that stays in progress until the owner closes the pipe,
// as if the executable were on an unresponsive disk.
func withSlowExec() int {
	g, err := newGuard(os.Stdout)
	if err != nil {
		return 1
	}
	slow := new(child)
	g.lease, g.deadline = 1, 1<<62
	slow.Lease = 1
	fork := g.admit(slow)
	r, w := io.Pipe()
	go func() {
		_, _ = io.Copy(w, os.Stdin)
		g.spawned(slow, fork, 0)
		_ = w.Close()
	}()
	if g.run(newFrameReader(r)) != nil {
		return 1
	}
	return 0
}

func TestSlowExecDoesNotBlockOtherCommands(t *testing.T) {
	t.Parallel()
	l := NewLauncher([]string{os.Args[0], "slow-exec"}, zerolog.Nop())
	defer l.Close()
	l.Extend(1, time.Now().Add(time.Hour), time.Minute)
	for range 3 {
		if end := await(t, "command", mustStart(t, l, script(t, "(true &); exit 3")).ended); end.Code != 3 {
			t.Errorf("end %+v, want exit status 3", end)
		}
	}
}
