package slurmcmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/launch/srun"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

const srunHelp = `Inside a job, starts a step: one process per rank, on the job's nodes. Steps
that run concurrently share the job's CPUs and GPUs. Signals are forwarded to
the ranks. The exit code is the highest of their codes, or 128+n for signal n.

Outside a job, submits a job for the step and waits for it. With --pty, or if
stdin is a file or a pipe, srun connects directly to the job's first worker.

With --jobid, or below salloc, starts a step in one of your running jobs. This
also needs a direct connection. Add --overlap if other steps use the job's CPUs.

The options are those of Slurm's srun. Options without an effect, such as
--cpu-bind, are listed on stderr. srun provides PMI-1, which MPICH uses. Start
programs that use Open MPI with mpirun.

Examples:
   srun --ntasks 4 --label hostname
   srun --cpus-per-task 4 --mem 8G --pty bash
   srun --jobid 42 --overlap nvidia-smi`

func runSrun(c *cli.Context) error {
	line, err := srun.Parse(c.Args().Slice())
	if err != nil {
		_ = report(c, cmdline.Usagef(c, "%v", err))
		return cmdline.Exit(exitBadOption)
	}
	if done, err := printAbout(c, line.Has); done {
		return err
	}
	if line.Options["mpi"] == "list" {
		_, err := io.WriteString(c.App.Writer, srun.MPITypes)
		return err
	}
	if len(line.Command) == 0 {
		return errors.New("No command given to execute.") //lint:ignore ST1005 Slurm's text
	}
	job, err := step.ReadJob()
	allocated := os.Getenv(allocationVariable)
	id := cmp.Or(line.Options["jobid"], allocated)
	isOwnJob := err == nil && allocated == "" && id == os.Getenv("SLURM_JOB_ID")
	switch {
	case id != "" && !isOwnJob:
		return joinJob(c, line, id)
	case errors.Is(err, step.ErrNoJob):
		return submitStep(c, line)
	case err != nil:
		return err
	}
	if os.Getenv(reportedVariable) == "" {
		warnAboutOptions(c, srun.InJob, line)
	}
	_ = os.Unsetenv(reportedVariable)
	code, err := srun.Run(line, job, ownProcess())
	_ = report(c, err)
	return cmdline.Exit(code)
}

// reportedVariable is set for the call of srun that is a job's command. The submitter has reported its options.
const reportedVariable = "SRUN_OPTIONS_REPORTED"

func warnAboutOptions(c *cli.Context, in srun.OptionContext, line srun.CommandLine) {
	if text := srun.OptionWarning(in, line.Settings); text != "" {
		notef(c, "warning", "%s", text)
	}
}

var errNodesBusy = errors.New("Unable to allocate resources: Requested nodes are busy")

// afterPatience calls the giveUp function if the job is not running after the time that --immediate allows.
func afterPatience(ctx context.Context, q ops.Queue, line srun.CommandLine, id task.ID, giveUp func()) (stop func() bool) {
	seconds, _ := strconv.ParseInt(cmp.Or(line.Options["immediate"], "1"), 10, 32) // The caller has reported an invalid value.
	if !line.Has("immediate") || seconds <= 0 {
		return func() bool { return false }
	}
	return time.AfterFunc(time.Duration(seconds)*time.Second, func() {
		if running, _ := q.Running(ctx, []task.ID{id}); running == 0 {
			giveUp()
		}
	}).Stop
}

// submitStep submits a job whose command is the same call of srun, and waits for it.
func submitStep(c *cli.Context, line srun.CommandLine) error {
	s, err := stepSubmission(line, c.Args().Slice())
	if err != nil {
		return err
	}
	warnAboutOptions(c, srun.OutsideJob, line)
	var key step.PrivateKey
	if line.Has("pty") || !line.Has("input") && stdinHasData() {
		key = foreground.MakeInteractive(&s.Spec)
	}
	signals, stop := foreground.NotifySignals(c)
	defer stop()
	q, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer q.Close()
	canceller := &foreground.Canceller{Client: q}
	if canceller.Task, err = create(c.Context, q, s, func(s *slurm.Submission) { printWarnings(c, s) }); err != nil {
		return err
	}
	var hasGivenUp atomic.Bool
	defer afterPatience(c.Context, q, line, canceller.Task.ID, func() {
		hasGivenUp.Store(true)
		_, _ = q.RequestCancel(c.Context, canceller.Task) // After a failure, srun keeps waiting for the job.
	})()
	if ctx := context.WithoutCancel(c.Context); key != nil {
		err = foreground.Interact(ctx, signals, canceller, key, line.Has("pty"))
	} else {
		err = foreground.Attach(ctx, signals, canceller, true)
	}
	r := canceller.Result.Load()
	if hasGivenUp.Load() && r != nil && r.Status == task.StatusCancelled {
		return errNodesBusy
	}
	if err != nil && c.Context.Err() == nil && r != nil && r.Status == task.StatusFailed && r.Last.Exit != 0 {
		return cmdline.Exit(r.Last.Exit) // Slurm reserves no exit codes.
	}
	return err
}

// stepSubmission returns the job for a call of srun with the given arguments.
func stepSubmission(line srun.CommandLine, args []string) (s slurm.Submission, err error) {
	s, err = commandSubmission(filepath.Base(line.Command[0]), line.JobArgs, func(name string) (string, bool) {
		if name == "SBATCH_PARTITION" {
			return os.LookupEnv("SLURM_PARTITION")
		}
		return "", false
	})
	if err == nil {
		s.RunProgram(append([]string{"srun"}, args...))
		s.Spec.Env[reportedVariable] = "1"
	}
	return s, err
}

// commandSubmission returns a job without a script. The options and variables are those of sbatch.
func commandSubmission(name string, options []string, lookupEnv func(string) (string, bool)) (s slurm.Submission, err error) {
	in, err := jobscript.ParseInvocation(append([]string{"--no-requeue", "--job-name=" + name}, options...), lookupEnv)
	if err != nil {
		return s, err
	}
	empty, err := jobscript.Read("srun", []byte("#!/bin/sh\n:\n"))
	from, callerErr := currentCaller()
	if err = errors.Join(err, callerErr); err != nil {
		return s, err
	}
	return slurm.NewSubmission(in, empty, from, time.Now())
}

// stdinHasData reports whether stdin is redirected from anything but a device such as /dev/null.
func stdinHasData() bool {
	info, err := os.Stdin.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice == 0
}
