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

// fileFlags are the flags of "mw submit" about files of tasks.
func fileFlags() []cli.Flag {
	const theme = "Files of tasks"
	return []cli.Flag{
		&cli.StringFlag{Category: theme, Name: "file", Usage: "submit the tasks of `FILE`, in YAML or JSON: all of them run, or none; - is stdin"},
		&cli.BoolFlag{Category: theme, Name: "dry-run", Usage: "submit nothing, and print as such a file what would be"},
		&cli.BoolFlag{Category: theme, Name: "schema", Usage: "print the JSON Schema of such files, for editors"},
	}
}

// withFile are the flags that make sense beside --file, and are not global.
var withFile = []string{"file", "key", "detach", "dry-run"}

// submitFile submits the tasks of a file, and attends them unless --detach is given.
func submitFile(c *cli.Context) error {
	if c.Args().Present() {
		return cmdline.Usagef(c, "--file has the commands, so there is no place for %q", console.Abbreviate(c.Args().First(), 60))
	}
	for _, f := range c.Command.Flags {
		name := f.Names()[0]
		if !c.IsSet(name) || cmdline.IsGlobal(f) || slices.Contains(withFile, name) || os.Getenv("MW_SUBMIT_"+cmdline.EnvName(name)) != "" {
			continue
		}
		if slices.Contains(aboutTheCall, name) {
			return cmdline.Usagef(c, "--%s is for one command, and --file has its own", name)
		}
		return cmdline.Usagef(c, "--%s is for one command: write it into the file, for a task or under defaults", name)
	}
	name, format := c.String("file"), taskFormat()
	file, err := readFile(c, format, name)
	if err != nil {
		return err
	}
	isDry := c.Bool("dry-run")
	members := make([]submit.Member, len(file.Tasks))
	waiting := make(map[int]*cli.Context) // flags of those that come after earlier tasks
	for i, t := range file.Tasks {
		parsed, err := parseTask(c, t)
		if err != nil {
			return inFile(c, name, t, err)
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
		if err := readAfter(flags, client, &members[i].Spec); err != nil {
			return inFile(c, name, file.Tasks[i], err)
		}
	}
	refs, err := client.SubmitTogether(c.Context, file.Key, members)
	if err != nil {
		return notTogether(c, file.Key, err)
	}
	if c.Bool("detach") {
		return handOverAll(c, file, refs)
	}
	if ref := refs[0]; len(refs) == 1 && members[0].Spec.Array == nil {
		attended := &foreground.Canceller{Client: client, Task: ref, Joined: ref.Joined && members[0].Spec.Unique}
		return attendSubmitted(c.Context, signals, attended, members[0].Spec, false)
	}
	signal.Stop(signals) // c.Context ends with the first, the next kills
	return attendAll(c.Context, client, members, refs)
}

// readFile reads a file of tasks.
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
		return nil, &cmdline.Failure{Err: fmt.Errorf("%s is a script, and no file of tasks", name), Code: cmdline.ExitUsage, Hint: "mw submit --script " + name}
	}
	if err != nil {
		return nil, cmdline.Usagef(c, "%s", place(name, err))
	}
	return file, nil
}

// place puts the name of a file before an error about it.
func place(name string, err error) string {
	if e, ok := errors.AsType[*taskfile.Error](err); ok && e.Line == 0 {
		return fmt.Sprintf("%s: %v", name, err)
	}
	return fmt.Sprintf("%s:%v", name, err)
}

// A fileTask is a task of a file, and what that is as flags.
type fileTask struct {
	taskfile.Task
	flags    *cli.Context
	typed    task.Spec // with the command as it was written
	spec     task.Spec
	elements submit.Elements
}

// parseTask reads a task of a file as if its fields were flags.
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
	if ft.spec, err = parseWords(ft.flags, words, words[1:]); err != nil {
		return ft, err
	}
	ft.spec.Stdin = stdin
	if !ft.flags.IsSet("name") {
		ft.spec.Name = t.Name
	}
	_, hasKey := t.Value("key")
	if _, isUnique := t.Value("unique"); !hasKey && !isUnique { // a variable may name the key of the file
		ft.spec.Key, ft.spec.Unique, ft.spec.KeyFor = "", false, 0
	}
	ft.typed = ft.spec
	if ft.elements, err = readNumbers(ft.flags, &ft.spec); err == nil {
		err = ft.spec.Validate()
	}
	return ft, err
}

// member returns the task as it is submitted with the others.
func (t fileTask) member() submit.Member {
	m := submit.Member{Name: t.Name, Spec: t.spec, Elements: t.elements}
	for _, l := range t.After {
		for _, f := range afterEndings {
			if f.flag == l.Field {
				m.After = append(m.After, submit.MemberAfter{Member: l.Task, If: f.ends})
			}
		}
	}
	return m
}

var flagInText = lazyregexp.New(`--([a-z][a-z-]+)`)

// inFile says where in a file stands what an error is about, and calls flags fields.
func inFile(c *cli.Context, name string, t taskfile.Task, err error) error {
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
	return cmdline.Usagef(c, "%s", place(name, &taskfile.Error{Place: at, Text: fmt.Sprintf("%s: %s", t.Name, flagInText().ReplaceAllString(text, "$1"))}))
}

// notTogether says what to do when tasks were not submitted.
func notTogether(c *cli.Context, key string, err error) error {
	const again = "none of the tasks runs before the same command, once more, has submitted all"
	switch {
	case errors.Is(err, submit.ErrKeyUsed):
		return cmdline.WithHint(err, "a --key stands for what the file says, and that was different then")
	case errors.Is(err, submit.ErrNotStarted):
		return cmdline.WithHint(err, "take another --key")
	case key != "" && c.Context.Err() != nil:
		console.Notef(again)
	case key != "":
		return cmdline.WithHint(err, again)
	}
	return err
}

// handOverAll prints the IDs of tasks that go on without us, and their names.
func handOverAll(c *cli.Context, file *taskfile.File, refs []ops.Ref) error {
	defer console.IgnoreBrokenPipe()()
	for i, ref := range refs {
		if _, err := fmt.Fprintln(c.App.Writer, ref.ID, file.Tasks[i].Name); err != nil {
			return cmdline.WithHint(err, "all %d tasks are submitted and go on; \"mw ps\" lists them", len(refs))
		}
	}
	if sig, ok := errors.AsType[interrupt.Signal](context.Cause(c.Context)); ok {
		console.Notef("the tasks are submitted and go on: \"mw cancel\" ends them")
		return cmdline.Exit(sig.Code())
	}
	return nil
}

// attendAll waits for tasks in the foreground. Their outputs become ours as they end, and the exit code is
// that of the first that failed. A signal, which ends ctx, cancels them.
func attendAll(ctx context.Context, client ops.Queue, members []submit.Member, refs []ops.Ref) error {
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer console.IgnoreBrokenPipe()()
	all := foreground.NewGroup(client, end)
	all.PassesCode = true
	for i, ref := range refs {
		if !ref.Joined || !members[i].Spec.Unique { // else our signals are not for it
			all.Expect(ref)
		}
	}
	order := make([]int, len(refs)) // each task after those that it comes after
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
