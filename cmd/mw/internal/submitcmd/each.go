package submitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/policy/values"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// EachCommand returns the "mw each" command.
func EachCommand() *cli.Command {
	return &cli.Command{
		Name:  "each",
		Usage: "run a command for each file, line or row",
		UsageText: "mw each [flags] PROGRAM [ARGUMENT]… ::: VALUE…\n   mw each [flags] 'COMMAND LINE' ::: VALUE…\n" +
			"   mw each [flags] PROGRAM [ARGUMENT]… < FILE\n   mw each [flags] --script FILE [ARGUMENT]… ::: VALUE…\n   mw each [flags] --handler NAME ::: VALUE…",
		Description: `Runs the command once per value, in parallel on all workers, as a job array. The
working directory is the current directory, which must also exist on the
workers. Without :::, each line of stdin is a value. The command gets your PATH,
your exported bash functions, and the environment variables that it mentions.
With --transfer, --input, --outputs, --fetch or --scratch, it runs in a scratch
directory. Values are never split into several arguments. If the command
contains none of these placeholders, the value is appended to it:

   {}   in/a.png    {.}   in/a     {/}  a.png    {//}  in    {/.}  a
   {#}  1, 2, …     {2}   the second value       {lr}  the column named lr
   {%}  a number from 1 to -j that no other running element on the worker has

Several ::: lists produce all combinations (a parameter sweep). :::+ pairs its
values with the preceding list instead. :::: and ::::+ read values from files.
This is the syntax of GNU parallel, with one difference: several words are run
as a program and its arguments, without a shell. To use variables or wildcards,
quote the whole command line, or add --gnu.

The array is a single task, and 42.7 identifies one element of task 42. Each
element's output is printed in one piece when the element finishes. The exit
code is 0 if all elements succeed, otherwise 1. Ctrl-C cancels the whole array.

Examples:
   mw each gzip ::: *.log
   ls | mw each 'wc -l < {} > counts/{/.}'
   mw each -j 8 --retries 2 -- ./conv.sh {} out/{/.}.jpg ::: in/*
   mw each --transfer --fetch out -- convert {} {/.}.jpg ::: in/*.png
   mw each --rows runs.csv -- python3 sim.py {lr} {seed}
   mw each --var lr=0.01,0.02 --var seed=1-20 -- ./sim {lr} {seed}`,
		Flags:  eachFlags(),
		Action: runEach,
	}
}

// eachFlags returns the flags of "mw each": first the flags that supply the array's input values,
// and then the flags of "mw submit" that apply to an array.
func eachFlags() []cli.Flag {
	const category = "Values"
	excluded := []string{"follow", "array", "file", "dry-run", "schema"}
	likeSubmit := slices.DeleteFunc(SubmitCommand().Flags, func(f cli.Flag) bool { return slices.Contains(excluded, f.Names()[0]) })
	if dir, ok := cmdline.FlagByName(likeSubmit, "dir").(*cli.StringFlag); ok {
		dir.Usage = "use `DIR`, an absolute path on the workers, as the working directory (default: the current directory)"
	}
	if export, ok := cmdline.FlagByName(likeSubmit, "export").(*cli.StringFlag); ok {
		export.DefaultText = "PATH, bash functions and the variables that the command mentions"
	}
	if handler, ok := cmdline.FlagByName(likeSubmit, "handler").(*cli.StringFlag); ok {
		handler.Usage = "call the handler that workers registered as `NAME`, with the value as its argument"
	}
	if ordered, ok := cmdline.FlagByName(likeSubmit, "ordered").(*cli.BoolFlag); ok {
		ordered.Aliases = append(ordered.Aliases, "keep-order")
	}
	return slices.Concat([]cli.Flag{
		&cli.StringSliceFlag{Category: category, KeepSpace: true, Name: "arg-file", Aliases: []string{"a"}, Usage: "read values from `FILE`, one per line; several files produce all combinations"},
		&cli.StringFlag{Category: category, Name: "rows", Usage: "run once per row of `FILE`, which is CSV or TSV with a header row, or JSON Lines"},
		&cli.BoolFlag{Category: category, Name: "no-header", Usage: "read the first row of --rows as values, for a table without column names"},
		&cli.StringSliceFlag{Category: category, KeepSpace: true, Name: "var", Usage: "define a parameter as `NAME=VALUES`, such as lr=0.01,0.02 or seed=1-20; several parameters produce all combinations"},
		&cli.BoolFlag{Category: category, Name: "null", Aliases: []string{"0"}, Usage: "split files and stdin at NUL bytes instead of newlines, as for \"find -print0\""},
		&cli.BoolFlag{Category: category, Name: "transfer", Usage: "upload each value, a file or directory, to its worker; {} names the uploaded copy"},
		&cli.BoolFlag{Category: category, Name: "dry-run", Usage: "print the commands without running them"},
		&cli.StringFlag{Category: category, Name: "jobs", Aliases: []string{"j", "P"}, Usage: "run at most `N` elements concurrently across all workers (a concurrency limit)", DefaultText: "no limit"},
	}, likeSubmit, parallelFlags())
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
		return cmp.Or(context.Cause(c.Context), err)
	}
	var a task.Array
	blocks, err := interrupt.Await(c.Context, func() (blocks [][]byte, err error) {
		a, blocks, err = values.PackWithOptionalKeys(table.Table, keyCheck(c, spec, table.Columns))
		return blocks, err
	})
	if errors.Is(err, values.ErrNone) {
		return reportNoValues(c, inputs, table.header, err)
	}
	if c.Context.Err() != nil {
		return context.Cause(c.Context)
	}
	if err != nil {
		return cmdline.Usagef(c, "%v", err)
	}
	if n := table.Blank(); n > 0 {
		console.Notef("empty lines skipped: %d", n)
	}
	typed := spec
	if err := applyValues(c, &spec, a, table.Columns); err != nil {
		return withTitleHint(c, table.header, err)
	}
	if err := cmp.Or(checkHeader(c, table.header), checkShortRows(c, typed, table)); err != nil {
		return err
	}
	if err := applyTransfer(c, &spec, blocks); err != nil {
		return err
	}
	if err := cmp.Or(checkEndMarker(c, a, blocks), checkValuesAsCode(c, spec, table.Columns, blocks)); err != nil {
		return err
	}
	preserveBackslashes(&spec, blocks)
	if err := script.complete(c, &spec, submit.Elements{}); err != nil {
		return err
	}
	recorder, chosen, err := newJobRecorder(c, spec, table.Columns, blocks)
	switch {
	case errors.Is(err, errNothingLeft):
		console.Notef("%v, so there is nothing to run", err)
		return recorder.verdict()
	case err != nil:
		return err
	case c.Bool("dry-run"):
		return printCommands(console.EscapeOnTerminal(c.App.Writer), spec, submit.Elements{Values: blocks, Chosen: chosen})
	}
	e := submit.Elements{Values: blocks, Chosen: chosen}
	if err := checkInputs(c, spec, e, c.Bool("stdin") || readsValuesFromStdin(c, inputs)); err != nil {
		return err
	}
	return submitEach(c, signals, spec, e, recorder)
}

// applyValues makes spec an array with the given columns of values.
func applyValues(c *cli.Context, spec *task.Spec, a task.Array, columns []string) error {
	if err := readPacing(c, &a); err != nil {
		return err
	}
	a.MaxFails = cmp.Or(a.MaxFails, c.Int("max-fails"))
	err := option.SetArray(spec, a, fittedColumns(c, columns))
	if err != nil {
		return cmdline.Usagef(c, "%w", err)
	}
	for i, pattern := range spec.Outputs {
		if spec.Outputs[i], err = values.FitPattern(pattern, columns); err != nil {
			return cmdline.Usagef(c, "--outputs: %w", err)
		}
	}
	return checkUnreplacedPlaceholders(c, columns)
}

// misplacedSeparator matches a ":::" that is mistyped or quoted, and the start of a value after it.
var misplacedSeparator = lazyregexp.New(`(:::+|\s::\s)\s*[^{:\s]`)

// reportNoValues reports that the inputs are empty. That is an error only if values may have been overlooked.
func reportNoValues(c *cli.Context, inputs []values.Input, header []string, cause error) error {
	if err := checkHeader(c, header); err != nil {
		return err
	}
	if !namesValues(c, inputs) && misplacedSeparator().MatchString(strings.Join(c.Args().Slice(), " ")) {
		return cmdline.Usagef(c, "stdin has no values: to list them on the command line, put them after a separate, unquoted :::")
	}
	console.Notef("%v, so there is nothing to run", cause)
	return nil
}

// fittedColumns returns the columns that the command's placeholders can name.
func fittedColumns(c *cli.Context, columns []string) []string {
	if c.IsSet("max-args") && c.Int("max-args") == 0 {
		return nil // no value is appended
	}
	return columns
}

// submitEach uploads the inputs and submits the array. The recorder may be nil.
func submitEach(c *cli.Context, signals chan os.Signal, spec task.Spec, e submit.Elements, recorder *jobRecorder) error {
	client, err := connect.OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := cmp.Or(resolveDependencies(c, client, &spec), scriptOf(c).addSingletonDependencies(c.Context, client, &spec)); err != nil {
		return err
	}
	if c.Bool("stdin") {
		if spec.Stdin, err = readStdinPrefix(c.Context); err != nil {
			return err
		}
	}
	if err := uploadInputs(c, client, &spec, e); err != nil {
		return err
	}
	identifyDirectory(c, &spec)
	if recorder == nil {
		return submitArray(c, client, signals, spec, e, nil)
	}
	defer recorder.close()
	if err := recorder.open(); err != nil {
		return err
	}
	return cmp.Or(submitArray(c, client, signals, spec, e, recorder), recorder.verdict())
}

// parseEach builds a spec from the flags and arguments, leaving the placeholders in the command as
// typed. argv is the whole command line.
func parseEach(c *cli.Context, argv []string) (spec task.Spec, inputs []values.Input, err error) {
	args := c.Args().Slice()
	words, inputs, err := values.SplitArgs(args)
	if err != nil {
		return spec, nil, cmdline.Usagef(c, "%v", err)
	}
	if err := checkEachFlags(c, words, inputs, cmdline.AfterDoubleDash(argv, args)); err != nil {
		return spec, nil, err
	}
	impliesShell := c.Bool("gnu") && c.String("shell") == "" && os.Getenv("PARALLEL_SHELL") == ""
	words, err = parallelCommand(c, words, cmdline.AfterDoubleDash(argv, args))
	switch {
	case err != nil:
		return spec, nil, err
	case isFanOut(c):
		return spec, nil, cmdline.Usagef(c, `--each and --each-from apply only to "mw submit"`)
	case c.IsSet("handler") && len(words) > 0:
		return spec, nil, cmdline.Usagef(c, "unexpected argument %q: a handler receives only the value", words[0])
	case len(words) == 0 && !c.IsSet("handler"):
		return spec, nil, &cmdline.Failure{Err: errors.New("each needs a command"), Code: cmdline.ExitUsage, Hint: "to run each line of a file as a command: mw submit --here - < FILE, or mw each --gnu < FILE"}
	}
	for _, flag := range []string{"pty", "param", "id-only"} {
		if isTyped(c, flag) {
			return spec, nil, cmdline.Usagef(c, `--%s applies only to "mw submit": omit the flag`, flag)
		}
	}
	if c.Bool("no-header") && c.String("rows") == "" && os.Getenv("MW_EACH_NO_HEADER") == "" {
		return spec, nil, cmdline.Usagef(c, "--no-header requires --rows")
	}
	piped := !namesValues(c, inputs)
	if c.Bool("stdin") && readsValuesFromStdin(c, inputs) {
		return spec, nil, cmdline.Usagef(c, "--stdin cannot be used when the values are read from stdin")
	}
	line := argv[:len(argv)-len(args)]
	switch afterDoubleDash := cmdline.AfterDoubleDash(argv, args); {
	case c.Bool("quote") && !afterDoubleDash:
		line = append(slices.Clone(line), "--")
	case c.Bool("gnu") && !c.Bool("quote") && afterDoubleDash && !c.IsSet("script"):
		line = line[:len(line)-1]
	case len(words) > 1 && !afterDoubleDash:
		if flag := cmdline.MisplacedFlag(c, words); piped && slices.Contains(strings.Fields(mustPrecedeCommand), flag) {
			return spec, nil, &cmdline.Failure{
				Err: fmt.Errorf("%s comes after the command, and no values were given", flag), Code: cmdline.ExitUsage,
				Hint: fmt.Sprintf("flags of \"mw each\" go before the command. To pass the flag to %s: mw each -- %s", console.Abbreviate(words[0], 40), console.Abbreviate(strings.Join(words, " "), 60)),
			}
		}
		if i := slices.IndexFunc(words, isShellOperator); i > 0 {
			return spec, nil, &cmdline.Failure{
				Err: errors.New("the command contains the shell operator " + words[i]), Code: cmdline.ExitUsage,
				Hint: "quote the whole line, or put -- before a program and its arguments: mw each '" + console.Abbreviate(strings.Join(words, " "), 60) + "'",
			}
		}
		line = append(slices.Clone(line), "--")
	}
	if spec, err = parseSpecArgs(c, slices.Concat(line, words), words); err != nil {
		return spec, nil, err
	}
	if spec.Shell == fromStdin {
		return spec, nil, cmdline.Usagef(c, "- is not a command; to read the values from stdin, omit :::")
	}
	if c.Bool("gnu") && spec.Retries > 0 {
		spec.Retries--
	}
	if impliesShell {
		markImpliedShell(&spec)
	}
	if c.IsSet("replace") {
		if spec.Outputs, err = option.ReplaceGNUPlaceholders(spec.Outputs, c.String("replace")); err != nil {
			return spec, nil, cmdline.Usagef(c, "-I: --outputs: %v", err)
		}
	}
	if err := requestParallelVariables(c, &spec); err != nil {
		return spec, nil, err
	}
	warnAboutUmask(c, spec)
	if err := applyDirectories(c, &spec); err != nil {
		return spec, nil, err
	}
	if err := applyHosts(c, &spec); err != nil {
		return spec, nil, err
	}
	if spec.Dir == "" && !usesScratch(c) {
		spec.Dir, err = os.Getwd()
	}
	return spec, inputs, err
}

// namesValues reports whether the command line has any values, or names a file with values.
func namesValues(c *cli.Context, inputs []values.Input) bool {
	return len(inputs)+len(c.StringSlice("arg-file"))+len(c.StringSlice("var")) > 0 || c.IsSet("rows")
}

func readsValuesFromStdin(c *cli.Context, inputs []values.Input) bool {
	files := slices.Concat(c.StringSlice("arg-file"), []string{c.String("rows")})
	for _, in := range inputs {
		files = append(files, in.File)
	}
	return !namesValues(c, inputs) || slices.Contains(files, fromStdin) || slices.Contains(files, "/dev/stdin")
}

// mustPrecedeCommand lists the flags that are an error after the command when values are piped in. Other
// flags cause only a warning. The list must not grow: scripts pass flags such as --input to their programs.
const mustPrecedeCommand = "--after --after-any --after-failed --arg-file --at --at-most-once --backoff --cpus --detach --dir --dry-run --env --expire " +
	"--fail-on --gpus --grace --handler --here --hold --in --jobs --key --key-for --max-fails --mem --name --need --null --on --on-failure --on-success " +
	"--ordered --priority --queue --retries --retry-on --rows --script --stdin --tag --timeout --unique --var --servers --access"

// isShellOperator reports whether word is a shell operator, such as a pipe or a redirection.
func isShellOperator(word string) bool {
	return slices.Contains([]string{"|", "||", "&&", "&", ";", ">", ">>", "<", "2>", "2>&1"}, word)
}
