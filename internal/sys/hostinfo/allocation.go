package hostinfo

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// This file detects the limits of the Slurm or PBS job in which a process runs, and
// divides a worker's time limit into working time and shutdown time.

// An Allocation holds the resources that a batch job gives this process. A zero field is unlimited or unknown.
type Allocation struct {
	Job    string // such as "Slurm job 42"; empty outside a batch job
	CPUs   int
	Memory int64     // in bytes
	End    time.Time // when the batch system kills the job
}

// A source supplies everything that detection reads.
type source struct {
	getenv func(name string) string
	run    func(argv ...string) (stdout string, err error)
	now    time.Time
}

// queryTimeout limits a call of squeue or qstat.
const queryTimeout = 20 * time.Second

// DetectAllocation returns the limits of the enclosing batch job. If the batch system cannot be queried, it
// returns the limits from the environment together with the error.
func DetectAllocation(ctx context.Context) (Allocation, error) {
	run := func(argv ...string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		var stderr bytes.Buffer
		cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
		cmd.Stderr, cmd.WaitDelay = &stderr, time.Second
		out, err := cmd.Output()
		if err != nil {
			return "", fmt.Errorf("%s: %w: %.200q", argv[0], err, bytes.TrimSpace(stderr.Bytes()))
		}
		return string(out), nil
	}
	return source{os.Getenv, run, time.Now()}.detect()
}

func (s source) detect() (Allocation, error) {
	switch {
	case s.getenv("SLURM_JOB_ID") != "" && s.getenv("SLURM_CPUS_ON_NODE") != "": // salloc sets only the ID on a login node
		return s.slurm()
	case s.getenv("PBS_JOBID") != "" && s.getenv("PBS_ENVIRONMENT") != "":
		return s.pbs()
	}
	return Allocation{}, nil
}

func (s source) number(variable string) int64 { return parseNumber(s.getenv(variable)) }

// parseNumber parses a decimal number below 2^32. It returns 0 for any other text.
func parseNumber(text string) int64 {
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0
	}
	return int64(n)
}

// parseClock parses a duration of the form [[[DAYS-]HOURS:]MINUTES:]SECONDS.
func parseClock(text string) (d time.Duration, ok bool) {
	const maxSeconds = 100 * 365 * 24 * 3600
	days, clock, hasDays := strings.Cut(text, "-")
	if !hasDays {
		days, clock = "0", text
	}
	fields := strings.Split(clock, ":")
	if len(fields) > 3 || hasDays && len(fields) != 3 {
		return 0, false
	}
	var seconds uint64
	for _, field := range fields {
		n, err := strconv.ParseUint(field, 10, 32)
		if err != nil {
			return 0, false
		}
		seconds = seconds*60 + n
	}
	n, err := strconv.ParseUint(days, 10, 32)
	if err != nil {
		return 0, false
	}
	return time.Duration(min(seconds+n*24*3600, maxSeconds)) * time.Second, true
}

// ShutdownTime returns how long before its time limit a worker stops its tasks. That time covers the
// grace period of the commands and the upload of their output.
func ShutdownTime(limit, grace time.Duration) time.Duration {
	return min(min(grace, limit)+time.Minute, limit/4)
}
