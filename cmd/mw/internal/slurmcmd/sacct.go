package slurmcmd

import (
	"os"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/submit"
	"github.com/urfave/cli/v2"
)

const sacctHelp = `Lists your tasks since midnight in Slurm's format, or the tasks that --jobs
names. Each started job has a second row, ID.batch, with its peak memory.

Filters: --jobs, --user, --allusers, --name, --partition, --state, --accounts,
   --nodelist, --starttime, --endtime
Output: --format, --brief, --allocations, --array, --noheader, --parsable,
   --parsable2, --delimiter, --duplicates (every attempt), --helpformat

Example:
   mw slurm sacct --jobs 42 --format JobID,State,ExitCode,Elapsed,MaxRSS`

func sacct(c *cli.Context, o slurm.Options) error {
	if o.Has("helpformat") {
		return write(c, slurm.SacctFieldNames())
	}
	s, err := slurm.NewSacct(o, login(), os.Getenv("SACCT_FORMAT"), time.Now())
	if err != nil {
		return err
	}
	return connect.WithClient(c, func(q ops.Queue) error {
		r := newJobReader(c.Context, q, s.Filter)
		r.since, r.searchesHistory, r.readsStarts, r.readsEarlier = s.From, true, true, o.Has("duplicates")
		jobs, err := r.read()
		if err != nil {
			return err
		}
		return write(c, s.Format(jobs, time.Now()))
	})
}

const accountsHelp = `mw accepts every account, and has no list of accounts. For tools that test an
account, this command lists the value of SBATCH_ACCOUNT and the accounts of the
user's recent jobs. "mw usage" shows CPU and GPU hours.`

// listAccounts returns the action of sacctmgr or sshare.
func listAccounts(parse func(o slurm.Options, me string) (slurm.Associations, error)) func(*cli.Context, slurm.Options) error {
	return func(c *cli.Context, o slurm.Options) error {
		a, err := parse(o, login())
		if err != nil {
			return err
		}
		return connect.WithClient(c, func(q ops.Queue) error {
			owner := a.User
			if owner == login() {
				owner = caller.From(c.Context).Name
			}
			recent, err := q.List(c.Context, submit.Query{Owner: owner, NoControl: true, Limit: 200})
			if err != nil {
				return err
			}
			accounts := []string{os.Getenv("SBATCH_ACCOUNT")}
			for i := range recent.Tasks {
				accounts = append(accounts, slurm.NewJob(&recent.Tasks[i]).Account())
			}
			return write(c, a.Format(accounts))
		})
	}
}
