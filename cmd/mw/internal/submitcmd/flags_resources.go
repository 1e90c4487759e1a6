package submitcmd

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/syntax/constraint"
	"github.com/mwqueue/mw/internal/syntax/units"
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
		&cli.StringFlag{Category: category, Name: "gpus", Usage: "reserve `N` of the worker's GPUs, or a share of one GPU such as 0.5; the indexes are passed in CUDA_VISIBLE_DEVICES or ROCR_VISIBLE_DEVICES", DefaultText: "none"},
		&cli.StringSliceFlag{Category: category, Name: "need", Usage: "reserve `NAME=N` units of a worker resource, concurrency limit or rate limit (see mw limit); NAME alone means 1; repeatable"},
		&cli.IntFlag{Category: category, Name: "nodes", Usage: "reserve the resources on each of `N` workers; the command runs on the first and reaches the others with srun or mpirun", DefaultText: "one worker, without srun"},
		&cli.StringFlag{Category: category, Name: "image", Usage: "run the command in a container from `IMAGE`, such as python:3.13; only workers with Podman, Docker or Apptainer get the task"},
		&cli.StringSliceFlag{Category: category, Name: "on", Usage: "run only on workers with the label `K=V`, such as arch=arm64; repeatable"},
		&cli.StringFlag{Category: category, Name: "constraint", Usage: "run only on workers whose labels satisfy `EXPR`, such as '(a100|h100)&!node=w3'; a word matches a label's name or value"},
		&cli.BoolFlag{Category: category, Name: "exclusive", Usage: "run on an otherwise idle worker; its number of slots is passed in MW_CPUS"},
	}
}

// readResources validates the resource and label flags and stores them in spec.
func readResources(c *cli.Context, spec *task.Spec) (err error) {
	spec.Image, spec.Nodes = c.String("image"), c.Int("nodes")
	spec.Constraint, spec.Exclusive = c.String("constraint"), c.Bool("exclusive")
	if err := constraint.Check(spec.Constraint); err != nil {
		return cmdline.Usagef(c, "--constraint: %v", err)
	}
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
		if !c.IsSet(flag) {
			continue
		}
		text := c.String(flag)
		if flag == "gpus" {
			if name, text, err = gpuAmount(text); err != nil {
				return cmdline.Usagef(c, "--gpus: %v", err)
			}
			if text == "0" { // --gpus 0 serves to override the flag's environment variable.
				continue
			}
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

// gpuAmount converts the value of --gpus to a resource and its amount.
func gpuAmount(text string) (name, amount string, err error) {
	if share, ok := units.ParseGPUShare(text); ok {
		return task.MilliGPUs, strconv.FormatInt(share, 10), nil
	}
	n, err := strconv.ParseInt(cmp.Or(text, "0"), 0, 64)
	if err != nil {
		return "", "", fmt.Errorf("got %.40q, want a whole number, or a share of one GPU from 0.001 to 0.999", text)
	}
	return task.GPUs, strconv.FormatInt(n, 10), nil
}

// readAmounts parses a repeatable NAME=N flag.
func readAmounts(c *cli.Context, flag string) (task.Amounts, error) {
	pairs, err := cmdline.ReadPairs(c, flag)
	if err != nil {
		return nil, err
	}
	return cmdline.ParseAmounts(c, flag, pairs)
}
