package submitcmd

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/policy/option"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// parallelFlags returns the flags that "mw each" shares with GNU parallel.
func parallelFlags() []cli.Flag {
	const category = cmdline.ParallelCategory
	flags := []cli.Flag{
		&cli.BoolFlag{Category: category, Name: "gnu", Usage: "interpret the command as GNU parallel does: join its words into one line for the calling shell, run the values if there is no command, send all environment variables, and count the first attempt in --retries"},
		&cli.StringFlag{Category: category, Name: "colsep", Aliases: []string{"C"}, Usage: "split each value into the columns {1}, {2}, … at `REGEXP`"},
		&cli.StringFlag{Category: category, Name: "header", Usage: "use the first value of each input as column names; `SEP` must be \":\""},
		&cli.BoolFlag{Category: category, Name: "link", Usage: "pair the inputs by position, as :::+ does"},
		&cli.IntFlag{Category: category, Name: "max-args", Aliases: []string{"n", "N"}, Usage: "pass `N` values to each command", DefaultText: "1"},
		&cli.BoolFlag{Category: category, Name: "xargs", Aliases: []string{"X", "m"}, Usage: "spread the values evenly over -j commands, or over one command per local CPU"},
		&cli.StringFlag{Category: category, Name: "replace", Aliases: []string{"I"}, Usage: "use `STRING` as the placeholder instead of {}"},
		&cli.StringFlag{Category: category, Name: "halt", Usage: "stop after failures: `RULE` is now,fail=N to cancel running elements, or soon,fail=N to let them finish; N may be a percentage"},
		&cli.DurationFlag{Category: category, Name: "delay", Usage: "start elements at least `D` apart"},
		&cli.StringFlag{Category: category, Name: "joblog", Usage: "write one line per finished element to `FILE`; +FILE appends"},
		&cli.BoolFlag{Category: category, Name: "resume", Usage: "skip the elements that are in the job log"},
		&cli.BoolFlag{Category: category, Name: "resume-failed", Usage: "skip the elements that succeeded according to the job log"},
		&cli.StringFlag{Category: category, Name: "results", Usage: "also write each element's output to `DIR`/1/VALUE/stdout and stderr, or to a file name with placeholders"},
		&cli.StringFlag{Category: category, Name: "workdir", Usage: "like --dir, but `DIR` may be relative to the current directory"},
		&cli.StringFlag{Category: category, Name: "tmpdir", Usage: "set the commands' TMPDIR to `DIR`"},
		&cli.StringSliceFlag{Category: category, KeepSpace: true, Name: "sshlogin", Aliases: []string{"S"}, Usage: "use only the workers on `HOSTS`, a comma-separated list; -j then limits each worker"},
		&cli.StringSliceFlag{Category: category, KeepSpace: true, Name: "sshloginfile", Usage: "like --sshlogin, with one host per line of `FILE`"},
		&cli.BoolFlag{Category: category, Name: "quote", Aliases: []string{"q"}, Hidden: true},
	}
	for name := range strings.FieldsSeq(ignoredFlags + " " + unbufferedFlags) {
		flags = append(flags, &cli.BoolFlag{Category: category, Name: name, Hidden: true})
	}
	return flags
}

const (
	// ignoredFlags lists the flags of GNU parallel and xargs that affect only their display or their
	// buffers, or that ask for what mw does anyway.
	ignoredFlags = "bar progress eta will-cite no-notice verbose t v silent plain group color compress no-run-if-empty r i"

	// gnuOnlyFlags lists the flags which show that a command line was written for GNU parallel, not for xargs.
	gnuOnlyFlags = "colsep S sshlogin sshloginfile header link halt joblog results bar progress eta will-cite no-notice " + unbufferedFlags

	// unbufferedFlags lists the flags with which GNU parallel prints output before a job has finished.
	unbufferedFlags = "line-buffer linebuffer line-buffered lb ungroup u"
)

// parallelCommand applies -I and --gnu to the words of a command. If GNU parallel would pass the
// words to a shell, and they cannot work as a program and its arguments, it joins them into one line.
func parallelCommand(c *cli.Context, words []string, afterDoubleDash bool) (_ []string, err error) {
	if len(words) > 0 && option.IsDelimiter(words[0]) && c.Bool("detach") && !afterDoubleDash {
		return nil, &cmdline.Failure{Err: errors.New(strconv.Quote(words[0]) + " is not a command"), Code: cmdline.ExitUsage, Hint: option.DelimiterHint}
	}
	if c.IsSet("replace") {
		if words, err = option.ReplaceGNUPlaceholders(words, c.String("replace")); err != nil {
			return nil, cmdline.Usagef(c, "-I: %v", err)
		}
	}
	if (c.Int("max-args") > 1 || c.Bool("xargs")) && !c.IsSet("handler") {
		if err := option.CheckGrouped(words); err != nil {
			return nil, cmdline.Usagef(c, "%v", err)
		}
	}
	switch line := strings.Join(words, " "); {
	case c.IsSet("handler"), c.IsSet("script"), c.Bool("quote"):
	case c.Bool("gnu"):
		err = useCallersShell(c)
		if line == "" || line == "{}" {
			line = shellQuote(c.String("shell")) + " -c {}"
		}
		return []string{line}, err
	case len(words) > 1 && !afterDoubleDash && needsShell(words):
		return []string{line}, nil
	case !afterDoubleDash && slices.ContainsFunc(strings.Fields(gnuOnlyFlags), c.IsSet):
		if i := slices.IndexFunc(words, wordForShell().MatchString); i > 0 {
			return nil, cmdline.Usagef(c, "GNU parallel would let a shell interpret the word %.40q: add --gnu for that, or -q to pass it unchanged", words[i])
		}
	}
	return words, nil
}

// wordForShell matches a word that starts with an expansion or a redirection, or that has its own quotes.
var wordForShell = lazyregexp.New(`^(\$[A-Za-z_({]|\x60|2?>|\|\s|'.*'$|".*"$)`)

// applyDirectories applies --workdir and --tmpdir.
func applyDirectories(c *cli.Context, spec *task.Spec) (err error) {
	if tmp := c.String("tmpdir"); tmp != "" {
		setVariable(spec, "TMPDIR", tmp)
	}
	switch dir := c.String("workdir"); {
	case dir == "":
	case spec.Dir != "" || scratchFlag(c) != "":
		return cmdline.Usagef(c, "--workdir cannot be used with --dir, --here, --input, --transfer, --outputs or --fetch")
	case dir == "...":
		return cmdline.Usagef(c, "--workdir ... is not supported: with --input or --fetch, each element runs in a scratch directory")
	case strings.Contains(dir, "{"):
		return cmdline.Usagef(c, "--workdir cannot contain placeholders: start the command with cd {} &&")
	case dir == "~" || strings.HasPrefix(dir, "~/"):
		spec.Dir, err = os.UserHomeDir()
		spec.Dir = filepath.Join(spec.Dir, dir[1:])
	default:
		spec.Dir, err = filepath.Abs(dir)
	}
	return err
}

// isOptionalVariable reports whether --env may name a variable that is not set. GNU parallel's --env
// also names functions, which "mw each" sends anyway, and ignores unknown names.
func isOptionalVariable(c *cli.Context, name string) bool {
	_, isFunction := os.LookupEnv("BASH_FUNC_" + name + "%%")
	return isEach(c) && c.String("export") == "" && (isFunction || c.Bool("gnu"))
}

// needsShell reports whether several words make sense only as parts of one shell line.
func needsShell(words []string) bool {
	// A lone semicolon is more likely an argument of "find -exec".
	return isCommandLine(words[0]) || !slices.Contains(words, ";") && slices.ContainsFunc(words[1:], isShellOperator)
}

// isCommandLine reports whether a word is a quoted command line rather than the name of a program.
func isCommandLine(word string) bool {
	_, err := os.Stat(word)
	return err != nil && strings.ContainsAny(word, " \t\n")
}

// readShape parses the flags that reshape the input values.
func readShape(c *cli.Context) (s option.RowShape, err error) {
	s = option.RowShape{Header: c.IsSet("header"), Link: c.Bool("link"), Group: c.Int("max-args"), Pad: option.UsesPositions(c.Args().Slice())}
	switch {
	case s.Header && c.String("header") != ":":
		return s, cmdline.Usagef(c, "--header: got %q, want a colon, as in: --header : --colsep ,", c.String("header"))
	case s.Group < 0:
		return s, cmdline.Usagef(c, "--max-args is %d, must be at least 0", s.Group)
	case (s.Header || c.IsSet("colsep")) && (c.IsSet("rows") || c.IsSet("var")):
		return s, cmdline.Usagef(c, "--colsep and --header cannot be used with --rows or --var, whose columns have names already")
	}
	if c.IsSet("colsep") {
		if s.Colsep, err = regexp.Compile(c.String("colsep")); err != nil {
			return s, cmdline.Usagef(c, "--colsep: %v", err)
		}
		if s.Colsep.MatchString("") {
			return s, cmdline.Usagef(c, "--colsep %q is a regular expression that matches the empty string; escape special characters, as in '\\|'", c.String("colsep"))
		}
	}
	if c.Bool("xargs") {
		jobs, _, _ := option.ParseJobs(jobsText(c)) // readPacing reports an invalid value
		s.Spread = cmp.Or(jobs, runtime.NumCPU())
	}
	return s, nil
}

// jobsText returns the value of --jobs. As in GNU parallel, the flag may name a file that holds the value.
func jobsText(c *cli.Context) string {
	const maxSize = 64
	text := c.String("jobs")
	if _, _, err := option.ParseJobs(text); err == nil {
		return text
	}
	if info, err := os.Stat(text); err != nil || !info.Mode().IsRegular() || info.Size() > maxSize {
		return text
	}
	data, _ := os.ReadFile(text)
	return cmp.Or(strings.TrimSpace(string(data)), text)
}

// readPacing stores --jobs, --delay and --halt in an array whose size is known.
func readPacing(c *cli.Context, a *task.Array) error {
	if c.IsSet("jobs") {
		limit, exact, err := option.ParseJobs(jobsText(c))
		if err != nil {
			return cmdline.Usagef(c, "--jobs: %v", err)
		}
		if selectsHosts(c) {
			a.PerWorker = limit
		} else {
			a.Together = limit
		}
		if !exact {
			console.Notef("warning: -j %s is ignored, because each worker's --slots decides how many elements it runs", c.String("jobs"))
		} else if limit > 0 && strings.HasPrefix(jobsText(c), "+") {
			console.Notef("warning: -j +%d means -j %d, whereas GNU parallel adds the number of CPUs", limit, limit)
		}
	}
	if a.Interval = task.Duration(c.Duration("delay")); a.Interval < 0 {
		return cmdline.Usagef(c, "--delay must not be negative")
	}
	if c.IsSet("halt") {
		halt, err := option.ParseHalt(c.String("halt"))
		if err != nil {
			return cmdline.Usagef(c, "--halt: %v", err)
		}
		if c.IsSet("max-fails") {
			return cmdline.Usagef(c, "give --halt or --max-fails, not both")
		}
		a.MaxFails, a.FinishRunning = halt.MaxFails(a.Count), halt.Soon
	}
	if slices.ContainsFunc(strings.Fields(unbufferedFlags), c.Bool) {
		console.Notef(`warning: each element's output is printed in one piece when the element finishes; "mw logs --follow ID.NUMBER" streams one element`)
	}
	return nil
}
