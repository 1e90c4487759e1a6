package taskcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// A selector says which tasks a command can be for, besides those whose IDs it is given.
type selector struct {
	states []string // that --state may name; nil: all
	unless []string // the states without --state; nil: all

	one bool // of IDs it takes one

	ask string // what to ask a person before it is done to many; "": nothing
}

// manyTasks is how many tasks a command takes without asking.
const manyTasks = 100

// filterFlags are the filters of "mw ps".
func filterFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "state", Aliases: []string{"s"}, Usage: "only tasks in `STATE`; repeatable, or separated by commas"},
		&cli.StringFlag{Name: "name", Usage: "only tasks called `NAME`"},
		&cli.StringFlag{Name: "queue", Usage: "only tasks of the queue `NAME`"},
	}
}

// flags are for commands that take IDs or filters.
func (s selector) flags() []cli.Flag {
	flags := append(filterFlags(), &cli.BoolFlag{Name: "all", Usage: "all tasks"})
	if s.ask != "" {
		flags = append(flags, &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: fmt.Sprintf("do not ask first, as a terminal does for more than %d tasks", manyTasks)})
	}
	for _, f := range flags {
		switch f := f.(type) {
		case *cli.StringSliceFlag:
			f.Category = filterCategory
		case *cli.StringFlag:
			f.Category = filterCategory
		case *cli.BoolFlag:
			f.Category = filterCategory
		}
	}
	return flags
}

const filterCategory = "In place of IDs, for all tasks that match"

// A selection is the tasks that a command is for.
type selection struct {
	ops.Targets
	retried map[task.ID]task.ID // what those that match were submitted again as, if they were
}

// run executes a command for its arguments or filters. It calls onElements for each array whose
// elements the arguments name. Otherwise it calls onTasks once. onElements may be nil.
func (s selector) run(c *cli.Context, onElements func(chosenElements) error, onTasks func(ops.Queue, selection) error) error {
	if onElements != nil && slices.ContainsFunc(c.Args().Slice(), array.IsSelection) {
		return forElements(c, onElements)
	}
	chosen, client, err := s.open(c)
	if err != nil {
		return err
	}
	defer client.Close()
	return onTasks(client, chosen)
}

// open connects for the tasks that the arguments name, or that the filters match. The caller
// closes the client.
func (s selector) open(c *cli.Context) (selection, ops.Queue, error) {
	if len(c.StringSlice("state")) == 0 && !c.IsSet("name") && !c.IsSet("queue") && !c.Bool("all") {
		most := 0
		if s.one {
			most = 1
		}
		ids, client, err := openTasks(c, most)
		return selection{Targets: ops.Targets{IDs: ids}}, client, err
	}
	if c.Args().Present() {
		return selection{}, nil, cmdline.Usagef(c, "give ids or filters, not both: got %q too", c.Args().First())
	}
	if c.IsSet("name") && c.String("name") == "" { // of a variable that is not set, and not meant for all tasks
		return selection{}, nil, cmdline.Usagef(c, "--name is empty; --all is for all tasks")
	}
	allowed := s.states
	if allowed == nil {
		allowed = view.States
	}
	q, err := parseFilters(c, allowed)
	if err != nil {
		return selection{}, nil, err
	}
	if q.NoControl, q.Brief = true, true; len(q.States) == 0 {
		q.States = s.unless
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return selection{}, nil, err
	}
	chosen := selection{Targets: ops.Targets{Matched: true}, retried: make(map[task.ID]task.ID)}
	for t, err := range client.All(c.Context, q) {
		if err != nil {
			client.Close()
			return selection{}, nil, err
		}
		chosen.IDs = append(chosen.IDs, t.ID)
		if t.RetriedAs != "" {
			chosen.retried[t.ID] = t.RetriedAs
		}
	}
	var person io.Reader
	if !c.Bool("yes") && term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stderr.Fd())) {
		person = os.Stdin
	}
	if err := s.confirm(c.Context, len(chosen.IDs), person); err != nil {
		client.Close()
		return selection{}, nil, err
	}
	return chosen, client, nil
}

// parseFilters reads the flags of filterFlags.
func parseFilters(c *cli.Context, allowed []string) (submit.Query, error) {
	q := submit.Query{Name: c.String("name"), Queue: c.String("queue")}
	if c.IsSet("queue") {
		if err := task.CheckQueue(q.Queue); err != nil {
			return q, cmdline.Usagef(c, "--queue: %v", err)
		}
	}
	for _, list := range c.StringSlice("state") {
		q.States = append(q.States, strings.Split(list, ",")...)
	}
	for _, s := range q.States {
		if !slices.Contains(allowed, s) {
			return q, cmdline.Usagef(c, "--state: %q is none of %s", s, strings.Join(allowed, ", "))
		}
	}
	return q, nil
}

// confirm says how many tasks match, and asks a person about many. person is nil where nobody
// can answer.
func (s selector) confirm(ctx context.Context, n int, person io.Reader) error {
	matching := fmt.Sprintf("%d tasks match", n)
	if n == 1 {
		matching = "1 task matches"
	}
	if s.ask == "" || n <= manyTasks || person == nil {
		console.Notef("%s", matching)
		return nil
	}
	fmt.Fprintf(os.Stderr, "mw: %s. %s? [y/N] ", matching, s.ask)
	answer := make(chan string, 1)
	go func() { // ends with the line, or with the program
		line, _ := bufio.NewReader(person).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case text := <-answer:
		if text == "y" || text == "yes" {
			return nil
		}
		console.Notef("nothing was done")
		return cmdline.Exit(1)
	case <-ctx.Done():
		fmt.Fprintln(os.Stderr)
		return context.Cause(ctx)
	}
}

// forEach calls do for each of the tasks that match, the oldest first. What cannot be done for
// one is said, and the others' turn comes all the same; the exit code is that of the last such.
func forEach(c *cli.Context, ids []task.ID, do func(task.ID) error) error {
	code := 0
	for _, id := range slices.Backward(ids) {
		err := do(id)
		if err != nil && c.Context.Err() != nil {
			return err
		}
		if f, ok := errors.AsType[*cmdline.Failure](err); err != nil && !(ok && f.Err == nil) {
			console.Notef("%s", cmdline.ErrorText(err))
		}
		if err != nil {
			code = cmdline.ExitCode(err)
		}
	}
	return cmdline.Exit(code)
}
