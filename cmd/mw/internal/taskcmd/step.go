package taskcmd

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// StepCommand returns the "mw step" command.
func StepCommand() *cli.Command {
	return &cli.Command{
		Name:      "step",
		Usage:     "run a command inside a task, and store its output for retries",
		UsageText: "mw step [flags] NAME -- COMMAND [ARG…]",
		Description: `If the command succeeds, its stdout is stored in the task's journal and then
printed. When the task starts again after a failure, a sleep or "mw resume",
the step prints the stored output and does not run. Files are not stored.

If the command fails, mw step exits with its exit code. Steps cannot be nested.

The name identifies the step, even if its command changes. If several steps
share a name and their commands differ in a later attempt, the task fails.

A failed step runs again in a later attempt only if no call has started after
it. $MW_STEP_KEY holds an idempotency key for the step.

Examples:
   receipt=$(mw step --retries 5 charge -- ./charge.sh 42)
   mw step ship -- ./ship.sh "$receipt"`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "retries", Usage: "run a failed command up to `N` more times"},
			&cli.StringFlag{Name: "backoff", Usage: "wait `DURATION` before the first retry, and then twice as long each time", DefaultText: "1s"},
			&cli.BoolFlag{Name: "match-by-order", Usage: "match steps that share a name by their order, even if their commands differ"},
			&cli.BoolFlag{Name: "rerun-failed", Hidden: true}, // Stored tasks and schedules of 1.6.0 can contain it.
		},
		OnUsageError: failTaskOnUsageError,
		Action: func(c *cli.Context) error {
			argv := c.Args().Tail()
			if len(argv) > 0 && argv[0] == "--" {
				argv = argv[1:]
			}
			policy, misuse := stepPolicy(c)
			if len(argv) == 0 {
				misuse = errors.New("step needs a name and a command")
			}
			return withJournal(c, misuse, func(j taskJournal, key journal.Key) error { return runStep(c, j, key, argv, policy) })
		},
	}
}

// stepPolicy returns a spec with the step's retries and backoff.
func stepPolicy(c *cli.Context) (policy task.Spec, _ error) {
	policy.Retries = c.Int("retries")
	switch {
	case policy.Retries < 0:
		return policy, errors.New("--retries must not be negative")
	case !c.IsSet("backoff"):
		return policy, nil
	case policy.Retries == 0:
		return policy, errors.New("--backoff needs --retries")
	}
	seconds, err := parseWait(c.String("backoff"))
	if err == nil {
		policy.Backoff.First = task.Duration(journal.Duration(*seconds))
	}
	return policy, err
}

func runStep(c *cli.Context, j taskJournal, key journal.Key, argv []string, policy task.Spec) error {
	call := parent.JournalCall{Request: journal.Request{Key: key}, CommandLine: []byte(strings.Join(argv, "\x00"))}
	call.Durable = policy.Retries > 0
	if c.Bool("match-by-order") {
		call.Match = journal.ByOrder
	}
	if stdin, err := os.Stdin.Stat(); err == nil {
		call.ReadsPipe = stdin.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) != 0
	}
	e, err := j.call(call)
	if err == nil && e.Failed && !e.Rerun && !c.Bool("rerun-failed") {
		code, _ := strconv.Atoi(e.Error)
		console.Notef(`%s does not run again, because the task has continued after its failure; see "mw resume --from"`, e.Label())
		return cmdline.Exit(cmp.Or(code, 1))
	}
	for err == nil && !e.Done {
		output, code, wroteResult := runStepCommand(c, e, argv)
		call.Key, call.Failure = e.Key, journal.Failure{Attempts: e.Attempts}
		if code != 0 {
			call.Error, call.Backoff = strconv.Itoa(code), journal.NextTry(policy, task.Attempt{}, e.Attempts)
		} else {
			call.Value = output
		}
		if code == 0 && wroteResult {
			call.Abort = `a replay would lose what the step wrote to $MW_RESULT; use: mw step NAME -- COMMAND > "$MW_RESULT"`
		}
		if e, err = j.call(call); err != nil || e.Done || call.Backoff > 0 {
			continue
		}
		if code != 0 { // A replay has no output, so the script must not see any now.
			_, _ = os.Stderr.Write(output)
			output = nil
		}
		return printAndExit(c, output, code)
	}
	if err != nil {
		return err
	}
	return printAndExit(c, e.Value, 0)
}

// runStepCommand runs one try of a step. The last result is true if the command has written to $MW_RESULT.
func runStepCommand(c *cli.Context, e stepEntry, argv []string) (output []byte, code int, wroteResult bool) {
	var stdout stepOutput
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, &stdout, os.Stderr
	cmd.Env = append(os.Environ(),
		parent.StepVariable+"="+e.Key.String(), parent.StepFailuresVariable+"="+strconv.Itoa(e.Attempts))
	if e.origin != "" { // A worker of 1.6.0 omits it for an undeclared script.
		cmd.Env = append(cmd.Env, parent.StepKeyVariable+"="+journal.IdempotencyKey(e.origin, e.Key))
	}
	endWatch := watchResultFile(cmd)
	code = stepExitCode(cmd.Run())
	wroteResult = endWatch()
	if cmd.Process == nil && strings.Contains(argv[0], " ") {
		console.Notef("hint: a step runs without a shell; use: mw step NAME -- sh -c 'COMMAND'")
	}
	if c.Context.Err() != nil { // A command that exits with 0 after SIGTERM may not have finished its work.
		code = cmp.Or(code, 128+int(syscall.SIGTERM))
	}
	return stdout.kept.Bytes(), code, wroteResult
}

// stepOutput keeps one byte more than the journal accepts.
type stepOutput struct{ kept bytes.Buffer }

func (o *stepOutput) Write(p []byte) (int, error) {
	o.kept.Write(p[:min(len(p), journal.MaxValue+1-o.kept.Len())])
	return len(p), nil
}

// stepExitCode returns the exit code that a shell would report.
func stepExitCode(err error) int {
	if err == nil {
		return 0
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if status := exit.Sys().(syscall.WaitStatus); status.Signaled() {
			return 128 + int(status.Signal())
		}
		return exit.ExitCode()
	}
	console.Notef("%v", err)
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return 127
	}
	return 126
}

func printAndExit(c *cli.Context, value []byte, code int) error {
	if _, err := c.App.Writer.Write(value); err != nil || code == 0 {
		return err
	}
	return cmdline.Exit(code)
}

// A taskJournal is the journal of the task that this process belongs to.
type taskJournal struct{ conn *parent.Conn }

// withJournal connects "mw step", "mw sleep" or "mw receive" to the worker. The misuse parameter describes invalid
// arguments, or is nil. A misuse fails the task, so that a script without "set -e" cannot skip a wait.
func withJournal(c *cli.Context, misuse error, use func(taskJournal, journal.Key) error) error {
	key, socket := journal.Key{Kind: c.Command.Name, Name: c.Args().First()}, os.Getenv(reportVariable)
	if misuse = cmp.Or(misuse, journal.CheckName(key.Name)); socket == "" && misuse != nil {
		return cmdline.Usagef(c, "%v", misuse)
	}
	if socket == "" {
		return cmdline.WithHint(fmt.Errorf("%s works only inside a task", key.Kind), `run the script with "mw submit"`)
	}
	conn, err := parent.Dial(socket)
	if err != nil {
		return killScript(err)
	}
	defer conn.Close()
	if os.Getenv(parent.StepVariable) != "" {
		misuse = journal.ErrNested
	}
	if misuse != nil {
		_, err := taskJournal{conn}.call(parent.JournalCall{Request: journal.Request{Key: key}, Abort: misuse.Error()})
		return err
	}
	return use(taskJournal{conn}, key)
}

// failTaskOnUsageError treats an invalid flag like any other misuse; see withJournal.
func failTaskOnUsageError(c *cli.Context, err error, isSubcommand bool) error {
	if err = cmdline.OnUsageError(c, err, isSubcommand); err == nil || os.Getenv(reportVariable) == "" {
		return err
	}
	withoutArgs := cli.NewContext(c.App, new(flag.FlagSet), c) // After a parse error, c has no flag set.
	withoutArgs.Command = c.Command
	return withJournal(withoutArgs, err, nil)
}

// A stepEntry is an entry together with [journal.Listing].Origin.
type stepEntry struct {
	journal.Entry
	origin string
}

// exitCancelled is the exit code of a wait that the task's cancellation has ended, as after Ctrl-C.
const exitCancelled = 130

// call does not return if the attempt has been halted, because the script would continue until the worker kills it. An
// attempt that the worker is stopping keeps its grace period.
func (j taskJournal) call(call parent.JournalCall) (stepEntry, error) {
	// Only a worker of 1.6.0 reads this field. It must not declare a script in the middle of an attempt.
	declaration := os.Getenv("MW_DURABLE")
	call.Durable = call.Durable || declaration != "" && declaration != "0"
	answer, err := j.conn.CallJournal(call)
	if err != nil {
		return stepEntry{}, killScript(err)
	}
	if answer.Halt != nil && answer.Halt.Stopped {
		return stepEntry{}, cmdline.Exit(128 + int(syscall.SIGTERM))
	}
	if answer.Halt != nil {
		signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
		time.Sleep(time.Minute) // The worker waits for concurrent steps.
		console.Notef("warning: interrupting concurrent steps, which will run again; wait for them before a sleep or a receive")
		_, _ = j.conn.CallJournal(parent.JournalCall{Abort: answer.Halt.Reason}) // The next line covers an error.
		return stepEntry{}, killScript(answer.Halt)
	}
	if answer.Entry.Cancelled {
		return stepEntry{}, cmdline.Exit(exitCancelled)
	}
	return stepEntry{*answer.Entry, answer.Origin}, nil
}

// killScript kills this process group if the worker cannot do so, for example because it is unreachable.
func killScript(cause error) error {
	err := fmt.Errorf("cannot use the task's journal: %w", cause)
	if os.Getenv("MW_TASK_ID") != "" {
		console.Notef("%v; stopping the script", err)
		_ = syscall.Kill(0, syscall.SIGKILL)
	}
	return err
}
