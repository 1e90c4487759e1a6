package container

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/signal"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// initVariable selects the init role. It holds the path of the control directory; see also
// identity.initValue.
const initVariable = "MW_CONTAINER_INIT"

// Exit codes that follow the conventions of the runtimes and the shell.
const (
	ExitNotStarted = 125
	exitNoDir      = 126
	exitSignal     = 128
)

// IsInit reports whether this process must call [RunInit].
func IsInit() bool { return os.Getenv(initVariable) != "" }

// A Starter starts a job's command inside the container. If it fails, it returns the exit code to
// record.
type Starter func(job *Job, attr *os.ProcAttr) (p *os.Process, exit int, err error)

// forwarded lists the signals that init forwards to the command's process group.
var forwarded = []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// CheckSignal returns an error unless a signal that is sent to the runtime's client reaches the command.
func CheckSignal(sig syscall.Signal) error {
	if sig != syscall.SIGKILL && !slices.Contains(forwarded, os.Signal(sig)) {
		return errors.New("a container receives only the signals HUP, INT, QUIT, KILL, TERM, USR1 and USR2")
	}
	return nil
}

// RunInit runs the first process of a container, and returns the command's exit code. It forwards
// signals to the command, and kills the command if the worker or the client dies.
func RunInit(start Starter) int {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, forwarded...)
	control, err := enterAccount(os.Getenv(initVariable))
	if err != nil {
		fmt.Fprintln(os.Stderr, "mw: container:", err)
		return ExitNotStarted
	}
	conn, req, err := connect(control, signals)
	if err != nil {
		fmt.Fprintln(os.Stderr, "mw: the container cannot reach its worker:", err)
		return ExitNotStarted
	}
	defer conn.Close()
	report := run(req, start, signals, func() { _, _ = conn.Write([]byte{terminationNotice}) })
	_ = json.NewEncoder(conn).Encode(report)
	return report.Code
}

// connect receives the request. Afterwards, the death of the worker or the client sends SIGKILL to
// the signals channel.
func connect(control string, signals chan<- os.Signal) (conn net.Conn, req *request, err error) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, nil, err
	}
	defer null.Close()
	// Apptainer passes on the client's stdin, which would keep the FIFO open.
	if err := errors.Join(unix.Dup2(int(null.Fd()), 0), os.Chdir(control)); err != nil {
		return nil, nil, err
	}
	fifo, err := unix.Open(clientFile, unix.O_WRONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open %s: %w", clientFile, err)
	}
	if conn, err = net.Dial("unix", socketFile); err != nil {
		return nil, nil, err
	}
	if err := json.NewDecoder(conn).Decode(&req); err != nil {
		return nil, nil, err
	}
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		signals <- syscall.SIGKILL
	}()
	go func() {
		for { // The only possible event is POLLERR, which means that the FIFO has no reader.
			if _, err := unix.Poll([]unix.PollFd{{Fd: int32(fifo)}}, -1); err != unix.EINTR {
				signals <- syscall.SIGKILL
				return
			}
		}
	}()
	return conn, req, nil
}

// run runs the command until it and its descendants are dead. It calls onTerminate for each SIGTERM.
func run(req *request, start Starter, signals <-chan os.Signal, onTerminate func()) (r Report) {
	if err := unix.Access(req.Dir+"/.", unix.X_OK); err != nil {
		text := fmt.Sprintf("neither the image nor the worker has a usable directory %s: %v", req.Dir, err)
		return Report{Code: exitNoDir, StartError: text, NoDir: true}
	}
	req.Env = mergeEnv(os.Environ(), req.RawEnv)
	attr := &os.ProcAttr{Dir: req.Dir, Env: req.Env, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Sys: &syscall.SysProcAttr{Setpgid: true}}
	if req.Stdin != "" {
		stdin, err := os.Open(req.Stdin)
		if err != nil {
			return Report{Code: ExitNotStarted, StartError: "stdin: " + err.Error()}
		}
		defer stdin.Close()
		attr.Files[0] = stdin
	}
	killsBefore := outOfMemoryKills()
	p, code, err := start(&req.Job, attr)
	if err != nil {
		return Report{Code: code, StartError: err.Error()}
	}
	pid := p.Pid
	sampler := proc.StartSampler(func() int { return pid })
	s := supervisor{text: append([]string{req.Spec.Shell}, req.Spec.Argv...), pid: pid, grace: req.Grace, jobWait: req.JobWait, onTerminate: onTerminate}
	e := s.wait(signals)
	r.Usage, r.Leftovers = sampler.Stop(), cmp.Or(s.jobs, proc.RunningChildren())
	r.JobsFinished = req.JobWait > 0 && s.jobs == 0
	killRest(pid)
	if e.err != nil {
		return Report{Code: ExitNotStarted, StartError: e.err.Error()}
	}
	r.Usage, r.Code = r.Usage.Max(proc.UsageFromRusage(&e.used)), e.status.ExitStatus()
	if e.status.Signaled() {
		r.Signal = e.status.Signal()
	}
	// The kernel kills only one process, so the command itself may have continued and exited with 0.
	r.OutOfMemory = (req.Limited || req.Capped) && outOfMemoryKills() != killsBefore
	if r.OutOfMemory && req.Limited {
		r.Signal = syscall.SIGKILL
	}
	if r.Signal != 0 {
		r.Code = exitSignal + int(r.Signal)
	}
	return r
}

// killRest kills the processes that the command has left, and waits briefly for them.
func killRest(group int) {
	if os.Getpid() != 1 { // There is no PID namespace, so the other processes may be unrelated.
		_ = syscall.Kill(-group, syscall.SIGKILL)
		return
	}
	for deadline := time.Now().Add(stopTimeout / 2); syscall.Kill(-1, syscall.SIGKILL) == nil && time.Now().Before(deadline); {
		if pid, _ := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); pid <= 0 {
			time.Sleep(time.Millisecond)
		}
	}
}

// defaultPath is the PATH if neither the image nor the task sets it.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// mergeEnv returns the command's sorted environment. It appends mw's directory to the PATH, so that
// the command can call "mw report".
func mergeEnv(image []string, own [][]byte) (env []string) {
	values := map[string]string{"PATH": defaultPath}
	for _, entry := range own {
		image = append(image, string(entry))
	}
	for _, entry := range image {
		name, value, _ := strings.Cut(entry, "=")
		values[name] = value
	}
	delete(values, initVariable)
	values["PATH"] += ":" + path.Dir(initPath)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		env = append(env, name+"="+values[name])
	}
	return env
}

// outOfMemoryKills returns the counter of processes that the kernel has killed in the container's
// cgroup, in version 2 or 1. It returns "" if the counter is not available.
func outOfMemoryKills() string {
	for _, file := range []string{"/sys/fs/cgroup/memory.events", "/sys/fs/cgroup/memory/memory.oom_control"} {
		data, _ := os.ReadFile(file)
		for line := range strings.Lines(string(data)) {
			if count, ok := strings.CutPrefix(line, "oom_kill "); ok {
				return count
			}
		}
	}
	return ""
}
