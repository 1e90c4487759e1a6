package submitcmd

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/taskfile"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// scheduledWorkflow reads the workflow of "mw cron add --file".
func scheduledWorkflow(c *cli.Context, withClient connector) (task.Spec, error) {
	if err := checkFlagsWithFile(c, "file", "param", "scratch", "zone", "overlap", "missed", "jitter"); err != nil {
		return task.Spec{}, err
	}
	w, err := readWorkflow(c)
	if err != nil {
		return task.Spec{}, err
	}
	if len(w.file.Schedule) > 0 {
		return task.Spec{}, cmdline.Usagef(c, `%s has its own schedule: run "mw cron apply %[1]s", or remove that field`, w.name)
	}
	if err := w.makeRecurring(c); err != nil {
		return task.Spec{}, err
	}
	if len(w.spec.AfterSchedules) > 0 || slices.ContainsFunc(w.tasks, func(t fileTask) bool { return scratchFlag(t.flags) != "" }) {
		err = withClient(c, func(client ops.Queue) error {
			if err := w.checkUpstreams(c, client); err != nil {
				return err
			}
			return w.uploadInputs(c, client)
		})
	}
	return w.spec, err
}

// makeRecurring checks the workflow, and turns w.spec into the spec that a schedule stores.
func (w *workflowFile) makeRecurring(c *cli.Context) error {
	w.isRecurring = true
	i := slices.IndexFunc(w.tasks, func(t fileTask) bool { return hasDependencies(t.Values) })
	switch {
	case w.spec.Key != "":
		return cmdline.Usagef(c, "%s: a recurring workflow cannot have key or unique; to prevent concurrent runs, use --overlap", w.name)
	case i >= 0:
		return cmdline.Usagef(c, "%s: %s: a step of a recurring workflow can depend only on other steps", w.name, w.tasks[i].Name)
	}
	w.spec.Name, w.spec.Workflow.Inserted = "", w.params.Inserted()
	return w.checkInputs(c)
}

// readScheduleFields adds the top-level fields "after" and "wait-timeout" to w.spec. It also checks the field
// "schedule", so that a trial run reports its mistakes.
func (w *workflowFile) readScheduleFields(c *cli.Context) error {
	in := w.params.Inserter(false)
	for _, name := range w.file.AfterSchedules {
		w.spec.AfterSchedules = append(w.spec.AfterSchedules, in.Text("after", name))
	}
	if err := w.readWaitTimeout(c); err != nil {
		return err
	}
	if err := w.reportParams(c, w.name); err != nil || len(w.file.Schedule) == 0 {
		return err
	}
	_, err := w.timing(c, "UTC")
	return err
}

func (w *workflowFile) readWaitTimeout(c *cli.Context) error {
	v := w.file.WaitTimeout
	if len(v.Texts) == 0 {
		return nil
	}
	text := w.params.Inserter(false).Text(v.Field, v.Texts[0])
	if err := w.reportParams(c, w.name); err != nil {
		return err
	}
	limit, err := cmdline.ParseDuration(text)
	if err != nil || limit <= 0 {
		problem := fmt.Sprintf("wait-timeout is %.40q, want a positive duration such as 2h; without the field, the wait has no limit", text)
		return cmdline.Usagef(c, "%s", withFileName(w.name, &taskfile.Error{Place: v.At, Text: problem}))
	}
	w.spec.WaitTimeout = task.Duration(limit)
	return nil
}

// timing returns the file's schedule without a spec. The zone parameter is that of [completeTimes].
func (w *workflowFile) timing(c *cli.Context, zone string) (s task.Schedule, err error) {
	in, fields := w.params.Inserter(false), make(map[string]string)
	for _, v := range w.file.Schedule {
		fields[v.Field] = in.Text(v.Field, v.Texts[0])
	}
	if err := w.reportParams(c, w.name); err != nil {
		return s, err
	}
	refuse := func(text string) error {
		return cmdline.Usagef(c, "%s", withFileName(w.name, &taskfile.Error{Place: w.file.Schedule[0].At, Text: "schedule: " + text}))
	}
	s = task.Schedule{Cron: fields["cron"], Zone: fields["zone"], Overlap: fields["overlap"], Missed: fields["missed"]}
	if text, ok := fields["jitter"]; ok {
		jitter, err := cmdline.ParseDuration(text)
		if err != nil {
			return s, refuse("jitter must be a duration, such as 10m")
		}
		s.Jitter = task.Duration(jitter)
	}
	if s, err = completeTimes(s, zone); err != nil {
		return s, refuse(flagInText().ReplaceAllString(err.Error(), "$2"))
	}
	return s, nil
}

// definedSchedule returns the name of the file's schedule, and the schedule without a spec.
func (w *workflowFile) definedSchedule(c *cli.Context) (name string, s task.Schedule, err error) {
	if len(w.file.Schedule) == 0 {
		return "", s, cmdline.Usagef(c, `%s has no schedule: add a line such as "schedule: {cron: '0 3 * * *'}"`, w.name)
	}
	name = w.spec.Name
	if _, isNamed := (taskfile.Task{Values: w.file.Values}).Value("name"); !isNamed {
		name = strings.TrimSuffix(name, filepath.Ext(name))
	}
	if err := task.CheckSchedule(name); err != nil {
		return "", s, cmdline.Usagef(c, `%s: %v; choose a name with the top-level field "name"`, w.name, err)
	}
	s, err = w.timing(c, "")
	return name, s, err
}

// checkUpstreams refuses a workflow that waits for a schedule that neither exists nor is among the given names.
func (w *workflowFile) checkUpstreams(c *cli.Context, client ops.Queue, planned ...string) error {
	for _, name := range w.spec.AfterSchedules {
		if slices.Contains(planned, name) {
			continue
		}
		if _, err := client.Schedule(c.Context, name); errors.Is(err, submit.ErrNoSchedule) {
			return cmdline.Usagef(c, `%s: after: there is no schedule %q; create it first, or check its name with "mw cron"`, w.name, name)
		} else if err != nil {
			return err
		}
	}
	return nil
}
