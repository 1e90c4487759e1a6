package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A trial is one run of one queue, with its own directory and processes.
type trial struct {
	cfg     config
	kind    kind
	figure  string // the figure or column that is being measured
	dir     string
	found   map[string]string // maps program names to paths
	version string            // the queue's version; set by kind.start
	servers string            // mw's connect string; set by kind.start

	isSecured   bool     // mw's servers and master have access files
	workerEnv   []string // further variables for the processes that run this program
	holdsWorker bool     // the workers connect only after [completionWaiter.release]

	cancel    context.CancelCauseFunc // ends the trial's context
	processes []process               // in start order
}

type process struct {
	name string
	cmd  *exec.Cmd
}

// errExited means that a process of a trial has exited by itself.
var errExited = errors.New("exited during the trial")

// newTrial locates the queue's programs and creates the trial's directory. The returned context ends with
// [errExited] when one of the trial's processes exits.
func newTrial(ctx context.Context, cfg config, k kind) (*trial, context.Context, error) {
	found := map[string]string{"mw": cfg.mw}
	for _, p := range k.programs {
		path, err := p.find(ctx, cfg.programs)
		if err != nil {
			return nil, nil, err
		}
		found[p.name] = path
	}
	dir, err := os.MkdirTemp(cfg.dir, "mw-peers-"+k.name+"-")
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	return &trial{cfg: cfg, kind: k, dir: dir, found: found, cancel: cancel}, ctx, nil
}

// command returns a command that runs in the trial's directory and ignores this machine's mw
// settings.
func (t *trial) command(path string, args ...string) *exec.Cmd {
	cmd := exec.Command(path, args...)
	cmd.Dir = t.dir
	cmd.Env = append(os.Environ(), "HOME="+t.dir, "MW_ACCESS="+t.accessFile("master"), "MW_SERVERS="+t.servers)
	return cmd
}

var version = regexp.MustCompile(`\d+\.[\w.+-]+`)

// versionOf runs a program and extracts the version number from its output.
func (t *trial) versionOf(name string, args ...string) (string, error) {
	out, err := t.command(t.found[name], args...).Output()
	if err != nil {
		return "", fmt.Errorf("the version of %s: %w", name, err)
	}
	return version.FindString(string(out)), nil
}

// start starts a process that runs until the trial ends. Its output goes to a log file.
func (t *trial) start(name string, cmd *exec.Cmd) error {
	out, err := os.Create(filepath.Join(t.dir, name+".log"))
	if err != nil {
		return err
	}
	defer out.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = out
	}
	cmd.Stderr = out
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	// In its own process group, the child does not receive Ctrl-C. This process then stops its
	// children in order.
	cmd.SysProcAttr.Setpgid = true
	cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM // stops the child if this process is killed
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	t.processes = append(t.processes, process{name, cmd})
	go func() {
		awaitExit(cmd.Process.Pid)
		t.cancel(fmt.Errorf("%s %w", name, errExited))
	}()
	return nil
}

// awaitExit blocks until a child process has exited. It does not reap the process, which [trial.end] does.
func awaitExit(pid int) {
	for {
		err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

// startWorkers runs this program as a worker for each address.
func (t *trial) startWorkers(addresses ...string) (*completionWaiter, error) {
	file, err := newCountersFile()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	shared, err := mapCounters(int(file.Fd()))
	if err != nil {
		return nil, err
	}
	w := newCompletionWaiter(shared)
	for i, address := range addresses {
		cmd := t.self("worker", t.kind.name, address)
		cmd.ExtraFiles = []*os.File{file}
		stdin, stdout, err := t.startPiped(processName("worker", i, len(addresses)), cmd)
		if err != nil {
			return nil, err
		}
		w.stdins = append(w.stdins, stdin)
		go w.listen(stdout)
	}
	if t.holdsWorker {
		return w, nil
	}
	return w, w.release()
}

// processName returns the name of process i among the n processes of a role.
func processName(role string, i, n int) string {
	if n == 1 {
		return role
	}
	return fmt.Sprintf("%s-%d", role, i+1)
}

// startPiped is like [trial.start], but returns the process's stdin and stdout.
func (t *trial) startPiped(name string, cmd *exec.Cmd) (io.Writer, *bufio.Reader, error) {
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, nil, err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, nil, err
	}
	return stdin, bufio.NewReader(stdout), t.start(name, cmd)
}

// startServer is like [trial.start], but waits until the process accepts connections at the address.
func (t *trial) startServer(ctx context.Context, name, address string, cmd *exec.Cmd) error {
	if err := t.start(name, cmd); err != nil {
		return err
	}
	return t.reachable(ctx, address)
}

// self returns a command that runs this program with args.
func (t *trial) self(args ...string) *exec.Cmd {
	path, err := os.Executable()
	cmd := t.command(path, args...)
	cmd.Env, cmd.Err = append(cmd.Env, t.workerEnv...), errors.Join(cmd.Err, err)
	return cmd
}

// reachable waits until a server accepts connections.
func (t *trial) reachable(ctx context.Context, address string) error {
	for ctx.Err() == nil {
		nc, err := net.Dial("tcp", address)
		if err == nil {
			return nc.Close()
		}
		_ = sleep(ctx, 10*time.Millisecond)
	}
	return fmt.Errorf("%s does not answer at %s: %w", t.kind.name, address, context.Cause(ctx))
}

// pids returns the IDs of the trial's child processes.
func (t *trial) pids() []int {
	var pids []int
	for _, p := range t.processes {
		pids = append(pids, p.cmd.Process.Pid)
	}
	return pids
}

// end stops the processes in reverse start order and removes the directory.
func (t *trial) end() error {
	t.cancel(nil)
	for _, p := range slices.Backward(t.processes) {
		_ = p.cmd.Process.Signal(syscall.SIGTERM)
		kill := time.AfterFunc(20*time.Second, func() { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) })
		_ = p.cmd.Wait()
		kill.Stop()
	}
	return os.RemoveAll(t.dir)
}

// explain appends to err the reason why the trial's context has ended, and the tail of each process's log.
func (t *trial) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); !errors.Is(err, cause) {
		err = errors.Join(err, cause)
	}
	for _, p := range t.processes {
		text, _ := os.ReadFile(filepath.Join(t.dir, p.name+".log"))
		if text := strings.TrimSpace(string(text[max(0, len(text)-1000):])); text != "" {
			err = errors.Join(err, fmt.Errorf("%s: %s", p.name, text))
		}
	}
	return err
}

// freeAddress returns an unused loopback address.
func freeAddress() (string, error) {
	free, err := freeAddresses(1)
	if err != nil {
		return "", err
	}
	return free[0], nil
}

// freeAddresses returns n distinct unused loopback addresses.
func freeAddresses(n int) (free []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		free = append(free, l.Addr().String())
	}
	return free, nil
}
