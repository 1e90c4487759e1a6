package guard

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/google/uuid"
	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"
)

func init() { testRoles["fake-worker"] = fakeWorker }

// fakeWorker starts a script under a guard and blocks forever. Its arguments are the lease
// duration, the script, and additional environment entries.
func fakeWorker(args []string) int {
	lease, err := time.ParseDuration(args[0])
	if err != nil {
		panic(err)
	}
	c := NewLauncher(guardArgv(), zerolog.Nop())
	c.Extend(1, time.Now().Add(lease), time.Minute)
	env := append([]string{"PATH=/usr/bin:/bin"}, args[2:]...)
	_, err = c.Start(context.Background(), Request{
		Lease: 1, Path: "/bin/sh", Argv: []string{"sh", "-c", args[1]}, Env: env, Dir: "/",
		Stdout: "/dev/null", Stderr: "/dev/null",
	})
	if err != nil {
		panic(err)
	}
	select {}
}

func TestNothingOutlivesTheWorker(t *testing.T) {
	tests := []struct {
		name  string
		lease time.Duration
		sig   syscall.Signal
	}{
		{"killed", time.Hour, syscall.SIGKILL},
		{"stopped past its lease", 3 * time.Second, syscall.SIGSTOP},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fifos := [3]string{}
			pids := [3]<-chan int{}
			for i := range fifos {
				fifos[i], pids[i] = fifo(t)
			}
			text := fmt.Sprintf("echo $$ >%s; sh -c 'echo $$ >%s; exec sleep 1000' & setsid sh -c 'echo $$ >%s; exec sleep 1000' & wait",
				fifos[0], fifos[1], fifos[2])
			w := exec.Command(os.Args[0], "fake-worker", tt.lease.String(), text)
			w.Stderr = os.Stderr
			if err := w.Start(); err != nil {
				t.Fatal(err)
			}
			defer w.Wait()
			defer w.Process.Kill()

			main, child, escaped := await(t, "main", pids[0]), await(t, "child", pids[1]), await(t, "escaped child", pids[2])
			if err := w.Process.Signal(tt.sig); err != nil {
				t.Fatal(err)
			}
			awaitDeath(t, "main process", main)
			awaitDeath(t, "child", child)
			awaitDeath(t, "escaped child", escaped)
		})
	}
}

// If the worker and the guard are killed together, the sentinel kills the commands' descendants,
// even without pidfd support.
func TestNothingOutlivesWorkerAndGuardTogether(t *testing.T) {
	t.Parallel()
	for name, under := range map[string][]string{
		"with pidfds":       nil,
		"without pidfds":    {"without-pidfds", strconv.Itoa(int(unix.ENOSYS))},
		"pidfds are denied": {"without-pidfds", strconv.Itoa(int(unix.EPERM))},
	} {
		t.Run(name, func(t *testing.T) { killWorkerAndGuard(t, under) })
	}
}

// killWorkerAndGuard kills the worker and its guard, and checks that the command's processes die.
// The under parameter is prepended to the worker's arguments.
func killWorkerAndGuard(t *testing.T, under []string) {
	guardPath, guardPid := fifo(t)
	childPath, childPid := fifo(t)
	escapedPath, escapedPid := fifo(t)
	text := fmt.Sprintf("echo $PPID >%s; sh -c 'echo $$ >%s; exec sleep 1000' & setsid sh -c 'echo $$ >%s; exec sleep 1000' & wait",
		guardPath, childPath, escapedPath)
	w := exec.Command(os.Args[0], append(under, "fake-worker", "1h", text, "MW_WORKER="+uuid.NewString(), "MW_FENCE=7")...)
	w.Stderr = os.Stderr
	if err := w.Start(); err != nil {
		t.Fatal(err)
	}
	defer w.Wait()
	defer w.Process.Kill()
	guard, child, escaped := await(t, "guard", guardPid), await(t, "child", childPid), await(t, "escaped child", escapedPid)
	for _, kill := range []func() error{ // stop the guard first, so that neither process can clean up
		func() error { return syscall.Kill(guard, syscall.SIGSTOP) },
		w.Process.Kill,
		func() error { return syscall.Kill(guard, syscall.SIGKILL) },
	} {
		if err := kill(); err != nil {
			t.Fatal(err)
		}
	}
	awaitDeath(t, "child", child)
	awaitDeath(t, "escaped child", escaped)
}

// A killed sentinel is replaced, and the new sentinel receives the names of all earlier instances.
func TestSentinelIsReplaced(t *testing.T) {
	t.Parallel()
	s, err := newSentinel(guardArgv())
	if err != nil {
		t.Fatal(err)
	}
	left := exec.Command("sleep", "1000")
	first := uuid.NewString()
	left.Env = []string{"MW_WORKER=" + first, "MW_FENCE=7"}
	if err := left.Start(); err != nil {
		t.Fatal(err)
	}
	defer left.Wait()
	defer left.Process.Kill()
	if err := s.add(first); err != nil {
		t.Fatal(err)
	}
	if err := s.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	await(t, "death of the first sentinel", s.dead)
	if err := s.add("another"); err != nil {
		t.Fatal(err)
	}
	if err := s.w.Close(); err != nil { // as if worker and guard had died
		t.Fatal(err)
	}
	awaitDeath(t, "process registered with the first sentinel", left.Process.Pid)
	await(t, "exit of the second sentinel", s.dead)
	_ = s.r.Close()
}

// Scanning all processes is slow on large machines. The sentinel skips the scan only if the last
// frame reports a clean exit of the guard.
func TestSentinelSkipsScanAfterCleanExit(t *testing.T) {
	for _, tt := range []struct {
		name    string
		restart bool // a new guard starts after the clean exit
	}{{"clean exit", false}, {"another guard was started", true}} {
		t.Run(tt.name, func(t *testing.T) {
			s, err := newSentinel(guardArgv())
			if err != nil {
				t.Fatal(err)
			}
			defer s.r.Close()
			left := exec.Command("sleep", "1000")
			instance := uuid.NewString()
			left.Env = []string{"MW_WORKER=" + instance, "MW_FENCE=7"}
			if err := left.Start(); err != nil {
				t.Fatal(err)
			}
			defer left.Wait()
			defer left.Process.Kill()
			if err := s.add(instance); err != nil {
				t.Fatal(err)
			}
			t.Setenv(sentinelFDEnv, strconv.Itoa(int(s.w.Fd())))
			reportCleanExit()
			if tt.restart {
				s.send("")
			}
			if err := s.w.Close(); err != nil { // as if worker and guard had died
				t.Fatal(err)
			}
			await(t, "end of the sentinel", s.dead)
			if tt.restart {
				awaitDeath(t, "tagged process", left.Process.Pid)
			} else if tag, _ := processTag(left.Process.Pid); tag == "" {
				t.Error("the sentinel killed the tagged process after a clean exit")
			}
		})
	}
}

func TestSentinelEndsWithTheWorker(t *testing.T) {
	t.Parallel()
	l := NewLauncher(guardArgv(), zerolog.Nop())
	l.Extend(1, time.Now().Add(time.Hour), time.Minute)
	await(t, "end", mustStart(t, l, tagged(script(t, "exit 0"))).ended)
	pid := l.sentinel.cmd.Process.Pid
	l.Close()
	awaitDeath(t, "sentinel", pid)
}

func init() { testRoles["without-pidfds"] = withoutPidfds }

// withoutPidfds runs another role under a seccomp filter that makes the pidfd system calls fail,
// also in child processes. Its arguments are the errno, the role and the role's arguments.
func withoutPidfds(args []string) int {
	errno, err := strconv.ParseUint(args[0], 10, 16)
	if err != nil {
		panic(err)
	}
	answer := unix.BPF_RET | unix.BPF_K
	refuse := func(nr uint32) []unix.SockFilter {
		return []unix.SockFilter{
			{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: nr, Jf: 1},
			{Code: uint16(answer), K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		}
	}
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // load the system call number
	filter = append(filter, refuse(unix.SYS_PIDFD_OPEN)...)
	filter = append(filter, refuse(unix.SYS_PIDFD_SEND_SIGNAL)...)
	filter = append(filter, unix.SockFilter{Code: uint16(answer), K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	runtime.LockOSThread() // the filter applies to this thread, which must also call exec
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		panic(err)
	}
	if err := unix.Prctl(unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)), 0, 0); err != nil {
		panic(err)
	}
	self, err := exec.LookPath(os.Args[0])
	if err != nil {
		panic(err)
	}
	panic(unix.Exec(self, append([]string{os.Args[0]}, args[1:]...), os.Environ()))
}
