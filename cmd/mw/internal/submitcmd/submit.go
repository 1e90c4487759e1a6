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
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// SubmitCommand returns the "mw submit" command.
func SubmitCommand() *cli.Command {
	return &cli.Command{
		Name:        "submit",
		Usage:       "run a command on some worker",
		UsageText:   "mw submit [flags] 'COMMAND LINE'\n   mw submit [flags] PROGRAM [ARGUMENT]…\n   mw submit [flags] --script FILE [ARGUMENT]…\n   mw submit [flags] --handler NAME [JSON]\n   mw submit [flags] - < FILE",
		Description: submitHelp,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "print the task's ID and exit without waiting"},
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "stream the output while the command runs"},
			&cli.BoolFlag{Name: "pty", Usage: "run the command interactively, in a terminal on the worker; needs a direct connection to the worker"},
			&cli.StringFlag{Name: "script", Usage: "upload the script `FILE` and run it in the current directory with the given arguments; #MW and #SBATCH lines at its top set flags"},
		}, optionFlags("", environmentGroup, option.Inputs), []cli.Flag{
			&cli.BoolFlag{Category: environmentGroup, Name: "scratch", Usage: "run in the scratch directory even if stdin is redirected, or if the command names this shell's variables or local files that are not sent"},
			cmdline.WaitIfFullFlag(),
			&cli.StringFlag{Category: option.Inputs, Name: "fetch", Usage: "download the task's files into `DIR` when it finishes, overwriting existing files"},
		}, optionFlags(option.Dependencies, option.Resources, option.Timing, option.Hooks, option.Arrays),
			elementFlags(), fileFlags(), optionFlags(deduplicationGroup), []cli.Flag{joinFlag()}, cmdline.ServiceFlags()),
		Action: submitTask,
	}
}

const submitHelp = `A single string is run with sh -c on the worker, or with bash if it uses bash
syntax. Several arguments, or arguments after --, are run as a program, without
a shell. Flags for mw go before the command. The command does not inherit this
shell's environment variables, working directory or stdin; use --env, --here and
--stdin for these, and --input to upload files. A command that would lack a
redirected stdin, or an exported variable or local file that it names, is
refused; --scratch states that it needs none of them. Without --, a program with
a relative path, such as ./train.sh, implies --here.

mw submit waits for the task, prints its stdout and stderr, and exits with the
command's exit code: 0 to 123, 126, 127, or 128+n for signal n. If the command
itself exits 124 or 125, mw submit exits 123, because these codes are reserved.
Exit code 124 means that --timeout or --expire was reached. Exit code 125 means
that the task ended in the state "cancelled", "skipped" (for example, a
dependency failed), "dead" (its workers kept dying) or "lost" (see
--at-most-once).

Output of any length is printed in full. If part of it is permanently lost,
mw submit reports that on stderr and exits with a nonzero code.

With - as the command, each line of stdin becomes a task. The line is a command
line, or the JSON argument for --handler. Up to 2,000 tasks run in parallel, and
each task's output is printed in one piece when the task finishes. The exit code
is 0 if all tasks succeed, otherwise 1. Ctrl-C cancels all tasks. With --detach,
all tasks are submitted immediately and their IDs are printed.

--script uploads a copy of the file, so later edits do not affect the task. The
#! line selects the interpreter. Lines such as "#MW --mem 8G --retries 2" at the
top set flags, which the command line overrides. Most Slurm scripts run
unchanged, and any ignored #SBATCH lines are listed on stderr. Add --detach to
return immediately, as sbatch does.

--file submits a workflow: a set of tasks with dependencies (a DAG). Either all
tasks are submitted or none. The exit code comes from the first task that fails.
--detach prints each task's ID and name. --name, --label, --key, --unique,
--join, --after, --at, --in, --webhook and hooks apply to the whole workflow.

Ctrl-C cancels the task and waits for the command to stop. mw submit then dies
of SIGINT (exit code 130), so the script that called it stops too. A second
Ctrl-C exits without waiting. If --unique matched an existing task, Ctrl-C exits
without cancelling it. On SIGTERM, SIGQUIT or SIGHUP, mw submit cancels the
task, waits up to 5 seconds, and exits with 128+n for signal n.

Once a task has an ID, it is stored on disk and will run at least once. If the
server's reply is lost, mw submit checks whether the task exists before it
retries. If the outcome remains unknown, it exits 75 and prints the idempotency
key (--key) with which you can safely repeat the command.

Examples:
   mw submit 'echo hi; exit 3'             print hi and exit 3
   mw submit ./train.sh 0.1 1              run a program without a shell
   mw submit --follow 'make test'          stream the output
   id=$(mw submit --detach 'sleep 60')     print the ID without waiting
   mw submit --stdin sort < names.txt      send a file as stdin
   mw submit --script job.sh a.csv         upload a script and run it
   mw submit --handler resize '{"width":100}'    call a worker's handler
   mw submit --file build.yaml             submit a workflow
   mw submit --here --retries 5 ./fetch.sh    retry on failure
   ls *.png | sed 's/.*/optipng "&"/' | mw submit --here -    one task per line
   mw submit --after 41,42 'cat $MW_AFTER/*'    run after both succeed
   mw submit --here --key nightly-2026-11-22 ./backup.sh    run only once
   mw submit --here --unique sync ./sync.sh    avoid a concurrent duplicate`

func submitTask(c *cli.Context) error {
	script := scriptOf(c)
	if err := checkInteractive(c); err != nil {
		return err
	}
	switch {
	case c.Bool("schema"):
		_, err := c.App.Writer.Write(taskFormat().Schema())
		return err
	case c.IsSet("file"):
		return submitFile(c)
	case isTyped(c, "param") || isTyped(c, "id-only"):
		return cmdline.Usagef(c, "--param and --id-only require --file")
	case c.IsSet("script") && script == nil:
		return submitScript(c)
	}
	if err := checkFollowedFile(c); err != nil {
		return err
	}
	spec, err := ParseSpec(c, cmdline.Argv(c))
	if err != nil {
		return err
	}
	if _, err := wantsJoin(c, spec); err != nil {
		return err
	}
	numbers, err := readArray(c, &spec)
	if err != nil {
		return err
	}
	if err := script.complete(c, &spec, numbers); err != nil {
		return err
	}
	if !c.Bool("dry-run") {
		if err := checkInputs(c, spec, numbers, c.Bool("stdin") || c.Bool("pty") || spec.Shell == fromStdin); err != nil {
			return err
		}
	}
	if c.Bool("stdin") {
		if spec.Stdin, err = readStdinPrefix(c.Context); err != nil {
			return err
		}
	}
	if c.Bool("dry-run") {
		if len(spec.Stdin) > task.MaxStdin {
			return cmdline.Usagef(c, "--dry-run cannot print more than %d KiB of stdin", task.MaxStdin>>10)
		}
		return printTask(c, spec)
	}
	detach := c.Bool("detach")
	if isWorkflowFile(programOf(spec)) && !c.Bool("follow") { // checkFollowedFile handles --follow.
		console.Notef("hint: to submit a workflow file, use: mw submit --file %s", shellQuote(programOf(spec)))
	}
	signals, stop := foreground.NotifySignals(c)
	defer stop()
	ctx := c.Context
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := cmp.Or(resolveDependencies(c, client, &spec), script.addSingletonDependencies(c.Context, client, &spec)); err != nil {
		return err
	}
	if err := checkOrderDeadlock(c, client, spec); err != nil {
		return err
	}
	if err := uploadInputs(c, client, &spec, numbers); err != nil {
		return err
	}
	identifyDirectory(c, &spec)
	if c.Bool("pty") {
		return submitInteractive(c, client, signals, spec)
	}
	if spec.Array != nil {
		return submitArray(c, client, signals, spec, numbers, nil)
	}
	warnAboutPreemption(ctx, client, spec)
	if spec.Shell == fromStdin {
		if detach {
			noteStart(spec)
		}
		signal.Stop(signals) // The first signal cancels ctx; the second kills the process.
		return submitLines(ctx, c, client, spec)
	}
	canceller := &foreground.Canceller{Client: client, FetchDir: c.String("fetch")}
	if c.IsSet("unique") {
		canceller.Task, canceller.Joined, err = submitUnique(c, client, spec, func(ctx context.Context) (ops.Ref, error) {
			return foreground.Submit(ctx, client, spec)
		})
	} else {
		canceller.Task, err = foreground.Submit(ctx, client, spec)
	}
	switch {
	case err != nil:
		return err
	case detach:
		if !canceller.Joined {
			noteStart(spec)
		}
		return detachAndWarn(c, client, canceller.Task, spec)
	}
	if canceller.Joined && !spec.AwaitsItems() {
		if a, err := client.Select(ctx, canceller.Task.ID); err == nil {
			return attachArray(c, client, signals, a, task.Spec{}, true, nil)
		}
	}
	if spec.AwaitsItems() {
		signal.Stop(signals) // The first signal cancels ctx; the second kills the process.
		return attachFanOut(c, client, canceller.Task, spec)
	}
	ref := canceller.Task
	if err = attachSubmitted(c, signals, canceller, spec, c.Bool("follow")); err != nil && ref.Joined && c.IsSet("key") {
		console.Notef("%s with this key already exists; nothing new was submitted", ref.ID)
	}
	return err
}

// attachFanOut waits in the foreground for a task that becomes an array once its items are known.
func attachFanOut(c *cli.Context, client ops.Queue, ref ops.Ref, spec task.Spec) error {
	step := task.Step{Name: cmp.Or(spec.Name, spec.Shell, programOf(spec)), Spec: spec}
	return attachAll(c, client, []task.Step{step}, ops.WorkflowRef{Steps: []ops.Ref{ref}}, false)
}

// attachSubmitted waits in the foreground for a task that was submitted with spec. A signal may
// already have cancelled c.Context.
func attachSubmitted(c *cli.Context, signals chan os.Signal, canceller *foreground.Canceller, spec task.Spec, follow bool) error {
	wait := foreground.Attach
	if spec.Handler != "" {
		wait = foreground.AttachHandler
	}
	err := wait(context.WithoutCancel(c.Context), signals, canceller, follow)
	if f, ok := errors.AsType[*cmdline.Failure](err); ok && f.Err == nil && !isWorkflowFile(programOf(spec)) {
		if text := foreground.NotFoundHint(spec, f.Code); text != "" {
			console.Notef("%s", text)
		}
	}
	return err
}

// ParseSpec builds a spec from the flags and arguments of c. argv is the whole command line.
func ParseSpec(c *cli.Context, argv []string) (task.Spec, error) {
	return parseSpecArgs(c, argv, c.Args().Slice())
}

// parseSpecArgs is like [ParseSpec], but takes the positional arguments explicitly. args must be a
// suffix of argv.
func parseSpecArgs(c *cli.Context, argv, args []string) (task.Spec, error) {
	spec, err := readCommand(c, argv, args)
	if err != nil {
		return spec, err
	}
	if spec, err = applyFlags(c, spec); err != nil {
		return spec, err
	}
	if err := cmp.Or(checkEmptyFlags(c), checkShellIsUsed(c, spec)); err != nil {
		return spec, err
	}
	if !utf8.ValidString(spec.Shell) && (isEach(c) || isFanOut(c)) { // The escaped line would run the values as code.
		return spec, cmdline.Usagef(c, "the command line is not valid UTF-8: write other bytes as $'\\xe9'")
	}
	escapeInvalidUTF8(&spec)
	return spec, cmdline.AsUsage(c, cmp.Or(spec.Validate(), fieldsize.Check(&spec)))
}

// applyFlags adds the flags of c to a command.
func applyFlags(c *cli.Context, command task.Spec) (task.Spec, error) {
	spec, err := parseOptions(c, command, func(o option.Option) bool { return !o.Is(option.Custom) || o.Name == "handler" })
	switch {
	case err != nil:
		return spec, err
	case c.IsSet("unique") && spec.Key == "":
		return spec, cmdline.Usagef(c, "--unique (or MW_SUBMIT_UNIQUE) is empty")
	case c.IsSet("key") && spec.Key == "":
		return spec, cmdline.Usagef(c, "--key (or MW_SUBMIT_KEY) is empty")
	case c.Bool("detach") && c.Bool("follow"):
		return spec, cmdline.Usagef(c, "--follow cannot be combined with --detach")
	}
	if err := readInputs(c, &spec); err != nil {
		return spec, err
	}
	if _, err := parseDependencies(c); err != nil {
		return spec, err
	}
	err = readExport(c, &spec)
	return spec, err
}

// readDirectory returns the working directory that --here or --dir names, or "".
func readDirectory(c *cli.Context) (string, error) {
	switch {
	case !c.Bool("here"):
		return c.String("dir"), nil
	case c.String("dir") != "":
		return "", cmdline.Usagef(c, "give --here or --dir, not both")
	}
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("--here: %w", err)
	}
	return dir, nil
}

// readCommand returns the command or handler call in args, with its working directory.
func readCommand(c *cli.Context, argv, args []string) (spec task.Spec, err error) {
	if spec.Dir, err = readDirectory(c); err != nil {
		return spec, err
	}
	switch {
	case (spec.Dir != "" || c.String("workdir") != "") && c.Bool("scratch") && isTyped(c, "scratch"):
		return spec, cmdline.Usagef(c, "--scratch cannot be used with --here, --dir or --workdir, which choose another directory")
	case c.IsSet("handler"):
		if err := readHandler(c, &spec, args); err != nil {
			return spec, err
		}
	case len(args) == 0:
		return spec, cmdline.Usagef(c, "%s needs a command", cmdline.CommandName(c))
	case cmdline.AfterDoubleDash(argv, args):
		spec.Argv = args
	case len(args) > 1:
		if err := readProgram(c, &spec, args); err != nil {
			return spec, err
		}
	case args[0] == fromStdin && (c.IsSet("key") || c.IsSet("unique") || c.Bool("follow")):
		return spec, cmdline.Usagef(c, "--key, --unique and --follow apply to a single task and cannot be used with - (one task per line)")
	case args[0] == fromStdin && c.Bool("stdin"):
		return spec, cmdline.Usagef(c, "--stdin cannot be used when the commands are read from stdin (-)")
	case !isEach(c) && slices.Equal(args, c.Args().Slice()) && isLocalProgram(args[0]): // Files have their own rules.
		spec.Shell = args[0] // Unlike exec, a shell also runs a script that has no #! line.
		if strings.ContainsAny(args[0], " \t\n|&;<>()$`'\"\\*?[") {
			spec.Shell = shellQuote(args[0])
		}
		if err := implyHere(c, &spec, args[0]); err != nil {
			return spec, err
		}
	default:
		spec.Shell = args[0]
	}
	if spec.Handler == "" && strings.TrimSpace(args[0]) == "" {
		return spec, cmdline.Usagef(c, "%s needs a command, got an empty string", cmdline.CommandName(c))
	}
	return spec, nil
}

// readProgram stores in spec a program and its arguments that were typed without a preceding "--".
// It rejects arguments that look like shell syntax or like several commands.
func readProgram(c *cli.Context, spec *task.Spec, args []string) (err error) {
	usage := func(problem, hint string) error {
		return &cmdline.Failure{Err: errors.New(problem), Code: cmdline.ExitUsage, Hint: hint}
	}
	program := args[0]
	if program == fromStdin || !isLocalProgram(program) && strings.ContainsAny(program, " \t\n|&;<>()$`=") {
		hint := "quote the whole command line as one string, or put -- before a program and its arguments"
		switch {
		case plainAssignment().MatchString(program):
			hint = "to set an environment variable, use --env " + console.Abbreviate(program, 60)
		case strings.HasPrefix(args[1], "-") && args[1] != "--":
			hint = "put flags before the command, or put -- before a program and its arguments"
		}
		return usage(fmt.Sprintf("unexpected argument %q after the command line %q", console.Abbreviate(args[1], 60), console.Abbreviate(program, 60)), hint)
	}
	if i := slices.IndexFunc(args, isShellOperator); i > 0 {
		return usage("the command contains the shell operator "+args[i], "quote the whole command line as one string, or put -- before a program and its arguments")
	}
	if slices.Contains(args, ":::") {
		return usage(cmdline.CommandName(c)+" does not expand :::", `"mw each" runs a command once per value`)
	}
	if err := checkProgramFlags(args); err != nil {
		return err
	}
	spec.Argv = args
	return implyHere(c, spec, program)
}

// isLocalProgram reports whether a word is the path of a file on this machine, as opposed to a name on PATH.
func isLocalProgram(word string) bool {
	if !strings.Contains(word, "/") {
		return false
	}
	info, err := os.Stat(word)
	return err == nil && !info.IsDir()
}

// implyHere runs a local program in the current directory, because its relative path would not exist in an
// empty scratch directory.
func implyHere(c *cli.Context, spec *task.Spec, program string) (err error) {
	if spec.Dir != "" || usesScratch(c) || filepath.IsAbs(program) || !isLocalProgram(program) {
		return nil
	}
	spec.Dir, err = os.Getwd()
	return err
}

// checkFollowedFile detects "mw submit -f etl.yaml", where -f was meant as --file. It returns a
// usage error if the argument is a local file that cannot be executed. If the argument could be a
// program on the worker, it only prints a hint.
func checkFollowedFile(c *cli.Context) error {
	name := c.Args().First()
	if !c.Bool("follow") || !hasWorkflowExtension(name) || cmdline.AfterDoubleDash(cmdline.Argv(c), c.Args().Slice()) {
		return nil
	}
	hint := "-f is short for --follow; to submit a workflow file, use: mw submit --file " + shellQuote(name)
	info, err := os.Stat(name)
	switch {
	case err == nil && info.Mode()&0o111 != 0:
	case err == nil && !c.IsSet("dir") && !c.Bool("dry-run"):
		return &cmdline.Failure{Err: fmt.Errorf("%s is not an executable file", name), Code: cmdline.ExitUsage, Hint: hint}
	case plainWord().MatchString(name):
		console.Notef("hint: %s", hint)
	}
	return nil
}

// readStdin reads this process's stdin for use as a task's stdin. It blocks until EOF or until ctx
// is cancelled.
func readStdin(ctx context.Context) (task.Stdin, error) {
	data, err := readStdinPrefix(ctx)
	if len(data) > task.MaxStdin {
		return nil, errLongStdin
	}
	return data, err
}

// readStdinPrefix is like readStdin, but stops after one byte more than a spec can hold.
func readStdinPrefix(ctx context.Context) (task.Stdin, error) {
	if term.IsTerminal(int(os.Stdin.Fd())) {
		console.Notef("enter the command's input; press Ctrl-D to finish")
	}
	return awaitStdin(ctx, func() ([]byte, error) { return io.ReadAll(io.LimitReader(os.Stdin, task.MaxStdin+1)) })
}
