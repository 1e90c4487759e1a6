package slurmcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/launch/srun"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

const directHint = "this machine needs a direct TCP connection to the job's first worker"

// joinJob runs a step in a job to which this process does not belong. It repeats the call of srun on the job's
// first node.
func joinJob(c *cli.Context, line srun.CommandLine, id string) (err error) {
	args := c.Args().Slice()
	options := args[:len(args)-len(line.Command)]
	if n := len(options); n > 0 && options[n-1] == "--" {
		options = options[:n-1]
	}
	req := step.Request{
		Argv: slices.Concat(options, []string{"--jobid=", "--"}, line.Command),
		Env:  slurm.StepEnvironment(step.WithoutWorkerThreads(os.Environ()), id == os.Getenv(allocationVariable)),
	}
	if req.Limits, err = propagatedLimits(line.Options); err != nil {
		return err
	}
	if !filepath.IsAbs(line.Options["chdir"]) || line.Has("multi-prog") {
		if req.Dir, err = os.Getwd(); err != nil {
			return err
		}
	}
	key := step.NewKey()
	var agent step.Endpoint
	if err := connect.WithClient(c, func(q ops.Queue) (err error) {
		agent, err = requestAgent(c.Context, q, id, key)
		return err
	}); err != nil {
		return fmt.Errorf("Unable to create step for job %.40s: %w", id, err)
	}
	code, err := srun.Join(key, agent, req, ownProcess(), line.Has("pty"))
	if err != nil {
		return cmdline.WithHint(err, "the job must keep running, and %s", directHint)
	}
	return cmdline.Exit(code)
}

// requestAgent asks the job's worker for an agent that accepts the key.
func requestAgent(ctx context.Context, q ops.Queue, id string, key step.PrivateKey) (step.Endpoint, error) {
	readings, err := slurm.ParseJobID(id)
	if err != nil {
		return step.Endpoint{}, err
	}
	for _, job := range readings {
		r := ops.JoinRequest{Key: key.Public()}
		if e := job.Elements; len(e) == 1 && e[0].First == e[0].Last {
			r.Element = &e[0].First
		}
		var agent records.StepAgent
		err := connect.AskWorker(ctx, q, job.Task, r.Element != nil, func() (err error) {
			agent, err = q.Join(ctx, job.Task, r)
			return err
		})
		switch {
		case errors.Is(err, records.ErrNotRunning):
			return step.Endpoint{}, errors.New("the job is not running; try again when squeue shows the state R")
		case !errors.Is(err, submit.ErrNoTask):
			return step.Endpoint{Addrs: agent.Addrs, Key: agent.Key, LostAfter: agent.LostAfter}, err
		}
	}
	return step.Endpoint{}, errInvalidJob
}

func ownProcess() srun.Process {
	return srun.Process{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Env: os.Environ()}
}
