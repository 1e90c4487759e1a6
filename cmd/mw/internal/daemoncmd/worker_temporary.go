package daemoncmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// fitToAllocation applies the limits of the enclosing Slurm or PBS job. The flags --slots and --offer
// override them, and --time-limit can only shorten the time.
// If the time limit becomes known only later, it calls stop before that limit, unless ctx is done.
func fitToAllocation(ctx context.Context, c *cli.Context, cfg *worker.Config, stop func()) error {
	patience := 5 * time.Second
	if worker.IsReloaded() { // The lease of the adopted commands is running out.
		patience = 0
	}
	job, err := hostinfo.RetryAllocation(c.Context, patience, hostinfo.DetectAllocation)
	if job.Job == "" {
		return nil
	}
	if err != nil {
		go stopAtLateLimit(ctx, cfg.Log, cfg.StopGrace, stop)
		cfg.Log.Warn().Err(err).Msgf("cannot read all limits of %s; use --time-limit and --offer to set them", job.Job)
	}
	if job.CPUs > 0 && !c.IsSet("slots") {
		cfg.Slots = job.CPUs
	}
	if _, isSet := cfg.Offers[task.Memory]; job.Memory > 0 && !isSet {
		if cfg.Offers == nil {
			cfg.Offers = make(task.Amounts)
		}
		cfg.Offers[task.Memory] = job.Memory
	}
	if left := time.Until(job.End); !job.End.IsZero() && (cfg.TimeLimit == 0 || left < cfg.TimeLimit) {
		if left <= 0 {
			return fmt.Errorf("%s has reached its time limit", job.Job)
		}
		cfg.TimeLimit = left
	}
	cfg.Log.Info().Int("slots", cfg.Slots).Stringer("offers", cfg.Offers).Stringer("time_limit", cfg.TimeLimit.Round(time.Second)).Msg("running in " + job.Job)
	return nil
}

// stopAtLateLimit queries the batch system until it responds, and calls stop before the job's time limit.
// It returns early if ctx is done.
func stopAtLateLimit(ctx context.Context, log zerolog.Logger, grace time.Duration, stop func()) {
	job, err := hostinfo.RetryAllocation(ctx, math.MaxInt64, hostinfo.DetectAllocation)
	if err != nil || job.End.IsZero() {
		return
	}
	left := time.Until(job.End)
	log.Info().Stringer("time_limit", left.Round(time.Second)).Msg("read the time limit of " + job.Job)
	if async.Sleep(ctx, left-hostinfo.ShutdownTime(left, grace)) == nil {
		log.Info().Msg("the time limit is near; stopping running tasks and handing them back")
		stop()
	}
}

// maxUnnamedWorkers is the number of workers that can run on one host without --name.
const maxUnnamedWorkers = 1000

// openWorker creates the worker. Without --name and --data, it takes the first of the names HOST,
// HOST-2, HOST-3, … whose data directory is not in use.
func openWorker(c *cli.Context, cfg worker.Config) (*worker.Worker, error) {
	w, err := cmdline.RetryBind(worker.New, cfg)
	if c.String("name") != "" || c.String("data") != "" {
		return w, err
	}
	host := cfg.Name
	for n := 2; errors.Is(err, worker.ErrInUse) && n <= maxUnnamedWorkers; n++ {
		cfg.Name = fmt.Sprintf("%s-%d", host, n)
		if cfg.Dir, err = cmdline.WorkerDir(c, cfg); err == nil {
			w, err = worker.New(cfg)
		}
	}
	return w, err
}
