package slurmcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/urfave/cli/v2"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
)

const sbatchHelp = `Submits a script, which is read from stdin if no file is named, and prints
"Submitted batch job ID". The command line overrides SBATCH_* variables, which
override the script's #SBATCH, #PBS and #BSUB lines.

The job receives your whole environment, encrypted so that only workers can read
it. The job runs in the current directory, and writes its output to
slurm-ID.out there. Options without an effect in mw are listed on stderr.

The options are those of Slurm's sbatch. The additional option --dry-run prints
the equivalent flags of "mw submit" and the job's variables, and submits
nothing.

Examples:
   mw slurm sbatch --time 2:00:00 --cpus-per-task 4 job.sh
   mw slurm sbatch --array 1-100%8 --wrap './step $SLURM_ARRAY_TASK_ID'`

// exitBadOption is the exit code of Slurm's sbatch for an invalid option.
const exitBadOption = 255

func sbatch(c *cli.Context) error {
	badOption := func(err error) error {
		_ = report(c, err)
		return cmdline.Exit(exitBadOption)
	}
	in, err := jobscript.ParseInvocation(c.Args().Slice(), os.LookupEnv)
	if err != nil {
		return badOption(cmdline.Usagef(c, "%v", err))
	}
	if done, err := printAbout(c, func(name string) bool { return has(in.Options, name) }); done {
		return err
	}
	script, err := readScript(c.Context, in)
	if err != nil {
		return err
	}
	from, err := currentCaller()
	if err != nil {
		return err
	}
	s, err := slurm.NewSubmission(in, script, from, time.Now())
	if err != nil {
		return badOption(err)
	}
	isTrial := has(s.Job.Options, "dry-run") || has(s.Job.Options, "test-only")
	if !console.IsOutputMerged() || isTrial {
		printWarnings(c, &s)
	}
	switch {
	case has(s.Job.Options, "dry-run"):
		return write(c, s.Describe())
	case isTrial:
		notef(c, "test only", "the job is valid, and was not submitted")
		return nil
	}
	return connect.WithClient(c, func(q ops.Queue) error { return submitJob(c, q, s) })
}

// printWarnings prints and removes the submission's warnings.
func printWarnings(c *cli.Context, s *slurm.Submission) {
	for _, text := range s.Warnings {
		notef(c, "warning", "%s", text)
	}
	s.Warnings = nil
}

func has(options map[string]string, name string) bool {
	_, ok := options[name]
	return ok
}

// readScript returns the script that --wrap defines, or reads it from its file or from stdin.
func readScript(ctx context.Context, in jobscript.Invocation) (s jobscript.Script, err error) {
	name, file := "sbatch", os.Stdin
	switch {
	case has(in.Options, "wrap") && len(in.Args) > 0:
		return s, errors.New("Script arguments not permitted with --wrap option")
	case has(in.Options, "wrap"):
		// The no-op command keeps the text from being read as directives.
		return jobscript.Read("wrap", []byte("#!/bin/sh\n:\n"+in.Options["wrap"]+"\n"))
	case len(in.Args) > 0 && in.Args[0] != "/dev/stdin":
		name = in.Args[0]
		if file, err = os.Open(name); err != nil {
			return s, fmt.Errorf("Unable to open file %s: %w", name, errors.Unwrap(err))
		}
		defer file.Close()
	}
	text, err := interrupt.Await(ctx, func() ([]byte, error) { return io.ReadAll(io.LimitReader(file, task.MaxStdin+1)) })
	switch {
	case err != nil:
		return s, err
	case len(text) > task.MaxStdin:
		return s, fmt.Errorf("the script is larger than %d KiB: submit a short script that runs it", task.MaxStdin>>10)
	}
	if s, err = jobscript.Read(name, text); err != nil {
		return s, fmt.Errorf("Batch script %w", err)
	}
	return s, nil
}

func currentCaller() (from jobscript.Caller, err error) {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	from = jobscript.Caller{User: login(), Umask: fmt.Sprintf("%03o", mask)}
	from.Host, _ = os.Hostname()
	from.Dir, err = os.Getwd()
	return from, err
}

func submitJob(c *cli.Context, q ops.Queue, s slurm.Submission) error {
	ref, err := create(c.Context, q, s, func(s *slurm.Submission) {
		if console.IsOutputMerged() {
			s.DeferWarnings()
		}
		printWarnings(c, s)
	})
	if err != nil {
		return fmt.Errorf("Batch job submission failed: %w", err)
	}
	options, id := s.Job.Options, ref.ID.Short()
	if !console.IsOutputMerged() && !has(options, "quiet") {
		warnIfUnschedulable(c, q, ref.ID)
	}
	switch named := has(options, "clusters"); {
	case has(options, "parsable") && named:
		err = write(c, id+";"+slurm.ClusterName+"\n")
	case has(options, "parsable"):
		err = write(c, id+"\n")
	case has(options, "quiet"):
	case named:
		err = write(c, "Submitted batch job "+id+" on cluster "+slurm.ClusterName+"\n")
	default:
		err = write(c, "Submitted batch job "+id+"\n")
	}
	if err != nil || !has(options, "wait") {
		return err
	}
	return waitForJob(c.Context, q, ref)
}

// create completes the spec with its queue, its dependencies and the caller's environment, and submits it.
// Before that, it calls the warn function to deliver the submission's warnings.
func create(ctx context.Context, q ops.Queue, s slurm.Submission, warn func(*slurm.Submission)) (ref ops.Ref, err error) {
	if len(s.Partitions()) > 1 {
		cluster, err := readCluster(ctx, q)
		if err != nil {
			return ref, fmt.Errorf("choose a partition: %w", err)
		}
		s.ChoosePartition(cluster)
	}
	if s.Spec.QueueName() != task.DefaultQueue {
		queues, _, _ := q.Queues(ctx) // A failed request suppresses the warning.
		if text := s.PartitionWarning(queues); text != "" {
			s.Warnings = append(s.Warnings, text)
		}
	}
	if text := ops.PreemptionWarning(ctx, q, s.Spec); text != "" {
		s.Warnings = append(s.Warnings, text)
	}
	warn(&s)
	limits, err := propagatedLimits(s.Job.Options)
	if err != nil {
		return ref, err
	}
	spec := s.Spec
	spec.Env[proc.UlimitVariable] = string(limits)
	if spec.Singleton {
		namesakes, err := ops.SingletonDependencies(ctx, q, spec.Name, caller.From(ctx).Name)
		if err != nil {
			return ref, err
		}
		for _, a := range namesakes {
			s.Dependencies = append(s.Dependencies, ops.Dependency{After: a})
		}
	}
	if len(s.Dependencies) > 0 {
		if spec.After, err = q.ResolveDependencies(ctx, s.Dependencies); err != nil {
			return ref, fmt.Errorf("Job dependency problem: %w", err)
		}
	}
	if spec, err = ops.WithEnvironment(ctx, q, spec, s.Exported(step.WithoutWorkerThreads(os.Environ()))); err != nil {
		return ref, err
	}
	if spec.Array == nil {
		return foreground.Submit(ctx, q, spec)
	}
	a, err := q.SubmitArray(ctx, spec, s.Elements)
	if err != nil && a.ID != "" && ctx.Err() == nil { // An interrupted submit cancels its array.
		err = cmdline.WithHint(err, `the array runs only if all its values were stored; remove it with "scancel %s"`, a.ID.Short())
	}
	return a.Ref, err
}

// propagatedLimits returns the caller's umask, and the resource limits that --propagate selects.
func propagatedLimits(options map[string]string) (proc.Ulimits, error) {
	list, ok := options["propagate"]
	if !ok {
		list = proc.PortableUlimits
	}
	return proc.CurrentUlimits().Select(list)
}

// warnIfUnschedulable prints a warning if no current worker can run a job. Slurm rejects such a job,
// but mw keeps it, because workers come and go.
func warnIfUnschedulable(c *cli.Context, q ops.Queue, id task.ID) {
	ctx, cancel := context.WithTimeout(c.Context, 2*time.Second)
	defer cancel()
	if !connect.AwaitDevStartup(ctx) {
		return
	}
	if r, err := q.PendingReason(ctx, id); err == nil && r.Topic == "workers" {
		notef(c, "warning", "the job is pending: %s", strings.TrimSpace(r.Text))
	}
}

// waitForJob implements --wait. The exit code is the highest of the job's or its elements' codes.
func waitForJob(ctx context.Context, q ops.Queue, ref ops.Ref) error {
	r, err := q.Wait(ctx, ref)
	if err != nil || r.Status == task.StatusDone {
		return err
	}
	jobs, err := newJobReader(ctx, q, slurm.Filter{IDs: []string{ref.ID.Short()}}).read()
	highest := 1
	for _, j := range jobs {
		code, _ := j.ExitCode()
		highest = max(highest, code)
	}
	if err != nil {
		return err
	}
	return cmdline.Exit(highest)
}
