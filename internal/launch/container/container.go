package container

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
)

// The files in a container's control directory.
const (
	socketFile  = "socket"
	clientFile  = "client"  // a FIFO that only the client reads
	removalFile = "removal" // see removal
)

const (
	stopTimeout   = 10 * time.Second // for init to kill the command
	removeTimeout = 30 * time.Second // for the runtime to delete a container
	maxReport     = 64 << 10
)

// A Job is the command that init runs.
type Job struct {
	Spec  task.Spec // only the fields that describe the command
	Env   []string  `json:"-"` // overrides the image's variables
	Dir   string
	Stdin string        // the path of a file, or "" for /dev/null
	Grace time.Duration // how long processes may outlive the first process after SIGTERM

	JobWait time.Duration // how long background jobs may outlive it otherwise
}

// request is the worker's message to init.
type request struct {
	Job
	RawEnv  [][]byte // Job.Env, which need not be UTF-8
	Limited bool     // the container's cgroup has a memory limit
	Capped  bool     // the container's cgroup has Options.MemoryCap, unless Limited is set
}

// A Report is init's description of how the command ended. All of its processes are dead.
type Report struct {
	Code        int // 128 plus the signal's number if Signal is set
	Signal      syscall.Signal
	StartError  string // why the command could not be started
	NoDir       bool   // the reason is that Job.Dir is missing
	OutOfMemory bool
	Leftovers   int // the background processes that were killed when the command exited
	Usage       proc.Usage

	JobsFinished bool // init has awaited all background jobs, so the Leftovers are daemons
}

// terminationNotice is the byte that init sends when it receives SIGTERM, because it may be killed before
// it can report. The byte is white space, which a JSON decoder skips.
const terminationNotice = '\n'

// A State is the progress that a container has made.
type State int

// The states of a container.
const (
	NotStarted State = iota // the command has certainly not run
	Started
	Reported // init has sent its Report
)

// A Container is the worker's handle for one container.
type Container struct {
	// These fields describe the client process, which the caller must start.
	Path      string
	Argv, Env []string
	Stdin     string // a file to open for reading

	// LimitsMemory is true if the runtime enforces Options.Memory.
	LimitsMemory bool

	runtime    *Runtime
	terminated atomic.Bool

	dir      string
	removal  removal
	fifo     *os.File // the write end, without which opening Stdin would block
	listener *net.UnixListener
	conn     chan *net.UnixConn           // receives init's connection, or is closed without it
	running  atomic.Pointer[net.UnixConn] // that connection, once the request has been sent
	removed  bool                         // the runtime has deleted the container
}

// Prepare creates the control directory of a new container. The caller must call [Container.Close].
func (r *Runtime) Prepare(o Options) (_ *Container, err error) {
	if err := r.startJanitor(); err != nil {
		return nil, err
	}
	name := r.prefix + randomWord()
	c := &Container{Path: r.path, Env: clientEnv(&o), dir: filepath.Join(r.dir, name), conn: make(chan *net.UnixConn, 1)}
	c.runtime = r
	h := hostFor(o.As, c.Env)
	if c.Argv, err = r.arguments(&o, h, name, c.dir); err != nil {
		return nil, err
	}
	c.Stdin, c.LimitsMemory = filepath.Join(c.dir, clientFile), r.limitsMemory(h)
	c.removal = removal{r.removeArguments(name), c.Env, o.As}
	if err := c.createFiles(o.As); err != nil {
		c.removed = true
		return nil, errors.Join(fmt.Errorf("prepare the container: %w", err), c.Close())
	}
	req := request{Job: o.Job, Limited: c.LimitsMemory && o.Memory > 0, Capped: o.MemoryCap > 0 && r.isPrivileged(h)}
	for _, entry := range slices.Concat(o.Job.Env, r.gpuVariables(&o)) {
		req.RawEnv = append(req.RawEnv, []byte(entry))
	}
	go c.serve(req)
	return c, nil
}

// createFiles creates the control directory. The account can use the socket and the FIFO, but
// cannot change the directory.
func (c *Container) createFiles(as *syscall.Credential) error {
	const traversable = 0o711
	record, _ := json.Marshal(c.removal)
	err := errors.Join(os.MkdirAll(c.dir, 0o700), os.Chmod(filepath.Dir(c.dir), traversable),
		os.WriteFile(filepath.Join(c.dir, removalFile), record, 0o600), syscall.Mkfifo(c.Stdin, 0o600))
	if err != nil {
		return err
	}
	reader, err := os.OpenFile(c.Stdin, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer reader.Close()
	if c.fifo, err = os.OpenFile(c.Stdin, os.O_WRONLY, 0); err != nil {
		return err
	}
	dir, err := os.Open(c.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	short := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), socketFile) // The real path may be too long for a socket.
	if c.listener, err = net.ListenUnix("unix", &net.UnixAddr{Name: short}); err != nil {
		return err
	}
	c.listener.SetUnlinkOnClose(false)
	if err = os.Chmod(short, 0o600); err != nil || as == nil {
		return err
	}
	uid, gid := int(as.Uid), int(as.Gid)
	return errors.Join(os.Chown(short, uid, gid), os.Chown(c.Stdin, uid, gid), os.Chmod(c.dir, traversable))
}

// serve sends the request to init. It accepts only one connection.
func (c *Container) serve(req request) {
	conn, err := c.listener.AcceptUnix()
	_ = c.listener.Close()
	if err != nil {
		close(c.conn)
		return
	}
	c.conn <- conn
	c.runtime.hasWorked.Store(true)
	_ = json.NewEncoder(conn).Encode(req) // Finish detects a broken connection.
	c.running.Store(conn)
}

// Terminated reports whether the container has received SIGTERM. Call it after [Container.Finish].
func (c *Container) Terminated() bool { return c.terminated.Load() }

// Finish waits until the command is dead. Call it once, after the client has exited. The code
// parameter is the client's exit code, or -1 if the client was killed.
func (c *Container) Finish(code int) (Report, State) {
	if c.listener != nil {
		_ = c.listener.Close()
	}
	conn := <-c.conn
	if conn == nil {
		return Report{}, NotStarted
	}
	defer conn.Close()
	_ = conn.CloseWrite()
	_ = conn.SetDeadline(time.Now().Add(stopTimeout))
	in := bufio.NewReader(io.LimitReader(conn, maxReport)) // The report has waited in the socket's buffer.
	first, err := in.Peek(1)
	c.terminated.Store(err == nil && first[0] == terminationNotice)
	var report Report
	if json.NewDecoder(in).Decode(&report) != nil {
		return Report{}, Started
	}
	c.removed = code == report.Code
	return report, Reported
}

// Close deletes the container, unless its client has done so. After an error, [RemoveLeftovers]
// tries again.
func (c *Container) Close() error {
	if c.listener != nil {
		_ = c.listener.Close()
	}
	if c.fifo != nil {
		_ = c.fifo.Close()
	}
	if !c.removed {
		if err := c.removal.run(); err != nil {
			return err
		}
	}
	return os.RemoveAll(c.dir)
}

// A removal is the command that deletes a container. It is stored in the control directory, so that
// the next worker can delete the containers of a worker that was killed.
type removal struct {
	Argv, Env []string
	As        *syscall.Credential
}

func (r removal) run() error {
	if len(r.Argv) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), removeTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, r.Argv[0], r.Argv[1:]...)
	cmd.Env, cmd.Dir, cmd.WaitDelay = append([]string{}, r.Env...), "/", time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: r.As, Setsid: true}
	out, err := cmd.CombinedOutput()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) || bytes.Contains(out, []byte("No such container")) {
		return nil
	}
	return fmt.Errorf("%s: %w: %.300s", strings.Join(r.Argv, " "), err, bytes.TrimSpace(out))
}

// Leftovers lists the control directories in dir. Call it before the first [Runtime.Prepare].
func Leftovers(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		paths = append(paths, filepath.Join(dir, e.Name()))
	}
	return paths
}

// RemoveLeftovers deletes the containers that [Leftovers] has listed. Their commands are already
// dead, so it tries each container only once. It stops early if ctx is done.
func RemoveLeftovers(ctx context.Context, paths []string) (err error) {
	for _, path := range paths {
		if ctx.Err() != nil {
			break
		}
		var r removal
		if data, readErr := readOwn(filepath.Join(path, removalFile)); readErr == nil && json.Unmarshal(data, &r) == nil {
			err = errors.Join(err, r.run())
		}
		err = errors.Join(err, os.RemoveAll(path))
	}
	return err
}

// readOwn reads a file that belongs to this process's user. An earlier worker may have run as another
// user, whose commands must not run with this worker's rights.
func readOwn(path string) ([]byte, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() || info.Mode() != 0o600 {
		return nil, os.ErrPermission
	}
	return io.ReadAll(f)
}
