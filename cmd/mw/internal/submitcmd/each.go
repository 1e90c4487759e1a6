package submitcmd

import (
	"cmp"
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
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/values"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"
)

func EachCommand() *cli.Command {
	return &cli.Command{
		Name:  "each",
		Usage: "run a command for each file, line or row",
		UsageText: "mw each [flags] PROGRAM [ARGUMENT]… ::: VALUE…\n   mw each [flags] 'COMMAND LINE' ::: VALUE…\n" +
			"   mw each [flags] PROGRAM [ARGUMENT]… < FILE\n   mw each [flags] --script FILE [ARGUMENT]… ::: VALUE…\n   mw each [flags] --handler NAME ::: VALUE…",
		Description: `Runs the command once for each value, on all workers, and in this directory,
which they must have, too. Without ::: each line of stdin is a value. A value is
one argument, whatever is in it, and comes last if it is not put in place:

   {}   in/a.png    {.}   in/a     {/}  a.png    {//}  in    {/.}  a
   {#}  1, 2, …     {2}   the second value, {lr} that of the column lr

Several ::: make all combinations, :::+ takes a value with each of those before,
:::: and ::::+ read them from files. It is what GNU parallel does, but for words
that a shell would understand: quote the whole line for these.

All values are one task, of which 42.7 is an element. Prints the output of each
as a whole when it has ended. Exits 0 if all are done, else 1. Ctrl-C cancels
all.

Examples:
   mw each gzip ::: *.log
   ls | mw each 'wc -l < {} > counts/{/.}'
   mw each -j 8 --retries 2 -- ./conv.sh {} out/{/.}.jpg ::: in/*
   mw each --rows runs.csv -- python3 sim.py {lr} {seed}
   mw each --var lr=0.01,0.02 --var seed=1-20 -- ./sim {lr} {seed}`,
		Flags:  eachFlags(),
		Action: runEach,
	}
}

// eachFlags are those of "mw submit" but for a few that are about one command, and where values come
// from.
func eachFlags() []cli.Flag {
	const theme = "Values"
	one := []string{"follow", "array", "file", "dry-run", "schema"}
	likeSubmit := slices.DeleteFunc(SubmitCommand().Flags, func(f cli.Flag) bool { return slices.Contains(one, f.Names()[0]) })
	if dir, ok := cmdline.FlagByName(likeSubmit, "dir").(*cli.StringFlag); ok {
		dir.Usage = "run in `DIR`, an absolute path on the workers' machines (default: this directory)"
	}
	if handler, ok := cmdline.FlagByName(likeSubmit, "handler").(*cli.StringFlag); ok {
		handler.Usage = "call the function or program that workers have as `NAME`, with the value as its argument"
	}
	return append([]cli.Flag{
		&cli.StringSliceFlag{Category: theme, KeepSpace: true, Name: "arg-file", Aliases: []string{"a"}, Usage: "each line of `FILE` is a value; several files make all combinations"},
		&cli.StringFlag{Category: theme, Name: "rows", Usage: "each row of `FILE` is for one run: CSV, TSV or JSON Lines, with the names of the columns first"},
		&cli.StringSliceFlag{Category: theme, KeepSpace: true, Name: "var", Usage: "`NAME=VALUES` as in lr=0.01,0.02 or seed=1-20; several make all combinations"},
		&cli.BoolFlag{Category: theme, Name: "null", Aliases: []string{"0"}, Usage: "values in files and stdin end with a NUL byte, as after \"find -print0\""},
		&cli.BoolFlag{Category: theme, Name: "dry-run", Usage: "print the commands, and run none"},
		&cli.IntFlag{Category: theme, Name: "jobs", Aliases: []string{"j"}, Usage: "run `N` at once at most, on all workers together", DefaultText: "as many as there are slots"},
	}, likeSubmit...)
}

func runEach(c *cli.Context) error {
	script := scriptOf(c)
	if c.IsSet("script") && script == nil {
		return submitScript(c)
	}
	spec, inputs, err := parseEach(c, cmdline.Argv(c))
	if err != nil {
		return err
	}
	signals, stop := foreground.NotifySignals(c)
	defer stop()
	table, closeFiles, err := readTable(c, inputs)
	defer closeFiles()
	if err != nil {
		return err
	}
	a, blocks, err := pack(c.Context, table)
	if errors.Is(err, values.ErrNone) {
		console.Notef("%v, so there is nothing to run", err)
		return nil
	}
	if interrupt.IsCancellation(c.Context, err) {
		return err
	}
	if err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	if n := table.Blank(); n > 0 {
		console.Notef("empty lines are no values: %d left out", n)
	}
	a.Together = c.Int("jobs")
	if err := readElements(c, &spec, a, table.Columns); err != nil {
		return err
	}
	if err := script.complete(c, &spec, submit.Elements{}); err != nil {
		return err
	}
	if c.Bool("dry-run") {
		return printCommands(c.App.Writer, spec, blocks)
	}
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := cmp.Or(readAfter(c, client, &spec), script.awaitNamesakes(c.Context, client, &spec)); err != nil {
		return err
	}
	return submitArray(c, client, signals, spec, submit.Elements{Values: blocks})
}

// parseEach makes a spec of the flags and arguments, with the command as it was typed; argv is the whole
// command line.
func parseEach(c *cli.Context, argv []string) (spec task.Spec, inputs []values.Input, err error) {
	args := c.Args().Slice()
	words, inputs, err := values.SplitArgs(args)
	switch {
	case err != nil:
		return spec, nil, cmdline.Usagef(c, "%v", err)
	case c.IsSet("handler") && len(words) > 0:
		return spec, nil, cmdline.Usagef(c, "a handler gets the value itself: %q has no place", words[0])
	case len(words) == 0 && !c.IsSet("handler"):
		return spec, nil, &cmdline.Failure{Err: errors.New("each needs a command"), Code: cmdline.ExitUsage, Hint: "if the values are commands themselves: mw submit --here - < FILE"}
	case c.Int("jobs") < 0 || c.IsSet("jobs") && c.Int("jobs") == 0:
		return spec, nil, cmdline.Usagef(c, "--jobs is %d, must be at least 1", c.Int("jobs"))
	}
	piped := len(inputs) == 0 && len(c.StringSlice("arg-file"))+len(c.StringSlice("var")) == 0 && !c.IsSet("rows")
	if piped && c.Bool("stdin") {
		return spec, nil, cmdline.Usagef(c, "the values come from stdin, so there is nothing left for --stdin")
	}
	line := argv[:len(argv)-len(args)]
	if len(words) > 1 && !cmdline.AfterDoubleDash(argv, args) {
		if flag := cmdline.MisplacedFlag(c, words); flag != "" && piped {
			return spec, nil, &cmdline.Failure{
				Err: fmt.Errorf("%s stands behind the command, and there are no values", flag), Code: cmdline.ExitUsage,
				Hint: fmt.Sprintf("flags of \"mw each\" go before the command. If it is for %s: mw each -- %s", console.Abbreviate(words[0], 40), console.Abbreviate(strings.Join(words, " "), 60)),
			}
		}
		cmdline.WarnMisplacedFlag(c, words)
		if i := slices.IndexFunc(words, isOperator); i > 0 {
			return spec, nil, &cmdline.Failure{
				Err: errors.New("a shell is to understand " + words[i]), Code: cmdline.ExitUsage,
				Hint: "quote the whole line, or put -- before a program and its arguments: mw each '" + console.Abbreviate(strings.Join(words, " "), 60) + "'",
			}
		}
		line = append(slices.Clone(line), "--")
	}
	if spec, err = parseWords(c, slices.Concat(line, words), words); err != nil {
		return spec, nil, err
	}
	if spec.Shell == fromStdin {
		return spec, nil, cmdline.Usagef(c, "- is no command: without ::: each reads the values from stdin")
	}
	if spec.Dir == "" {
		spec.Dir, err = os.Getwd()
	}
	return spec, inputs, err
}

// isOperator reports whether a word means something only to a shell.
func isOperator(word string) bool {
	return slices.Contains([]string{"|", "||", "&&", "&", ";", ">", ">>", "<", "2>", "2>&1"}, word)
}

// readTable makes a table of all that values come from. The caller calls closeFiles.
func readTable(c *cli.Context, inputs []values.Input) (t *values.Table, closeFiles func(), err error) {
	var open []io.Closer
	closeFiles = func() {
		for _, f := range open {
			_ = f.Close()
		}
	}
	read := func(name string) (io.Reader, error) {
		if name == fromStdin {
			if term.IsTerminal(int(os.Stdin.Fd())) {
				console.Notef("each line is a value; Ctrl-D ends the list")
			}
			return os.Stdin, nil
		}
		f, err := os.Open(name)
		if err == nil {
			open = append(open, f)
		}
		return f, err
	}
	var files []values.Input
	for _, name := range c.StringSlice("arg-file") {
		files = append(files, values.Input{File: name})
	}
	inputs = append(files, inputs...)
	var tables []*values.Table
	if name := c.String("rows"); name != "" {
		f, err := read(name)
		if err == nil {
			t, err = values.ReadRows(name, f)
		}
		if err != nil {
			return nil, closeFiles, cmdline.Usagef(c, "%v", err)
		}
		tables = append(tables, t)
	}
	for _, text := range c.StringSlice("var") {
		if t, err = values.ParseVar(text); err != nil {
			return nil, closeFiles, cmdline.Usagef(c, "--var: %v", err)
		}
		tables = append(tables, t)
	}
	if len(inputs)+len(tables) == 0 {
		inputs = []values.Input{{File: fromStdin}}
	}
	for i := range inputs {
		if inputs[i].File == "" {
			continue
		}
		inputs[i].Null = c.Bool("null")
		if inputs[i].Text, err = read(inputs[i].File); err != nil {
			return nil, closeFiles, cmdline.Usagef(c, "%v", err)
		}
	}
	if len(inputs) > 0 {
		if t, err = values.Combine(inputs); err != nil {
			return nil, closeFiles, cmdline.Usagef(c, "%v", err)
		}
		tables = append(tables, t)
	}
	if len(tables) == 1 {
		return tables[0], closeFiles, nil
	}
	return values.Cross(tables...), closeFiles, nil
}

// pack is [values.Pack], and ends with ctx: stdin may be a terminal.
func pack(ctx context.Context, t *values.Table) (a task.Array, blocks [][]byte, err error) {
	packed := make(chan struct{})
	var read task.Array
	var data [][]byte
	var failed error
	go func() { // ends with the input, or with the program
		defer close(packed)
		read, data, failed = values.Pack(t)
	}()
	select {
	case <-packed:
		return read, data, failed
	case <-ctx.Done():
		return a, nil, cmp.Or(context.Cause(ctx), ctx.Err())
	}
}
