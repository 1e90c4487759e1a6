package submitcmd

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/lazyregexp"
	"github.com/mwqueue/mw/jobscript"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/taskfile"
	"github.com/urfave/cli/v2"
)

// printTask prints as a file what the flags of c would submit. typed is that, with the command as it was typed.
func printTask(c *cli.Context, typed task.Spec) error {
	t, format, file := fileTask{flags: c, typed: typed}, taskFormat(), &taskfile.File{}
	add := func(name string) { file.Tasks = append(file.Tasks, t.resolved(format, name)) }
	switch {
	case typed.Shell == fromStdin:
		for some := range readLines(c.Context, os.Stdin) {
			specs, err := some.specs(typed), some.err
			if c.IsSet("handler") {
				specs, err = calls(strings.TrimSpace(c.String("handler")), specs, err)
			}
			for _, t.typed = range specs {
				add(fmt.Sprintf("line %d", len(file.Tasks)+1))
			}
			if len(file.Tasks) > taskfile.MaxTasks {
				err = cmdline.Usagef(c, "a file has at most %d tasks, and stdin has more lines", taskfile.MaxTasks)
			}
			if err != nil {
				return err
			}
		}
	case taskfile.CheckName(typed.Name) == nil:
		add(typed.Name)
	default:
		add("task")
	}
	return printFile(c, format, file)
}

func printFile(c *cli.Context, format taskfile.Format, file *taskfile.File) error {
	data, err := format.Encode(file)
	if err == nil {
		_, err = c.App.Writer.Write(data)
	}
	return err
}

// resolved returns the task as a file says it that means the same anywhere and at any time: what the
// environment, the directory and the clock add is in it.
func (t fileTask) resolved(format taskfile.Format, name string) taskfile.Task {
	r := taskfile.Task{Name: name, Shell: t.typed.Shell, Argv: t.typed.Argv, Payload: t.typed.Payload}
	for _, v := range flagValues(t.flags, format) {
		isKey := slices.Contains([]string{"key", "key-for", "unique"}, v.Field)
		if !slices.Contains([]string{"name", "here", "dir", "env", "at", "stdin"}, v.Field) && (!isKey || t.typed.Key != "") {
			r.Values = append(r.Values, v)
		}
	}
	add := func(field string, texts ...string) {
		r.Values = append(r.Values, taskfile.Value{Field: field, Texts: texts})
	}
	if t.typed.Name != name {
		add("name", t.typed.Name)
	}
	if t.typed.Dir != "" {
		add("dir", t.typed.Dir)
	}
	if len(t.typed.Env) > 0 {
		var pairs []string
		for _, name := range slices.Sorted(maps.Keys(t.typed.Env)) {
			pairs = append(pairs, name+"="+t.typed.Env[name])
		}
		add("env", pairs...)
	}
	if !t.typed.At.IsZero() {
		add("at", t.typed.At.Format(time.RFC3339))
	}
	if len(t.typed.Stdin) > 0 {
		add("stdin", string(t.typed.Stdin))
	}
	return r
}

// printCommands prints what the elements of an array would run, each as a line for a shell.
func printCommands(to io.Writer, spec task.Spec, blocks [][]byte) error {
	out := bufio.NewWriter(to)
	position := 0
	for _, block := range blocks {
		values, err := array.ParseValues(block)
		if err != nil {
			return err
		}
		for _, value := range values {
			one, err := array.Fill(spec, position, value)
			if err != nil {
				return err
			}
			if _, err := fmt.Fprintln(out, shellLine(one)); err != nil {
				return err
			}
			position++
		}
	}
	return out.Flush()
}

// shellLine is the command of an element as people would type it. Its values stand in it, not the variables
// that [array.Fill] puts there.
func shellLine(one task.Spec) string {
	switch {
	case one.Handler != "":
		return fmt.Sprintf("(handler %s) %s", one.Handler, one.Payload)
	case len(one.Argv) > 0:
		words, ok := jobscript.Command(one.Argv)
		if !ok {
			words = one.Argv
		}
		words = slices.Clone(words)
		for i, word := range words {
			words[i] = shellWord(word)
		}
		return strings.Join(words, " ")
	}
	return valueVariable().ReplaceAllStringFunc(one.Shell, func(found string) string {
		value := one.Env[strings.Trim(found, `"${}`)]
		if strings.HasPrefix(found, `"`) {
			return shellWord(value)
		}
		return strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(value)
	})
}

var valueVariable = lazyregexp.New(`"\$\{MW_ARG_\d+\}"|\$\{MW_ARG_\d+\}`)
