// Package slurmcmd implements "mw slurm": Slurm's commands, as adapters over package ops. Package
// internal/slurm parses their options and formats their output.
package slurmcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/slurm"
	"github.com/urfave/cli/v2"
)

// A program is one of Slurm's commands. It parses its own arguments.
type program struct {
	name, usage, arguments, help string
	run                          cli.ActionFunc
}

func programs() []program {
	return []program{
		{"sbatch", "submit a batch script", "[OPTION]… [SCRIPT [ARGUMENT]…]", sbatchHelp, sbatch},
		{"srun", "start a job step, or run a command as a job", "[OPTION]… COMMAND [ARGUMENT]…", srunHelp, runSrun},
		{"salloc", "allocate resources for a shell or a command", "[OPTION]… [COMMAND [ARGUMENT]…]", sallocHelp, salloc},
		{"squeue", "list waiting and running jobs", "[OPTION]…", squeueHelp, withOptions(slurm.SqueueOptions, squeue)},
		{"sacct", "list jobs, including finished ones", "[OPTION]…", sacctHelp, withOptions(slurm.SacctOptions, sacct)},
		{"scancel", "cancel or signal jobs", "[OPTION]… [JOB]…", scancelHelp, withOptions(scancelOptions, scancel)},
		{"sinfo", "list partitions and nodes", "[OPTION]…", sinfoHelp, withOptions(slurm.SinfoOptions, sinfo)},
		{"scontrol", "show, hold, requeue and update jobs", "[OPTION]… COMMAND [ARGUMENT]…", scontrolHelp, scontrol},
		{"sacctmgr", "list a user's accounts", "[OPTION]… list user [NAME] [format=FIELDS]", accountsHelp, withOptions(slurm.SacctmgrOptions, listAccounts(slurm.NewSacctmgr))},
		{"sshare", "list a user's accounts", "[OPTION]…", accountsHelp, withOptions(slurm.SshareOptions, listAccounts(slurm.NewSshare))},
	}
}

// Command returns the "mw slurm" command.
func Command() *cli.Command {
	command := &cli.Command{
		Name:      "slurm",
		Usage:     "run Slurm's commands, such as sbatch and squeue",
		UsageText: "mw slurm COMMAND [ARGUMENT]…\n   mw slurm install DIR",
		Description: `These commands have the options, output formats and exit codes of Slurm, so that
most scripts and workflow tools for Slurm work unchanged. A job is a task, a
partition is a queue, and a node is a worker.

The commands connect as other mw commands do, but accept none of mw's flags.
Use MW_SERVERS, an access file or "mw login" to select the cluster.

Examples:
   mw slurm sbatch --mem 4G job.sh
   mw slurm squeue --me
   mw slurm install ~/.local/bin    create links named sbatch, squeue and so on`,
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cmdline.Usagef(c, "unknown command %q", c.Args().First())
			}
			return cli.ShowSubcommandHelp(c)
		},
	}
	for _, p := range programs() {
		command.Subcommands = append(command.Subcommands, &cli.Command{
			Name: p.name, Usage: p.usage, UsageText: "mw slurm " + p.name + " " + p.arguments, Description: p.help,
			SkipFlagParsing: true, HideHelp: true,
			Action: func(c *cli.Context) error { return report(c, p.run(c)) },
		})
	}
	command.Subcommands = append(command.Subcommands, installCommand())
	return command
}

// Dispatch converts a command line that starts with the name of a Slurm command, such as a link named
// sbatch, to the equivalent "mw slurm" line. It returns any other command line unchanged.
func Dispatch(argv []string) []string {
	if len(argv) > 0 {
		if name := filepath.Base(argv[0]); name != "mw" && slices.ContainsFunc(programs(), func(p program) bool { return p.name == name }) {
			return append([]string{"mw", "slurm", name}, argv[1:]...)
		}
	}
	return argv
}

// withOptions returns an action that parses the arguments with the given syntax.
func withOptions(syntax string, run func(*cli.Context, slurm.Options) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		o, err := slurm.ParseOptions(syntax, c.Args().Slice())
		if err != nil {
			return cmdline.Usagef(c, "%v", err)
		}
		if done, err := printAbout(c, o.Has); done {
			return err
		}
		return run(c, o)
	}
}

// printAbout handles --help, --usage and --version, and reports whether one of them was given.
func printAbout(c *cli.Context, has func(option string) bool) (done bool, err error) {
	switch {
	case has("help") || has("usage"):
		cli.HelpPrinter(c.App.Writer, cmdline.CommandHelp, c.Command)
		return true, nil
	case has("version"):
		return true, write(c, fmt.Sprintf("slurm %s (mw %s)\n", slurm.Version, cmdline.Version(c)))
	}
	return false, nil
}

// report prints an error as Slurm's commands do. The exit code is 1, unless the error is a silent exit.
func report(c *cli.Context, err error) error {
	if f, ok := errors.AsType[*cmdline.Failure](err); err == nil || ok && f.Err == nil {
		return err
	}
	notef(c, "error", "%s", cmdline.ErrorText(err))
	if hint := cmdline.HintFor(cmdline.Advise(c, err)); hint != "" {
		notef(c, "hint", "%s", hint)
	}
	return cmdline.Exit(cmp.Or(cmdline.InterruptionCode(c.Context, err), 1))
}

// notef prints a line such as "sbatch: warning: …" to stderr.
func notef(c *cli.Context, kind, format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s: %s: %s\n", c.Command.Name, kind, console.Sanitize(fmt.Sprintf(format, args...)))
}

func write(c *cli.Context, text string) error {
	_, err := io.WriteString(c.App.Writer, text)
	return err
}

// login returns the caller's Unix user name, which tools pass to --user.
func login() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return os.Getenv("USER")
}
