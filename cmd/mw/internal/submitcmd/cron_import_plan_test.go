package submitcmd

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

func TestImportPlan(t *testing.T) {
	const clean, bill = "cd /srv && ./clean.sh", "cd /srv && ./bill.sh"
	// An empty source stands for a schedule that release 1.1.0 imported.
	stored := func(name, times, command, source, owner string) ops.Schedule {
		s := ops.Schedule{ScheduleStatus: ops.ScheduleStatus{Name: name, Cron: times, Owner: owner}, Spec: task.Spec{Shell: command, Interpreter: "sh"}}
		if source != "" {
			s.Spec.Labels = map[string]string{prefixLabel: "jobs", sourceLabel: source}
		}
		return s
	}
	both := func(source, owner string) []ops.Schedule {
		return []ops.Schedule{stored("jobs-cd", "1", clean, source, owner), stored("jobs-cd-2", "2", bill, source, owner)}
	}
	own, manual := both("h:/jobs", "ann"), stored("jobs-cd", "1", clean, "", "ann")
	manual.Spec.Interpreter = ""
	for _, tt := range []struct {
		name     string
		existing []ops.Schedule
		lines    []string
		want     string
	}{
		{"first import", nil, []string{"1 " + clean, "2 " + bill}, "add jobs-cd, add jobs-cd-2"},
		{"line removed", own, []string{"2 " + bill}, "keep jobs-cd-2, remove jobs-cd"},
		{"lines swapped", own, []string{"2 " + bill, "1 " + clean}, "keep jobs-cd-2, keep jobs-cd"},
		{"times swapped", own, []string{"1 " + bill, "2 " + clean}, "change jobs-cd-2, change jobs-cd"},
		{"flags and times edited", own, []string{"3 " + bill + " -v >log"}, "change jobs-cd-2, remove jobs-cd"},
		{"other job at the same time", own, []string{"1 cd /srv && ./new.sh", "2 " + bill}, "add jobs-cd-3, keep jobs-cd-2, remove jobs-cd"},
		{"no lines", own, nil, "remove jobs-cd, remove jobs-cd-2"},
		{"unlabelled", both("", "ann"), []string{"3 " + bill}, "change jobs-cd-2, warn jobs-cd"},
		{"unlabelled and unrelated", both("", "ann"), []string{"1 date"}, "add jobs-date, warn jobs-cd, warn jobs-cd-2"},
		{"same job added by hand", []ops.Schedule{manual}, []string{"2 " + clean}, "refused"},
		{"added by hand", []ops.Schedule{manual}, []string{"2 " + bill}, "add jobs-cd-2"},
		{"longer prefix", []ops.Schedule{stored("jobs-db-cd", "2", bill, "", "ann")}, []string{"2 " + bill}, "add jobs-cd"},
		{"other file", both("h:/other/jobs", "ann"), []string{"2 " + bill}, "share jobs-cd-2, warn jobs-cd"},
		{"other host", both("g:/jobs", "ann"), []string{"3 " + bill}, "refused"},
		{"other host, --prefix", both("g:/jobs", "ann"), []string{"3 " + bill}, "change jobs-cd-2, warn jobs-cd"},
		{"other host, no lines, --prefix", both("g:/jobs", "ann"), nil, "warn jobs-cd, warn jobs-cd-2"},
		{"stdin", own, []string{"3 " + bill}, "change jobs-cd-2, warn jobs-cd"},
		{"stdin, --prefix", own, []string{"3 " + bill}, "change jobs-cd-2, remove jobs-cd"},
		{"stdin, other owner, --prefix", both("h:/jobs", "bob"), []string{"2 " + bill}, "add jobs-cd-3"},
		{"other owner and file", both("h:/other/jobs", "bob"), []string{"2 " + bill}, "add jobs-cd-3"},
		{"other owner of the file", both("h:/jobs", "bob"), []string{"2 " + bill}, "share jobs-cd-2, warn jobs-cd"},
	} {
		m := crontabImport{prefix: "jobs", source: "h:/jobs", owner: "ann"}
		m.isStream, m.hasPrefix = strings.HasPrefix(tt.name, "stdin"), strings.HasSuffix(tt.name, "--prefix")
		for _, line := range tt.lines {
			times, command, _ := strings.Cut(line, " ")
			m.schedules = append(m.schedules, task.Schedule{Cron: times, Spec: task.Inline(task.Spec{Shell: command, Interpreter: "sh"}.Encode())})
		}
		steps, kept, err := m.plan(tt.existing)
		var actions []string
		for _, s := range steps {
			action := s.action()
			if s.isForeign {
				action = "share"
			}
			actions = append(actions, action+" "+s.name)
		}
		for _, s := range kept {
			actions = append(actions, "warn "+s.Name)
		}
		if err != nil {
			actions = []string{"refused"}
		}
		if got := strings.Join(actions, ", "); got != tt.want {
			t.Errorf("%s: got %s (%v), want %s", tt.name, got, err, tt.want)
		}
	}
}
