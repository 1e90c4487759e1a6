package taskcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

// A selector defines how a command selects tasks by ID or by filter.
type selector struct {
	states        []string // states that --state accepts; nil means all
	defaultStates []string // states matched without --state; nil means all

	singleID  bool // accept only one ID
	needsName bool // fail if no task has the value of --name, --handler or --label
	anyOwner  bool // match the tasks of all owners if none of the caller's tasks matches
	workflows bool // match workflows as well as their steps
	distinct  bool // without --state, match each piece of work once; see [ops.Direct.Distinct]

	prompt string // confirmation prompt for many tasks; "" if the command only reads
}

// confirmThreshold is the number of matching tasks above which a command asks for confirmation.
const confirmThreshold = 100

// filterFlags returns the flags that filter tasks by state, name, handler, label, queue, owner and time.
func filterFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringSliceFlag{Name: "state", Aliases: []string{"s"}, Usage: "match only tasks in `STATE`; repeatable or comma-separated"},
		&cli.StringFlag{Name: "name", Usage: "match only tasks named `NAME`"},
		&cli.StringFlag{Name: "handler", Usage: "match only tasks that call the handler `NAME`, such as a library's function"},
		&cli.StringSliceFlag{Name: "label", KeepSpace: true, Usage: "match only tasks with the label `K=V`; K alone matches any value; repeatable"},
		&cli.StringFlag{Name: "queue", Usage: "match only tasks in the queue `NAME`"},
		&cli.StringFlag{Name: "user", Aliases: []string{"u"}, Usage: "match only tasks owned by `NAME`"},
		&cli.BoolFlag{Name: "mine", Usage: "match only your own tasks"},
		&cli.StringFlag{Name: "since", Usage: "match only tasks that ended at or after `TIME`, such as 2h, 14:30 or 2027-01-05; unfinished tasks match by their submission"},
		&cli.StringFlag{Name: "until", Usage: "like --since, for tasks before `TIME`"},
	}
}

// flags returns the filter flags, plus --all and, if the command asks for confirmation, --yes.
func (s selector) flags() []cli.Flag {
	flags := append(filterFlags(), &cli.BoolFlag{Name: "all", Usage: "match all tasks"})
	if s.prompt != "" {
		flags = append(flags, &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: fmt.Sprintf("skip the confirmation prompt that a terminal shows for more than %d tasks", confirmThreshold)})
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

const filterCategory = "Filters (instead of IDs)"

// A selection holds the tasks that a command operates on.
type selection struct {
	ops.Targets
	owner string // the owner to which the filters apply; "" means all
	// retried maps each matching task that was retried to the ID of the new task.
	retried map[task.ID]task.ID
}

// run executes a command on the tasks that its arguments or filters select. If the arguments name
// array elements, run calls onElements once per array. Otherwise it calls onTasks once. onElements
// may be nil.
func (s selector) run(c *cli.Context, onElements func(elementSelection) error, onTasks func(ops.Queue, selection) error) error {
	if onElements != nil && slices.ContainsFunc(c.Args().Slice(), namesElements) {
		return forElements(c, onElements)
	}
	if !hasFilters(c) {
		most := 0
		if s.singleID {
			most = 1
		}
		ids, client, err := openTasks(c, most)
		if err != nil {
			return err
		}
		defer client.Close()
		return onTasks(client, selection{Targets: ops.Targets{IDs: ids}})
	}
	if c.Args().Present() {
		return cmdline.Usagef(c, "give IDs or filters, not both: unexpected argument %q", c.Args().First())
	}
	// An empty --name probably comes from an unset shell variable, and must not match every task.
	if c.IsSet("name") && c.String("name") == "" {
		return cmdline.Usagef(c, "--name is empty; use --all to match all tasks")
	}
	allowed := s.states
	if allowed == nil {
		allowed = view.States
	}
	q, err := parseFilters(c, allowed)
	if err != nil {
		return err
	}
	q.NoControl, q.Workflows, q.Brief = true, s.workflows, true
	if len(q.States) == 0 {
		q.States = s.defaultStates
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	var selected selection
	if err = s.filterOwner(c, &q); err == nil {
		selected, err = match(c.Context, client, q)
	}
	if err == nil && s.anyOwner && len(selected.IDs) == 0 && impliesOwner(c, q) {
		q.Owner = ""
		if selected, err = match(c.Context, client, q); len(selected.IDs) > 0 {
			console.Notef("none of your tasks matches; these tasks belong to other owners")
		}
	}
	if err == nil && s.distinct && len(q.States) == 0 {
		selected.IDs, err = client.Distinct(c.Context, q)
	}
	if err == nil && len(selected.IDs) == 0 {
		err = s.checkNames(c, client, q)
	}
	if err != nil {
		return err
	}
	var answers io.Reader
	if !c.Bool("yes") && term.IsTerminal(int(os.Stdin.Fd())) && term.IsTerminal(int(os.Stderr.Fd())) {
		answers = os.Stdin
	}
	if err := s.confirm(c.Context, len(selected.IDs), answers); err != nil {
		return err
	}
	return onTasks(client, selected)
}

// match returns the tasks that match a query.
func match(ctx context.Context, client ops.Queue, q submit.Query) (selected selection, err error) {
	selected = selection{Targets: ops.Targets{Matched: true}, owner: q.Owner, retried: make(map[task.ID]task.ID)}
	isFinished := func(state string) bool { return !slices.Contains(unfinishedStates, state) }
	if len(q.States) > 0 && !slices.ContainsFunc(q.States, isFinished) { // Unfinished tasks have no retries to look up.
		selected.IDs, err = client.Matching(ctx, q)
		return selected, err
	}
	for t, err := range client.All(ctx, q) {
		if err != nil {
			return selection{}, err
		}
		selected.IDs = append(selected.IDs, t.ID)
		if t.RetriedAs != "" {
			selected.retried[t.ID] = t.RetriedAs
		}
	}
	return selected, nil
}

// checkNames explains a query that has matched nothing. A typo, or the name of another owner's task, must not
// look like success.
func (s selector) checkNames(c *cli.Context, client ops.Queue, q submit.Query) error {
	isScoped := impliesOwner(c, q)
	check := func(part submit.Query, missing error) error {
		part.Owner = q.Owner
		if own, err := firstMatch(c.Context, client, part); own.ID != "" || err != nil {
			return err
		}
		part.Owner = ""
		switch other, err := firstMatch(c.Context, client, part); {
		case err != nil:
			return err
		case other.ID != "":
			err = fmt.Errorf("no task of %s matches; %s has another owner", q.Owner, other.ID)
			if s.changesTasks() && isScoped {
				return &cmdline.Failure{Err: err, Code: cmdline.ExitDenied}
			}
			return cmdline.WithHint(err, "--user NAME selects the owner")
		case s.needsName:
			return missing
		}
		return nil
	}
	if !s.needsName && !isScoped {
		return nil
	}
	if q.Name != "" {
		missing := cmdline.WithHint(fmt.Errorf("no task is called %q", q.Name), `"mw ps" lists the tasks and their names`)
		if err := check(submit.Query{Name: q.Name}, missing); err != nil {
			return err
		}
	}
	if q.Handler != "" {
		if err := check(submit.Query{Handler: q.Handler}, fmt.Errorf("no task has the handler %q", q.Handler)); err != nil {
			return err
		}
	}
	if len(q.Labels) == 0 {
		return nil
	}
	return check(submit.Query{Labels: q.Labels}, fmt.Errorf("no task has the labels %q", strings.Join(q.Labels, " ")))
}

// firstMatch returns the newest matching task, or the zero Task.
func firstMatch(ctx context.Context, client ops.Queue, q submit.Query) (ops.Task, error) {
	q.NoControl, q.Brief = true, true
	for t, err := range client.All(ctx, q) {
		return t, err
	}
	return ops.Task{}, nil
}

// withRetriesFlag returns the flag that makes a task ID count retries.
func withRetriesFlag() cli.Flag {
	isInStep := os.Getenv(parent.StepVariable) != "" // A resumed script still has the IDs of its resumed children.
	return &cli.BoolFlag{Name: "with-retries", Value: isInStep, Usage: "count the retries of a task that is given by ID"}
}

// countsRetries reports whether argument i, or the filter, stands for a task together with its retries.
func countsRetries(c *cli.Context, i int) bool {
	return c.Bool("with-retries") || hasFilters(c) && !c.IsSet("state") || strings.HasPrefix(c.Args().Get(i), keyPrefix)
}

// hasFilters reports whether the command line selects tasks by filter.
func hasFilters(c *cli.Context) bool {
	return len(c.StringSlice("state"))+len(c.StringSlice("label")) > 0 || c.Bool("mine") || c.Bool("all") ||
		slices.ContainsFunc([]string{"name", "handler", "queue", "user", "since", "until"}, c.IsSet)
}

// selectsState reports whether --state names one of the given states.
func selectsState(c *cli.Context, states ...string) bool {
	named := strings.Split(strings.Join(c.StringSlice("state"), ","), ",")
	return slices.ContainsFunc(states, func(state string) bool { return slices.Contains(named, state) })
}

// parseFilters builds a query from the flags that filterFlags defines. The allowed parameter lists
// the valid values of --state.
func parseFilters(c *cli.Context, allowed []string) (submit.Query, error) {
	q := submit.Query{
		Name: c.String("name"), Handler: c.String("handler"), Queue: c.String("queue"), Labels: c.StringSlice("label"),
	}
	if c.IsSet("handler") && q.Handler == "" { // An unset shell variable must not match every task.
		return q, cmdline.Usagef(c, "--handler is empty")
	}
	for _, selector := range q.Labels {
		name, value, _ := strings.Cut(selector, "=")
		if err := task.CheckLabel(name, value); err != nil {
			return q, cmdline.Usagef(c, "--label: %v", err)
		}
	}
	if c.IsSet("queue") {
		if err := task.CheckQueue(q.Queue); err != nil {
			return q, cmdline.Usagef(c, "--queue: %v", err)
		}
	}
	if c.IsSet("user") {
		if q.Owner = c.String("user"); c.Bool("mine") {
			return q, cmdline.Usagef(c, "give --user or --mine, not both")
		}
		if err := task.CheckOwner(q.Owner); err != nil {
			return q, cmdline.Usagef(c, "--user: %v", err)
		}
	}
	for _, list := range c.StringSlice("state") {
		q.States = append(q.States, strings.Split(list, ",")...)
	}
	for _, s := range q.States {
		if s == ops.StateSuspended || s == ops.StateScheduled || s == ops.StateBlocked {
			return q, cmdline.Usagef(c, "--state: %s tasks have the state waiting, which also matches other tasks", s)
		}
		if s == ops.StateDisconnected {
			return q, cmdline.Usagef(c, `--state: disconnected tasks have the state running; "mw workers" lists them by worker`)
		}
		if !slices.Contains(allowed, s) {
			return q, cmdline.Usagef(c, "--state: got %q, want one of %s", s, strings.Join(allowed, ", "))
		}
	}
	err := parsePeriod(c, &q)
	return q, err
}

// parsePeriod applies --since and --until to a query.
func parsePeriod(c *cli.Context, q *submit.Query) (err error) {
	now := time.Now()
	if q.Since, err = cmdline.FilterTime(c, "since", now); err != nil {
		return err
	}
	if q.Until, err = cmdline.FilterTime(c, "until", now); err != nil {
		return err
	}
	if err := q.CheckPeriod(); err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	return nil
}

func (s selector) changesTasks() bool { return s.prompt != "" }

// filterOwner is like [filterMine], but also restricts the query to the token's owner where that is implied: a
// name or a label stands for the caller's own tasks, and a user can change no others. Owners share a handler, so it
// is restricted only for a user, who cannot read the results of others.
func (s selector) filterOwner(c *cli.Context, q *submit.Query) error {
	token := connect.Token(c.Context)
	isPersonal := q.Name != "" || len(q.Labels) > 0 || q.Handler != "" && token.Role == auth.User
	isImplied := token.Role != auth.Viewer && isPersonal && !c.Bool("all")
	if s.changesTasks() {
		isImplied = token.Role == auth.User
	}
	if isImplied && q.Owner == "" {
		q.Owner = token.Owner
	}
	return filterMine(c, q)
}

// impliesOwner reports whether the query's owner comes from the token instead of a flag.
func impliesOwner(c *cli.Context, q submit.Query) bool {
	return q.Owner != "" && !c.IsSet("user") && !c.Bool("mine")
}

// filterMine applies --mine to a query. Call it after connecting, because a token determines the
// caller's name.
func filterMine(c *cli.Context, q *submit.Query) error {
	if !c.Bool("mine") {
		return nil
	}
	if q.Owner = caller.From(c.Context).Name; q.Owner == "" {
		return cmdline.Usagef(c, "--mine: your user name is unknown or is not a valid owner; set %s", caller.Variable)
	}
	return nil
}

// confirm prints the number of matching tasks, and asks for confirmation if that number exceeds
// confirmThreshold. The reply is read from the answers parameter, which is nil if the command is
// not interactive.
func (s selector) confirm(ctx context.Context, n int, answers io.Reader) error {
	matching := fmt.Sprintf("%d tasks match", n)
	if n == 1 {
		matching = "1 task matches"
	}
	if s.prompt == "" || n <= confirmThreshold || answers == nil {
		console.Notef("%s", matching)
		return nil
	}
	fmt.Fprintf(os.Stderr, "mw: %s. %s? [y/N] ", matching, s.prompt)
	line, _ := interrupt.Await(ctx, func() (string, error) { return bufio.NewReader(answers).ReadString('\n') })
	if ctx.Err() != nil {
		fmt.Fprintln(os.Stderr)
		return context.Cause(ctx)
	}
	if answer := strings.ToLower(strings.TrimSpace(line)); answer == "y" || answer == "yes" {
		return nil
	}
	console.Notef("aborted; no tasks were changed")
	return cmdline.Exit(1)
}

// forEach calls the do function for each task, oldest first. The ids slice must be sorted newest
// first. forEach prints each error and continues with the next task. The last error determines the
// exit code.
func forEach(c *cli.Context, ids []task.ID, do func(task.ID) error) error {
	code := 0
	for _, id := range slices.Backward(ids) {
		err := do(id)
		if err != nil && c.Context.Err() != nil {
			return err
		}
		code = cmp.Or(noteFailure(err), code)
	}
	return cmdline.Exit(code)
}

// noteFailure prints an error that has not been printed yet, and returns its exit code. It returns 0 for nil.
func noteFailure(err error) int {
	if err == nil {
		return 0
	}
	if f, ok := errors.AsType[*cmdline.Failure](err); !ok || f.Err != nil {
		console.Notef("%s", cmdline.ErrorText(err))
	}
	return cmdline.ExitCode(err)
}
