package autoscale

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

const (
	// squeueInterval limits the load on Slurm's controller.
	squeueInterval = 10 * time.Second

	slurmTimeout = time.Minute // for one command
)

// Slurm is the [Provider] that submits one batch job per worker. The job's name contains the ticket,
// so a job is found even if the autoscaler died before sbatch printed the job ID.
type Slurm struct {
	Launch
	Slots     int
	Offers    task.Amounts // memory and GPUs are requested from Slurm
	TimeLimit time.Duration
	Args      []string // further arguments of sbatch, which override mw's

	states   map[string]JobState // by job name
	listedAt time.Time
}

func jobName(t records.Ticket) string { return "mw-" + t.WorkerName() + "-" + t.Nonce }

// Start implements [Provider].
func (s *Slurm) Start(ctx context.Context, t records.Ticket) error {
	args := []string{
		"--nodes=1", "--ntasks=1", "--no-requeue", fmt.Sprintf("--cpus-per-task=%d", s.Slots),
		fmt.Sprintf("--time=%d", int64((s.TimeLimit+time.Minute-1)/time.Minute)),
		"--output=" + strings.ReplaceAll(s.logPath(t), "%", "%%"),
	}
	if bytes := s.Offers[task.Memory]; bytes > 0 {
		args = append(args, fmt.Sprintf("--mem=%dM", (bytes+1<<20-1)>>20))
	}
	if n := s.Offers[task.GPUs]; n > 0 {
		args = append(args, fmt.Sprintf("--gres=gpu:%d", n))
	}
	args = slices.Concat(args, s.Args, []string{"--job-name=" + jobName(t), "--wrap=exec " + shellLine(s.Argv(t))})
	_ = os.Remove(s.logPath(t)) // an earlier worker's log must not explain this job's failure
	if _, err := s.run(ctx, "sbatch", args...); err != nil {
		return err
	}
	if s.states != nil {
		s.states[jobName(t)] = Queued
	}
	return nil
}

// Jobs implements [Provider]. The states may be squeueInterval old.
func (s *Slurm) Jobs(ctx context.Context, tickets []records.Ticket) ([]Job, error) {
	if s.states == nil || time.Since(s.listedAt) >= squeueInterval {
		out, err := s.run(ctx, "squeue", "--noheader", "--all", "--user="+strconv.Itoa(os.Getuid()), "--format=%T %j")
		if err != nil {
			return nil, err
		}
		s.states, s.listedAt = make(map[string]JobState), time.Now()
		for line := range strings.Lines(out) {
			state, name, _ := strings.Cut(strings.TrimSpace(line), " ")
			if s.states[name] = Running; state == "PENDING" || state == "CONFIGURING" {
				s.states[name] = Queued
			}
		}
	}
	jobs := make([]Job, len(tickets))
	for i, t := range tickets {
		if jobs[i].State = s.states[jobName(t)]; jobs[i].State == Unknown {
			jobs[i] = Job{Finished, s.describeEnd(t, "the Slurm job has ended")}
		}
	}
	return jobs, nil
}

// Cancel implements [Provider].
func (s *Slurm) Cancel(ctx context.Context, t records.Ticket) error {
	_, err := s.run(ctx, "scancel", "--user="+strconv.Itoa(os.Getuid()), "--name="+jobName(t))
	return err
}

// misleadingVariables lists prefixes of environment variables that Slurm's commands must not inherit.
// They would filter the jobs, or describe the job in which the autoscaler itself runs.
var misleadingVariables = []string{"SQUEUE_", "SCANCEL_", "SLURM_MEM_PER_", "SLURM_CPUS_", "SLURM_STEP_", "SLURM_JOB_END_TIME="}

func (s *Slurm) run(ctx context.Context, program string, args ...string) (stdout string, err error) {
	ctx, cancel := context.WithTimeout(ctx, slurmTimeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
	cmd.Env = slices.DeleteFunc(slices.Clone(s.Env), func(variable string) bool {
		return slices.ContainsFunc(misleadingVariables, func(prefix string) bool { return strings.HasPrefix(variable, prefix) })
	})
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %.400s", program, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}
