package slurmcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/launch/srun"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"
)

const sallocHelp = `Waits for the requested resources, and then runs the command, or your shell, on
this machine. Each srun in the command starts a step on the allocated nodes. The
allocation ends when the command exits, and salloc returns its exit code.

With --no-shell, salloc exits and leaves the allocation running. Use it with
"srun --jobid", and end it with scancel.

The options are those of Slurm's salloc. Options without an effect are listed on
stderr. salloc and srun connect directly to the job's first worker.

Examples:
   mw slurm salloc --gpus 1 --time 2:00:00
   mw slurm salloc --nodes 2 srun hostname`

// allocationVariable holds the job in which srun starts steps below salloc. SLURM_JOB_ID cannot do that,
// because it may name a job of a real Slurm cluster.
const allocationVariable = "MW_ALLOCATION"

// A sallocCall is a validated command line of salloc.
type sallocCall struct {
	srun.CommandLine
	job        slurm.Submission
	killSignal syscall.Signal // from --kill-command; 0 means none
}

func salloc(c *cli.Context) error {
	line, err := srun.ParseSalloc(c.Args().Slice())
	if err != nil {
		_ = report(c, cmdline.Usagef(c, "%v", err))
		return cmdline.Exit(exitBadOption)
	}
	if done, err := printAbout(c, line.Has); done {
		return err
	}
	call, err := newSallocCall(line)
	if err != nil {
		return err
	}
	warnAboutOptions(c, srun.Salloc, line)
	received, stop := foreground.NotifySignals(c)
	defer stop()
	interrupt.SurviveClosedPipes() // SIGPIPE must not kill salloc before it has released the allocation.
	q, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer q.Close()
	a, err := submitAllocation(c, q, call.job, line.Has("no-shell"))
	if err != nil {
		return fmt.Errorf("Job submit/allocate failed: %w", err)
	}
	id, lasting := a.ref.ID.Short(), context.WithoutCancel(c.Context)
	if err := call.await(c, a); err != nil {
		return errors.Join(fmt.Errorf("Job allocation %s has been revoked: %w", id, err), a.cancel(lasting))
	}
	call.notef("Granted job allocation %s", id)
	if line.Has("no-shell") {
		return nil
	}
	code, err := call.run(a, received)
	_ = report(c, err)
	call.notef("Relinquishing job allocation %s", id)
	a.release(lasting, code)
	return cmdline.Exit(code)
}

func newSallocCall(line srun.CommandLine) (call sallocCall, err error) {
	call.CommandLine = line
	name := "interactive"
	switch {
	case line.Has("no-shell"):
		name = "no-shell"
		if len(line.Command) > 0 {
			return call, errors.New("--no-shell runs no command: remove the option or the command")
		}
	case len(line.Command) > 0:
		name = filepath.Base(line.Command[0])
	default:
		call.Command = []string{cmp.Or(os.Getenv("SHELL"), "/bin/sh")}
	}
	if text := line.Options["immediate"]; text != "" {
		if _, err := strconv.ParseUint(text, 10, 31); err != nil {
			return call, fmt.Errorf("--immediate is %.40q, want a number of seconds", text)
		}
	}
	if text, ok := line.Options["kill-command"]; ok {
		signal, err := records.ParseSignal(cmp.Or(text, "TERM"))
		if err != nil {
			return call, fmt.Errorf("--kill-command: %w", err)
		}
		call.killSignal = unix.SignalNum("SIG" + signal)
	}
	call.job, err = commandSubmission(name, line.JobArgs, func(variable string) (string, bool) {
		return os.LookupEnv(strings.Replace(variable, "SBATCH_", "SALLOC_", 1))
	})
	return call, err
}

// notef prints a message that --quiet suppresses.
func (s *sallocCall) notef(format string, args ...any) {
	if !s.Has("quiet") {
		fmt.Fprintf(os.Stderr, "salloc: "+format+"\n", args...)
	}
}

// await waits until the allocation is granted, and reports a long wait.
func (s *sallocCall) await(c *cli.Context, a *allocation) error {
	ctx, cancel := context.WithCancelCause(c.Context)
	defer cancel(nil)
	defer afterPatience(ctx, a.q, s.CommandLine, a.ref.ID, func() { cancel(errNodesBusy) })()
	defer time.AfterFunc(time.Second, func() {
		s.notef("Pending job allocation %s", a.ref.ID.Short())
		s.notef("job %s queued and waiting for resources", a.ref.ID.Short())
		warnIfUnschedulable(c, a.q, a.ref.ID)
	}).Stop()
	err := a.await(ctx)
	return cmp.Or(context.Cause(ctx), err)
}

// run runs the command on this machine, and returns its exit code.
func (s *sallocCall) run(a *allocation, received <-chan os.Signal) (code int, err error) {
	cmd := exec.Command(s.Command[0], s.Command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.Dir = os.Stdin, os.Stdout, os.Stderr, s.Options["chdir"]
	cmd.Env = append(s.job.AllocationEnvironment(cmd.Environ()), a.variables...)
	cmd.Env = append(cmd.Env, allocationVariable+"="+a.ref.ID.Short())
	if err := cmd.Start(); err != nil {
		return 1, err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for revoked := a.ended; ; {
		select {
		case sig := <-received:
			interrupt.Record(sig)
			if sig == syscall.SIGTERM || sig == syscall.SIGHUP { // The terminal sends the others to the command too.
				_ = cmd.Process.Signal(sig)
			}
		case <-revoked:
			revoked = nil
			s.notef("Job allocation %s has been revoked.", a.ref.ID.Short())
			_ = cmd.Process.Signal(s.killSignal)
		case err := <-exited:
			if cmd.ProcessState == nil {
				return 1, err
			}
			if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
				return 128 + int(status.Signal()), nil
			}
			return cmd.ProcessState.ExitCode(), nil
		}
	}
}
