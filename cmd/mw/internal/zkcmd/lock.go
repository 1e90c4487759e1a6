package zkcmd

import (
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
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/urfave/cli/v2"
)

// locksPath has the locks that are given by a name.
const locksPath = "/locks/"

// waitingHint is how long mw lock waits before it says who holds the lock.
const waitingHint = 2 * time.Second

func LockCommand() *cli.Command {
	return &cli.Command{
		Name:        "lock",
		Usage:       "run a command while holding a lock",
		UsageText:   "mw lock NAME [flags] -- PROGRAM [ARGUMENT]…",
		Description: lockHelp,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "nowait", Aliases: []string{"n"}, Usage: "do not wait for a lock that another holds"},
			&cli.DurationFlag{Name: "timeout", Aliases: []string{"w"}, Usage: "wait for the lock `D` at most", DefaultText: "none"},
			&cli.BoolFlag{Name: "shared", Aliases: []string{"s"}, Usage: "share the lock with others that do"},
			&cli.IntFlag{Name: "conflict-exit-code", Aliases: []string{"E"}, Value: cmdline.ExitTimedOut, Usage: "exit with `N` if the lock was not to be had"},
		}, cmdline.ServiceFlags()...),
		Action: runLock,
	}
}

const lockHelp = `Waits for the lock, runs the program here, with this terminal and environment,
and releases the lock when the program has ended. Exits with its code, 128+n if
signal n ended it, 126 or 127 if it could not be started.

Contenders on all machines get the lock in the order they came. NAME stands for
the znode /locks/NAME, or for itself if it begins with /. Locks taken with
--shared are held side by side.

Exits 124, or what -E says, if the lock was not to be had: --timeout passed, or
another holds it and --nowait was given. 125: the lock was lost and the program
was ended, or mw failed. 69: no server.

Before the lock can be given to another, the program gets SIGTERM, and then,
with all that it has started, SIGKILL; also when mw lock is paused or killed.
What it leaves behind in the background is killed, too. MW_LOCK is the name of
the lock, MW_FENCE a number that grows from holder to holder.

SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1 and SIGUSR2 are passed on to the
program. Ctrl-Z loses the lock. Write "sudo mw lock x -- job", not "mw lock x --
sudo job": a process of another user cannot be ended.

Examples:
   mw lock backup -- ./backup.sh
   mw lock deploy --nowait -- make deploy      not now if somebody does already
   mw lock db --timeout 30 -- psql -f migrate.sql
   mw lock data --shared -- ./report.sh        beside other reports
   mw lock nightly -n -E 0 -- ./nightly.sh     in cron on each host: one runs it`

// lockWords is a command line after the flags: NAME [flags] [--] PROGRAM…
type lockWords struct {
	name  string
	flags []string // those after the name
	argv  []string
}

// parseLockWords splits the words. Flags after the name end with "--".
func parseLockWords(words []string) (w lockWords, problem string) {
	if len(words) == 0 {
		return w, "which lock?"
	}
	w.name, w.argv = words[0], words[1:]
	if len(w.argv) > 0 && strings.HasPrefix(w.argv[0], "-") {
		end := slices.Index(w.argv, "--")
		if end < 0 {
			return w, fmt.Sprintf("%q is no program: the program and its arguments stand after --", w.argv[0])
		}
		w.flags, w.argv = w.argv[:end], w.argv[end+1:]
	}
	switch {
	case w.name == "" || strings.HasSuffix(w.name, "/"):
		return w, fmt.Sprintf("%q names no lock", w.name)
	case coordinator.CheckPath(lockPath(w.name)) != nil:
		return w, fmt.Sprintf("%q cannot name a znode", w.name)
	case len(w.argv) == 0:
		return w, fmt.Sprintf("what is to run under the lock %q?", w.name)
	}
	return w, ""
}

func runLock(c *cli.Context) error {
	words := c.Args().Slice()
	moved := c.Context.Value(cmdline.FlagsMovedKey{}) != nil
	if !moved && cmdline.AfterDoubleDash(cmdline.Argv(c), words) && !slices.Contains(words, "--") {
		return cmdline.Usagef(c, "which lock? Its name stands before --")
	}
	w, problem := parseLockWords(words)
	if problem != "" {
		return cmdline.Usagef(c, "%s", problem)
	}
	switch {
	case moved && words[1] != "--":
		return cmdline.Usagef(c, "%q is no flag", words[0])
	case len(w.flags) > 0:
		line := slices.Concat(cmdline.Argv(c)[:len(cmdline.Argv(c))-len(words)], w.flags, []string{w.name, "--"}, w.argv)
		return cmdline.Rerun(context.WithValue(c.Context, cmdline.FlagsMovedKey{}, true), c, line)
	}
	if !slices.Contains(words, "--") && !cmdline.AfterDoubleDash(cmdline.Argv(c), words) {
		cmdline.WarnMisplacedFlag(c, w.argv)
	}
	if d := c.Duration("timeout"); d < 0 {
		return cmdline.Usagef(c, "--timeout is %s, must not be negative", d)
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

// notRunnable says, as shells do, that a program cannot be found or executed.
func notRunnable(name string, err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return &cmdline.Failure{Err: fmt.Errorf("%s: command not found", name), Code: 127}
	}
	if inner := errors.Unwrap(err); inner != nil {
		err = inner
	}
	return &cmdline.Failure{Err: fmt.Errorf("%s: %w", name, err), Code: 126}
}

func lockAndRun(c *cli.Context, w lockWords, file string) error {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, guard.ForegroundSignals()...) // from before we hold the lock, so that no signal kills us while we do
	defer signal.Stop(signals)
	s, err := openSession(c)
	if err != nil {
		return err
	}
	defer s.Close() // which releases the lock, and does not wait long for the service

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
		return &cmdline.Failure{Err: fmt.Errorf("lock %s: the command was ended: %w", w.name, err), Code: cmdline.ExitFailed}
	case end.Errno == syscall.ENOENT: // exec.LookPath has found the file
		return &cmdline.Failure{Err: fmt.Errorf("%s: %w", w.argv[0], guard.ErrNoInterpreter), Code: 127}
	case end.Errno != 0:
		return notRunnable(w.argv[0], end.Errno)
	case end.Signal != 0:
		return cmdline.Exit(128 + int(end.Signal))
	}
	return cmdline.Exit(end.Code)
}

// openSession connects; the caller closes it.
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

// lockNote tells others who holds the lock, or waits for it.
func lockNote() []byte {
	host, _ := os.Hostname()
	return fmt.Appendf(nil, "%s, process %d", host, os.Getpid())
}

// acquireLock waits for the lock until a signal comes or --timeout passes.
func acquireLock(c *cli.Context, s *coordinator.Session, r coordinator.LockRequest) (*coordinator.Lock, error) {
	signaled, stop := interrupt.NotifyContext(c.Context, guard.ForegroundSignals()...)
	defer stop()
	ctx, cancel := context.WithCancel(signaled)
	if d := c.Duration("timeout"); d > 0 {
		ctx, cancel = context.WithTimeoutCause(signaled, d, coordinator.ErrLockHeld)
	}
	defer cancel()
	hint := time.AfterFunc(waitingHint, func() { console.Notef("waiting for the lock %s: %s", c.Args().First(), heldBy(ctx, s, r.Path)) })
	defer hint.Stop()

	lock, err := s.Acquire(ctx, r)
	if err == nil {
		return lock, nil
	}
	if sig, ok := errors.AsType[interrupt.Signal](context.Cause(signaled)); ok {
		console.Notef("interrupted")
		return nil, cmdline.Exit(sig.Code())
	}
	if errors.Is(err, coordinator.ErrLockHeld) {
		return nil, &cmdline.Failure{Err: fmt.Errorf("lock %s: %s", c.Args().First(), heldBy(c.Context, s, r.Path)), Code: c.Int("conflict-exit-code")}
	}
	return nil, err
}

// heldBy says who holds a lock, if the service answers within a second.
func heldBy(ctx context.Context, s *coordinator.Session, path string) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	queue, err := s.Contenders(ctx, path)
	if err != nil || len(queue) == 0 {
		return "held by another"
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

// A command under a lock may run for 0.6 of the session timeout after the last answer of
// the service: the session's lease. Another can get the lock when all of it has passed.

// lockWarning is how long before that the command is asked to end: a quarter of the
// lease, so that it survives a silence of the service of 0.45 of the timeout.
func lockWarning(timeout time.Duration) time.Duration { return timeout * 3 / 20 }

// lockSlack is how long after that the guard may take to report that everything is
// dead. One that is stopped does not, and is killed.
func lockSlack(timeout time.Duration) time.Duration { return min(500*time.Millisecond, timeout/10) }

var errUnkillable = fmt.Errorf("%w without the lock", guard.ErrUnkillable)

// runUnder runs a command under a lock. It returns how the command ended, when
// everything that it started has ended, too. The error says why it was ended before
// its time.
func runUnder(s *coordinator.Session, lock *coordinator.Lock, signals <-chan os.Signal, command guard.Request) (guard.End, error) {
	argv, err := daemon.GuardArgv()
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
			return end, whyEnded(end, lock)
		}
	}
}

// whyEnded says why the command was ended before its time, nil if it was not.
func whyEnded(end guard.End, lock *coordinator.Lock) error {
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
		return errors.New("the guard of the command died")
	case end.Revoked:
		return coordinator.ErrSessionLost // before the service says so
	}
	return errors.New("the service did not answer, and the session was about to be lost")
}
