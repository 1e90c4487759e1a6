package submitcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// fileFlags returns the flags of "mw submit" for workflow files.
func fileFlags() []cli.Flag {
	const category = "Workflows"
	return []cli.Flag{
		&cli.StringFlag{Category: category, Name: "file", Usage: "submit the workflow in `FILE` (YAML or JSON) atomically, either all tasks or none; - reads stdin"},
		&cli.StringSliceFlag{Category: category, Name: "param", KeepSpace: true, Usage: "set the workflow parameter `K=V`, which every step receives as an environment variable; repeatable"},
		&cli.BoolFlag{Category: category, Name: "id-only", Usage: "with --file, print only the workflow's ID and exit without waiting"},
		&cli.BoolFlag{Category: category, Name: "dry-run", Usage: "print the tasks as a workflow file instead of submitting them; with --file, also report each step's interpreter"},
		&cli.BoolFlag{Category: category, Name: "schema", Usage: "print the JSON Schema of workflow files, for use in editors"},
	}
}

// submitFile submits the workflow in a file and, unless --detach is given, waits for it in the
// foreground.
func submitFile(c *cli.Context) error {
	if err := checkFlagsWithFile(c, "file", "param", "id-only", "key", "join", "detach", "dry-run", "wait-if-full", "scratch"); err != nil {
		return err
	}
	w, err := readWorkflow(c)
	if err != nil {
		return err
	}
	joins, err := wantsJoin(c, w.spec)
	if err != nil {
		return err
	}
	if c.Bool("dry-run") {
		return w.print(c)
	}
	signals, stop := foreground.NotifySignals(c)
	defer stop()
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := w.complete(c, client); err != nil {
		return err
	}
	if len(w.file.Schedule) > 0 {
		console.Notef(`running the workflow once; to schedule it, use "mw cron apply"`)
	}
	if c.Bool("id-only") { // The digests of stored idempotency keys cover these capabilities.
		w.spec = w.spec.WithRequires()
	}
	ctx := c.Context
	if joins {
		ctx = submit.WithJoin(ctx)
	}
	ref, err := client.SubmitWorkflow(ctx, w.spec)
	if concernsUniqueKey(w.spec, err) {
		return withUniqueHint(c, client, w.spec, err)
	}
	if err != nil {
		return withWorkflowHint(c, client, w.key, err)
	}
	joined := ref.Joined && w.spec.Unique
	if joined {
		console.Notef("%s with this key is still %s; nothing new was submitted", ref.ID, activity(c.Context, client, ref.ID))
	}
	plan := w.spec.Workflow.Plan
	specs := make([]task.Spec, len(plan))
	for i, step := range plan {
		specs[i] = step.Spec
	}
	warnAboutPreemption(c.Context, client, specs...)
	if len(ref.Steps) > 0 && (c.Bool("id-only") || c.Bool("detach")) {
		defer warnAboutSteps(c, client, plan, ref.Steps)
	}
	if c.Bool("id-only") {
		return foreground.Detach(c, ref.Ref)
	}
	if ref.Joined && !joined && len(ref.Steps) == 0 {
		console.Notef("%s with this key has finished, and its steps have left the history; nothing new was submitted", ref.ID)
		if c.Bool("detach") {
			return foreground.Detach(c, ref.Ref)
		}
		return attachSubmitted(c, signals, &foreground.Canceller{Client: client, Task: ref.Ref, Joined: true}, task.Spec{}, false)
	}
	if joined {
		if plan, ref.Steps, err = joinedSteps(c.Context, client, ref.ID, plan); err != nil {
			return err
		}
	}
	switch {
	case c.Bool("detach"):
		return detachAll(c, plan, ref)
	case len(plan) == 1 && plan[0].Spec.Array == nil && !plan[0].Spec.AwaitsItems() && !slices.Contains(w.spec.Requires, workflow.RulesCapability) &&
		len(w.spec.AfterSchedules) == 0:
		canceller := &foreground.Canceller{Client: client, Task: ref.Steps[0], Joined: ref.Steps[0].Joined && plan[0].Spec.Unique}
		return attachSubmitted(c, signals, canceller, plan[0].Spec, false)
	}
	signal.Stop(signals) // The first signal cancels c.Context; the second kills the process.
	return attachAll(c, client, plan, ref, len(w.spec.AfterSchedules) > 0)
}

// joinedSteps returns the steps of a workflow that --unique has matched. They are marked as unique, so
// that a signal does not cancel them. They are sorted like the submitted plan (own), after any steps that
// it lacks, so that a repeated submit prints the same lines.
func joinedSteps(ctx context.Context, client ops.Queue, id task.ID, own []task.Step) (plan []task.Step, refs []ops.Ref, err error) {
	steps, err := awaitSteps(ctx, client, id)
	position := make(map[string]int, len(own))
	for i, s := range own {
		position[s.Name] = i + 1
	}
	slices.SortStableFunc(steps, func(a, b ops.Step) int { return position[a.Name] - position[b.Name] })
	for _, s := range steps {
		s.Task.Spec.Unique = true
		plan, refs = append(plan, task.Step{Name: s.Name, Spec: s.Task.Spec}), append(refs, ops.Ref{ID: s.Task.ID, Joined: true})
	}
	return plan, refs, err
}

// stepPollInterval is how often awaitSteps checks whether a workflow's steps have been created.
const stepPollInterval = 250 * time.Millisecond

// awaitSteps returns a workflow's steps. It blocks while another submitter is still creating them. If
// that submitter has died, the workflow expires after an hour.
func awaitSteps(ctx context.Context, client ops.Queue, id task.ID) ([]ops.Step, error) {
	for poll := 0; ; poll++ {
		if poll == 1 {
			console.Notef("waiting for %s, which is only partly submitted; if its submit was interrupted, run \"mw cancel %s\"", id, id.Short())
		}
		// Read the result first. Otherwise the workflow could get its steps and finish between the two reads.
		r, err := client.Result(ctx, ops.Ref{ID: id})
		if err != nil && !errors.Is(err, submit.ErrNotEnded) {
			return nil, err
		}
		finished := err == nil
		switch steps, err := client.Steps(ctx, id); {
		case err != nil || len(steps) > 0:
			return steps, err
		case finished:
			return nil, fmt.Errorf("%w: the workflow %s ended in the state %q", submit.ErrNotStarted, id, r.Status)
		case !interrupt.Sleep(ctx, stepPollInterval):
			return nil, context.Cause(ctx)
		}
	}
}

// readFile reads and parses a workflow file. The name "-" means stdin.
func readFile(c *cli.Context, format taskfile.Format, name string) (*taskfile.File, error) {
	from, flag := os.Stdin, ""
	if c.IsSet("file") {
		flag = "--file: "
	}
	if name != fromStdin {
		f, err := os.Open(name)
		if err != nil {
			return nil, cmdline.Usagef(c, "%s%v", flag, err)
		}
		defer f.Close()
		from = f
	}
	data, err := interrupt.ReadAll(c.Context, from, taskfile.MaxBytes+1)
	if interrupt.IsCancellation(c.Context, err) {
		return nil, err
	}
	if err != nil {
		return nil, cmdline.Usagef(c, "%s%v", flag, err)
	}
	file, err := format.Parse(data)
	if err != nil && bytes.HasPrefix(data, []byte("#!")) {
		return nil, &cmdline.Failure{Err: fmt.Errorf("%s is a script, not a workflow file", name), Code: cmdline.ExitUsage, Hint: "mw submit --script " + name}
	}
	if err != nil {
		return nil, cmdline.Usagef(c, "%s", withFileName(name, err))
	}
	return file, nil
}

// withFileName prefixes the text of err with the file name.
func withFileName(name string, err error) string {
	if e, ok := errors.AsType[*taskfile.Error](err); ok && e.Line == 0 {
		return fmt.Sprintf("%s: %v", name, err)
	}
	return fmt.Sprintf("%s:%v", name, err)
}

// A fileTask is a task from a workflow file, with the equivalent flags and the resulting spec.
type fileTask struct {
	taskfile.Task
	flags    *cli.Context
	spec     task.Spec
	elements submit.Elements
}

// newFileTask converts a task's fields to flags of "mw submit". It returns the stdin separately, because that flag
// takes no text.
func newFileTask(c *cli.Context, t taskfile.Task, cache flagCache) (ft fileTask, stdin task.Stdin, err error) {
	var given []taskfile.Value
	for _, v := range t.Values {
		switch {
		case v.Field == "stdin":
			stdin = task.Stdin(v.Texts[0])
			continue
		case option.Find(v.Field).Type == option.Ranges:
			v.Texts = []string{strings.Join(v.Texts, ",")}
		}
		given = append(given, v)
	}
	ft.Task = t
	ft.flags, err = cache.parse(c, given)
	return ft, stdin, err
}

// complete adds the settings that are not flags to a parsed spec.
func (t *fileTask) complete(stdin task.Stdin) {
	t.spec.Stdin = stdin
	if !t.flags.IsSet("name") {
		t.spec.Name = t.Name
	}
	_, hasKey := t.Value("key")
	// The task has no key field, so any idempotency key came from the environment. Such a key
	// belongs to the whole workflow, not to this task.
	if _, isUnique := t.Value("unique"); !hasKey && !isUnique {
		t.spec.Key, t.spec.Unique, t.spec.KeyFor = "", false, 0
	}
}

// hasLink reports whether a field of the task names another step.
func hasLink(t taskfile.Task, field string) bool {
	return slices.ContainsFunc(t.After, func(l taskfile.Link) bool { return l.Field == field })
}

// isArrayStep reports whether a step runs once per item.
func isArrayStep(t taskfile.Task) bool {
	return hasLink(t, "each-from") ||
		slices.ContainsFunc(t.Values, func(v taskfile.Value) bool { return slices.Contains([]string{"array", "each", "each-from"}, v.Field) })
}

// step returns the task as a step of a workflow's plan.
func (t fileTask) step() task.Step {
	s := task.Step{Name: t.Name, Spec: t.spec, Values: t.elements.Values, Chosen: workflow.Chosen(t.elements.Chosen)}
	for _, l := range t.After {
		after := option.Find(l.Field).After
		s.After = append(s.After, task.StepAfter{Step: l.Task, If: after.If, Each: after.Each})
	}
	// A placeholder stands for an existing task until its reference is resolved, so that the plan is valid.
	if _, ok := t.Value("each-from"); ok {
		s.Spec.After = []task.After{{Task: task.Seq(0).TaskID(), Each: task.EachItem}}
	}
	return s
}

// flagInText matches a flag, and the command before it in advice such as "mw resume --mem".
var flagInText = lazyregexp.New(`(\bmw(?: [a-z]+)+ )?--([a-z][a-z-]+)`)

// fileError adds the position in the workflow file to an error about task t. In usage errors, it
// also rewrites flag names (--retries) as field names (retries).
func fileError(c *cli.Context, name string, t taskfile.Task, err error) error {
	f, ok := errors.AsType[*cmdline.Failure](err)
	if !ok || f.Code != cmdline.ExitUsage {
		return fmt.Errorf("%s: %s: %w", name, t.Name, err)
	}
	at := t.At
	text := flagInText().ReplaceAllStringFunc(cmdline.ErrorText(f.Err), func(match string) string {
		field := strings.TrimPrefix(match, "--") // Advice stays unchanged.
		if v, ok := t.Value(field); ok && at == t.At {
			at = v.At
		}
		return field
	})
	located := cmdline.Usagef(c, "%s", withFileName(name, &taskfile.Error{Place: at, Text: t.Name + ": " + text}))
	if errors.Is(err, blobstore.ErrUnusable) {
		return cmdline.WithHint(located, "%s", f.Hint)
	}
	return located
}

// withWorkflowHint adds recovery advice to the error of a failed workflow submit.
func withWorkflowHint(c *cli.Context, client ops.Queue, key string, err error) error {
	const again = "repeat the same command to complete the submit; no task runs until all are submitted"
	switch {
	case isHeldByVersion1(c.Context, client, err):
		return cmdline.WithHint(err, `that workflow has version 1, so no file matches it; use "mw wait" or "mw resume" with its ID, or a different --key`)
	case errors.Is(err, submit.ErrKeyUsed):
		return cmdline.WithHint(err, "this --key was already used for a workflow with different contents")
	case errors.Is(err, submit.ErrNotStarted):
		return cmdline.WithHint(err, "use a different --key")
	case key != "" && c.Context.Err() != nil:
		console.Notef(again)
	case key != "":
		return cmdline.WithHint(err, again)
	}
	return err
}

// isHeldByVersion1 reports whether err is about an idempotency key that a workflow of version 1 holds.
func isHeldByVersion1(ctx context.Context, client ops.Queue, err error) bool {
	used, ok := errors.AsType[*submit.KeyUsedError](err)
	if !ok {
		return false
	}
	t, err := client.Describe(ctx, used.Task, ops.Lookups{})
	return err == nil && !t.SpecGone && t.Spec.Workflow != nil && t.Spec.Version < specVersion
}

// detachAll prints the ID and name of each submitted task, for --detach.
func detachAll(c *cli.Context, plan []task.Step, w ops.WorkflowRef) error {
	defer console.IgnoreBrokenPipe()()
	refs := w.Steps
	if w.ID != "" {
		console.Notef("workflow %s", w.ID)
	}
	for i, ref := range refs {
		if _, err := fmt.Fprintln(c.App.Writer, ref.ID, plan[i].Name); err != nil {
			return cmdline.WithHint(err, "all %d tasks were submitted and will run; \"mw ps\" lists them", len(refs))
		}
	}
	if sig, ok := errors.AsType[interrupt.Signal](context.Cause(c.Context)); ok {
		console.Notef("the tasks were submitted and will run; use \"mw cancel\" to stop them")
		return cmdline.Exit(sig.Code())
	}
	return nil
}

// attachAll waits for a workflow's tasks in the foreground and prints each task's output when the
// task finishes. The exit code comes from the first task that fails. A signal cancels c.Context, and with
// it the tasks. If cancelsWhole is true, it cancels the workflow instead, which may be waiting for more than its steps.
func attachAll(c *cli.Context, client ops.Queue, plan []task.Step, w ops.WorkflowRef, cancelsWhole bool) error {
	ctx, end := context.WithCancelCause(c.Context)
	defer end(nil)
	defer console.IgnoreBrokenPipe()()
	all := foreground.NewGroup(client, end)
	all.PassesCode, all.Workflow = true, w.Ref
	if !c.IsSet("file") {
		all.Tag, all.FetchDir = c.Bool("tag"), c.String("fetch")
	}
	refs := w.Steps
	hasFinally := slices.ContainsFunc(plan, func(s task.Step) bool { return s.Spec.Finally })
	if cancelsWhole && len(refs) == 0 {
		all.Expect(w.Ref)
	}
	for i, ref := range refs {
		switch {
		case ref.Joined && plan[i].Spec.Unique: // If --unique matched an existing task, a signal must not cancel that task.
		case hasFinally, cancelsWhole: // The master chooses the steps to cancel.
			all.Expect(w.Ref)
		default:
			all.Expect(ref)
		}
	}
	order := make([]int, len(refs)) // topological order: dependencies have lower IDs
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int { return task.CompareIDs(refs[i].ID, refs[j].ID) })
	ended := make([]<-chan struct{}, len(refs))
	for _, i := range order {
		var before []<-chan struct{}
		spec := plan[i].Spec
		for _, a := range plan[i].After {
			before = append(before, ended[a.Step])
			spec.After = append(slices.Clip(spec.After), task.After{Task: refs[a.Step].ID, Each: a.Each})
		}
		ended[i] = all.Attach(ctx, refs[i], spec, plan[i].Name, before...)
	}
	return cmdline.Exit(all.Wait(ctx))
}
