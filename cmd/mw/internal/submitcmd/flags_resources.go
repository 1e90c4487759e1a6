package submitcmd

import (
	"strconv"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// needsFlags are the flags of "mw submit" about the worker that the task needs.
func needsFlags() []cli.Flag {
	const theme = "Where it runs"
	return []cli.Flag{
		&cli.IntFlag{Category: theme, Name: "cpus", Usage: "take `N` slots of the worker", DefaultText: "1"},
		&cli.StringFlag{Category: theme, Name: "mem", Usage: "have `SIZE` of the worker's memory, such as 8G, for this task. What uses more is killed, where the worker may do that (mw workers)"},
		&cli.IntFlag{Category: theme, Name: "gpus", Usage: "have `N` of the worker's GPUs for this task, which finds their numbers in CUDA_VISIBLE_DEVICES or ROCR_VISIBLE_DEVICES", DefaultText: "none"},
		&cli.StringSliceFlag{Category: theme, Name: "need", Usage: "have `NAME=N` of what the worker offers, or of a limit (mw limit), for this task; NAME alone is one; repeatable"},
		&cli.StringSliceFlag{Category: theme, Name: "on", Usage: "only on workers with the label `K=V`, such as arch=arm64; repeatable"},
	}
}

// readNeeds puts into the spec what needsFlags say.
func readNeeds(c *cli.Context, spec *task.Spec) (err error) {
	if spec.On, err = cmdline.ReadPairs(c, "on"); err != nil {
		return err
	}
	if spec.Needs, err = readAmounts(c, "need"); err != nil {
		return err
	}
	for flag, name := range map[string]string{"cpus": task.CPUs, "mem": task.Memory, "gpus": task.GPUs} {
		if !c.IsSet(flag) || flag == "gpus" && c.Int(flag) == 0 { // none, whatever the variable says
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

// readAmounts reads a flag that is given as NAME=N, once for each name.
func readAmounts(c *cli.Context, flag string) (task.Amounts, error) {
	pairs, err := cmdline.ReadPairs(c, flag)
	if err != nil {
		return nil, err
	}
	return cmdline.ParseAmounts(c, flag, pairs)
}
