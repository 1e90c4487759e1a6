package servercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/urfave/cli/v2"
)

// locksPath is the parent znode of locks whose name is not an absolute path.
const locksPath = "/locks/"

// waitingHint is how long "mw lock" waits for a lock before it prints who holds the lock.
const waitingHint = 2 * time.Second

func LockCommand() *cli.Command {
	return &cli.Command{
		Name:        "lock",
		Usage:       "run a command while holding a distributed lock",
		UsageText:   "mw lock NAME [flags] -- PROGRAM [ARGUMENT]…",
		Description: lockHelp,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "nowait", Aliases: []string{"n"}, Usage: "fail immediately if the lock is held"},
			&cli.DurationFlag{Name: "timeout", Aliases: []string{"w"}, Usage: "wait at most `D` for the lock", DefaultText: "none"},
			&cli.BoolFlag{Name: "shared", Aliases: []string{"s"}, Usage: "take a shared (read) lock"},
			&cli.IntFlag{Name: "conflict-exit-code", Aliases: []string{"E"}, Value: cmdline.ExitTimedOut, Usage: "exit with `N` if the lock could not be acquired"},
		}, cmdline.ServiceFlags()...),
		Action: runLock,
	}
}

const lockHelp = `Waits for the lock, runs the program on this machine with the current terminal
and environment, and releases the lock when the program exits.

Contenders on all machines get the lock in arrival order. The lock is the znode
/locks/NAME, or NAME itself if it starts with a slash. Several processes can
hold a --shared lock at the same time.

If the lock is about to be lost, the program gets SIGTERM. The program and its
descendants then get SIGKILL before another contender can take the lock, even if
mw lock itself is paused or killed. Background processes that the program leaves
behind are also killed.

The program gets the lock's name in MW_LOCK and a fencing token in MW_FENCE. The
token increases with each new holder.

SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1 and SIGUSR2 are forwarded to the
program. Suspending it with Ctrl-Z loses the lock. Write "sudo mw lock x -- job"
rather than "mw lock x -- sudo job", because mw cannot kill another user's
process.

Exit codes: the program's own code, or 128+n if signal n killed it; 126 or 127
if it could not start; 124 (or the value of -E) if the lock was not acquired;
125 if the lock was lost or mw failed; 69 if no server is reachable.

Examples:
   mw lock backup -- ./backup.sh
   mw lock deploy --nowait -- make deploy      fail if a deploy is in progress
   mw lock db --timeout 30 -- psql -f migrate.sql
   mw lock data --shared -- ./report.sh        run alongside other reports
   mw lock nightly -n -E 0 -- ./nightly.sh     in every host's cron; one runs it`

// lockArgs holds the parsed arguments of "mw lock NAME [flags] [--] PROGRAM…".
type lockArgs struct {
	name  string
	flags []string // the flags that follow the name
	argv  []string
}

// parseLockArgs parses the arguments of "mw lock". Flags after the lock's name must be terminated
// by "--". If the arguments are invalid, the problem result is the message for the user.
func parseLockArgs(words []string) (w lockArgs, problem string) {
	if len(words) == 0 {
		return w, "missing lock name"
	}
	w.name, w.argv = words[0], words[1:]
	if len(w.argv) > 0 && strings.HasPrefix(w.argv[0], "-") {
		end := slices.Index(w.argv, "--")
		if end < 0 {
			return w, fmt.Sprintf("%q is not a program; put the program and its arguments after --", w.argv[0])
		}
		w.flags, w.argv = w.argv[:end], w.argv[end+1:]
	}
	switch {
	case w.name == "" || strings.HasSuffix(w.name, "/"):
		return w, fmt.Sprintf("%q is not a valid lock name", w.name)
	case coordinator.CheckPath(lockPath(w.name)) != nil:
		return w, fmt.Sprintf("%q is not a valid znode name", w.name)
	case len(w.argv) == 0:
		return w, fmt.Sprintf("missing program to run under the lock %q", w.name)
	}
	return w, ""
}

func runLock(c *cli.Context) error {
	words := c.Args().Slice()
	moved := c.Context.Value(cmdline.FlagsMovedKey{}) != nil
	if !moved && cmdline.AfterDoubleDash(cmdline.Argv(c), words) && !slices.Contains(words, "--") {
		return cmdline.Usagef(c, "missing lock name; put it before --")
	}
	w, problem := parseLockArgs(words)
	if problem != "" {
		return cmdline.Usagef(c, "%s", problem)
	}
	switch {
	case moved && words[1] != "--":
		return cmdline.Usagef(c, "%q is not a flag", words[0])
	case len(w.flags) > 0:
		line := slices.Concat(cmdline.Argv(c)[:len(cmdline.Argv(c))-len(words)], w.flags, []string{w.name, "--"}, w.argv)
		return cmdline.Rerun(context.WithValue(c.Context, cmdline.FlagsMovedKey{}, true), c, line)
	}
	if err := cmdline.NotNegative(c, "timeout"); err != nil {
		return err
	}
	if n := c.Int("conflict-exit-code"); n < 0 || n > 255 {
		return cmdline.Usagef(c, "--conflict-exit-code is %d, must be from 0 to 255", n)
	}
	file, err := exec.LookPath(w.argv[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return notRunnable(w.argv[0], err)
	}
	return lockAndRun(c, w, file)
}

// notRunnable returns a shell-style error for a program that is missing (exit code 127) or cannot
// be executed (126).
func notRunnable(name string, err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &cmdline.Failure{Err: fmt.Errorf("%s: command not found", name), Code: 127}
	}
	if inner := errors.Unwrap(err); inner != nil {
		err = inner
	}
	return &cmdline.Failure{Err: fmt.Errorf("%s: %w", name, err), Code: 126}
}

func lockAndRun(c *cli.Context, w lockArgs, file string) error {
	signals := make(chan os.Signal, 16)
	// Registered before locking, so that a signal cannot kill mw while it holds the lock.
	signal.Notify(signals, guard.ForegroundSignals()...)
	defer signal.Stop(signals)
	signaled, stop := interrupt.NotifyContext(c.Context, guard.ForegroundSignals()...)
	defer stop()
	c.Context = signaled // Every signal ends the wait for the server and for the lock.
	s, err := openSession(c)
	if err != nil {
		return cmp.Or(context.Cause(signaled), err)
	}
	defer s.Close() // closing the session releases the lock

	r := coordinator.LockRequest{Path: lockPath(w.name), Shared: c.Bool("shared"), NoWait: c.Bool("nowait"), Note: lockNote()}
	lock, err := acquireLock(c, s, r)
	if err != nil {
		return err
	}
	env := append(os.Environ(), "MW_LOCK="+w.name, "MW_FENCE="+strconv.FormatInt(lock.Fence(), 10))
	end, err := runUnder(s, lock, signals, guard.Request{Path: file, Argv: w.argv, Env: env})
	switch {
	case errors.Is(err, errUnkillable):
		return &cmdline.Failure{Err: fmt.Errorf("lock %s: %w", w.name, err), Code: cmdline.ExitFailed}
	case err != nil:
		return &cmdline.Failure{Err: fmt.Errorf("lock %s: the command was terminated: %w", w.name, err), Code: cmdline.ExitFailed}
	case end.Errno == syscall.ENOENT: // the file exists, so its interpreter is missing
		return &cmdline.Failure{Err: fmt.Errorf("%s: %w", w.argv[0], guard.ErrNoInterpreter), Code: 127}
	case end.Errno != 0:
		return notRunnable(w.argv[0], end.Errno)
	case end.Signal != 0:
		return cmdline.Exit(128 + int(end.Signal))
	}
	return cmdline.Exit(end.Code)
}

// openSession opens a ZooKeeper session. The caller must close it.
func openSession(c *cli.Context) (s *coordinator.Session, err error) {
	cfg, connected, err := connect.QuietConfig(c)
	if err != nil {
		return nil, err
	}
	err = connect.WithTimeout(c, func(ctx context.Context) (err error) {
		s, err = coordinator.Connect(ctx, cfg)
		return err
	})
	if err == nil {
		connected()
	}
	return s, err
}

func lockPath(name string) string {
	if strings.HasPrefix(name, "/") {
		return name
	}
	return locksPath + name
}

// lockNote returns the host name and process ID that other contenders see for this process.
func lockNote() []byte {
	host, _ := os.Hostname()
	return fmt.Appendf(nil, "%s, process %d", host, os.Getpid())
}

// acquireLock waits for the lock. It gives up on a signal or when --timeout expires.
func acquireLock(c *cli.Context, s *coordinator.Session, r coordinator.LockRequest) (*coordinator.Lock, error) {
	ctx, cancel := context.WithCancel(c.Context)
	if d := c.Duration("timeout"); d > 0 {
		ctx, cancel = context.WithTimeoutCause(c.Context, d, coordinator.ErrLockHeld)
	}
	defer cancel()
	hint := time.AfterFunc(waitingHint, func() { console.Notef("waiting for the lock %s: %s", c.Args().First(), heldBy(ctx, s, r.Path)) })
	defer hint.Stop()

	lock, err := s.Acquire(ctx, r)
	if err == nil {
		return lock, nil
	}
	if sig, ok := errors.AsType[interrupt.Signal](context.Cause(c.Context)); ok {
		console.Notef("interrupted")
		return nil, cmdline.Exit(sig.Code())
	}
	if errors.Is(err, coordinator.ErrLockHeld) {
		return nil, &cmdline.Failure{Err: fmt.Errorf("lock %s: %s", c.Args().First(), heldBy(c.Context, s, r.Path)), Code: c.Int("conflict-exit-code")}
	}
	return nil, err
}

// heldBy describes the lock's holder and the waiting contenders. It falls back to a generic text if
// the server does not respond within a second.
func heldBy(ctx context.Context, s *coordinator.Session, path string) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	queue, err := s.Contenders(ctx, path)
	if err != nil || len(queue) == 0 {
		return "held by another process"
	}
	who := "another"
	if text, _, err := s.Get(ctx, path+"/"+queue[0].Name); err == nil && len(text) > 0 {
		who = console.Abbreviate(string(text), 80)
	}
	waiting := 0
	for _, one := range queue {
		if !one.Holds {
			waiting++
		}
	}
	if others := len(queue) - waiting - 1; others > 0 {
		who += fmt.Sprintf(" and %d more", others)
	}
	return fmt.Sprintf("held by %s; in the queue: %d", who, waiting)
}

// A command under "mw lock" may run until the session's lease ends. The lease lasts for 0.6 times
// the session timeout, counted from when the last successful probe was sent to the server. Another
// contender can get the lock only after the full session timeout.

// lockWarning returns how long before the end of the lease the command gets SIGTERM. That time is a
// quarter of the lease, so the command survives a server outage of up to 0.45 times the session
// timeout.
func lockWarning(timeout time.Duration) time.Duration { return timeout * 3 / 20 }

// lockSlack returns the time that the guard process gets, after the lease has ended, to confirm
// that all of the command's processes are dead. If the guard misses this deadline, for example
// because it is suspended, it is killed.
func lockSlack(timeout time.Duration) time.Duration { return min(500*time.Millisecond, timeout/10) }

var errUnkillable = fmt.Errorf("%w; it keeps running without the lock", guard.ErrUnkillable)

// runUnder runs a command while the lock is held. It returns the command's exit status after all of
// its descendants have exited. If the command was terminated early, the error gives the reason.
func runUnder(s *coordinator.Session, lock *coordinator.Lock, signals <-chan os.Signal, command guard.Request) (guard.End, error) {
	argv, err := cmdline.GuardArgv()
	if err != nil {
		return guard.End{}, err
	}
	f, err := guard.StartForeground(argv, command, lockWarning(s.Timeout()))
	if err != nil {
		return guard.End{}, err
	}
	defer f.Close()
	slack := lockSlack(s.Timeout())
	f.Extend(s.Lease(), slack)
	lost := lock.Context().Done()
	for {
		select {
		case <-s.Renewed():
			f.Extend(s.Lease(), slack)
		case sig := <-signals:
			f.Signal(sig.(syscall.Signal))
		case <-lost:
			lost = nil
			f.Kill(slack)
		case end := <-f.Ended():
			if end.GuardDied {
				end.Unkillable = !guard.KillDescendants(lock.Context())
			}
			return end, terminationCause(end, lock)
		}
	}
}

// terminationCause returns the reason why the command was terminated early, or nil if it exited on
// its own.
func terminationCause(end guard.End, lock *coordinator.Lock) error {
	switch {
	case end.Errno != 0:
		return nil
	case end.Unkillable:
		return errUnkillable
	case !end.Revoked && !end.Warned && !end.GuardDied:
		return nil
	case lock.Context().Err() != nil:
		return context.Cause(lock.Context())
	case end.GuardDied:
		return errors.New("the command's supervisor died")
	case end.Revoked:
		return coordinator.ErrSessionLost // the lease ended before the server expired the session
	}
	return errors.New("the server stopped responding, and the session was about to expire")
}
