package submitcmd

import (
	"strconv"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// resourceFlags returns the flags for a task's resource requirements and worker labels.
func resourceFlags() []cli.Flag {
	const category = "Resources and placement"
	return []cli.Flag{
		&cli.IntFlag{Category: category, Name: "cpus", Usage: "reserve `N` of the worker's slots", DefaultText: "1"},
		&cli.StringFlag{Category: category, Name: "mem", Usage: "reserve `SIZE` of the worker's memory, such as 8G; workers that enforce memory limits kill a task that uses more (see mw workers)"},
		&cli.StringFlag{Category: category, Name: "max-mem", Usage: "after an out-of-memory kill, double --mem for the next retry, up to `SIZE`; requires --mem and --retries"},
		&cli.IntFlag{Category: category, Name: "gpus", Usage: "reserve `N` of the worker's GPUs; their indexes are passed in CUDA_VISIBLE_DEVICES or ROCR_VISIBLE_DEVICES", DefaultText: "none"},
		&cli.StringSliceFlag{Category: category, Name: "need", Usage: "reserve `NAME=N` units of a worker resource, concurrency limit or rate limit (see mw limit); NAME alone means 1; repeatable"},
		&cli.StringSliceFlag{Category: category, Name: "on", Usage: "run only on workers with the label `K=V`, such as arch=arm64; repeatable"},
	}
}

// readResources validates the resource and label flags and stores them in spec.
func readResources(c *cli.Context, spec *task.Spec) (err error) {
	if spec.On, err = cmdline.ReadPairs(c, "on"); err != nil {
		return err
	}
	if spec.Needs, err = readAmounts(c, "need"); err != nil {
		return err
	}
	if text := c.String("max-mem"); text != "" {
		if spec.MaxMemory, err = cmdline.ParseAmount(task.Memory, text); err != nil {
			return cmdline.Usagef(c, "--max-mem: %v", err)
		}
	}
	for flag, name := range map[string]string{"cpus": task.CPUs, "mem": task.Memory, "gpus": task.GPUs} {
		// --gpus 0 requests no GPUs; it serves to override the flag's environment variable.
		if !c.IsSet(flag) || flag == "gpus" && c.Int(flag) == 0 {
			continue
		}
		text := c.String(flag)
		if flag != "mem" {
			text = strconv.Itoa(c.Int(flag))
		}
		if _, ok := spec.Needs[name]; ok {
			return cmdline.Usagef(c, "give --%s or --need %s=N, not both", flag, name)
		}
		n, err := cmdline.ParseAmount(name, text)
		if err != nil {
			return cmdline.Usagef(c, "--%s: %v", flag, err)
		}
		if spec.Needs == nil {
			spec.Needs = make(task.Amounts)
		}
		spec.Needs[name] = n
	}
	return nil
}

// readAmounts parses a repeatable NAME=N flag.
func readAmounts(c *cli.Context, flag string) (task.Amounts, error) {
	pairs, err := cmdline.ReadPairs(c, flag)
	if err != nil {
		return nil, err
	}
	return cmdline.ParseAmounts(c, flag, pairs)
}
