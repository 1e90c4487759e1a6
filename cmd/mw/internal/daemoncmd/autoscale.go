package daemoncmd

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/autoscale"
	"github.com/mwqueue/mw/internal/launch/container"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// maxPoolSize is the largest value of --max.
const maxPoolSize = 10_000

// poolFlags are the flags of "mw worker" that the autoscaler sets itself.
var poolFlags = []string{"name", "ticket", "slots", "queue", "label", "offer", "handler", "idle-timeout", "time-limit", "grace", "container-runtime"}

func AutoscaleCommand() *cli.Command {
	return &cli.Command{
		Name:      "autoscale",
		Usage:     "start workers while tasks are waiting",
		UsageText: "mw autoscale --max N [flags] [-- WORKER_FLAG...]",
		Description: `Manages a pool of identical workers. It starts workers while tasks wait that
such a worker could run. Idle workers exit by themselves. Flags after -- are
passed to "mw worker".

The provider "local" starts workers on this machine, "slurm" submits them with
sbatch, and "command" runs --command once per worker. That command receives
MW_LAUNCH_COMMAND (the worker's command line), MW_LAUNCH_NAME and
MW_LAUNCH_INDEX (1 to --max).

When the autoscaler stops, its workers finish their tasks.

Examples:
   mw autoscale --min 0 --max 20
   mw autoscale --max 20 --provider slurm --slots 8 --time-limit 4h
   mw autoscale --max 4 --command 'ssh node$MW_LAUNCH_INDEX $MW_LAUNCH_COMMAND'`,
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "min", Usage: "keep `N` workers running even without tasks"},
			&cli.IntFlag{Name: "max", DefaultText: "required", Usage: "run at most `N` workers, including those that are starting"},
			&cli.StringFlag{Name: "pool", Value: "auto", Usage: "`NAME` of the pool; its workers are called NAME-1, NAME-2, …"},
			&cli.StringFlag{Name: "provider", DefaultText: "command with --command, otherwise local", Usage: "start workers with `PROVIDER`: local, slurm or command"},
			&cli.StringFlag{Name: "command", Usage: "start each worker with the shell command `CMD`"},
			&cli.StringSliceFlag{Name: "sbatch", Usage: "pass `OPTION` to sbatch, as in --sbatch=--partition=gpu; repeatable"},
			&cli.IntFlag{Name: "slots", Value: 1, Usage: "each worker runs up to `N` tasks concurrently"},
			&cli.StringSliceFlag{Name: "queue", DefaultText: "all queues", Usage: "the workers serve only the queue `NAME`; repeatable or comma-separated"},
			&cli.StringSliceFlag{Name: "label", Usage: "the workers have the label `K=V`; repeatable"},
			&cli.StringSliceFlag{Name: "offer", Usage: "each worker offers the resource `NAME=N`, such as mem=16G or gpus=1; repeatable"},
			&cli.StringSliceFlag{Name: "handler", Usage: "the workers have the handler `NAME=PROGRAM`; repeatable"},
			&cli.StringFlag{Name: "container-runtime", Value: container.Auto, Usage: "the workers run images with `RUNTIME`: podman, apptainer, docker or none; auto detects only the runtime of local workers"},
			&cli.DurationFlag{Name: "idle-timeout", Value: 5 * time.Minute, Usage: "a worker exits after `D` without a running task"},
			&cli.DurationFlag{Name: "time-limit", DefaultText: "none; required for slurm", Usage: "a worker exits within `D`"},
			&cli.DurationFlag{Name: "grace", Value: 10 * time.Second, Usage: "a worker waits `D` between SIGTERM and SIGKILL when it stops a command"},
			&cli.DurationFlag{Name: "start-timeout", Value: 10 * time.Minute, Usage: "give up on a worker that has not registered after `D`, not counting the wait in Slurm's queue"},
			&cli.DurationFlag{Name: "interval", Value: time.Second, Usage: "check for waiting tasks every `D`"},
			cmdline.DataFlag("autoscale-POOL", "store the workers' logs in `DIR`"),
			metricsFlag(),
			cmdline.InsecureFlag(),
			cmdline.SharedFlag("read the metrics"),
			cmdline.SharedGroupFlag(),
		}, cmdline.ServiceFlags()...),
		Action: runAutoscaler,
	}
}

func runAutoscaler(c *cli.Context) error {
	cfg, err := autoscaleConfig(c)
	if err != nil {
		return err
	}
	ctx, stop := interrupt.ServiceContext(c.Context)
	defer stop()
	c.Context = ctx
	if err := checkConnectivity(c, cfg.Coordinator, 0); err != nil {
		return cmp.Or(interrupt.IgnoreCancellation(ctx, err), interrupt.Hangup(ctx))
	}
	client, err := submit.Open(submit.Config{Coordinator: cfg.Coordinator})
	if err != nil {
		return err
	}
	defer client.Close()
	cfg.Startable = client.Startable
	a := autoscale.New(cfg)
	stopMetrics, err := serveMetrics(c, a.Metrics(), newGate(c, cfg.Coordinator, cfg.Log))
	if err != nil {
		return err
	}
	defer stopMetrics()
	return cmp.Or(a.Run(ctx), interrupt.Hangup(ctx))
}

func autoscaleConfig(c *cli.Context) (cfg autoscale.Config, err error) {
	cfg = autoscale.Config{
		Pool: c.String("pool"), Min: c.Int("min"), Max: c.Int("max"),
		Interval: c.Duration("interval"), IdleTimeout: c.Duration("idle-timeout"), StartTimeout: c.Duration("start-timeout"),
	}
	if err := checkAutoscaleFlags(c); err != nil {
		return cfg, err
	}
	if limit := c.Duration("time-limit"); limit > 0 {
		startup := min(30*time.Second, limit/20)
		cfg.WorkingTime = limit - hostinfo.ShutdownTime(limit, c.Duration("grace")) - startup
	}
	if cfg.Worker, err = poolWorker(c); err != nil {
		return cfg, err
	}
	if cfg.Log, err = cmdline.NewLogger(c, zerolog.InfoLevel); err != nil {
		return cfg, err
	}
	if cfg.Coordinator, err = connect.Config(c, cfg.Log); err != nil {
		return cfg, err
	}
	cfg.Log = cfg.Log.With().Str("pool", cfg.Pool).Logger()
	cfg.Provider, err = newProvider(c, cfg.Worker)
	return cfg, err
}

func providerName(c *cli.Context) string {
	if c.String("command") != "" {
		return cmp.Or(c.String("provider"), "command")
	}
	return cmp.Or(c.String("provider"), "local")
}

// checkAutoscaleFlags validates the flags that can be checked without any I/O.
func checkAutoscaleFlags(c *cli.Context) error {
	switch provider := providerName(c); {
	case c.Int("max") < 1 || c.Int("max") > maxPoolSize:
		return cmdline.Usagef(c, "--max is required, and must be from 1 to %d", maxPoolSize)
	case c.Int("min") < 0 || c.Int("min") > c.Int("max"):
		return cmdline.Usagef(c, "--min is %d, must be from 0 to --max", c.Int("min"))
	case c.Int("slots") < 1:
		return cmdline.Usagef(c, "--slots is %d, must be at least 1", c.Int("slots"))
	case c.Duration("time-limit") < 0:
		return cmdline.Usagef(c, "--time-limit is %s, must not be negative", c.Duration("time-limit"))
	case task.CheckQueue(c.String("pool")) != nil:
		return cmdline.Usagef(c, "--pool %q must be up to 64 letters, digits, dots, dashes and underscores, and start with a letter or digit", c.String("pool"))
	case provider != "local" && provider != "slurm" && provider != "command":
		return cmdline.Usagef(c, "--provider is %q, must be local, slurm or command", provider)
	case (provider == "command") != (strings.TrimSpace(c.String("command")) != ""):
		return cmdline.Usagef(c, "the provider \"command\" needs --command, and the other providers do not accept it")
	case provider != "slurm" && len(c.StringSlice("sbatch")) > 0:
		return cmdline.Usagef(c, "--sbatch needs --provider slurm")
	case provider == "slurm" && c.Duration("time-limit") == 0:
		return cmdline.Usagef(c, "--provider slurm needs --time-limit, such as 4h")
	}
	return cmp.Or(cmdline.Positive(c, "idle-timeout", "grace", "start-timeout", "interval"), checkWorkerArguments(c))
}

// checkWorkerArguments validates the names of the flags after "--".
func checkWorkerArguments(c *cli.Context) error {
	flags := WorkerCommand().Flags
	for args := c.Args().Slice(); len(args) > 0; args = args[1:] {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[0], "-"), "=")
		switch {
		case !strings.HasPrefix(args[0], "-") || cmdline.FlagByName(flags, name) == nil:
			return cmdline.Usagef(c, "%q is not a flag of mw worker", args[0])
		case name == "name" || name == "ticket":
			return cmdline.Usagef(c, "the autoscaler sets --%s; name the workers with --pool", name)
		case slices.Contains(poolFlags, name):
			return cmdline.Usagef(c, "--%s must come before --, because the autoscaler needs its value", name)
		case !hasValue && cmdline.TakesValue(flags, name):
			if args = args[1:]; len(args) == 0 {
				return cmdline.Usagef(c, "--%s needs a value", name)
			}
		}
	}
	return nil
}

// poolWorker returns the registration that the flags promise for each worker.
func poolWorker(c *cli.Context) (w task.Registration, err error) {
	w = task.Registration{
		Slots: c.Int("slots"), Labels: map[string]string{"arch": runtime.GOARCH, "os": runtime.GOOS},
		Handlers: []string{}, Knows: task.Words(), Marks: true, Cancels: true,
	}
	if w.Queues, err = readQueues(c); err != nil {
		return w, err
	}
	labels, err := cmdline.ReadPairs(c, "label")
	if err != nil {
		return w, err
	}
	maps.Copy(w.Labels, labels)
	var devices []string
	if w.Offers, devices, err = readOffers(c); err != nil {
		return w, err
	}
	if len(devices) > 0 {
		return w, cmdline.Usagef(c, "--offer gpus must be a count, because all workers of a pool are alike")
	}
	if providerName(c) == "local" {
		if w.Offers[task.GPUs] > 0 && c.Int("max") > 1 {
			return w, cmdline.Usagef(c, "local workers would use the same GPUs; use --max 1 with more --slots")
		}
		if _, err := readPrograms(c); err != nil {
			return w, err
		}
	}
	if w.Runtime, err = poolRuntime(c); err != nil {
		return w, err
	}
	for _, pair := range c.StringSlice("handler") {
		name, program, _ := strings.Cut(pair, "=")
		if name == "" || program == "" {
			return w, cmdline.Usagef(c, "--handler %q must have the form NAME=PROGRAM", pair)
		}
		w.Handlers = append(w.Handlers, name)
	}
	return w, nil
}

// poolRuntime returns the container runtime that each worker is known to have, or "".
func poolRuntime(c *cli.Context) (string, error) {
	choice := c.String("container-runtime")
	if providerName(c) != "local" {
		switch choice {
		case container.Podman, container.Apptainer, container.Docker:
			return choice, nil
		case container.Auto:
			return "", nil
		}
	}
	guard, err := cmdline.GuardArgv()
	if err != nil {
		return "", err
	}
	otherUsers := slices.ContainsFunc(c.Args().Slice(), func(arg string) bool { return strings.HasPrefix(strings.TrimLeft(arg, "-"), "run-as") })
	found, err := container.Find(choice, guard, otherUsers, "")
	if err != nil {
		return "", cmdline.Usagef(c, "--container-runtime: %v", err)
	}
	if found == nil {
		return "", nil
	}
	return found.Name, nil
}

func newProvider(c *cli.Context, w task.Registration) (autoscale.Provider, error) {
	launch, err := newLaunch(c, w)
	if err != nil {
		return nil, err
	}
	if providerName(c) != "slurm" {
		return &autoscale.Processes{Launch: launch, Command: c.String("command")}, nil
	}
	for _, program := range []string{"sbatch", "squeue", "scancel"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, cmdline.WithHint(err, "run the autoscaler on a machine that can submit Slurm jobs")
		}
	}
	return &autoscale.Slurm{Launch: launch, Slots: w.Slots, Offers: w.Offers, TimeLimit: c.Duration("time-limit"), Args: c.StringSlice("sbatch")}, nil
}

// newLaunch builds the workers' command line and environment, and creates the directory for their logs.
func newLaunch(c *cli.Context, w task.Registration) (l autoscale.Launch, err error) {
	program := "mw" // another machine may have it in another directory
	if providerName(c) != "command" {
		if program, err = os.Executable(); err != nil {
			return l, fmt.Errorf("locate the mw executable: %w", err)
		}
	}
	common := []string{program, "worker"}
	if servers := connect.NamedServers(c); servers != "" {
		common = append(common, "--servers="+servers)
	}
	common = append(common, "--slots="+strconv.Itoa(w.Slots), "--grace="+c.Duration("grace").String())
	common = append(common, "--container-runtime="+cmp.Or(w.Runtime, c.String("container-runtime")))
	for _, name := range []string{"queue", "label", "offer", "handler"} {
		for _, value := range c.StringSlice(name) {
			common = append(common, "--"+name+"="+value)
		}
	}
	if offers, _ := cmdline.ReadPairs(c, "offer"); providerName(c) == "local" && offers[task.GPUs] == "" {
		common = append(common, "--offer=gpus=0") // otherwise every worker would detect the same GPUs
	}
	if limit := c.Duration("time-limit"); limit > 0 {
		common = append(common, "--time-limit="+limit.String())
	}
	l.Argv = func(t records.Ticket) []string {
		own := []string{"--name=" + t.WorkerName(), "--ticket=" + t.String()}
		if !t.Permanent {
			own = append(own, "--idle-timeout="+c.Duration("idle-timeout").String())
		}
		return slices.Concat(common, own, c.Args().Slice())
	}

	l.Env = slices.DeleteFunc(append(os.Environ(), connect.Env(c)...), func(variable string) bool {
		return slices.ContainsFunc(poolFlags, func(name string) bool { return strings.HasPrefix(variable, "MW_WORKER_"+cmdline.EnvName(name)+"=") })
	})
	if file := cmdline.Global(c, "access"); file != "" {
		l.Env = append(l.Env, "MW_ACCESS="+file)
	}
	if l.LogDir, err = cmdline.DataDir(c, "autoscale-"+c.String("pool")); err != nil {
		return l, err
	}
	return l, os.MkdirAll(l.LogDir, 0o700)
}
