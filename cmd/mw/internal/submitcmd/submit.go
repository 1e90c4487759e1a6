// Package submitcmd implements the commands that create tasks: submit, each and cron.
// The files flags_*.go parse the task flags that these commands share.
package submitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

func SubmitCommand() *cli.Command {
	return &cli.Command{
		Name:        "submit",
		Usage:       "run a command on some worker",
		UsageText:   "mw submit [flags] 'COMMAND LINE'\n   mw submit [flags] -- PROGRAM [ARGUMENT]…\n   mw submit [flags] --script FILE [ARGUMENT]…\n   mw submit [flags] --handler NAME [JSON]\n   mw submit [flags] - < FILE",
		Description: submitHelp,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "print the task's ID and return at once"},
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "print the output while the command runs"},
			&cli.StringFlag{Name: "name", Usage: "`NAME` of the task, for people and \"mw ps --name\""},
			&cli.StringSliceFlag{Name: "env", Aliases: []string{"e"}, KeepSpace: true, Usage: "set a variable of the command, `K=V`; K alone takes the value it has here; repeatable"},
			&cli.StringFlag{Name: "dir", Usage: "run in `DIR`, an absolute path on the worker's machine (default: a scratch directory)"},
			&cli.BoolFlag{Name: "here", Usage: "run in this directory, which the worker must have, too"},
			&cli.BoolFlag{Name: "stdin", Usage: "send stdin to the command, 256 KiB at most"},
			&cli.StringFlag{Name: "script", Usage: "send `FILE` and run it in this directory, by its #! line and with the arguments; lines with #MW at its top are flags, and those with #SBATCH are understood"},
			&cli.StringFlag{Name: "handler", Usage: "call the function or program that workers have as `NAME`, with arguments in JSON"},
			&cli.StringFlag{Name: "queue", Usage: "put the task into the queue `NAME`: only workers that serve it run the task", DefaultText: task.DefaultQueue},
			&cli.IntFlag{Name: "priority", Usage: "what is urgent goes first: `N` from -100 to 100, where one more counts like a day of waiting", DefaultText: "0"},
			&cli.BoolFlag{Name: "hold", Usage: "do not start the task before \"mw release\""},
			&cli.StringFlag{Name: "key", Usage: "run once for the key `K`: if the task is there already, answer for that one; exit code 64 if a different task has the key"},
			&cli.DurationFlag{Name: "key-for", Usage: "the key can be used again `D` after the task has ended; 0: at once", DefaultText: "when the history forgets the task"},
			&cli.StringFlag{Name: "unique", Usage: "submit nothing while a task with the key `K` waits or runs, whatever its command: answer for that one"},
		}, afterFlags(), needsFlags(), policyFlags(), hookFlags(), arrayFlags(), fileFlags(), cmdline.ServiceFlags()),
		Action: submitTask,
	}
}

const submitHelp = `A single string is run by sh -c on the worker. Words after -- are a program and
its arguments, run without a shell. The command does not inherit this shell's
environment, directory or stdin: use --env, --here and --stdin.

With - each line of stdin is the command line of a task, or what a --handler
gets. They run side by side, at most 2,000 at a time; the output of each comes
as a whole when it has ended, and the exit code is 0 if all are done, else 1.
Ctrl-C cancels all. --detach submits them all at once and prints their IDs.

--script sends the file itself: what is changed in it later does not matter. It
runs by its #! line, and lines as "#MW --mem 8G --retries 2" at its top are
flags; those of the command line win. Scripts for Slurm run as they are, and
stderr says which of their #SBATCH lines are ignored. With --detach, mw submit
returns at once, as sbatch does.

--file takes several tasks from a file, as --dry-run prints one: all of them
run, or none. The exit code is that of the first that failed. --detach prints
the ID and the name of each.

Waits for the end of the task, prints what it wrote to stdout and stderr, and
exits with its code: 0 to 123, 126, 127, or 128+n for signal n; its own 124 and
125 become 123. 124 means that --timeout or --expire passed, 125 that the task
was cancelled, skipped (a task of --after has failed, say), is dead (its workers
kept dying) or lost (--at-most-once).

Ctrl-C cancels the task, waits until its command is dead and exits 130. A second
Ctrl-C leaves the task as it is; so does the first if --unique found the task of
another submit. After SIGTERM, SIGQUIT or the end of the terminal mw submit
cancels the task, waits for 5 seconds at most and exits with 128+n for signal n.

Once the ID is known the task is on disk and will run, at least once. If an
answer of the server is lost, mw submit checks whether the task is there before
it tries again. When it cannot find out, it exits 75 and names the --key with
which to repeat it.

Prints outputs of any length as a whole. If a part is gone for good, stderr says
so, and the exit code is not 0.

Examples:
   mw submit 'echo hi; exit 3'             prints hi, exits 3
   mw submit -- convert in.png out.jpg     no shell in between
   mw submit --follow 'make test'          shows the output as it comes
   id=$(mw submit --detach 'sleep 60')     prints the ID and returns
   mw submit --stdin sort < names.txt      the command reads the file
   mw submit --script job.sh a.csv         sends the script, runs it here
   mw submit --handler resize '{"width":100}'    calls "mw worker --handler"
   mw submit --file build.yaml             several tasks, all of them or none
   mw submit --here --retries 5 ./fetch.sh    tries again if it fails
   ls *.png | sed 's/.*/optipng "&"/' | mw submit --here -    a task each
   mw submit --after 41,42 'cat $MW_AFTER/*'    when both are done
   mw submit --here --key nightly-2026-11-22 ./backup.sh    runs once
   mw submit --here --unique sync ./sync.sh    not while another one runs`

func submitTask(c *cli.Context) error {
	script := scriptOf(c)
	switch {
	case c.Bool("schema"):
		_, err := c.App.Writer.Write(taskFormat().Schema())
		return err
	case c.IsSet("file"):
		return submitFile(c)
	case c.IsSet("script") && script == nil:
		return submitScript(c)
	}
	spec, err := ParseSpec(c, cmdline.Argv(c))
	if err != nil {
		return err
	}
	typed := spec
	numbers, err := readNumbers(c, &spec)
	if err != nil {
		return err
	}
	if err := script.complete(c, &spec, numbers); err != nil {
		return err
	}
	switch {
	case c.Bool("stdin"):
		if spec.Stdin, err = readStdin(c.Context); err != nil {
			return err
		}
	case spec.Shell != fromStdin:
		hintAtStdin()
	}
	if c.Bool("dry-run") {
		typed.Name, typed.Dir, typed.Env, typed.Stdin = spec.Name, spec.Dir, spec.Env, spec.Stdin
		return printTask(c, typed)
	}
	detach := c.Bool("detach")
	signals, stop := foreground.NotifySignals(c)
	defer stop()
	ctx := c.Context
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := cmp.Or(readAfter(c, client, &spec), script.awaitNamesakes(ctx, client, &spec)); err != nil {
		return err
	}
	if spec.Array != nil {
		return submitArray(c, client, signals, spec, numbers)
	}
	if spec.Shell == fromStdin {
		if detach {
			noteStart(spec)
		}
		signal.Stop(signals) // ctx ends with the first, the next kills
		return submitLines(ctx, c, client, spec)
	}
	attended := &foreground.Canceller{Client: client}
	if c.IsSet("unique") {
		attended.Task, attended.Joined, err = submitUnique(ctx, client, spec)
	} else {
		attended.Task, err = foreground.Submit(ctx, client, spec)
	}
	switch {
	case err != nil:
		return err
	case detach:
		if !attended.Joined {
			noteStart(spec)
		}
		return foreground.Detach(c, attended.Task)
	}
	return attendSubmitted(ctx, signals, attended, spec, c.Bool("follow"))
}

// attendSubmitted attends a task that was submitted with that spec. ctx may have ended with a signal.
func attendSubmitted(ctx context.Context, signals chan os.Signal, attended *foreground.Canceller, spec task.Spec, follow bool) error {
	wait := foreground.Attach
	if spec.Handler != "" {
		wait = foreground.AttachHandler
	}
	err := wait(context.WithoutCancel(ctx), signals, attended, follow)
	if f, ok := errors.AsType[*cmdline.Failure](err); ok && f.Err == nil {
		if text := foreground.WorkdirHint(spec, f.Code); text != "" {
			console.Notef("%s", text)
		}
	}
	return err
}

// ParseSpec makes a spec of the flags and arguments; argv is the whole command line.
func ParseSpec(c *cli.Context, argv []string) (task.Spec, error) {
	return parseWords(c, argv, c.Args().Slice())
}

// parseWords is ParseSpec with other arguments, with which argv ends, too.
func parseWords(c *cli.Context, argv, args []string) (task.Spec, error) {
	spec := task.Spec{
		Key:  c.String("key"),
		Name: c.String("name"),
		Dir:  c.String("dir"),

		Priority: c.Int("priority"),
		Queue:    c.String("queue"),
		Held:     c.Bool("hold"),
	}
	if c.IsSet("unique") {
		spec.Key, spec.Unique = c.String("unique"), true
	} else if spec.Key != "" && c.IsSet("key-for") {
		spec.KeyFor = task.Duration(c.Duration("key-for"))
		spec.Unique = spec.KeyFor == 0
	}
	switch {
	case c.IsSet("key") && c.IsSet("unique"):
		return spec, cmdline.Usagef(c, "give --key or --unique, not both: a --key is kept after the task has ended")
	case c.IsSet("unique") && spec.Key == "":
		return spec, cmdline.Usagef(c, "--unique (or MW_SUBMIT_UNIQUE) is empty")
	case c.IsSet("key-for") && c.IsSet("unique") && os.Getenv("MW_SUBMIT_KEY_FOR") == "":
		return spec, cmdline.Usagef(c, "--key-for is for --key: what is --unique is so until it has ended")
	case c.IsSet("key") && spec.Key == "":
		return spec, cmdline.Usagef(c, "--key (or MW_SUBMIT_KEY) is empty")
	case c.IsSet("key-for") && spec.Key == "" && os.Getenv("MW_SUBMIT_KEY_FOR") == "":
		return spec, cmdline.Usagef(c, "--key-for says how long a key holds, and there is no --key")
	case spec.KeyFor < 0:
		return spec, cmdline.Usagef(c, "--key-for is %s, must not be negative", c.Duration("key-for"))
	case c.Bool("detach") && c.Bool("follow"):
		return spec, cmdline.Usagef(c, "--detach waits for nothing, so there is nothing to --follow")
	case c.Bool("here") && spec.Dir != "":
		return spec, cmdline.Usagef(c, "give --here or --dir, not both")
	case c.Bool("here"):
		var err error
		if spec.Dir, err = os.Getwd(); err != nil {
			return spec, fmt.Errorf("--here: %w", err)
		}
	}
	switch {
	case c.IsSet("handler"):
		if err := readHandler(c, &spec, args); err != nil {
			return spec, err
		}
	case len(args) == 0:
		return spec, cmdline.Usagef(c, "%s needs a command", cmdline.CommandName(c))
	case cmdline.AfterDoubleDash(argv, args):
		spec.Argv = args
	case len(args) > 1:
		return spec, manyWords(c, args)
	case args[0] == fromStdin && (spec.Key != "" || c.Bool("follow")):
		return spec, cmdline.Usagef(c, "--key, --unique and --follow are for one task, and - submits many")
	case args[0] == fromStdin && c.Bool("stdin"):
		return spec, cmdline.Usagef(c, "- reads the commands from stdin, so there is nothing left for --stdin")
	default:
		spec.Shell = args[0]
	}
	if spec.Handler == "" && strings.TrimSpace(args[0]) == "" {
		return spec, cmdline.Usagef(c, "%s needs a command, got an empty one", cmdline.CommandName(c))
	}
	spellOut(&spec)
	if err := cmp.Or(readPolicy(c, &spec), readHooks(c, &spec), readNeeds(c, &spec), readStart(c, &spec)); err != nil {
		return spec, err
	}
	if _, err := parseAfter(c); err != nil {
		return spec, err
	}
	if c.IsSet("queue") {
		if err := task.CheckQueue(spec.Queue); err != nil {
			return spec, cmdline.Usagef(c, "--queue: %v", err)
		}
		if spec.Queue == task.DefaultQueue {
			spec.Queue = "" // the same task, also for its key
		}
	}
	if spec.Priority != spec.Urgency() {
		return spec, cmdline.Usagef(c, "--priority is %d, must be from %d to %d", spec.Priority, -task.MaxPriority, task.MaxPriority)
	}
	if err := readVariables(c, &spec); err != nil {
		return spec, err
	}
	if err := spec.Validate(); err != nil {
		return spec, cmdline.Usagef(c, "%v", err)
	}
	return spec, nil
}

// readVariables puts into the spec what --env says.
func readVariables(c *cli.Context, spec *task.Spec) error {
	for _, pair := range c.StringSlice("env") {
		if !utf8.ValidString(pair) {
			return cmdline.Usagef(c, "--env %q is not UTF-8", pair)
		}
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		if name == "" {
			return cmdline.Usagef(c, "--env %q has no name", pair)
		}
		if !ok {
			if value, ok = os.LookupEnv(name); !ok {
				return cmdline.Usagef(c, "--env %s: there is no such variable here", name)
			}
		}
		if spec.Env == nil {
			spec.Env = make(map[string]string)
		}
		spec.Env[name] = value
	}
	return nil
}

// manyWords says what to type instead of words without "--".
func manyWords(c *cli.Context, args []string) error {
	f := &cmdline.Failure{Err: fmt.Errorf("%s takes one string, got %d words", cmdline.CommandName(c), len(args)), Code: cmdline.ExitUsage}
	if strings.HasPrefix(args[1], "-") && args[1] != "--" {
		f.Hint = "flags go before the command, or put -- before a program and its arguments"
	} else {
		line := console.Abbreviate(strings.Join(args[:2], " "), 60)
		if len(args) > 2 {
			line += " …"
		}
		typed := cmdline.CommandName(c)
		if first, ok := c.Context.Value(cronWords{}).(cronWords); ok {
			typed += fmt.Sprintf(" %s '%s'", first.name, first.times)
		}
		f.Hint = fmt.Sprintf("mw %s -- %s, or quote it for a shell: mw %[1]s '%[2]s'", typed, line)
	}
	return f
}

// submitUnique is foreground.Submit for a task that is not to be there twice. If another one has its
// key, whatever that runs, it returns that one as joined, and says so.
//
// The error is a [submit.KeyUsedError] if the other has ended and still has the key, as tasks
// that were given it with --key do.
func submitUnique(ctx context.Context, client ops.Queue, spec task.Spec) (ref ops.Ref, joined bool, err error) {
	for ended := task.ID(""); ; {
		ref, err := foreground.Submit(ctx, client, spec)
		if unknown, ok := errors.AsType[*submit.UnknownError](err); ok && unknown.Repeatable() {
			return ops.Ref{}, false, cmdline.WithHint(err, "the same command once more finds the task, if it is there and has not ended")
		}
		used, taken := errors.AsType[*submit.KeyUsedError](err)
		if !taken {
			if err == nil && ref.Joined {
				console.Notef("%s with this key still %s; nothing new was submitted", ref.ID, doing(ctx, client, ref.ID))
				return ref, true, nil
			}
			return ref, false, err
		}
		ref = ops.Ref{ID: used.Task}
		switch _, err := client.Result(ctx, ref); {
		case errors.Is(err, submit.ErrNotEnded):
			console.Notef("%s with this key still %s, with another command or other flags; nothing new was submitted", ref.ID, doing(ctx, client, ref.ID))
			return ref, true, nil
		case err != nil && !errors.Is(err, submit.ErrNoTask):
			return ops.Ref{}, false, err
		case ended == used.Task:
			return ops.Ref{}, false, used
		}
		ended = used.Task // since we looked, perhaps: then its key is free now
	}
}

// doing says in one word what a task that has not ended does.
func doing(ctx context.Context, client ops.Queue, id task.ID) string {
	if t, err := client.Describe(ctx, id, ops.Lookups{}); err == nil && t.Group == ops.GroupWaiting {
		return "waits"
	}
	return "runs"
}

// readStdin reads what a command is to have as its stdin. It waits for the end of ours, or
// of ctx.
func readStdin(ctx context.Context) (task.Stdin, error) {
	if term.IsTerminal(int(os.Stdin.Fd())) {
		console.Notef("what you type is for the command; Ctrl-D ends it")
	}
	var data []byte
	read := make(chan error, 1)
	go func() { // ends with stdin, or the program
		var err error
		data, err = io.ReadAll(io.LimitReader(os.Stdin, task.MaxStdin+1))
		read <- err
	}()
	select {
	case err := <-read:
		if err != nil {
			return nil, fmt.Errorf("read stdin: %w", err)
		}
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if len(data) > task.MaxStdin {
		return nil, &cmdline.Failure{
			Err:  fmt.Errorf("stdin is longer than the %d KiB that a task can have", task.MaxStdin>>10),
			Code: cmdline.ExitUsage,
			Hint: "put it into a file that the worker can read, and its name into the command: mw submit 'sort < /srv/names.txt'",
		}
	}
	return data, nil
}

// hintAtStdin says that a file that somebody gives us as stdin is not read. In a loop as
// "while read" the shell has read a part of it, and it is not for us.
func hintAtStdin() {
	info, err := os.Stdin.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return
	}
	if at, err := os.Stdin.Seek(0, io.SeekCurrent); err == nil && at == 0 {
		console.Notef("hint: the command does not get this stdin; --stdin sends it")
	}
}
