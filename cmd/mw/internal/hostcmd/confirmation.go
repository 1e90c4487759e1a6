package hostcmd

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask for confirmation"}
}

func isInteractive() bool {
	return term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stderr.Fd()))
}

// confirm asks a question on a terminal, unless --yes is set. It returns an error if the answer is no.
func confirm(c *cli.Context, question string) error {
	if c.Bool("yes") || !isInteractive() {
		return nil
	}
	fmt.Fprintf(os.Stderr, "mw: %s? [y/N] ", question)
	line, _ := interrupt.Await(c.Context, func() (string, error) { return bufio.NewReader(os.Stdin).ReadString('\n') })
	if c.Context.Err() != nil {
		fmt.Fprintln(os.Stderr)
		return context.Cause(c.Context)
	}
	if answer := strings.ToLower(strings.TrimSpace(line)); answer == "y" || answer == "yes" {
		return nil
	}
	console.Notef("aborted; nothing was changed")
	return cmdline.Exit(1)
}

// confirmLosses prints what a command is about to destroy, and asks for confirmation if there is anything.
func confirmLosses(c *cli.Context, losses []string) error {
	for _, loss := range losses {
		console.Notef("warning: %s", loss)
	}
	if len(losses) == 0 {
		return nil
	}
	return confirm(c, "Continue")
}

// noteDroppedSettings prints the stored settings that a repeated init or join is about to replace.
func (m *machine) noteDroppedSettings() {
	stored, err := host.Open(m.Dir)
	if err != nil {
		return // The caller has read the same file.
	}
	isKept := func(word string) bool { return slices.Contains(m.WorkerFlags, word) }
	if len(slices.DeleteFunc(slices.Clone(stored.WorkerFlags), isKept)) > 0 {
		console.Notef("warning: replacing the worker's earlier flags: %s", strings.Join(stored.WorkerFlags, " "))
	}
	for _, alias := range stored.Aliases {
		if !slices.Contains(m.Aliases, alias) {
			console.Notef("warning: dropping --host %s from the API's certificate", alias)
		}
	}
	if stored.Temporary && !m.Temporary {
		console.Notef("warning: dropping --temporary, so this host stays listed after it stops")
	}
	if stored.NoWorker && !m.NoWorker {
		console.Notef("warning: dropping --no-worker, so this server runs tasks")
	}
}
