package daemoncmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/machine"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/worker/trace"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func WorkerCommand() *cli.Command {
	return &cli.Command{
		Name:      "worker",
		Usage:     "run tasks on this machine",
		UsageText: "mw worker [flags]",
		Description: `Runs the tasks assigned to it, as many at once as it has slots, and records how
they end.

Commands see PATH, HOME, LANG, USER and TMPDIR of the worker, the task's own
variables, and MW_TASK_ID, MW_ATTEMPT, MW_FENCE, MW_WORKER, MW_QUEUE, MW_RESULT,
MW_REPORT, MW_NAME (if the task has a name), MW_AFTER (if it comes after others)
and MW_DEADLINE (if it has a --timeout or --expire).
They end when the worker does, even by kill -9, before their tasks start
elsewhere.

The first SIGTERM, SIGHUP or Ctrl-C drains the worker: it finishes what runs,
hands the rest back and ends. The second, half a second later or more, stops
its commands, which run again elsewhere.

Examples:
   mw worker
   mw worker --name build1 --slots 8 --label disk=ssd
   mw worker --queue gpu,default
   mw worker --handler resize=./resize.py    for "mw submit --handler resize"
   sudo mw worker --run-as mw                commands cannot read its key`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "name", Usage: "`NAME` of the worker (default: the host's name)"},
			&cli.IntFlag{Name: "slots", Value: runtime.GOMAXPROCS(0), DefaultText: "one per CPU", Usage: "run `N` tasks at once"},
			&cli.StringSliceFlag{Name: "queue", Usage: "take only tasks of the queue `NAME`; repeatable, or separated by commas", DefaultText: "all queues"},
			&cli.StringSliceFlag{Name: "label", Usage: "take tasks that ask for the label `K=V`, too; repeatable. arch and os are there by themselves"},
			&cli.StringSliceFlag{Name: "offer", Usage: "have `NAME=N` for tasks that need it, such as license=2, and of gpus also their numbers, as gpus=0,1,3; repeatable", DefaultText: "mem and gpus, what there is"},
			&cli.StringSliceFlag{Name: "handler", Usage: "`NAME=PROGRAM`: tasks for the handler NAME run the program, which reads their arguments from stdin and prints the result; repeatable"},
			&cli.StringFlag{Name: "run-as", Usage: "run commands as `USER`, or USER:GROUP, who can read neither the worker's data nor its keys; the worker must be root's", DefaultText: "as the worker's user"},
			daemon.DataFlag("worker-NAME", "keep data in `DIR`"),
			&cli.StringFlag{Name: "listen", Value: "127.0.0.1:0", Usage: "also serve output over plain HTTP on `ADDR`; port 0 picks a free one"},
			&cli.Int64Flag{Name: "output-limit", DefaultText: "all", Usage: "keep only the first `N` bytes of each output; the task's record has the last 16 KiB"},
			&cli.Int64Flag{Name: "output-total", Value: 1 << 30, Usage: "use `N` bytes of disk for the output of all tasks; the oldest goes first"},
			&cli.DurationFlag{Name: "output-age", Value: 24 * time.Hour, Usage: "remove output `D` after its attempt has ended"},
			&cli.StringFlag{Name: "keep", Usage: "keep output in `DIR`, which the machines share: each worker serves it, also when this machine is gone"},
			&cli.DurationFlag{Name: "grace", Value: 10 * time.Second, Usage: "wait `D` between SIGTERM and SIGKILL when a command is stopped"},
			metricsFlag(),
			&cli.StringFlag{Name: "traces", Usage: "tell the OpenTelemetry collector at `URL` of tasks that have a TRACEPARENT, such as http://127.0.0.1:4318"},
			daemon.InsecureFlag(),
		}, cmdline.ServiceFlags()...),
		Action: func(c *cli.Context) error {
			if err := cmdline.NoArguments(c); err != nil {
				return err
			}
			cfg, err := WorkerConfig(c)
			if err != nil {
				return err
			}
			signals := interrupt.NotifyHangup(interrupt.Notify())
			defer signal.Stop(signals)
			w, err := daemon.RetryBind(worker.New, cfg)
			if err != nil {
				return err
			}
			machine.ShareProcessors() // after its slots were counted by all of them
			stopMetrics, err := serveMetrics(c, w.Metrics())
			if err != nil {
				return err
			}
			defer stopMetrics()
			if err := reachable(c, cfg.Coordinator); err != nil {
				return interrupt.IgnoreCancellation(c.Context, err)
			}
			return runWorker(context.WithoutCancel(c.Context), signals, w, cmdline.Notifier(c, cfg.Log))
		},
	}
}

func WorkerConfig(c *cli.Context) (worker.Config, error) {
	cfg := worker.Config{
		Name:        c.String("name"),
		Slots:       c.Int("slots"),
		Listen:      c.String("listen"),
		OutputLimit: c.Int64("output-limit"),
		OutputTotal: c.Int64("output-total"),
		OutputAge:   c.Duration("output-age"),
		Keep:        c.String("keep"),
		Traces:      c.String("traces"),
		StopGrace:   c.Duration("grace"),
		HookEnv:     connect.Env(c),
		RunAs:       c.String("run-as"),
		Version:     cmdline.Version(c),
		LimitMemory: true,
	}
	if err := checkWorkerFlags(c); err != nil {
		return cfg, err
	}
	for _, list := range c.StringSlice("queue") {
		cfg.Queues = append(cfg.Queues, strings.Split(list, ",")...)
	}
	for _, name := range cfg.Queues {
		if err := task.CheckQueue(name); err != nil {
			return cfg, cmdline.Usagef(c, "--queue: %v", err)
		}
	}
	var err error
	if cfg.Labels, err = cmdline.ReadPairs(c, "label"); err != nil {
		return cfg, err
	}
	if cfg.Offers, cfg.GPUs, err = readOffers(c); err != nil {
		return cfg, err
	}
	if cfg.Programs, err = readPrograms(c); err != nil {
		return cfg, err
	}
	if cfg.Name == "" {
		if cfg.Name, err = os.Hostname(); err != nil {
			return cfg, fmt.Errorf("find the host's name: %w", err)
		}
	}
	if strings.ContainsAny(cfg.Name, "/\x00") || cfg.Name == "." || cfg.Name == ".." {
		return cfg, cmdline.Usagef(c, "--name %q cannot name a znode", cfg.Name)
	}
	if cfg.Dir, err = daemon.WorkerDir(c, cfg); err != nil {
		return cfg, err
	}
	if cfg.Guard, err = daemon.GuardArgv(); err != nil {
		return cfg, err
	}
	if cfg.Log, err = cmdline.NewLogger(c, zerolog.InfoLevel); err != nil {
		return cfg, err
	}
	cfg.KeyFile, _ = connect.KeyFile(c)
	cfg.Coordinator, err = connect.Config(c, cfg.Log)
	return cfg, err
}

// checkWorkerFlags checks the flags whose values say by themselves whether they are valid.
func checkWorkerFlags(c *cli.Context) error {
	if c.Int("slots") < 1 {
		return cmdline.Usagef(c, "--slots is %d, must be at least 1", c.Int("slots"))
	}
	for _, name := range []string{"output-limit", "output-total"} {
		if n := c.Int64(name); n < 1 && (n != 0 || c.IsSet(name)) {
			return cmdline.Usagef(c, "--%s is %d, must be at least 1", name, n)
		}
	}
	for _, name := range []string{"output-age", "grace"} {
		if d := c.Duration(name); d <= 0 {
			return cmdline.Usagef(c, "--%s is %s, must be more than 0", name, d)
		}
	}
	if err := daemon.CheckListen(c, c.String("listen"), "anyone there can read what tasks print"); err != nil {
		return err
	}
	if url := c.String("traces"); url != "" {
		if err := trace.CheckAddress(url); err != nil {
			return cmdline.Usagef(c, "--traces: %v", err)
		}
	}
	return nil
}

// runWorker runs w until it has drained, which the first signal asks for; the
// second stops it, the third kills it. tell says so. ctx must not end with a signal.
func runWorker(ctx context.Context, signals chan os.Signal, w *worker.Worker, tell func(string)) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	drain := make(chan struct{})
	go func() { // ends with ctx
		if interrupt.Wait(ctx, signals) == nil {
			return
		}
		tell("draining: no more tasks, waiting for those that run; again stops them")
		close(drain)
		if interrupt.WaitForNext(ctx, signals) == nil {
			return
		}
		tell("stopping what runs; again kills")
		interrupt.RestoreDefaultSoon(signals)
		stop()
	}()
	return interrupt.IgnoreCancellation(ctx, w.Run(ctx, drain))
}

// readOffers reads what a worker has for its tasks. The GPUs are nil if their numbers are not
// given: gpus=2 says only how many, gpus=0 is none.
func readOffers(c *cli.Context) (offers task.Amounts, gpus []string, err error) {
	const flag = "offer"
	pairs, err := cmdline.ReadPairs(c, flag)
	if err != nil {
		return nil, nil, err
	}
	if text := pairs[task.GPUs]; text == "0" || strings.Contains(text, ",") {
		delete(pairs, task.GPUs)
		gpus = []string{}
		for id := range strings.SplitSeq(text, ",") {
			if id = strings.TrimSpace(id); id == "" {
				return nil, nil, cmdline.Usagef(c, "--%s: gpus is %q, want how many, or their numbers with commas between", flag, text)
			}
			gpus = append(gpus, id)
		}
		if text == "0" {
			gpus = gpus[:0]
		}
	}
	if offers, err = cmdline.ParseAmounts(c, flag, pairs); err != nil {
		return nil, nil, err
	}
	if _, ok := offers[task.CPUs]; ok {
		return nil, nil, cmdline.Usagef(c, "what a worker offers of cpus are its --slots")
	}
	return offers, gpus, nil
}

// readPrograms returns the paths of the programs that are to be handlers, by their names.
func readPrograms(c *cli.Context) (map[string]string, error) {
	programs := make(map[string]string)
	for _, pair := range c.StringSlice("handler") {
		name, program, ok := strings.Cut(pair, "=")
		if !ok || name == "" || program == "" {
			return nil, cmdline.Usagef(c, "--handler %q is not NAME=PROGRAM", pair)
		}
		if _, twice := programs[name]; twice {
			return nil, cmdline.Usagef(c, "--handler has %s twice", name)
		}
		path, err := exec.LookPath(program)
		if err == nil {
			path, err = filepath.Abs(path)
		}
		if err != nil {
			return nil, noProgram(name, program, err)
		}
		programs[name] = path
	}
	return programs, nil
}

// noProgram says why a program cannot be a handler, and what to do.
func noProgram(name, program string, err error) error {
	f := &cmdline.Failure{Code: cmdline.ExitUsage}
	if wrapped, ok := errors.AsType[*exec.Error](err); ok {
		err = wrapped.Err
	}
	if wrapped, ok := errors.AsType[*fs.PathError](err); ok {
		err = wrapped.Err
	}
	f.Err = fmt.Errorf("--handler %s: %s: %w", name, program, err)
	_, here := exec.LookPath("./" + program)
	switch {
	case errors.Is(err, exec.ErrNotFound) && here == nil:
		f.Hint = fmt.Sprintf("it is in this directory: --handler %s=./%s", name, program)
	case strings.Contains(program, " "):
		f.Hint = "a handler is a program without arguments: write a script with the whole command"
	case errors.Is(err, exec.ErrDot):
		f.Hint = fmt.Sprintf("--handler %s=./%s", name, program)
	case errors.Is(err, fs.ErrPermission):
		f.Hint = "chmod +x " + program
	}
	return f
}
