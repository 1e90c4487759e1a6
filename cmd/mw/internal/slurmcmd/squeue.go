package slurmcmd

import (
	"errors"
	"os"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/urfave/cli/v2"
)

const squeueHelp = `Lists all unfinished tasks in Slurm's format. With --states, it also lists tasks
that ended in the last five minutes. "mw explain" shows why a job is pending.

Filters: --jobs, --user, --me, --name, --partition, --states, --account,
   --nodelist
Output: --format, --Format, --long, --start, --noheader, --array, --sort

Example:
   mw slurm squeue --me --noheader --format '%i %T'`

var errInvalidJob = errors.New("Invalid job id specified")

func squeue(c *cli.Context, o slurm.Options) error {
	s, err := slurm.NewSqueue(o, login(), os.Getenv("SQUEUE_FORMAT"))
	if err != nil {
		return err
	}
	return connect.WithClient(c, func(q ops.Queue) error {
		r := newJobReader(c.Context, q, s.Filter)
		r.readsStarts = s.ShowsTimes()
		if len(s.IDs) == 1 {
			if err := r.checkRemembered(s.IDs[0]); err != nil {
				return err
			}
		}
		jobs, err := r.read()
		if err == nil && s.ShowsReasons() {
			err = r.addCauses(jobs)
		}
		if err == nil && s.ShowsStarts() {
			err = r.addExpectedStarts(jobs)
		}
		if err != nil {
			return err
		}
		return write(c, s.Format(jobs, time.Now()))
	})
}

// checkRemembered fails for a job that Slurm's controller would have forgotten. Some tools wait for a job
// by running "squeue -j ID" until it fails.
func (r *jobReader) checkRemembered(id string) error {
	t, err := r.lookUp(r.ctx, id)
	if err == nil && (t == nil || !t.Ended.IsZero() && t.Ended.Before(r.since)) {
		return errInvalidJob
	}
	return err
}
