package submitcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/lazyregexp"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/taskfile"
	"github.com/urfave/cli/v2"
)

// fileFlags returns the flags of "mw submit" for workflow files.
func fileFlags() []cli.Flag {
	const category = "Workflows"
	return []cli.Flag{
		&cli.StringFlag{Category: category, Name: "file", Usage: "submit the workflow in `FILE` (YAML or JSON) atomically, either all tasks or none; - reads stdin"},
		&cli.BoolFlag{Category: category, Name: "dry-run", Usage: "print the tasks as a workflow file instead of submitting them"},
		&cli.BoolFlag{Category: category, Name: "schema", Usage: "print the JSON Schema of workflow files, for use in editors"},
	}
}

// flagsAllowedWithFile lists the non-global flags that can be combined with --file.
var flagsAllowedWithFile = []string{"file", "key", "detach", "wait-if-full", "dry-run"}

// submitFile submits the tasks of a workflow file and, unless --detach is given, waits for them in
// the foreground.
func submitFile(c *cli.Context) error {
	if c.Args().Present() {
		return cmdline.Usagef(c, "unexpected argument %q: with --file, the commands come from the workflow file", console.Abbreviate(c.Args().First(), 60))
	}
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !c.IsSet(name) || cmdline.IsGlobal(f) || slices.Contains(flagsAllowedWithFile, name) || os.Getenv("MW_SUBMIT_"+cmdline.EnvName(name)) != "" {
			continue
		}
		if slices.Contains(invocationFlags, name) {
			return cmdline.Usagef(c, "--%s cannot be used with --file", name)
		}
		return cmdline.Usagef(c, "--%s cannot be used with --file; set it in the workflow file, on a task or under defaults", name)
	}
	name, format := c.String("file"), taskFormat()
	file, err := readFile(c, format, name)
	if err != nil {
		return err
	}
	isDry := c.Bool("dry-run")
	members := make([]submit.Member, len(file.Tasks))
	// This map holds, by index, the parsed flags of each task that depends on tasks already in the
	// queue.
	waiting := make(map[int]*cli.Context)
	for i, t := range file.Tasks {
		parsed, err := parseTask(c, t)
		if err != nil {
			return fileError(c, name, t, err)
		}
		if isDry {
			file.Tasks[i] = parsed.resolved(format, t.Name)
			file.Tasks[i].After = t.After
		}
		if members[i] = parsed.member(); slices.ContainsFunc(t.Values, func(v taskfile.Value) bool { return fieldKinds[v.Field] == taskfile.Tasks }) {
			waiting[i] = parsed.flags
		}
	}
	if file.Key = cmp.Or(c.String("key"), file.Key); isDry {
		return printFile(c, format, file)
	}
	signals, stop := foreground.NotifySignals(c)
	defer stop()
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	for i, flags := range waiting {
		if err := resolveDependencies(flags, client, &members[i].Spec); err != nil {
			return fileError(c, name, file.Tasks[i], err)
		}
	}
	refs, err := client.SubmitTogether(c.Context, file.Key, members)
	if err != nil {
		return withWorkflowHint(c, file.Key, err)
	}
	if c.Bool("detach") {
		return detachAll(c, file, refs)
	}
	if ref := refs[0]; len(refs) == 1 && members[0].Spec.Array == nil {
		canceller := &foreground.Canceller{Client: client, Task: ref, Joined: ref.Joined && members[0].Spec.Unique}
		return attachSubmitted(c.Context, signals, canceller, members[0].Spec, false)
	}
	signal.Stop(signals) // The first signal cancels c.Context; the second kills the process.
	return attachAll(c.Context, client, members, refs)
}

// readFile reads and parses a workflow file. The name "-" means stdin.
func readFile(c *cli.Context, format taskfile.Format, name string) (*taskfile.File, error) {
	from := os.Stdin
	if name != fromStdin {
		f, err := os.Open(name)
		if err != nil {
			return nil, cmdline.Usagef(c, "--file: %v", err)
		}
		defer f.Close()
		from = f
	}
	data, err := io.ReadAll(io.LimitReader(from, taskfile.MaxBytes+1))
	if err != nil {
		return nil, cmdline.Usagef(c, "--file: %v", err)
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
	typed    task.Spec // spec before array placeholders are processed
	spec     task.Spec
	elements submit.Elements
}

// parseTask parses a task from a workflow file by treating its fields as flags of "mw submit".
func parseTask(c *cli.Context, t taskfile.Task) (fileTask, error) {
	ft := fileTask{Task: t}
	var stdin task.Stdin
	var given []taskfile.Value
	for _, v := range t.Values {
		switch {
		case v.Field == "stdin":
			stdin = task.Stdin(v.Texts[0])
			continue
		case fieldKinds[v.Field] == taskfile.List:
			v.Texts = []string{strings.Join(v.Texts, ",")}
		}
		given = append(given, v)
	}
	var err error
	if ft.flags, err = withFlags(c, given); err != nil {
		return ft, err
	}
	words := append([]string{"--"}, t.Argv...)
	if t.Shell != "" {
		words = []string{"", t.Shell}
	} else if t.Payload != nil {
		words = append(words, string(t.Payload))
	}
	if ft.spec, err = parseSpecArgs(ft.flags, words, words[1:]); err != nil {
		return ft, err
	}
	ft.spec.Stdin = stdin
	if !ft.flags.IsSet("name") {
		ft.spec.Name = t.Name
	}
	_, hasKey := t.Value("key")
	// The task has no key field, so any idempotency key came from the environment. Such a key
	// belongs to the whole workflow, not to this task.
	if _, isUnique := t.Value("unique"); !hasKey && !isUnique {
		ft.spec.Key, ft.spec.Unique, ft.spec.KeyFor = "", false, 0
	}
	ft.typed = ft.spec
	if ft.elements, err = readArray(ft.flags, &ft.spec); err == nil {
		err = ft.spec.Validate()
	}
	return ft, err
}

// member returns the task as a member of an atomic group submit.
func (t fileTask) member() submit.Member {
	m := submit.Member{Name: t.Name, Spec: t.spec, Elements: t.elements}
	for _, l := range t.After {
		for _, f := range dependencyConditions {
			if f.flag == l.Field {
				m.After = append(m.After, submit.MemberAfter{Member: l.Task, If: f.ends})
			}
		}
	}
	return m
}

var flagInText = lazyregexp.New(`--([a-z][a-z-]+)`)

// fileError adds the position in the workflow file to an error about task t. In usage errors, it
// also rewrites flag names (--retries) as field names (retries).
func fileError(c *cli.Context, name string, t taskfile.Task, err error) error {
	f, ok := errors.AsType[*cmdline.Failure](err)
	if !ok || f.Code != cmdline.ExitUsage {
		return fmt.Errorf("%s: %s: %w", name, t.Name, err)
	}
	text, at := cmdline.ErrorText(f.Err), t.At
	for _, found := range flagInText().FindAllStringSubmatch(text, -1) {
		if v, ok := t.Value(found[1]); ok {
			at = v.At
			break
		}
	}
	return cmdline.Usagef(c, "%s", withFileName(name, &taskfile.Error{Place: at, Text: fmt.Sprintf("%s: %s", t.Name, flagInText().ReplaceAllString(text, "$1"))}))
}

// withWorkflowHint adds recovery advice to the error of a failed workflow submit.
func withWorkflowHint(c *cli.Context, key string, err error) error {
	const again = "repeat the same command to complete the submit; no task runs until all are submitted"
	switch {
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

// detachAll prints the ID and name of each submitted task, for --detach.
func detachAll(c *cli.Context, file *taskfile.File, refs []ops.Ref) error {
	defer console.IgnoreBrokenPipe()()
	for i, ref := range refs {
		if _, err := fmt.Fprintln(c.App.Writer, ref.ID, file.Tasks[i].Name); err != nil {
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
// task finishes. The exit code comes from the first task that fails. A signal cancels ctx, and with
// it the tasks.
func attachAll(ctx context.Context, client ops.Queue, members []submit.Member, refs []ops.Ref) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer console.IgnoreBrokenPipe()()
	all := foreground.NewGroup(client, end)
	all.PassesCode = true
	for i, ref := range refs {
		if !ref.Joined || !members[i].Spec.Unique { // If --unique matched an existing task, a signal must not cancel that task.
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
		for _, a := range members[i].After {
			before = append(before, ended[a.Member])
		}
		ended[i] = all.Attach(ctx, refs[i], members[i].Spec, members[i].Name, before...)
	}
	return cmdline.Exit(all.Wait(ctx))
}
