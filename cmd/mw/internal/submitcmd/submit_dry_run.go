package submitcmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/internal/syntax/shellsyntax"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/urfave/cli/v2"
)

// printTask implements --dry-run: it prints the task as a workflow file. The typed parameter is the
// task's spec, with the command as the user typed it.
func printTask(c *cli.Context, typed task.Spec) error {
	t, format, file := fileTask{flags: c, typed: typed}, taskFormat(), &taskfile.File{}
	add := func(name string) { file.Tasks = append(file.Tasks, t.resolved(format, name)) }
	switch {
	case typed.Shell == fromStdin:
		for read := readLines(c.Context, os.Stdin); ; {
			batch := nextBatch(c.Context, read)
			if c.Context.Err() != nil {
				return context.Cause(c.Context)
			}
			if batch.isEnd() {
				break
			}
			specs, err := batch.specs(typed), batch.err
			if c.IsSet("handler") {
				specs, err = toHandlerCalls(strings.TrimSpace(c.String("handler")), specs, err)
			}
			for _, t.typed = range specs {
				add(fmt.Sprintf("line %d", len(file.Tasks)+1))
			}
			if len(file.Tasks) > taskfile.MaxTasks {
				err = cmdline.Usagef(c, "stdin has too many lines: a workflow file holds at most %d tasks", taskfile.MaxTasks)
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

// resolved returns the task as a self-contained workflow file entry. Values that depend on the
// environment, the working directory or the current time are written out explicitly.
func (t fileTask) resolved(format taskfile.Format, name string) taskfile.Task {
	r := taskfile.Task{Name: name, Shell: t.typed.Shell, Argv: t.typed.Argv, Payload: t.typed.Payload, IsScript: t.IsScript}
	for _, v := range flagValues(t.flags, format) {
		if v.Field == "signal" && t.typed.Signal == nil { // a script's signal without a time limit
			continue
		}
		if written, ok := t.Value(v.Field); ok {
			v.IsJSON = written.IsJSON
		}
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
		add("env", view.EnvLines(t.typed, true)...)
	}
	if !t.typed.At.IsZero() {
		add("at", t.typed.At.Format(time.RFC3339))
	}
	if len(t.typed.Stdin) > 0 {
		add("stdin", string(t.typed.Stdin))
	}
	return r
}

// printCommands prints the shell command line of each chosen array element.
func printCommands(to io.Writer, spec task.Spec, e submit.Elements) error {
	out := bufio.NewWriter(to)
	err := forEachElement(*spec.Array, e, func(position int, value json.RawMessage) error {
		one, err := array.Fill(spec, position, value)
		if err == nil {
			_, err = fmt.Fprintln(out, shellLine(one))
		}
		return err
	})
	return cmp.Or(err, out.Flush())
}

// shellLine formats an element's command as a user would type it. Values are inlined in place of
// the variables that [array.Fill] inserts. Where that could change the meaning, as in a here-document,
// the line starts by assigning the variables instead.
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
			words[i] = shellQuote(word)
		}
		return strings.Join(words, " ")
	}
	if shellsyntax.IsIntricate(valueVariable().Split(one.Shell, -1)) {
		var assignments []string
		for _, found := range valueVariable().FindAllStringSubmatch(one.Shell, -1) {
			assignments = append(assignments, found[1]+"="+shellQuote(one.Env[found[1]]))
		}
		return strings.Join(assignments, " ") + "; " + one.Shell
	}
	return quotedVariable().ReplaceAllStringFunc(one.Shell, func(found string) string {
		if found[0] == '\\' {
			return found
		}
		value := one.Env[strings.Trim(found, `"${}`)]
		if strings.HasPrefix(found, `"`) {
			return shellQuote(value)
		}
		return strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(value)
	})
}

var (
	valueVariable = lazyregexp.New(`\$\{(MW_ARG_\d+)\}`)

	// quotedVariable matches a value's variable with its own quotes, if any, or an escaped character.
	quotedVariable = lazyregexp.New(`\\.|"\$\{MW_ARG_\d+\}"|\$\{MW_ARG_\d+\}`)
)
