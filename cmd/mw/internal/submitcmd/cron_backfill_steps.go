package submitcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/urfave/cli/v2"
)

// reportStepBackfill prints what "mw cron backfill --step" does beyond the requested steps, and what it leaves undone.
// It returns an error if a time was refused.
func reportStepBackfill(c *cli.Context, client ops.Queue, name string, reports []ops.BackfillRun) error {
	var also, keptParams []string
	for _, run := range reports {
		also, keptParams = append(also, run.Also...), append(keptParams, run.KeptParams...)
	}
	if len(also) > 0 {
		console.Notef("these steps run too: %s", distinctNames(also))
	}
	NoteKeptParams(keptParams)
	outdated, err := ops.FindOutdatedSchedules(c.Context, client, name, reports)
	if err != nil { // The runs have been submitted.
		console.Notef("warning: the dependent schedules were not checked: %s", cmdline.ErrorText(err))
	}
	for _, o := range outdated {
		console.Notef("the rerun outdates %d of the times of the dependent schedule %s; to repeat them: %s", o.Times, o.Name, o.BackfillCommand())
	}
	return reportRefusedTimes(name, reports)
}

func reportRefusedTimes(name string, reports []ops.BackfillRun) error {
	for _, times := range consecutiveTimes(reports, func(run ops.BackfillRun) bool { return run.Resumes == "" }) {
		console.Notef("no stored run to reuse for %s; to run all steps: %s", times, times.rerunCommand(name))
	}
	refused := 0
	for _, run := range reports {
		if run.Refused == "" {
			continue
		}
		if refused++; run.Resumes != "" {
			console.Notef("%s: %s", run.At.Format(time.RFC3339), console.Sanitize(run.Refused))
		}
	}
	if refused == 0 {
		return nil
	}
	return &cmdline.Failure{Err: fmt.Errorf("%d of %d times cannot be rerun", refused, len(reports)), Code: 1}
}

// NoteKeptParams names the parameters for which a resume ignores the value in the schedule's present definition.
func NoteKeptParams(names []string) {
	if len(names) > 0 {
		const format = `these parameters keep the value of the resumed run: %s; "mw cron backfill --all" uses the schedule's present values`
		console.Notef(format, distinctNames(names))
	}
}

func distinctNames(names []string) string {
	return console.Sanitize(strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", "))
}
