package submitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/crontab"
	"github.com/mwqueue/mw/internal/lazyregexp"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func cronImportCommand() *cli.Command {
	commandFlags := []string{"script", "handler", "file", "param", "array", "each", "max-fails"}
	return &cli.Command{
		Name: "import", Usage: "create schedules from a crontab", UsageText: "mw cron import [flags] FILE",
		Description: `Creates one schedule for each entry of the crontab FILE, or of stdin for -. If
any line is invalid, nothing is imported. A schedule is named PREFIX-PROGRAM and
replaces any schedule with that name. The flags apply to all entries.

As in cron, a variable applies to the entries after it, SHELL selects the shell,
CRON_TZ sets the time zone, and an unescaped % starts the command's input.
Commands run in the home directory. mw sends no mail; use --on-failure.

Examples:
   crontab -l | mw cron import --dry-run -
   mw cron import --overlap skip /etc/cron.d/backup`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "system", Usage: "expect a user name after the times", DefaultText: "true for /etc/crontab and /etc/cron.d"},
			&cli.StringFlag{Name: "prefix", Usage: "start the schedules' names with `PREFIX`", DefaultText: "the file's name, or cron for stdin"},
			&cli.BoolFlag{Name: "dry-run", Usage: "list the schedules without creating them"},
		}, timingFlags(), slices.DeleteFunc(scheduleFlags(), func(f cli.Flag) bool { return slices.Contains(commandFlags, f.Names()[0]) })),
		Action: cmdline.FlagsAfterName(importCrontab),
	}
}

// maxCrontab is the size of the largest crontab, in bytes.
const maxCrontab = 1 << 20

func importCrontab(c *cli.Context) error {
	if c.NArg() != 1 {
		return cmdline.Usagef(c, "import takes one crontab file, or - for stdin")
	}
	file := c.Args().First()
	entries, err := readCrontab(c, file)
	if err != nil {
		return err
	}
	var schedules []task.Schedule
	var rows []ops.Schedule
	names := scheduleNames(cmp.Or(c.String("prefix"), nameWord(filepath.Base(file)), "cron"), entries)
	for i, e := range entries {
		s, err := scheduleOf(c, names[i], e)
		if err != nil {
			return cmdline.Usagef(c, "%s:%d: %s", file, e.Line, cmdline.ErrorText(err))
		}
		schedules = append(schedules, s)
		rows = append(rows, ops.Schedule{ScheduleStatus: ops.ScheduleStatus{Name: names[i], Cron: s.Cron, Zone: s.Zone}, Command: e.Command})
	}
	if c.Bool("dry-run") {
		return scheduleListing(rows, time.Now()).Print(c)
	}
	return connect.WithClient(c, func(client ops.Queue) error {
		for i, name := range names {
			before, err := client.PutSchedule(c.Context, name, schedules[i])
			if err == nil {
				rows[i], err = client.Schedule(c.Context, name)
			}
			if err != nil {
				return cmdline.WithHint(err, "%d of %d entries were imported; it is safe to repeat the command", i, len(names))
			}
			if before != nil {
				console.Notef("replaced the existing schedule %s: %s %s", name, strings.TrimSpace(before.Cron+" "+before.Zone), before.Command)
			}
		}
		console.Notef("remove the entries from the crontab, or they will run twice")
		return scheduleListing(rows, time.Now()).Print(c)
	})
}

func readCrontab(c *cli.Context, file string) ([]crontab.Entry, error) {
	from := os.Stdin
	if file != fromStdin {
		f, err := os.Open(file)
		if err != nil {
			return nil, cmdline.Usagef(c, "%v", err)
		}
		defer f.Close()
		from = f
	}
	data, err := io.ReadAll(io.LimitReader(from, maxCrontab+1))
	if err != nil || len(data) > maxCrontab {
		return nil, cmdline.Usagef(c, "%s: %v", file, cmp.Or(err, errors.New("the file has more than 1 MiB")))
	}
	isSystem := c.Bool("system")
	if path, err := filepath.Abs(file); err == nil && !c.IsSet("system") {
		isSystem = path == "/etc/crontab" || filepath.Dir(path) == "/etc/cron.d"
	}
	entries, err := crontab.Parse(string(data), isSystem)
	switch {
	case err != nil:
		return nil, cmdline.Usagef(c, "%s:%v", file, err)
	case len(entries) == 0 || len(entries) > task.MaxSchedules:
		return nil, cmdline.Usagef(c, "%s has %d entries, must have from 1 to %d", file, len(entries), task.MaxSchedules)
	}
	return entries, nil
}

var nonNameCharacters = lazyregexp.New(`[^A-Za-z0-9_]+`)

// nameWord converts text to a part of a schedule's name. The result may be empty.
func nameWord(text string) string {
	word := nonNameCharacters().ReplaceAllString(text, "-")
	return strings.Trim(word[:min(len(word), 24)], "-_")
}

// scheduleNames names each entry after the first word of its command that is not a variable
// assignment. Equal names get the suffixes -2, -3 and so on.
func scheduleNames(prefix string, entries []crontab.Entry) (names []string) {
	taken := make(map[string]bool)
	for _, e := range entries {
		words := slices.DeleteFunc(strings.Fields(e.Command), envAssignment().MatchString)
		base := prefix + "-" + cmp.Or(nameWord(filepath.Base(append(words, "")[0])), "job")
		name := base
		for n := 2; taken[name]; n++ {
			name = base + "-" + strconv.Itoa(n)
		}
		taken[name], names = true, append(names, name)
	}
	return names
}

// scheduleOf converts a crontab's entry to a schedule, with the flags of the command line.
func scheduleOf(c *cli.Context, name string, e crontab.Entry) (s task.Schedule, err error) {
	if e.Times == "@reboot" {
		return s, errors.New("@reboot has no equivalent in a cluster: remove the line")
	}
	if s, err = parseTimes(c, cronArgs{name, e.Times}, e.Env["CRON_TZ"]); err != nil {
		return s, err
	}
	if e.Env["MAILTO"] != "" && !c.IsSet("on-failure") {
		noteOnce("warning: MAILTO is ignored, because mw sends no mail; use --on-failure")
	}
	c.Context = context.WithValue(c.Context, paramsKey{}, e.Env)
	spec, err := parseSpecArgs(c, []string{"", e.Command}, []string{e.Command})
	if err != nil {
		return s, err
	}
	home, _ := os.UserHomeDir() // Without a home directory, the command runs in a scratch directory.
	if e.User != "" {
		noteOnce("warning: the entries of the user %s will run as the worker's user", console.Abbreviate(e.User, 40))
		if home = ""; e.Env["HOME"] == "" {
			if u, err := user.Lookup(e.User); err == nil {
				home = u.HomeDir
			}
		}
	}
	env := maps.Clone(e.Env)
	maps.Copy(env, spec.Env)
	spec.Env, spec.Stdin, spec.Dir = env, task.Stdin(e.Stdin), cmp.Or(spec.Dir, e.Env["HOME"], home)
	if spec.Interpreter = cmp.Or(spec.Interpreter, env["SHELL"], "sh"); spec.Interpreter == "/bin/sh" {
		spec.Interpreter = "sh"
	}
	if err := spec.Validate(); err != nil {
		return s, fmt.Errorf("invalid entry: %w", err)
	}
	s.Spec = task.Inline(spec.WithRequires().Encode())
	return s, s.Validate()
}
