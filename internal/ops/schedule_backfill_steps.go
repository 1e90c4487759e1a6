package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// maxBackfillNames limits the lists in a [BackfillRun], because the reports of a backfill must fit into a receipt.
const maxBackfillNames = 5

const noStoredRun = "no stored run"

// checkSteps refuses a backfill of steps that the schedule's present definition lacks.
func (b Backfill) checkSteps(s submit.Schedule) error {
	spec, _ := task.ParseSpec([]byte(s.Spec)) // The schedule is valid.
	if spec.Workflow == nil {
		return InvalidError(fmt.Sprintf("the schedule %s is not a workflow, so it has no steps to choose; use --all instead of --step", s.Name))
	}
	names := views(spec.Workflow.Plan, func(step task.Step) string { return step.Name })
	for _, name := range b.Steps {
		if !slices.Contains(names, name) {
			return InvalidError(fmt.Sprintf("the schedule %s has no step %.60q; its steps are %.300s", s.Name, name, strings.Join(names, ", ")))
		}
	}
	return nil
}

// A stepRerun is a backfill that has [Backfill].Steps.
type stepRerun struct{ series submit.ResumeSeries }

// run resumes the newest run of one time. It reports a refusal in the result, so that the other times can run.
func (r stepRerun) run(ctx context.Context, b Backfill, search *runSearch, at time.Time) (BackfillRun, error) {
	stored := search.runs.Newest(at).ID
	if stored == "" {
		return BackfillRun{At: at, Refused: noStoredRun}, nil
	}
	how := retries.PlanRequest{From: b.Steps, Current: true, DryRun: b.DryRun}
	rerun, err := r.series.Resume(ctx, stored, how, func(ctx context.Context) error {
		err := search.refresh(ctx)
		if err == nil && search.runs.Newest(at).ID != stored {
			return errRunExists
		}
		return err
	})
	run := BackfillRun{At: at, Resumes: stored}
	switch {
	case err == nil:
		run.Task, run.Also = NewRef(rerun.As).ID, firstNames(unrequestedSteps(rerun.Plan))
		run.KeptParams = firstNames(rerun.KeptParams)
	case errors.Is(err, submit.ErrNoTask), errors.Is(err, submit.ErrNoWorkflow):
		run.Resumes, run.Refused = "", noStoredRun
	case errors.Is(err, submit.ErrCleanedWork):
		const format = `%v; a backfill takes further steps with --step, and "mw retry --current --reuse --from %s %s" reuses the work`
		run.Refused = fmt.Sprintf(format, err, strings.Join(b.Steps, " --from "), stored.Short())
	case errors.Is(err, submit.ErrNotAgain), errors.Is(err, submit.ErrNotEnded), errors.Is(err, errRunExists):
		run.Refused = err.Error()
	default:
		return run, err
	}
	return run, nil
}

// unrequestedSteps names the steps that a user may not expect to run, each with its reason.
func unrequestedSteps(plan []retries.Decision) (names []string) {
	for _, d := range plan {
		if d.Unrequested {
			names = append(names, d.Name+" ("+d.Reason+")")
		}
	}
	return names
}

func firstNames(names []string) []string { return names[:min(len(names), maxBackfillNames)] }
