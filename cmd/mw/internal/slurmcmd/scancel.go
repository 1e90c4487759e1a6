package slurmcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

const scancelHelp = `Cancels jobs or array elements, such as 42, 42_7 and 42_[1-5]. A job that has
already ended is not an error. Without IDs or --user, filters match only your
own jobs. scancel returns when the request is stored. A job stays COMPLETING
until its processes have stopped.

With --signal, scancel sends a signal to the programs that srun started, and
cancels nothing. Add --batch to signal the script instead, or --full for both.

Filters: --name, --user, --me, --partition, --state, --account, --nodelist

Examples:
   mw slurm scancel --me --state PENDING
   mw slurm scancel --batch --signal USR1 42`

const scancelOptions = `account|A= batch|b clusters|cluster|M= ctld full|f hurry|H me name|jobname|n= nodelist|w= partition|p= quiet|Q
	signal|s= states|t= user|u= verbose|v`

// controlTimeout is how long a command waits for a master to confirm a request.
const controlTimeout = time.Minute

// cancelPatience is how long scancel waits for jobs to stop, so that an ordinary job is CANCELLED when scancel
// returns. Tools such as Parsl give the command 10 seconds.
const cancelPatience = 3 * time.Second

// A confirmDeadline is the end of the cancelPatience that all requests of one command share.
type confirmDeadline time.Time

// left returns a value for the ConfirmWithin field of a request. It is never 0, which means no limit.
func (d confirmDeadline) left() task.Duration {
	return task.Duration(max(time.Until(time.Time(d)), time.Millisecond))
}

func scancel(c *cli.Context, o slurm.Options) error {
	f, err := slurm.NewFilter(o, login())
	if err != nil {
		return err
	}
	signal := "KILL" // As in Slurm, this signal cancels the job.
	if o.Has("signal") {
		if signal, err = records.ParseSignal(o.Value("signal")); err != nil {
			return err
		}
	}
	f.IDs = splitIDs(o.Args)
	isFiltered := len(f.Users)+len(f.Names)+len(f.Partitions)+len(f.Accounts)+len(f.Nodes)+len(f.States) > 0
	switch {
	case slices.ContainsFunc(f.IDs, func(id string) bool { return strings.Contains(id, ".") }):
		return errors.New("a single step cannot be cancelled or signalled: name the whole job")
	case len(f.IDs) == 0 && !isFiltered:
		return errors.New("No job identification provided")
	case len(f.IDs)+len(f.Users) == 0:
		f.Users = []string{login()}
	}
	return connect.WithClient(c, func(q ops.Queue) error {
		ctx, cancel := context.WithTimeout(c.Context, controlTimeout)
		defer cancel()
		r := newJobReader(ctx, q, f.Unfinished())
		ids, err := r.selectJobs(isFiltered)
		switch {
		case err != nil:
			return err
		case r.found < len(f.IDs) && signal != "KILL":
			return errInvalidJob
		case r.found < len(f.IDs) && !o.Has("quiet"):
			notef(c, "warning", "%d of the job IDs do not exist", len(f.IDs)-r.found)
		}
		if signal == "KILL" {
			return cancelJobs(ctx, c, q, ids, o.Has("quiet"))
		}
		return forEach(c, ids, func(id slurm.JobID) error { return signalJob(ctx, c, q, id, signal, o) })
	})
}

// splitIDs splits arguments at white space, and at the commas outside brackets.
func splitIDs(args []string) []string {
	inBrackets := false
	return strings.FieldsFunc(strings.Join(args, " "), func(r rune) bool {
		inBrackets = r == '[' || inBrackets && r != ']'
		return r == ' ' || r == '\n' || r == ',' && !inBrackets
	})
}

// selectJobs returns the jobs and elements that the filter names. If isFiltered is false, the filter
// consists only of IDs, and the result includes finished jobs.
func (r *jobReader) selectJobs(isFiltered bool) (ids []slurm.JobID, err error) {
	if !isFiltered || len(r.filter.Nodes) == 0 && slices.Equal(r.filter.States, slurm.Filter{}.Unfinished().States) {
		targets, err := r.targets()
		for _, t := range targets {
			if !isFiltered || r.filter.Matches(slurm.NewJob(&t.Task)) {
				ids = append(ids, slurm.JobID{Task: t.ID, Elements: t.elements})
			}
		}
		return ids, err
	}
	jobs, err := r.read() // The elements of an array differ in their states and nodes.
	for _, j := range jobs {
		id, shape := slurm.JobID{Task: j.Task.ID}, j.Task.Spec.Array
		for _, p := range j.Positions {
			id.Elements = append(id.Elements, array.Selection{First: shape.Number(p.First), Last: shape.Number(p.Last)})
		}
		ids = append(ids, id)
	}
	return ids, err
}

// forEach calls a function for each job and prints its errors. The exit code is 1 if there were any.
func forEach(c *cli.Context, ids []slurm.JobID, do func(slurm.JobID) error) (failure error) {
	for _, id := range ids {
		if err := do(id); err != nil {
			failure = report(c, fmt.Errorf("job %s: %w", id.Task.Short(), err))
		}
	}
	return failure
}

func cancelJobs(ctx context.Context, c *cli.Context, q ops.Queue, ids []slurm.JobID, quiet bool) error {
	var whole ops.Targets
	deadline := confirmDeadline(time.Now().Add(cancelPatience))
	failure := forEach(c, ids, func(id slurm.JobID) error {
		if id.Elements == nil {
			whole.IDs = append(whole.IDs, id.Task)
			return nil
		}
		return cancelElements(ctx, q, id, deadline, func(err error) {
			if !quiet {
				notef(c, "warning", "%v", err)
			}
		})
	})
	if len(whole.IDs) == 0 {
		return failure
	}
	whole.ConfirmWithin = deadline.left()
	if err := q.Control(ctx, ops.Cancel, whole, func(id task.ID, err error) {
		if unlessSettled(err) != nil {
			failure = report(c, fmt.Errorf("job %s: %w", id.Short(), err))
		}
	}); err != nil {
		return err
	}
	return failure
}

// cancelElements cancels the named elements that exist, and calls onMissing for each other selection.
func cancelElements(ctx context.Context, q ops.Queue, id slurm.JobID, deadline confirmDeadline, onMissing func(error)) error {
	s, err := q.Select(ctx, id.Task, id.Elements...)
	switch half := len(id.Elements) / 2; {
	case err == nil:
		s.ConfirmWithin = deadline.left()
		err = q.CancelElements(ctx, s, func(_ string, err error) error { return unlessSettled(err) })
	case !errors.Is(err, ops.ErrNoElements):
	case half == 0:
		onMissing(err)
	default: // One missing element fails the whole selection.
		return errors.Join(
			cancelElements(ctx, q, slurm.JobID{Task: id.Task, Elements: id.Elements[:half]}, deadline, onMissing),
			cancelElements(ctx, q, slurm.JobID{Task: id.Task, Elements: id.Elements[half:]}, deadline, onMissing))
	}
	return unlessSettled(err)
}

// unlessSettled returns nil for an error that shows that nothing is left to cancel, or that the request is stored.
func unlessSettled(err error) error {
	if errors.Is(err, submit.ErrFinal) || errors.Is(err, ops.ErrNoElements) || errors.Is(err, ops.ErrUnconfirmed) {
		return nil
	}
	return err
}

func signalJob(ctx context.Context, c *cli.Context, q ops.Queue, id slurm.JobID, signal string, o slurm.Options) error {
	r := ops.SignalRequest{Action: records.Action{Signal: signal, To: records.SignalSteps}, Elements: id.ElementRanges()}
	switch {
	case o.Has("full"):
		r.To = records.SignalGroup
	case o.Has("batch"):
		r.To = records.SignalMain
	}
	_, err := connect.Signal(ctx, q, id.Task, r)
	if errors.Is(err, records.ErrNotRunning) && r.To == records.SignalSteps {
		if n, _ := q.Running(ctx, []task.ID{id.Task}); n > 0 { // Slurm treats this as a success.
			notef(c, "warning", "job %s is not running srun, so no process received the signal: add --batch to signal the script", id.Task.Short())
			return nil
		}
	}
	return err
}
