package taskcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// StatusCommand returns the "mw status" command.
func StatusCommand() *cli.Command {
	sel := selector{singleID: true, anyOwner: true}
	return &cli.Command{
		Name:      "status",
		Usage:     "summarize the cluster, or show a task's details and attempts",
		UsageText: "mw status [flags]\n   mw status [flags] ID\n   mw status [flags] --state STATE | --name NAME | --queue NAME | --all",
		Description: `Without arguments, summarizes the servers, masters, workers and backlog.
The exit code is 0 even if there are warnings; "mw doctor" runs health checks.

With an ID, shows the task's command and state, and the reason if it is blocked.
For each attempt, it shows the worker, duration, outcome, CPU time and peak
memory. After a failure, it shows the end of stderr. The last attempt may still
be running or waiting for a free slot. ID is 42, task-0000000042 or key=K. For a
durable function, it shows the published state and lists the journal.
"mw results --step NAME ID" prints the whole value of a step.

For a workflow, it lists the steps with their states and durations. ID/STEP, as
in 42/load, names one step. Other commands accept this form too.

For a job array, it shows how many elements are done, failed, running and left,
and which elements were interrupted and where they ran again.
It also lists the most common failures (up to 100), grouped by exit code and
last line of stderr. Lines that differ only in numbers form one group, shown
with the number of variants and an example. If a filter matches more than 20
tasks, they are summarized in the same way; JSON output always includes every
task.

Examples:
   mw status
   mw status 42
   mw status -o json task-0000000042 | jq .runs`,
		Flags: slices.Concat([]cli.Flag{view.EnvFlag("include the values of environment variables"), &cli.BoolFlag{Name: "script", Usage: "print only the script that was submitted"}}, sel.flags(), cmdline.GlobalFlags()),
		Action: func(c *cli.Context) error {
			if err := cmdline.CheckOutput(c); err != nil {
				return err
			}
			if !c.Args().Present() && !hasFilters(c) && !c.Bool("script") && cmdline.Global(c, "output") != "id" {
				return connect.WithClient(c, func(client ops.Queue) error { return showCluster(c, client) })
			}
			return sel.run(c, func(e elementSelection) error { return e.status(c) }, func(client ops.Queue, selected selection) error {
				if !selected.Matched {
					return showStatus(c, client, selected, selected.IDs[0])
				}
				if cmdline.IsTableOutput(c) && len(selected.IDs) > maxStatuses {
					return summarize(c, client, selected.owner)
				}
				after := false
				return forEach(c, selected.IDs, func(id task.ID) error {
					if after && cmdline.IsTableOutput(c) {
						fmt.Fprintln(c.App.Writer)
					}
					after = true
					return showStatus(c, client, selected, id)
				})
			})
		},
	}
}

// showStatus prints the details of one of the chosen tasks.
func showStatus(c *cli.Context, client ops.Queue, selected selection, id task.ID) error {
	script := c.Bool("script")
	t, err := client.Describe(c.Context, id, ops.Lookups{Retry: !script && !selected.Matched, Pending: !script})
	if err != nil {
		return err
	}
	if script {
		return printScript(c, t.Task)
	}
	// The filter query has already looked up the task that retried this one.
	if selected.Matched && !t.Ended.IsZero() && t.Group != ops.GroupDone {
		t.RetriedAs = selected.retried[id]
	}
	failures, err := findFailures(c, client, t.Task)
	if err != nil {
		return err
	}
	isJSON := strings.HasPrefix(cmdline.Global(c, "output"), "json")
	steps, err := stepsOf(c, client, t.Task, ops.StepQuery{Notable: !isJSON})
	if err != nil {
		return err
	}
	entries, err := journalOf(c, client, t.Task)
	if err != nil {
		return err
	}
	published, err := publishedStateOf(c.Context, client, t.Task)
	if err != nil {
		return err
	}
	switch cmdline.Global(c, "output") {
	case "json", "jsonl":
		return json.NewEncoder(c.App.Writer).Encode(statusJSON{
			view.NewTaskJSON(t.Task, c.Bool("env")), t.Runs, t.Current, failures, mainReason(t), t.Hook, hookState(t), t.Delivery,
			newStepsJSON(steps.Steps, c.Bool("env")), entries, published, t.Interruptions, t.InterruptionsOmitted,
		})
	case "id":
		_, err := fmt.Fprintln(c.App.Writer, t.ID)
		return err
	}
	if err := cmp.Or(printStatus(c.Context, c.App.Writer, t, published, c.Bool("env")), printJournal(c.App.Writer, entries)); err != nil {
		return err
	}
	switch {
	case failures != nil:
		return printElementFailures(c, client, t.Task, failures)
	case t.Spec.StepOf != "" && t.Group == ops.GroupFailed && !ops.IsRepaired(c.Context, client, t.Spec.StepOf):
		_, err := fmt.Fprintf(c.App.Writer, "\n%s\n", view.ResumeHint(t.Spec.StepOf))
		return err
	}
	return printSteps(c, client, t.Task, steps)
}

// mainReason formats the most important reason why the task is waiting, if there is any.
func mainReason(t ops.Details) string {
	if len(t.Reasons) == 0 {
		return ""
	}
	return view.ReasonText(t.Reasons[0], time.Now())
}

// openTasks connects to the queue and resolves the arguments to task IDs. It accepts at most n
// arguments, or any number if n is 0. The caller must close the client.
func openTasks(c *cli.Context, n int) ([]task.ID, ops.Queue, error) {
	ids, err := taskIDs(c, n)
	if err != nil {
		return nil, nil, err
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return nil, nil, err
	}
	for i, id := range ids {
		if ids[i], err = resolveTaskArg(c, client, id); err != nil {
			client.Close()
			return nil, nil, err
		}
	}
	return ids, client, nil
}

// keyPrefix marks an argument that identifies a task by its idempotency key.
const keyPrefix = "key="

// taskIDs parses the arguments as task IDs. It requires at least one, and at most n unless n is 0.
// Arguments of the form key=K or ID/STEP are returned unresolved.
func taskIDs(c *cli.Context, n int) ([]task.ID, error) {
	args := c.Args().Slice()
	late := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") })
	switch {
	case len(args) == 0:
		return nil, cmdline.Usagef(c, "%s needs a task ID", c.Command.Name)
	case late > 0:
		return nil, cmdline.Usagef(c, "%q comes after an ID; put flags before the IDs", args[late])
	case n > 0 && len(args) > n:
		return nil, cmdline.Usagef(c, "%s takes one ID, got extra argument %q", c.Command.Name, args[n])
	}
	ids := make([]task.ID, len(args))
	for i, arg := range args {
		var err error
		if ids[i], err = parseTaskArg(c, arg); err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// parseTaskArg is like taskIDs, for one argument.
func parseTaskArg(c *cli.Context, arg string) (task.ID, error) {
	if _, _, isStep := cutStep(arg); isStep || len(arg) > len(keyPrefix) && strings.HasPrefix(arg, keyPrefix) {
		return task.ID(arg), nil
	}
	id, err := task.ParseID(arg)
	if err != nil || strings.HasPrefix(arg, "-") {
		return "", invalidIDError(c, arg)
	}
	return id, nil
}

// resolveTaskArg looks up a result of parseTaskArg that has the form key=K, key=K/STEP or ID/STEP.
func resolveTaskArg(c *cli.Context, client ops.Queue, id task.ID) (task.ID, error) {
	if key, ok := strings.CutPrefix(string(id), keyPrefix); ok {
		found, err := client.TaskWithKey(c.Context, key)
		if slash := strings.LastIndex(key, "/"); slash > 0 && errors.Is(err, submit.ErrNoTask) {
			// The steps of a workflow with a unique key have no keys.
			switch workflow, err := client.TaskWithKey(c.Context, key[:slash]); {
			case err == nil:
				return ops.FindStep(c.Context, client, workflow, key[slash+1:])
			case !errors.Is(err, submit.ErrNoTask):
				return "", err
			}
		}
		if errors.Is(err, submit.ErrNoTask) {
			err = cmdline.WithHint(err, "the key may have been released, or belong to a token owner or a direct client, "+
				"which have separate keys; for a task from Python or the API, set MW_URL and use its owner's token")
		}
		return found, err
	}
	if workflow, step, ok := cutStep(string(id)); ok {
		return ops.FindStep(c.Context, client, workflow, step)
	}
	return id, nil
}

// invalidIDError returns the usage error for an argument that is not a task ID. The hint covers
// likely mistakes, such as passing a schedule name.
func invalidIDError(c *cli.Context, arg string) error {
	if err := cmdline.NoElements(c, arg); err != nil {
		return err
	}
	hint := cmdline.HelpHint(c)
	// The user may have typed name=NAME, by analogy with key=K.
	if name, is := strings.CutPrefix(arg, "name="); is && task.CheckSchedule(name) == nil && cmdline.FlagByName(c.Command.Flags, "name") != nil {
		hint = fmt.Sprintf("to select tasks by name, use \"%s --name %s\"", c.Command.HelpName, name)
	} else if isIDList(arg) {
		hint = "task IDs have no ranges or lists; give each ID as its own argument, or select elements of an array, as in 42.1-3"
	} else if task.CheckSchedule(arg) == nil {
		hint = fmt.Sprintf("\"mw ps --name %s\" lists the tasks with that name", arg)
	}
	return &cmdline.Failure{Err: fmt.Errorf("invalid task ID %q: want 42, task-0000000042 or key=K", arg), Code: cmdline.ExitUsage, Hint: hint}
}

// isIDList reports whether an argument looks like several IDs, such as "1-3" or "1,2".
func isIDList(arg string) bool {
	numbers := strings.FieldsFunc(arg, func(r rune) bool { return r == '-' || r == ',' })
	return len(numbers) > 1 && strings.Trim(arg, "0123456789-,") == ""
}

func printStatus(ctx context.Context, w io.Writer, t ops.Details, published publishedState, env bool) error {
	tw := console.NewTable(w)
	field := tw.Field
	field("id", string(t.ID))
	field("state", console.Abbreviate(t.DisplayState, 60))
	field("why", mainReason(t))
	field("published", published.text(time.Now()))
	if n := t.UnreadMessages; n > 0 {
		field("warning", fmt.Sprintf("the task ended with unread messages: %d", n))
	}
	if t.Before != nil && *t.Before > 0 {
		field("position", aheadText(*t.Before, t.Ahead))
	}
	field("elements", view.ElementsText(t.Task))
	field("command", console.Abbreviate(view.CommandText(t.Task), 400))
	if t.Spec.Nodes > 1 {
		field("nodes", fmt.Sprint(t.Spec.Nodes))
	}
	field("image", console.Abbreviate(t.Spec.Image, 400))
	field("dir", console.Abbreviate(t.Spec.Dir, 400))
	if n := len(t.Spec.Stdin); n > 0 {
		name := "stdin"
		if _, ok := jobscript.Command(t.Spec.Argv); ok {
			name = "script"
		}
		field(name, fmt.Sprintf("%d bytes", n))
	}
	field("after", console.Abbreviate(view.DependenciesText(ops.Dependencies(t.Spec)), 400))
	field("owner", console.Abbreviate(t.Owner, 70))
	if w := t.Spec.Workflow; w != nil {
		field("params", console.Abbreviate(console.FormatPairs(w.Params), 400))
	}
	field("labels", console.FormatPairs(t.Spec.Labels))
	field("parent", console.Abbreviate(string(t.Spec.Parent), 70))
	field("step", stepText(t.Spec))
	field("if", console.Abbreviate(t.Spec.If, 400))
	field("undoes", console.Abbreviate(strings.Join(t.Spec.Undoes, " "), 400))
	field("outputs", console.Abbreviate(strings.Join(t.Spec.Outputs, " "), 400))
	field("schedule", t.Spec.Schedule)
	field("scheduled", timestampText(t.Spec.ScheduledAt))
	field("queue", t.Spec.Queue)
	field("order key", orderKeyText(t.Task))
	field("needs", console.Abbreviate(t.Spec.Needs.String(), 400))
	field("on", console.Abbreviate(console.FormatPairs(t.Spec.On), 400))
	field("constraint", console.Abbreviate(t.Spec.Constraint, 400))
	if t.Spec.Exclusive {
		field("exclusive", "yes")
	}
	if s := t.Spec.Signal; s != nil {
		field("signal", console.Abbreviate(s.String(), 60))
	}
	if n := t.Spec.Priority; n != 0 {
		field("priority", strconv.Itoa(n))
	}
	lines := view.EnvLines(t.Spec, env)
	// Join a long list of names into one line, because tasks from Slurm scripts have many
	// variables.
	if len(lines) > 10 && !env {
		lines = []string{strings.Join(lines, " ")}
	}
	for _, line := range lines {
		field("env", console.Abbreviate(line, 400))
	}
	field("secrets", console.Abbreviate(console.FormatPairs(t.Spec.Secrets), 400))
	field("submitted", timestampText(t.Submitted))
	field("ended", timestampText(t.Ended))
	field("starts", timestampText(t.Starts))
	if t.Ended.IsZero() {
		field("expires", timestampText(t.Spec.Expires(t.Submitted)))
	}
	field("retried as", string(t.RetriedAs))
	field("on success", view.HookText(t.Task, t.Spec.OnSuccess))
	field("on failure", view.HookText(t.Task, t.Spec.OnFailure))
	field("hook state", hookStateText(t))
	field("webhook", webhookText(t, time.Now()))
	field("hook of", string(t.Spec.HookOf))
	for _, line := range interruptionLines(t) {
		field("interrupted", line)
	}
	for _, a := range t.Runs {
		field("attempt "+strconv.Itoa(a.Number), attemptText(a.Attempt))
		field("  usage", view.UsageText(a.Attempt, t.Spec.Needs))
	}
	if n := len(t.Runs); n > 0 {
		last := t.Runs[n-1]
		name := "  stderr"
		for _, line := range stderrEnd(t.ID, last.Attempt) {
			field(name, line)
			name = ""
		}
		field("result", console.Abbreviate(string(last.Result), 400))
		if last.ResultBytes > 0 && last.Artifacts.Result != "" {
			field("result", fmt.Sprintf("%d bytes in the blob store; see \"mw results %s\"", last.ResultBytes, t.ID.Short()))
		} else if last.ResultBytes > 0 && isPrivate(connect.Token(ctx), t.Owner) {
			field("result", fmt.Sprintf("private: your token cannot read its %d bytes", last.ResultBytes))
		} else if last.ResultBytes > 0 {
			field("result", fmt.Sprintf("missing: it had %d bytes, and the history has not kept it", last.ResultBytes))
		}
	}
	if cur := t.Current; cur != nil {
		field("attempt "+strconv.Itoa(cur.Number), currentText(*cur, time.Now()))
	}
	if p := t.Progress; p != nil {
		field("progress", fmt.Sprintf("%s, %s ago", p, console.FormatAge(p.At, time.Now())))
	}
	if now := time.Now(); t.Again.After(now) && !journal.WaitsForever(&t.Last) {
		field("runs again", fmt.Sprintf("in %s, at %s", console.FormatUntil(t.Again, now), timestampText(t.Again)))
	}
	return tw.Flush()
}

// stderrEnd returns the last lines that a failed attempt wrote to stderr. It returns nil for other attempts.
func stderrEnd(id task.ID, a task.Attempt) (lines []string) {
	const maxLines = 10
	if a.Outcome != task.OutcomeFailed && a.Outcome != task.OutcomeTimedOut || a.Awaits != "" {
		return nil
	}
	for line := range strings.Lines(ops.WithoutColors(string(a.Stderr))) {
		line = strings.TrimRight(line, " \t\r\n")
		line = line[strings.LastIndexByte(line, '\r')+1:] // A progress bar overwrites its line.
		if line != "" {
			lines = append(lines, console.Abbreviate(strings.ReplaceAll(line, "\t", "    "), 400))
		}
	}
	if len(lines) > maxLines || a.StderrBytes > int64(len(a.Stderr)) {
		omitted := fmt.Sprintf(`… ("mw logs --both %s" prints all output)`, id.Short())
		return append([]string{omitted}, lines[max(0, len(lines)-maxLines):]...)
	}
	return lines
}

// isPrivate reports whether the API hides the data of an owner's tasks from a token. The zero token is a direct connection.
func isPrivate(token auth.Token, owner string) bool {
	return token.Role != "" && !token.Reads(owner)
}

// orderKeyText returns a task's order key. For a failed task, it adds the effect on later tasks.
func orderKeyText(t ops.Task) string {
	if t.Spec.OrderKey == "" || t.Group != ops.GroupFailed || t.RetriedAs != "" || t.Spec.OrderContinue || t.Spec.AllowFailure {
		return t.Spec.OrderKey
	}
	return t.Spec.OrderKey + " (a failed task blocks its key until mw resume or mw rm)"
}

func timestampText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05.000 -07:00")
}

// maxWarningText is the displayed length of an attempt's warning, which can consist of several warnings.
const maxWarningText = 3000

// attemptText formats a finished attempt as one line.
func attemptText(a task.Attempt) string {
	text := a.How()
	if a.Worker != "" {
		text += " on " + a.Worker
	}
	if !a.Started.IsZero() && !a.Ended.IsZero() {
		text += " after " + console.FormatDuration(a.Ended.Sub(a.Started))
	}
	if a.Files > 0 {
		text += ", " + view.FileCountText(a.Files) + " kept"
	}
	if a.Error != "" {
		text += ": " + console.Abbreviate(a.Error, 300)
	}
	if a.Warning != "" {
		text += "; warning: " + console.Abbreviate(a.Warning, maxWarningText)
	}
	return text
}

// currentText formats the attempt in progress as one line.
func currentText(cur ops.CurrentRun, now time.Time) string {
	if at := cur.Cancelled; !at.IsZero() {
		return fmt.Sprintf("being stopped by %s, cancelled %s ago, at %s", cur.Worker, console.FormatAge(at, now), timestampText(at))
	}
	text := "assigned to " + cur.Worker
	if cur.Running {
		text = "running on " + cur.Worker + ", assigned"
	}
	return fmt.Sprintf("%s %s ago, at %s", text, console.FormatAge(cur.Assigned, now), timestampText(cur.Assigned))
}

// statusJSON is the JSON output of "mw status": a task with its attempts.
type statusJSON struct {
	view.TaskJSON
	Runs    []ops.Run       `json:"runs"`              // finished attempts
	Current *ops.CurrentRun `json:"current,omitempty"` // attempt in progress

	Failures *ops.Failures `json:"failures,omitempty"` // failed array elements, grouped by cause

	Why  string  `json:"why,omitempty"`  // main reason why the task is waiting
	Hook task.ID `json:"hook,omitempty"` // hook task submitted when this task finished

	HookState string `json:"hook_state,omitempty"`

	Delivery *webhooks.Status `json:"webhook_delivery,omitempty"`

	Steps []stepJSON `json:"steps,omitempty"` // a workflow's steps

	Entries *journal.Listing `json:"durable,omitempty"` // the journal of a durable function

	Published publishedState `json:"published_state,omitzero"`

	Interruptions        []ops.Interruption `json:"interruptions,omitempty"` // of an array's elements
	InterruptionsOmitted int                `json:"interruptions_omitted,omitempty"`
}

// printScript prints the script that was submitted with --script.
func printScript(c *cli.Context, t ops.Task) error {
	if t.SpecGone {
		return fmt.Errorf("submit: %s: the history has not kept its definition", t.ID)
	}
	if _, ok := jobscript.Command(t.Spec.Argv); !ok {
		return fmt.Errorf("submit: %s was not submitted with --script", t.ID)
	}
	_, err := c.App.Writer.Write(t.Spec.Stdin)
	return err
}
