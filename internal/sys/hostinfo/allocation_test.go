package hostinfo

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var now = time.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC)

// fake returns a source with the variables "NAME=VALUE …". Its commands print output, or fail if output is empty.
func fake(env, output string) source {
	return source{
		now: now,
		getenv: func(name string) string {
			for pair := range strings.FieldsSeq(env) {
				if value, ok := strings.CutPrefix(pair, name+"="); ok {
					return value
				}
			}
			return ""
		},
		run: func(...string) (string, error) {
			if output == "" {
				return "", errors.New("not found")
			}
			return output, nil
		},
	}
}

const (
	inSlurm = "SLURM_JOB_ID=42 SLURM_CPUS_ON_NODE=8 "
	inPBS   = "PBS_JOBID=7.head PBS_ENVIRONMENT=PBS_BATCH "
	qstat   = "Job Id: 7.head\n    resources_used.walltime = 00:09:00\n    Resource_List.mem = 8gb\n    Resource_List.nodect = 2\n    Resource_List.walltime = 72:00:00\n"
)

func TestDetect(t *testing.T) {
	for _, tt := range []struct {
		name, env, output string
		cpus              int
		megabytes         int64
		left              time.Duration
		fails             bool
	}{
		{name: "no job"},
		{name: "login node after salloc", env: "SLURM_JOB_ID=42 SLURM_MEM_PER_NODE=1024"},
		{"batch script", inSlurm + "SLURM_CPUS_PER_TASK=2 SLURM_MEM_PER_NODE=1024", "42 1:00\n", 8, 1024, time.Minute, false},
		{"memory per CPU", inSlurm + "SLURM_MEM_PER_CPU=100", "42 1-02:03:04\n", 8, 800, 26*time.Hour + 184*time.Second, false},
		{"whole node", inSlurm + "SLURM_MEM_PER_NODE=0", "42 UNLIMITED\n", 8, 0, 0, false},
		{"job array", inSlurm, "43 9:00\n42 2:00\n", 8, 0, 2 * time.Minute, false},
		{"end in a variable", inSlurm + "SLURM_JOB_END_TIME=1772449200", "", 8, 0, time.Hour, false},
		{"srun", inSlurm + "SLURM_STEP_TASKS_PER_NODE=2(x3),4 SLURM_NODEID=3 SLURM_MEM_PER_NODE=1024", "42 0:30", 2, 256, 30 * time.Second, false},
		{"no squeue", inSlurm + "SLURM_MEM_PER_NODE=1024", "", 8, 1024, 0, true},
		{"invalid time", inSlurm, "42 INVALID", 8, 0, 0, true},
		{"OpenPBS", inPBS + "NCPUS=4", qstat + "    stime = Mon Mar  2 09:50:00 2026\n", 4, 4096, 72*time.Hour - 10*time.Minute, false},
		{"Torque", inPBS + "PBS_NUM_PPN=3", qstat, 3, 4096, 72*time.Hour - 9*time.Minute, false},
		{"Torque without qstat", inPBS + "PBS_NUM_PPN=3 PBS_WALLTIME=3600", "", 3, 0, time.Hour, true},
		{"no qstat", inPBS + "NCPUS=4", "", 4, 0, 0, true},
	} {
		l, err := fake(tt.env, tt.output).detect()
		var left time.Duration
		if !l.End.IsZero() {
			left = l.End.Sub(now)
		}
		if l.CPUs != tt.cpus || l.Memory != tt.megabytes<<20 || left != tt.left || (err != nil) != tt.fails {
			t.Errorf("%s: got %d CPUs, %d MiB, %s left, error %v", tt.name, l.CPUs, l.Memory>>20, left, err)
		}
	}
}

func FuzzDetect(f *testing.F) {
	f.Add(inSlurm+"SLURM_STEP_TASKS_PER_NODE=2(x3),4 SLURM_MEM_PER_CPU=4294967295", "42 4294967295-1:2:3")
	f.Add(inPBS, qstat)
	f.Fuzz(func(t *testing.T, env, output string) {
		if l, _ := fake(env, output).detect(); l.CPUs < 0 || l.Memory < 0 {
			t.Errorf("negative limits: %+v", l)
		}
	})
}

func TestRetry(t *testing.T) {
	busy := errors.New("socket timed out")
	for _, tt := range []struct {
		failure  error
		patience time.Duration
		calls    int
	}{{busy, time.Hour, 10}, {busy, 5 * time.Second, 3}, {busy, 0, 1}, {exec.ErrNotFound, time.Hour, 1}} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			_, err := RetryAllocation(t.Context(), tt.patience, func(context.Context) (Allocation, error) {
				if calls++; calls < 10 {
					return Allocation{}, tt.failure
				}
				return Allocation{}, nil
			})
			if calls != tt.calls || (err == nil) != (calls == 10) {
				t.Errorf("%+v: got %d calls and the error %v", tt, calls, err)
			}
		})
	}
}
