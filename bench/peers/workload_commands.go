package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/testing/slurmcluster"
)

const (
	commandSlots = 4  // A node of package slurmcluster has as many CPUs.
	slurmDivisor = 50 // Slurm gets fewer commands, because it starts only a few per second.
)

// A batchFunc returns a client command that runs "touch DIR/i" for each i from 1 to n, and waits
// for all of them.
type batchFunc func(dir string, n int) *exec.Cmd

func commandsWorkload(config) *workload {
	slurm := kind{name: "slurm", programs: []program{
		{name: "slurmctld", places: []string{"/usr/sbin"}, pack: "slurmctld"},
		{name: "slurmd", places: []string{"/usr/sbin"}, pack: "slurmd"},
		{name: "sbatch", pack: "slurm-client"},
	}}
	parallel := kind{name: "parallel", programs: []program{{name: "parallel", pack: "parallel", install: fromDebian}}}
	dask := kind{name: "dask", programs: []program{{name: "dask", pack: "distributed", install: fromConda}}}
	return &workload{
		rows: []row{
			{"commands", "commands", "%.0f"},
			{"rate", "commands per second", "%.1f"},
			{"cpu", "CPU time per command, ms", "%.2f"},
			{"one", "a batch of one command, ms", "%.0f"},
		},
		Columns: []column{
			{Name: "mw, array", kind: mwKind, measure: measureMWArray},
			{Name: "mw, tasks", kind: mwKind, measure: measureMWTasks},
			{Name: "Slurm, array", kind: slurm, measure: measureSlurm},
			{Name: "GNU parallel", kind: parallel, measure: measureParallel},
			{Name: "Dask", kind: dask, measure: measureDask},
		},
		Method: fmt.Sprintf(`Each system runs "touch FILE" on %d slots, and the benchmark then counts the files. The servers and workers are already running.
Times cover one client process from its start to its exit. CPU time includes the client, the servers, the workers and the commands.
mw syncs every task to disk; GNU parallel and Dask keep their queues in memory. Dask has %[1]d worker processes with one thread each.
Slurm has one node, no accounting, and SchedulerParameters=batch_sched_delay=0,sched_interval=1. Its client polls squeue every 100 ms.`, commandSlots),
	}
}

// measureBatches runs a warm-up, single commands, and a batch of n commands. The list "daemons" holds
// the processes whose CPU time counts in addition to the client's.
func measureBatches(ctx context.Context, t *trial, n int, daemons []int, batch batchFunc, v values) error {
	run := func(n int) (elapsed, cpu time.Duration, err error) {
		dir, err := os.MkdirTemp(t.dir, "files")
		if err != nil {
			return 0, 0, err
		}
		before, err := cpuTime(daemons...)
		if err != nil {
			return 0, 0, err
		}
		cmd, start := batch(dir, n), time.Now()
		if _, err := runToEnd(ctx, cmd); err != nil {
			return 0, 0, err
		}
		elapsed = time.Since(start)
		after, err := cpuTime(daemons...)
		if files, readErr := os.ReadDir(dir); len(files) != n {
			err = errors.Join(err, readErr, fmt.Errorf("only %d of %d commands ran", len(files), n))
		}
		return elapsed, after - before + cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
	}
	if _, _, err := run(commandSlots); err != nil {
		return err
	}
	var singles []values
	for range 3 {
		elapsed, _, err := run(1)
		if err != nil {
			return err
		}
		singles = append(singles, values{"one": elapsed.Seconds() * 1e3})
	}
	elapsed, cpu, err := run(n)
	v["one"], v["commands"] = medians(singles)["one"], float64(n)
	v["rate"], v["cpu"] = float64(n)/elapsed.Seconds(), cpu.Seconds()*1e3/float64(n)
	return err
}

func measureMWArray(ctx context.Context, t *trial, v values) error {
	return measureMW(ctx, t, v, func(dir string, n int) *exec.Cmd {
		return t.command(t.found["mw"], "submit", "--array", fmt.Sprint("1-", n), "--", "touch", dir+"/{}")
	})
}

func measureMWTasks(ctx context.Context, t *trial, v values) error {
	return measureMW(ctx, t, v, func(dir string, n int) *exec.Cmd {
		return withLines(t.command(t.found["mw"], "submit", "-"), "touch "+dir+"/", n)
	})
}

func measureMW(ctx context.Context, t *trial, v values, batch batchFunc) error {
	q, err := startCommands(ctx, t, commandSlots)
	if err != nil {
		return err
	}
	q.close()
	return measureBatches(ctx, t, t.cfg.commands, t.pids(), batch, v)
}

// withLines gives cmd n lines of input, each of which is the prefix followed by the line's number.
func withLines(cmd *exec.Cmd, prefix string, n int) *exec.Cmd {
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, "%s%d\n", prefix, i+1)
	}
	cmd.Stdin = strings.NewReader(lines.String())
	return cmd
}

func measureParallel(ctx context.Context, t *trial, v values) (err error) {
	// The version is a date without dots, which versionOf would not find.
	if t.version, err = runToEnd(ctx, t.command(t.found["parallel"], "--minversion", "1")); err != nil {
		return err
	}
	return measureBatches(ctx, t, t.cfg.commands, nil, func(dir string, n int) *exec.Cmd {
		return withLines(t.command(t.found["parallel"], "--jobs", strconv.Itoa(commandSlots), "touch"), dir+"/", n)
	}, v)
}

func measureSlurm(ctx context.Context, t *trial, v values) error {
	if os.Getuid() != 0 {
		return errors.New("running Slurm in private namespaces requires root")
	}
	n := max(commandSlots, t.cfg.commands/slurmDivisor)
	c, err := slurmcluster.Start(slurmcluster.Config{State: t.dir, Nodes: 1, Settings: []string{fmt.Sprint("MaxArraySize=", n+1)}})
	if err != nil {
		return err
	}
	defer c.Close()
	out, err := runToEnd(ctx, c.Command(ctx, t.dir, "sbatch", "--version"))
	if err != nil {
		return err
	}
	t.version = version.FindString(out)
	// "sbatch --wait" would add seconds, because it polls with exponential backoff.
	const script = `sbatch --array "1-$1" --output /dev/null --wrap "touch $0/\$SLURM_ARRAY_TASK_ID"
		while jobs=$(squeue --noheader) && [ -n "$jobs" ]; do sleep 0.1; done`
	return measureBatches(ctx, t, n, []int{c.PID()}, func(dir string, n int) *exec.Cmd {
		return c.Command(ctx, t.dir, "sh", "-ec", script, dir, strconv.Itoa(n))
	}, v)
}

const daskClient = `
import subprocess, sys
from distributed import Client

address, workers, directory, n = sys.argv[1:]
with Client(address, timeout=120) as client:
    client.wait_for_workers(int(workers))
    commands = [["touch", f"{directory}/{i + 1}"] for i in range(int(n))]
    client.gather(client.map(subprocess.check_call, commands, pure=False))
`

func measureDask(ctx context.Context, t *trial, v values) (err error) {
	if t.version, err = t.versionOf("dask", "--version"); err != nil {
		return err
	}
	address, err := freeAddress()
	if err != nil {
		return err
	}
	host, port, _ := strings.Cut(address, ":")
	start := func(name string, args ...string) error {
		return t.start(name, t.command(t.found["dask"], append(args, "--host", host, "--no-dashboard", "--dashboard-address", host+":0")...))
	}
	if err := start("scheduler", "scheduler", "--port", port); err != nil {
		return err
	}
	for i := range commandSlots {
		if err := start(fmt.Sprint("worker-", i), "worker", address, "--nthreads", "1", "--no-nanny", "--local-directory", t.dir); err != nil {
			return err
		}
	}
	python := filepath.Join(filepath.Dir(t.found["dask"]), "python3")
	return measureBatches(ctx, t, t.cfg.commands, t.pids(), func(dir string, n int) *exec.Cmd {
		return t.command(python, "-c", daskClient, address, strconv.Itoa(commandSlots), dir, strconv.Itoa(n))
	}, v)
}
