package submitcmd

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func cronImportCommand() *cli.Command {
	commandFlags := []string{"script", "handler", "file", "param", "array", "each", "max-fails"}
	return &cli.Command{
		Name: "import", Usage: "create schedules from a crontab", UsageText: "mw cron import [flags] FILE",
		Description: `Creates one schedule for each entry of the crontab FILE, or of stdin for -. If
any line is invalid, nothing is imported. A schedule is named PREFIX-PROGRAM.
The flags apply to all entries.

Importing a file again adds, changes and removes its schedules, and prints each
difference. Schedules from another file, host or user are never removed. An
import from stdin removes schedules only with --prefix.

As in cron, a variable applies to the entries after it, SHELL selects the shell,
CRON_TZ sets the time zone, and an unescaped % starts the command's input.
Commands run in the home directory. mw sends no mail; use --on-failure.

Examples:
   crontab -l | mw cron import --dry-run -
   mw cron import --overlap skip /etc/cron.d/backup`,
		Flags: slices.Concat([]cli.Flag{
			&cli.BoolFlag{Name: "system", Usage: "expect a user name after the times", DefaultText: "true for /etc/crontab and /etc/cron.d"},
			&cli.StringFlag{Name: "prefix", Usage: "start the schedules' names with `PREFIX`", DefaultText: "the file's name, or cron for stdin"},
			&cli.BoolFlag{Name: "dry-run", Usage: "print the differences and the schedules without changing anything"},
			anyOwnerFlag(),
		}, timingFlags(), slices.DeleteFunc(scheduleFlags(), func(f cli.Flag) bool { return slices.Contains(commandFlags, f.Names()[0]) })),
		Action: importCrontab,
	}
}

// maxCrontab is the size of the largest crontab, in bytes.
const maxCrontab = 1 << 20

func importCrontab(c *cli.Context) error {
	if c.NArg() != 1 {
		return cmdline.Usagef(c, "import takes one crontab file, or - for stdin")
	}
	if flag := scratchFlag(c); flag != "" {
		return cmdline.Usagef(c, `--%s needs a scratch directory, but a crontab's commands run in the home directory: use "mw cron add"`, flag)
	}
	if err := cmdline.CheckOutput(c); err != nil {
		return err
	}
	file := c.Args().First()
	entries, err := readCrontab(c, file)
	if err != nil {
		return err
	}
	m := crontabImport{
		prefix:    cmp.Or(c.String("prefix"), nameWord(filepath.Base(file)), "cron"),
		hasPrefix: c.String("prefix") != "", source: crontabSource(file), isStream: isStream(file),
	}
	if len(entries) == 0 && m.isStream { // "crontab -l" may have failed.
		return cmdline.Usagef(c, `the input has no entries; to remove schedules, use "mw cron rm"`)
	}
	for _, e := range entries {
		s, err := m.scheduleOf(c, e)
		if err != nil {
			return cmdline.Usagef(c, "%s:%d: %s", file, e.Line, cmdline.ErrorText(err))
		}
		m.schedules = append(m.schedules, s)
	}
	var existing []ops.Schedule
	client, err := connect.OpenClient(c)
	if err == nil {
		defer client.Close()
		existing, err = client.Schedules(c.Context)
	}
	if err != nil {
		if !c.Bool("dry-run") || c.Context.Err() != nil {
			return err
		}
		console.Notef("warning: the entries are not compared with the existing schedules: %s", cmdline.ErrorText(err))
	}
	m.owner = caller.From(c.Context).Name
	steps, kept, err := m.plan(existing)
	for _, step := range steps {
		if step.before != nil && !step.isForeign {
			if err := checkOwner(c, *step.before); err != nil {
				return err
			}
		}
	}
	warnDuplicates(steps, existing)
	for _, s := range kept {
		console.Notef(`warning: kept %s, which may belong to another crontab; if it is obsolete, run "mw cron rm %[1]s"`, s.Name)
	}
	switch {
	case err != nil:
		return cmdline.Usagef(c, "%v", err)
	case len(steps) == 0:
		return cmdline.Usagef(c, "%s has no entries", file)
	case c.Bool("dry-run"):
		return printImport(c, steps)
	}
	return applyImport(c, client, steps)
}

// warnDuplicates warns about added jobs that already have a schedule, as after the file was renamed.
func warnDuplicates(steps []importStep, existing []ops.Schedule) {
	names := make(map[cronJob]string)
	for _, s := range existing {
		names[jobOf(s.Cron, s.Spec)] = s.Name
	}
	for _, step := range steps {
		if step.before != nil {
			continue
		}
		if name := names[jobOf(step.after.Cron, specOf(*step.after))]; name != "" {
			console.Notef("warning: %s has the same times and command as the schedule %s, so the job runs twice", step.name, name)
		}
	}
}

// isStream reports whether a file is stdin or a pipe, such as /dev/fd/63. Its name does not identify a crontab.
func isStream(file string) bool {
	info, err := os.Stat(file)
	return file == fromStdin || file == "/dev/stdin" || filepath.Dir(file) == "/dev/fd" || err != nil || !info.Mode().IsRegular()
}

// crontabSource returns the value of [sourceLabel] for a file.
func crontabSource(file string) string {
	host, _ := os.Hostname() // Without a name, the path alone identifies the file.
	if isStream(file) {
		return fmt.Sprintf("%s:stdin-%d", host, os.Getuid()) // Several accounts may share a token.
	}
	if path, err := filepath.Abs(file); err == nil {
		file = path
	}
	return host + ":" + pathLabel(file)
}

// pathLabel converts a path to the value of a label.
func pathLabel(path string) string {
	const maxPath = 160
	if path = strings.Trim(fmt.Sprintf("%+q", path), `"`); len(path) > maxPath {
		path = fmt.Sprintf("%.8x...%s", sha256.Sum256([]byte(path)), path[len(path)-maxPath:])
	}
	return path
}

// printImport implements --dry-run.
func printImport(c *cli.Context, steps []importStep) error {
	var rows []ops.Schedule
	for _, step := range steps {
		if action := step.action(); action != "keep" {
			console.Notef("would %s %s", action, step)
		}
		if s := step.after; s != nil {
			status := ops.ScheduleStatus{Name: step.name, Cron: s.Cron, Zone: s.Zone}
			rows = append(rows, ops.Schedule{ScheduleStatus: status, Command: specOf(*s).Shell})
		}
	}
	warnAboutImportedPauses(steps)
	return scheduleListing(rows, time.Now()).Print(c)
}

func warnAboutImportedPauses(steps []importStep) {
	var orphans []ops.Schedule
	var removed, created []string
	for _, step := range steps {
		switch step.action() {
		case "remove":
			orphans, removed = append(orphans, *step.before), append(removed, step.name)
		case "add":
			created = append(created, step.name)
		}
	}
	warnAboutPauses(orphans, removed, created)
}

// applyImport carries out the steps, and lists the crontab's schedules.
func applyImport(c *cli.Context, client ops.Queue, steps []importStep) error {
	var rows []ops.Schedule
	var removed []string
	counts := make(map[string]int)
	for i, step := range steps {
		row, err := step.apply(c, client)
		if err != nil {
			return cmdline.WithHint(err, "%d of %d schedules were processed; it is safe to repeat the command", i, len(steps))
		}
		if step.after != nil {
			rows = append(rows, row)
		} else {
			removed = append(removed, step.name)
		}
		action := step.action()
		if counts[action]++; action != "keep" {
			console.Notef("%sed %s", strings.TrimSuffix(action, "e"), step)
		}
	}
	console.Notef("%d added, %d changed, %d removed, %d unchanged", counts["add"], counts["change"], counts["remove"], counts["keep"])
	if len(removed) > 0 {
		warnAboutImportedPauses(steps)
		warnAboutWaits(c, client, nil, removed)
	}
	if len(rows) > 0 {
		foreground.HintNoMaster(c.Context, client, idleSchedules)
		if err := warnUnavailableResources(c.Context, client, rows[0].Spec.Needs); err != nil {
			return err
		}
	}
	return scheduleListing(rows, time.Now()).Print(c)
}

// apply stores or deletes the step's schedule. An unchanged schedule is stored too, which updates its labels.
func (s importStep) apply(c *cli.Context, client ops.Queue) (stored ops.Schedule, err error) {
	if s.isForeign {
		return *s.before, nil
	}
	if s.after == nil {
		if err = client.DeleteSchedule(c.Context, s.name); errors.Is(err, submit.ErrNoSchedule) {
			err = nil
		}
		return stored, err
	}
	if _, err := client.PutSchedule(storingContext(c), s.name, *s.after); err != nil {
		return stored, suggestAnyOwner(err)
	}
	return client.Schedule(c.Context, s.name)
}

func readCrontab(c *cli.Context, file string) ([]crontabEntry, error) {
	from := os.Stdin
	if file != fromStdin {
		f, err := os.Open(file)
		if err != nil {
			return nil, cmdline.Usagef(c, "%v", err)
		}
		defer f.Close()
		from = f
	}
	data, err := interrupt.ReadAll(c.Context, from, maxCrontab+1)
	if interrupt.IsCancellation(c.Context, err) {
		return nil, err
	}
	if err != nil || len(data) > maxCrontab {
		return nil, cmdline.Usagef(c, "%s: %v", file, cmp.Or(err, errors.New("the file has more than 1 MiB")))
	}
	isSystem := c.Bool("system")
	if path, err := filepath.Abs(file); err == nil && !c.IsSet("system") {
		isSystem = path == "/etc/crontab" || filepath.Dir(path) == "/etc/cron.d"
	}
	entries, err := parseCrontab(string(data), isSystem)
	switch {
	case err != nil:
		return nil, cmdline.Usagef(c, "%s:%v", file, err)
	case len(entries) > task.MaxSchedules:
		return nil, cmdline.Usagef(c, "%s has %d entries, but at most %d are allowed", file, len(entries), task.MaxSchedules)
	}
	return entries, nil
}

// scheduleOf converts a crontab's entry to a schedule, with the flags of the command line.
func (m crontabImport) scheduleOf(c *cli.Context, e crontabEntry) (s task.Schedule, err error) {
	if e.Times == "@reboot" {
		return s, errors.New("@reboot has no equivalent in a cluster: remove the line")
	}
	if s, err = parseTimes(c, cronArgs{m.prefix + "-0", e.Times}, e.Env["CRON_TZ"]); err != nil {
		return s, err
	}
	if e.Env["MAILTO"] != "" && !c.IsSet("on-failure") {
		noteOnce("warning: MAILTO is ignored, because mw sends no mail; use --on-failure")
	}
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
	spec = spec.WithLabels(map[string]string{prefixLabel: m.prefix, sourceLabel: m.source})
	if err := spec.Validate(); err != nil {
		return s, fmt.Errorf("invalid entry: %w", err)
	}
	s.Spec = task.Inline(spec.WithRequires().Encode())
	return s, s.Validate()
}
