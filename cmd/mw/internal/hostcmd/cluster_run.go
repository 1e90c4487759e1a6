package hostcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/urfave/cli/v2"
	"golang.org/x/sync/errgroup"
)

// unitsTimeout bounds the wait for a host whose systemd units have started.
const unitsTimeout = 5 * time.Minute

func runCommand() *cli.Command {
	return &cli.Command{
		Name:      "run",
		Usage:     "start a host that has joined, with its stored settings",
		UsageText: "mw cluster run [flags] [PROCESS]",
		Description: `Runs the host's processes in the foreground, and restarts a process that exits.
On SIGTERM or Ctrl-C, the worker finishes its tasks, and then the host stops. A
second signal stops the tasks.

The systemd units each run one PROCESS: server, master, worker or agent. The
agent renews the host's certificates and admits new hosts.`,
		Flags:  append([]cli.Flag{dataFlag()}, cmdline.LogFlags()...),
		Action: runHost,
	}
}

func runHost(c *cli.Context) error {
	m, err := openMachine(c)
	if err != nil {
		return err
	}
	process := c.Args().First()
	switch {
	case c.NArg() > 1:
		return cmdline.Usagef(c, "cluster run takes at most one process")
	case !m.Joined():
		return cmdline.Usagef(c, `%s belongs to no cluster; run "mw cluster init" or "mw cluster join" first`, m.Dir)
	case slices.Contains(m.Processes(), process):
		if err := m.checkNotRevoked(c); err != nil {
			return interrupt.IgnoreCancellation(c.Context, err)
		}
		argv, env, err := m.units().Command(process, m.log)
		if err != nil {
			return err
		}
		return syscall.Exec(m.program, argv, env)
	case process != "" && process != host.Agent:
		return cmdline.Usagef(c, "this host has no process %q", process)
	}
	if err := m.reserve(c); err != nil {
		return err
	}
	defer m.release()
	g, err := m.Grant()
	if err == nil {
		err = m.Accept(g)
	}
	if err != nil {
		return err
	}
	if process == "" {
		if err := m.checkNotRevoked(c); err != nil {
			return interrupt.IgnoreCancellation(c.Context, err)
		}
		return m.runInForeground(c, nil)
	}
	host.NotifyStarted(m.log)
	interrupt.SurviveClosedPipes()
	if err = m.RunAgent(c.Context, m.log); errors.Is(err, enroll.ErrRemoved) && m.Systemd {
		console.Notef("%v; removing its units", err)
		return interrupt.IgnoreCancellation(c.Context, m.units().Uninstall(c.Context))
	}
	return err
}

// checkNotRevoked keeps a temporary host from starting tasks that the end of a rotation would cut off. Without an
// answer, the host starts, and the rotation waits for it.
func (m *machine) checkNotRevoked(c *cli.Context) error {
	ctx, cancel := context.WithTimeout(c.Context, removalCheckTimeout)
	defer cancel()
	if m.Temporary && m.IsRevoked(ctx) {
		return &cmdline.Failure{Err: enroll.ErrRevoked, Code: cmdline.ExitDenied}
	}
	return context.Cause(c.Context) // The caller may replace this process, which would forget a signal.
}

// runInForeground runs the host until it receives a signal or is removed. It calls finish, which may be
// nil, once the host is ready.
func (m *machine) runInForeground(c *cli.Context, finish func(context.Context) error) error {
	signaled, stop := interrupt.ServiceContext(c.Context)
	defer stop()
	group, ctx := errgroup.WithContext(signaled)
	hurry := make(chan struct{})
	go func() { // may block until the process exits
		<-interrupt.Second(ctx)
		close(hurry)
	}()

	// The agent outlives the processes, because a draining worker still needs valid certificates.
	agentCtx, stopAgent := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() error { return m.RunAgent(agentCtx, m.log) })
	group.Go(func() error {
		defer stopAgent()
		return host.Supervisor{Host: m.Host, Program: m.program, Hurry: hurry, Log: m.log}.Run(ctx)
	})
	group.Go(func() error {
		if err := m.announce(ctx, c, finish); ctx.Err() == nil {
			return err
		}
		return nil
	})
	err := group.Wait()
	if errors.Is(err, enroll.ErrRemoved) {
		return &cmdline.Failure{Err: errors.Join(err, m.Forget()), Code: cmdline.ExitDenied, Hint: `"mw cluster join" adds it again`}
	}
	return err
}

// startUnits hands the host over to systemd, and waits until it is ready.
func (m *machine) startUnits(c *cli.Context, finish func(context.Context) error) error {
	m.release()
	if err := m.units().Install(c.Context, os.Environ()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, unitsTimeout)
	defer cancel()
	return m.announce(ctx, c, finish)
}

// announce waits until the host is ready, calls finish unless it is nil, and prints the result.
func (m *machine) announce(ctx context.Context, c *cli.Context, finish func(context.Context) error) error {
	node, err := m.AwaitReady(ctx, m.log)
	if err != nil {
		return cmdline.WithHint(fmt.Errorf("%s is not ready: %w", m.Name, err), `its units keep trying; see journalctl -u 'mw-*'`)
	}
	if finish != nil {
		if err := finish(ctx); err != nil {
			return err
		}
	}
	if m.Role == enroll.Server {
		m.logIn(ctx)
	}
	g, err := m.Grant()
	if err != nil {
		return err
	}
	console.Notef("the HTTP API and the web UI are at %s", host.APIURL(g))
	if len(g.Members) == 2 && m.Role == enroll.Server {
		console.Notef("the cluster stops if either of its two servers fails; add a third server")
	}
	if node.Reason != "" { // The drain belongs to the name, so a new machine inherits it.
		console.Notef(`the name %s is drained (%s), so this host gets no tasks until you run "mw undrain %[1]s"`, m.Name, node.Reason)
	}
	fmt.Fprintln(c.App.Writer, m.Name, "is ready") // A closed pipe must not stop the host.
	return nil
}

// logIn logs the user in as the administrator, unless the server has a valid login. A failure must not stop the host.
func (m *machine) logIn(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	switch isNew, err := m.EnsureLogin(ctx, m.log); {
	case err != nil:
		console.Notef("warning: you were not logged in: %v; repeat the command", err)
	case isNew:
		m.linkLogin()
	}
}
