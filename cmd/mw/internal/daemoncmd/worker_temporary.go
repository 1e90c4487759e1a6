package daemoncmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/internal/sys/allocation"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/urfave/cli/v2"
)

// fitToAllocation applies the limits of the enclosing Slurm or PBS job. The flags --slots and --offer
// override them, and --time-limit can only shorten the time.
func fitToAllocation(c *cli.Context, cfg *worker.Config) error {
	job, err := allocation.Detect(c.Context)
	if job.Job == "" {
		return nil
	}
	if err != nil {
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

// maxUnnamedWorkers is the number of workers that can run on one host without --name.
const maxUnnamedWorkers = 1000

// openWorker creates the worker. Without --name and --data, it takes the first of the names HOST,
// HOST-2, HOST-3, … whose data directory is not in use.
func openWorker(c *cli.Context, cfg worker.Config) (*worker.Worker, error) {
	w, err := daemon.RetryBind(worker.New, cfg)
	if c.String("name") != "" || c.String("data") != "" {
		return w, err
	}
	host := cfg.Name
	for n := 2; errors.Is(err, worker.ErrInUse) && n <= maxUnnamedWorkers; n++ {
		cfg.Name = fmt.Sprintf("%s-%d", host, n)
		if cfg.Dir, err = daemon.WorkerDir(c, cfg); err == nil {
			w, err = worker.New(cfg)
		}
	}
	return w, err
}
