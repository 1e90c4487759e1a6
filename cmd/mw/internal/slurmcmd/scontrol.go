package slurmcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

const scontrolHelp = `These commands are supported:

   show job [JOB], show node [NAMES], show partition [NAME], show config
   show hostnames [LIST], show hostlist NAMES
   hold JOBS, release JOBS
   requeue JOBS                  stop running jobs and start them again
   update JobId=JOB KEY=VALUE…   set TimeLimit, Partition, Nice or StartTime
   update NodeName=NAMES State=DRAIN Reason=TEXT, or State=RESUME
   update NodeName=NAMES State=DOWN Reason=TEXT
   ping

State=DOWN drains a node and declares it dead, as "mw workers dead" does. Its
jobs are requeued without waiting for their disconnection tolerance.

TimeLimit=+10 and TimeLimit+=10 add ten minutes to the current limit.
TimeLimit-=10 subtracts ten minutes, and TimeLimit=UNLIMITED removes the limit.

Example:
   mw slurm scontrol show job 42`

func scontrol(c *cli.Context) error {
	o, warning, err := slurm.ParseScontrol(c.Args().Slice())
	if err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	if done, err := printAbout(c, o.Has); done {
		return err
	}
	warn := func(text string) {
		if text != "" && !o.Has("quiet") {
			notef(c, "warning", "%s", text)
		}
	}
	warn(warning)
	if len(o.Args) == 0 {
		return cmdline.Usagef(c, "scontrol needs a command")
	}
	args := o.Args[1:]
	switch command := slurm.Keyword(o.Args[0], "show", "hold", "uhold", "release", "requeue", "update", "ping"); command {
	case "show":
		return show(c, args, o.Has("oneliner"), warn)
	case "hold", "uhold", "release":
		action := map[bool]ops.Action{true: ops.Release, false: ops.Hold}[command == "release"]
		return changeJobs(c, args, func(ctx context.Context, q ops.Queue, id slurm.JobID) error {
			if id.Elements != nil {
				return errWholeArray
			}
			return ops.ControlOne(ctx, q, action, id.Task)
		})
	case "requeue":
		// A job that requeues itself receives SIGTERM, and may check the exit code of this process.
		c.Context = context.WithoutCancel(c.Context)
		return changeJobs(c, args, requeue)
	case "update":
		return update(c, args, warn)
	case "ping":
		warn(ignoredArguments(args))
		return connect.WithClient(c, func(q ops.Queue) error {
			if leads, err := q.Leads(c.Context); err != nil || !leads {
				return cmp.Or(err, errors.New("no master is active"))
			}
			return write(c, "Slurmctld(primary) at "+slurm.ClusterName+" is UP\n")
		})
	}
	return cmdline.Usagef(c, "invalid or unsupported keyword: %s", o.Args[0])
}

var errWholeArray = errors.New("this command applies only to a whole array")

// ignoredArguments returns a warning about arguments that have no effect, or "" if there are none.
func ignoredArguments(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return fmt.Sprintf("ignored arguments that have no effect: %.400s", strings.Join(args, " "))
}

func show(c *cli.Context, args []string, oneLine bool, warn func(string)) error {
	if len(args) == 0 {
		return cmdline.Usagef(c, "show needs an entity, such as job or node")
	}
	entity, list, _ := strings.Cut(args[0], "=")
	list = strings.Trim(list+","+strings.Join(args[1:], ","), ",")
	switch entity = slurm.Keyword(entity, "jobs", "jobid", "config", "hostnames", "hostlist", "nodes", "partitions", "partitionname"); entity {
	case "jobs", "jobid":
		return connect.WithClient(c, func(q ops.Queue) error {
			r := newJobReader(c.Context, q, slurm.Filter{IDs: splitIDs([]string{list})})
			r.readsStarts = true
			jobs, err := r.read()
			if err != nil || len(jobs) == 0 && list != "" {
				return cmp.Or(err, errInvalidJob)
			}
			if err := r.addCauses(jobs); err != nil {
				return err
			}
			return write(c, slurm.ShowJobs(jobs, oneLine, time.Now()))
		})
	case "config":
		warn(ignoredArguments(strings.Fields(list)))
		return write(c, slurm.ShowConfig(time.Now()))
	case "hostnames":
		list = cmp.Or(list, os.Getenv("SLURM_JOB_NODELIST"))
	case "":
		return cmdline.Usagef(c, "invalid or unsupported entity: %s", args[0])
	}
	names, err := notation.ExpandHosts(list)
	switch {
	case err != nil:
		return err
	case strings.HasPrefix(entity, "host") && len(names) == 0:
		return errors.New("host list is empty")
	case entity == "hostnames":
		return write(c, strings.Join(names, "\n")+"\n")
	case entity == "hostlist":
		return write(c, notation.CompressHosts(names)+"\n")
	}
	return connect.WithClient(c, func(q ops.Queue) error {
		cluster, err := readCluster(c.Context, q)
		if err != nil {
			return err
		}
		format := cluster.ShowPartitions
		if entity == "nodes" {
			format = cluster.ShowNodes
		}
		text := format(names, oneLine)
		if text == "" && list != "" {
			return fmt.Errorf("%s not found", list)
		}
		missing := slices.DeleteFunc(names, func(name string) bool { return format([]string{name}, oneLine) != "" })
		if len(missing) > 0 {
			warn(fmt.Sprintf("ignored names that were not found: %.400s", notation.CompressHosts(missing)))
		}
		return write(c, text)
	})
}

// changeJobs applies a change to each job that the arguments name.
func changeJobs(c *cli.Context, args []string, change func(context.Context, ops.Queue, slurm.JobID) error) error {
	f := slurm.Filter{IDs: splitIDs(args)}
	for i, id := range f.IDs {
		if key, value, ok := strings.Cut(id, "="); ok && slurm.Keyword(key, "jobid") != "" {
			f.IDs[i] = value
		}
	}
	if len(f.IDs) == 0 {
		return cmdline.Usagef(c, "the command needs a job ID")
	}
	return connect.WithClient(c, func(q ops.Queue) error {
		ctx, cancel := context.WithTimeout(c.Context, controlTimeout)
		defer cancel()
		r := newJobReader(ctx, q, f)
		ids, err := r.selectJobs(false)
		if err != nil || r.found < len(f.IDs) {
			return cmp.Or(err, errInvalidJob)
		}
		return forEach(c, ids, func(id slurm.JobID) error { return change(ctx, q, id) })
	})
}

func requeue(ctx context.Context, q ops.Queue, id slurm.JobID) error {
	_, err := connect.Signal(ctx, q, id.Task, ops.SignalRequest{Action: records.Action{Requeue: true}, Elements: id.ElementRanges()})
	if errors.Is(err, submit.ErrFinal) {
		return cmdline.WithHint(err, `only a running job can be requeued; "mw retry %s" runs a finished job again under a new ID`, id.Task.Short())
	}
	return err
}

func update(c *cli.Context, args []string, warn func(string)) error {
	settings, warnings, err := slurm.ParseSettings(args)
	switch {
	case err != nil:
		return err
	case settings["nodename"] != "":
		return updateNodes(c, settings, warn)
	case settings["jobid"] == "":
		return cmdline.Usagef(c, "update needs JobId=JOB or NodeName=NAMES")
	}
	edit, err := slurm.JobEdit(settings, 0, time.Now())
	if err != nil && !slurm.IsRelative(settings) {
		return err
	}
	for _, text := range warnings {
		warn(text)
	}
	return changeJobs(c, []string{settings["jobid"]}, func(ctx context.Context, q ops.Queue, id slurm.JobID) (refusal error) {
		if id.Elements != nil {
			return errWholeArray
		}
		if slurm.IsRelative(settings) {
			if edit, err = relativeEdit(ctx, q, id.Task, settings); err != nil {
				return err
			}
		}
		err := q.Edit(ctx, ops.Targets{IDs: []task.ID{id.Task}}, edit, func(_ task.ID, err error) { refusal = err })
		return cmp.Or(err, refusal)
	})
}

// relativeEdit returns the edit for settings that depend on the job's current time limit.
func relativeEdit(ctx context.Context, q ops.Queue, id task.ID, settings map[string]string) (task.Edit, error) {
	d, err := q.Describe(ctx, id, ops.Lookups{})
	if err != nil {
		return task.Edit{}, err
	}
	jobs := []slurm.Job{slurm.NewJob(&d.Task)}
	if jobs[0].State.Ended() {
		return task.Edit{}, submit.ErrFinal
	}
	if err := newJobReader(ctx, q, slurm.Filter{}).addPartitions(jobs); err != nil {
		return task.Edit{}, err
	}
	return slurm.JobEdit(settings, jobs[0].TimeLimit(), time.Now())
}

func updateNodes(c *cli.Context, settings map[string]string, warn func(string)) error {
	names, err := notation.ExpandHosts(settings["nodename"])
	state := slurm.Keyword(settings["state"], "drain", "down", "resume", "undrain", "idle")
	for key := range settings {
		if key != "nodename" && key != "state" && key != "reason" {
			state = ""
		}
	}
	if err != nil || state == "" {
		return cmp.Or(err, errors.New("mw can change only the state of a node: use State=DRAIN, State=DOWN or State=RESUME"))
	}
	var drain task.Drain
	switch {
	case state == "drain":
		drain = task.Drain{Draining: true, Reason: cmp.Or(settings["reason"], "drained with scontrol")}
	case state == "down":
		drain = task.Drain{Draining: true, Reason: cmp.Or(settings["reason"], "set down with scontrol")}
		warn(ops.DeathRisk)
	case settings["reason"] != "":
		warn(ignoredArguments([]string{"Reason=" + settings["reason"]}))
	}
	return connect.WithClient(c, func(q ops.Queue) error {
		for _, name := range names {
			_, err := q.Drain(c.Context, name, drain)
			// A disconnected worker without a node record cannot be drained, but can be declared dead.
			if state == "down" && (err == nil || errors.Is(err, submit.ErrNoWorker)) {
				_, err = q.DeclareDead(c.Context, name, ops.Death{Reason: drain.Reason, Connected: true})
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
