package guard

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/worker/account"
)

// hasTags is true on platforms where processes can be found by their environment tag; see tagOf.
const hasTags = true

// adoptOrphans makes this process the parent of every descendant whose own
// parent dies (prctl(2), PR_SET_CHILD_SUBREAPER).
func adoptOrphans() error {
	return unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
}

// hideInherited sets close-on-exec on inherited descriptors, so that commands do not receive files
// that the worker's parent left open.
func hideInherited() {
	if unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC) != nil { // unavailable before Linux 5.11
		closeOnExec("/proc/self/fd")
	}
}

// onOwnThread runs body on a dedicated thread other than the main thread, for two reasons:
//
//   - Pdeathsig fires when the forking thread exits, so that thread must stay alive.
//   - The kernel reparents orphans to the main thread. If that thread never forks, its children are
//     exactly the orphans.
func onOwnThread(body func()) {
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() {
			onOwnThread(body)
			select {} // keep the main thread occupied
		}
		body()
	}()
}

// commandAttr starts a command in its own process group, and makes the kernel kill it when the
// guard dies.
func commandAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// dropInheritedPrivileges clears this thread's inheritable capabilities and detaches the thread
// from the session keyring. Commands that run as another user then inherit neither.
func dropInheritedPrivileges() {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var rights [2]unix.CapUserData
	if unix.Capget(&header, &rights[0]) == nil {
		rights[0].Inheritable, rights[1].Inheritable = 0, 0
		_ = unix.Capset(&header, &rights[0]) // dropping capabilities is always permitted
	}
	_, _ = unix.KeyctlJoinSessionKeyring("") // may fail in containers, which have no keys anyway
}

// unshareUmask gives the calling thread a umask of its own, and reports whether it has succeeded.
func unshareUmask() bool { return unix.Unshare(unix.CLONE_FS) == nil }

// startIn makes a command start directly in a cgroup, so that it never runs outside of it.
func startIn(attr *syscall.SysProcAttr, cgroup int) {
	attr.UseCgroupFD, attr.CgroupFD = true, cgroup
}

// CanStartIn reports whether commands can be started directly in a cgroup. That needs Linux 5.7,
// and containers may forbid it. The probe passes an invalid descriptor, so it starts no process.
func CanStartIn() bool {
	const closed = math.MaxInt32 // never a valid descriptor
	args := struct {
		flags, pidfd, childTID, parentTID, exitSignal, stack, stackSize, tls, setTID, setTIDSize, cgroup uint64
	}{flags: unix.CLONE_INTO_CGROUP, exitSignal: uint64(unix.SIGCHLD), cgroup: closed}
	_, _, errno := unix.RawSyscall(unix.SYS_CLONE3, uintptr(unsafe.Pointer(&args)), unsafe.Sizeof(args), 0)
	return errno == unix.EBADF
}

// foregroundAttr makes the kernel kill the command when the guard dies. The command stays in the
// guard's process group, which owns the terminal.
func foregroundAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// exit is a child that has exited but has not been reaped, so its PID cannot be reused yet.
type exit struct{ pid int }

// nextExit waits for a child to exit. It returns an error if there are no children.
func nextExit() (exit, error) {
	for {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOWAIT, nil)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return exit{}, err
		}
		// In struct siginfo, si_pid follows three ints, at pointer alignment.
		const align = unsafe.Sizeof(uintptr(0))
		const offset = (3*4 + align - 1) &^ (align - 1)
		return exit{int(*(*int32)(unsafe.Add(unsafe.Pointer(&info), offset)))}, nil
	}
}

// reap reaps the zombie and returns its exit status and resource usage.
func (e exit) reap() (status syscall.WaitStatus, used syscall.Rusage) {
	for {
		if _, err := syscall.Wait4(e.pid, &status, 0, &used); err != syscall.EINTR {
			return status, used
		}
	}
}

// orphanList lists the processes that this process has adopted. It is not safe for concurrent use.
type orphanList struct {
	children *os.File // nil if the kernel lacks CONFIG_PROC_CHILDREN
	buf      []byte
}

func newOrphanList() *orphanList {
	self := strconv.Itoa(os.Getpid())
	f, _ := os.Open("/proc/self/task/" + self + "/children")
	return &orphanList{f, make([]byte, 64<<10)}
}

// read returns the PIDs of up to several thousand adopted processes. If the mixed result is true,
// the list may also contain the PIDs of commands that the guard started.
func (o *orphanList) read() (pids []int, mixed bool) {
	if o.children == nil {
		for _, p := range processTree()[os.Getpid()] {
			pids = append(pids, p.pid)
		}
		return pids, true
	}
	n, _ := o.children.ReadAt(o.buf, 0) // reading at offset 0 regenerates the list
	// Each PID is followed by a space. A PID without one may be truncated.
	whole := o.buf[:bytes.LastIndexByte(o.buf[:n], ' ')+1]
	return parsePIDs(strings.Fields(string(whole))), false
}

// parsePIDs returns the numeric entries of names.
func parsePIDs(names []string) []int {
	var list []int
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			list = append(list, pid)
		}
	}
	return list
}

// processes lists all processes of the machine.
func processes() []int {
	proc, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer proc.Close()
	names, _ := proc.Readdirnames(-1)
	return parsePIDs(names)
}

// processStat identifies a process. The start time distinguishes it from a later process with the
// same PID.
type processStat struct {
	pid, parent int
	started     string
	session     string // "" for a zombie
}

// readStat reads /proc/PID/stat.
func readStat(pid int) (st processStat, ok bool) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return st, false
	}
	// The format is "pid (comm) state ppid pgrp session …", with starttime as field 22. comm may
	// contain any character.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 20 {
		return st, false
	}
	parent, err := strconv.Atoi(fields[1])
	st = processStat{pid: pid, parent: parent, started: fields[19], session: fields[3]}
	if fields[0] == "Z" {
		st.session = ""
	}
	return st, err == nil
}

// awaitExit waits until a child is dead. It does not reap the child, so the child's session ID
// cannot be reused yet.
func awaitExit(child *exec.Cmd) {
	for unix.Waitid(unix.P_PID, child.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil) == unix.EINTR {
	}
}

// killGroups kills every process in a dead guard's session. That includes commands whose PIDs the
// guard had not reported yet.
func killGroups(guard int, _ []int) {
	session := strconv.Itoa(guard)
	killAll(func(pid int) (killed, unsure bool) {
		isIn := func() bool {
			st, ok := readStat(pid)
			return ok && st.session == session
		}
		return isIn() && killIf(pid, isIn) == nil, false
	})
}

// processTree maps each process to its children.
func processTree() map[int][]processStat {
	children := make(map[int][]processStat)
	for _, pid := range processes() {
		if st, ok := readStat(pid); ok {
			children[st.parent] = append(children[st.parent], st)
		}
	}
	return children
}

// killDescendants sends SIGKILL to every descendant of this process. It returns true if some
// descendants could not be signaled because they run as another user. A descendant may fork
// concurrently, so the caller must repeat the call until none is left.
func killDescendants() (denied bool) {
	children := processTree()
	for todo := children[os.Getpid()]; len(todo) > 0; todo = todo[1:] {
		p := todo[0]
		err := killIf(p.pid, func() bool {
			now, ok := readStat(p.pid)
			return ok && now.started == p.started
		})
		denied = denied || err == unix.EPERM
		todo = append(todo, children[p.pid]...)
	}
	return denied
}

// killIf kills a process if the matches function confirms its identity. It holds a pidfd during the
// check, so the signal cannot hit another process that reused the PID.
//
// Kernels before 5.3 have no pidfds, and some containers forbid them. killIf then kills by PID
// right after the check. That hits the wrong process only if the PID space wraps around between the
// check and the kill.
func killIf(pid int, matches func() bool) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err == unix.ESRCH {
		return err
	}
	held := err == nil
	if held {
		defer unix.Close(fd)
	}
	if !matches() {
		return unix.ESRCH
	}
	if held {
		if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err == nil || err == unix.ESRCH {
			return err
		}
	}
	return unix.Kill(pid, unix.SIGKILL)
}

// processEnviron returns the environment of a process. The unsure result is true if it may still appear,
// because a process shows an empty environment during exec. Zombies and kernel threads have none.
//
// Without CAP_SYS_PTRACE, which most containers drop, root cannot read the environment of other
// users' processes. processEnviron then retries with the permissions of the process's owner.
func processEnviron(pid int) (environ []string, unsure bool) {
	proc := fmt.Sprintf("/proc/%d/", pid)
	environ, unsure, err := readEnviron(proc)
	if !errors.Is(err, fs.ErrPermission) || os.Geteuid() != 0 {
		return environ, unsure
	}
	var owner unix.Stat_t
	if unix.Stat(proc, &owner) != nil || owner.Uid == 0 {
		return nil, false
	}
	_ = (&account.Account{UID: owner.Uid, GID: owner.Gid}).Do(func() error {
		environ, unsure, _ = readEnviron(proc)
		return nil
	})
	return environ, unsure
}

func readEnviron(proc string) (entries []string, unsure bool, err error) {
	environ, err := os.ReadFile(proc + "environ")
	if err != nil {
		return nil, !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESRCH) && !errors.Is(err, fs.ErrPermission), err
	}
	if len(environ) == 0 {
		_, err := os.Readlink(proc + "exe")
		return nil, err == nil, nil
	}
	return strings.Split(string(environ), "\x00"), false, nil
}

// openPipe creates a close-on-exec pipe.
func openPipe() (r, w int, err error) {
	var fds [2]int
	if err := unix.Pipe2(fds[:], unix.O_CLOEXEC); err != nil {
		return 0, 0, fmt.Errorf("create pipe: %w", err)
	}
	return fds[0], fds[1], nil
}

// dropHandlers restores the default action for SIGCHLD and the real-time signals. With Go's
// handlers installed, each fork would spend one system call per signal on resetting them, and each
// command's exit would interrupt a thread. Ignoring SIGCHLD is not an option, because the guard
// could then not wait for commands.
func dropHandlers() {
	const firstOfRealTime, last = 35, 64 // C libraries reserve the real-time signals below 35
	drop := []os.Signal{syscall.SIGCHLD}
	for sig := firstOfRealTime; sig <= last; sig++ {
		drop = append(drop, syscall.Signal(sig))
	}
	// Unregister the Go runtime's handlers. The loop below restores the default action, so that
	// commands do not inherit ignored signals.
	signal.Ignore(drop...)
	var byDefault [64]byte // zeroed, and larger than any struct sigaction
	for _, sig := range drop {
		_, _, _ = syscall.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig.(syscall.Signal)), uintptr(unsafe.Pointer(&byDefault)), 0, 8, 0, 0)
	}
}

func punchHole(f *os.File, at, n int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, n)
}
