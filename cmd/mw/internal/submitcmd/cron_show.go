package submitcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/foreground"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/jobscript"
	"github.com/mwqueue/mw/internal/records/restorepause"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

func cronShowCommand() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a schedule, its steps and its next run times", UsageText: "mw cron show [flags] NAME",
		Description: "The JSON output matches \"mw cron ls\", but includes the next five run times\nand the steps of a workflow.",
		Flags:       cmdline.GlobalFlags(),
		Action: func(c *cli.Context) error {
			return withSchedule(c, func(client ops.Queue, name string) error {
				s, err := client.Schedule(c.Context, name)
				switch {
				case err != nil:
					return err
				case !cmdline.IsTableOutput(c):
					return scheduleListing([]ops.Schedule{s}, time.Now()).Print(c)
				}
				foreground.HintNoMaster(c.Context, client, idleSchedules)
				return showSchedule(c, s, time.Now())
			})
		},
	}
}

// showSchedule prints the details of a schedule.
func showSchedule(c *cli.Context, s ops.Schedule, now time.Time) error {
	tw := console.NewTable(c.App.Writer)
	field := tw.Field
	field("name", s.Name)
	field("owner", console.Abbreviate(s.Owner, 70))
	field("times", timesText(s))
	field("broken", console.Abbreviate(brokenText(s), 400))
	switch {
	case s.Paused:
		field("state", "paused")
	case s.PausedByRestore:
		field("state", "paused by a restore; resume it with \""+restorepause.Remedy+"\"")
	case !s.PausedUntil.IsZero():
		field("state", "paused until "+zonedText(s, s.PausedUntil))
	}
	field("command", console.Abbreviate(s.Command, 400))
	if s.Spec.Version >= 2 {
		field("version", strconv.Itoa(s.Spec.Version))
	}
	field("source", recordedSource(s.Spec).String())
	if err := specFields(withoutSource(s.Spec), field); err != nil {
		return err
	}
	field("overlap", cmp.Or(s.Overlap, "both run"))
	field("missed", strings.ReplaceAll(cmp.Or(s.Missed, task.MissedRunOnce), "_", "-"))
	if s.Jitter > 0 {
		field("jitter", cmdline.DurationArg(time.Duration(s.Jitter)))
	}
	if s.Task != nil {
		field("last task", fmt.Sprintf("%s, %s", s.Task.ID, lastText(s, now)))
	}
	if !s.Skipped.IsZero() {
		field("last skipped", zonedText(s, s.Skipped))
	}
	field("error", console.Abbreviate(s.Error, 400))
	for _, at := range s.Next {
		field("next", zonedText(s, at))
	}
	for _, step := range s.Steps {
		fmt.Fprintf(tw, "\nstep %s\n", console.Sanitize(step.Name))
		if err := stepFields(step, func(name, value string) { field("  "+name, value) }); err != nil {
			return err
		}
	}
	return tw.Flush()
}

// stepFields prints a step of a stored workflow. The command is never abbreviated.
func stepFields(step ops.StoredStep, field func(name, value string)) error {
	label := "run"
	for line := range strings.Lines(step.Command) {
		field(label, strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    "))
		label = ""
	}
	for _, kind := range slices.Sorted(maps.Keys(step.After)) {
		field(kind, strings.Join(step.After[kind], ", "))
	}
	if len(step.Items) > 0 {
		field("each", console.Abbreviate(fmt.Sprintf("%s", step.Items), 400))
	}
	if step.Spec.Name == step.Name {
		step.Spec.Name = ""
	}
	if step.Spec.Version >= 2 {
		if len(step.Items) > 0 {
			step.Spec.Array = nil
		}
		step.Spec = ruleFields(step.Spec, field)
	}
	return specFields(step.Spec, field)
}

// ruleFields prints the settings of a step of version 2 under the names that its file uses, and returns the spec
// without them and without the fields that mw has derived.
func ruleFields(spec task.Spec, field func(name, value string)) task.Spec {
	field("format", spec.ItemFormat)
	field("shell", strings.Join(spec.RunWith, " "))
	field("if", spec.If)
	if spec.DelayAfter > 0 {
		field("in", cmdline.DurationArg(time.Duration(spec.DelayAfter)))
	}
	if in := spec.Inputs; in != nil && in.Files+in.ElementFiles != "" {
		field("input", "stored files")
	}
	if in := spec.Inputs; in != nil && in.Inherit {
		field("inherit-files", "true")
	}
	field("outputs", strings.Join(spec.Outputs, ", "))
	if spec.Finally {
		field("finally", "true")
	}
	if spec.StatesUndoes() {
		field("undoes", cmp.Or(strings.Join(spec.Undoes, ", "), "[]"))
	}
	spec.ItemFormat, spec.RunWith, spec.If, spec.DelayAfter, spec.Inputs = "", nil, "", 0, nil
	spec.Outputs, spec.Finally, spec.Undoes, spec.ItemIn, spec.Teardown = nil, false, nil, nil, nil
	spec.ResultRequired = false
	return spec
}

// specFields prints the settings of a spec other than its command. Common settings get their own
// rows, and the rest are printed as JSON.
func specFields(spec task.Spec, field func(name, value string)) error {
	field("dir", console.Abbreviate(spec.Dir, 400))
	if _, ok := jobscript.Command(spec.Argv); ok {
		field("script", fmt.Sprintf("%d bytes", len(spec.Stdin)))
		spec.Stdin = nil
	}
	for _, name := range spec.AfterSchedules {
		field("after", "schedule="+name)
	}
	if spec.WaitTimeout > 0 {
		field("wait-timeout", cmdline.DurationArg(time.Duration(spec.WaitTimeout)))
	}
	spec.AfterSchedules, spec.WaitTimeout, spec.Version = nil, 0, 0
	field("queue", spec.Queue)
	field("image", spec.Image)
	field("needs", console.Abbreviate(spec.Needs.String(), 400))
	field("on", console.Abbreviate(console.FormatPairs(spec.On), 400))
	if spec.Retries > 0 {
		field("retries", strconv.Itoa(spec.Retries))
	}
	field("on success", view.HookText(ops.Task{}, spec.OnSuccess))
	field("on failure", view.HookText(ops.Task{}, spec.OnFailure))
	if w := spec.Workflow; w != nil {
		field("params", console.Abbreviate(console.FormatPairs(w.Params), 400))
		spec.Workflow = nil
	}
	spec.Shell, spec.Argv, spec.Dir, spec.Requires, spec.Owner = "", nil, "", nil, ""
	spec.Image, spec.Queue, spec.Needs, spec.On, spec.Retries, spec.OnSuccess, spec.OnFailure = "", "", nil, nil, 0, nil, nil
	rest, err := json.Marshal(view.NewSpecJSON(spec, false))
	if text := string(rest); text != "{}" {
		field("spec", console.Abbreviate(text, 400))
	}
	return err
}

// zonedText formats a time in the schedule's time zone.
func zonedText(s ops.Schedule, at time.Time) string {
	if zone, err := time.LoadLocation(s.Zone); err == nil && s.Zone != "" {
		at = at.In(zone)
	} else {
		at = at.Local()
	}
	return at.Format("Mon 2006-01-02 15:04:05 -07:00")
}
