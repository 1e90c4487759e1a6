package taskcmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/submitcmd"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/task"
)

// noteScheduleChanges reports the parts of a schedule's present definition that the new runs do not use.
func noteScheduleChanges(reruns []ops.Rerun) {
	outdated := make(map[string][]string) // the resumed IDs, by schedule
	var keptParams []string
	for _, r := range reruns {
		if r.ChangedSchedule != "" {
			outdated[r.ChangedSchedule] = append(outdated[r.ChangedSchedule], r.Of.Short())
		}
		keptParams = append(keptParams, r.KeptParams...)
	}
	for _, name := range slices.Sorted(maps.Keys(outdated)) {
		const format = "warning: the schedule %s has changed, and this resume keeps the old definition; to use the present definition: mw resume --current %s"
		console.Notef(format, name, strings.Join(outdated[name], " "))
	}
	submitcmd.NoteKeptParams(keptParams)
}

// noteLaterEffects prints the plan for a failed step of a durable function that --from runs again.
// The resume itself reports any error.
func noteLaterEffects(ctx context.Context, client ops.Queue, id task.ID, from []string) {
	if len(from) == 0 {
		return
	}
	l, _ := client.Journal(ctx, id)
	keys, _ := durable.FindFailures(l.Entries, from)
	for _, key := range keys {
		var later []string
		at := slices.IndexFunc(l.Entries, func(e journal.Entry) bool { return e.Key == key })
		for _, e := range l.Entries[at+1:] {
			if e.Done && !e.Cancelled && (e.Kind == journal.Step || e.IsAnnounced()) {
				later = append(later, e.Label())
			}
		}
		const maxListed = 5
		if len(later) > maxListed {
			later = append(later[:maxListed], "more")
		}
		if len(later) > 0 {
			console.Notef("%s: %s runs again, and these later calls stay in effect: %s", id, key.Label(), strings.Join(later, ", "))
		}
	}
}

// notePlan reports the parts of a resume or retry that the user may not expect.
func notePlan(r ops.Rerun) {
	for _, d := range r.Plan {
		target := r.As.ID.Short()
		if d.Task != r.Of {
			target += "/" + d.Name
		}
		switch {
		case !d.Repeats, d.Task == r.Of && d.Reason == retries.Requested:
		case d.Conditional:
			console.Notef("%s may run again, unless a condition skips it: %s", d.Name, d.Reason)
		default:
			console.Notef("%s runs again: %s", d.Name, d.Reason)
		}
		if d.Action == retries.ActionDrop {
			console.Notef("%s is dropped: %s", d.Name, d.Reason)
		}
		if d.Held {
			console.Notef(`%s is held until "mw release %[1]s"`, target)
		}
		if !d.At.IsZero() {
			console.Notef("%s waits until %s", target, d.At.Local().Format(time.DateTime))
		}
	}
	noteReuseAcrossTeardown(r)
}

// noteReuseAcrossTeardown names the reused steps whose work a teardown may have removed, and the remedies.
func noteReuseAcrossTeardown(r ops.Rerun) {
	type scope struct{ setup, teardown string }
	var scopes []scope
	steps, total := make(map[scope][]string), 0
	for _, d := range r.Plan {
		if d.Setup == "" {
			continue
		}
		s, name := scope{d.Setup, d.Teardown}, d.Name
		if d.Action == retries.ActionComplete {
			name += fmt.Sprintf(" (%d of %d elements)", d.ReusedElements, d.ReusedElements+d.Elements)
		}
		if steps[s] == nil {
			scopes = append(scopes, s)
		}
		steps[s] = append(steps[s], name)
		total++
	}
	for _, s := range scopes {
		console.Notef(`reusing work that ran between %s and its teardown %s: %s; `+
			`if %[2]s removes that work, use "mw resume --from STEP %[4]s", or list the step under undoes`,
			s.setup, s.teardown, strings.Join(steps[s], ", "), r.Of.Short())
	}
	if r.As.ID != "" && total == ops.MaxAcrossTeardown {
		console.Notef("only the first %d such steps are named", total)
	}
}

func planListing(plan []retries.Decision) cmdline.Listing[retries.Decision] {
	return cmdline.Listing[retries.Decision]{
		Rows:   plan,
		Header: []string{"NAME", "ID", "ACTION", "REASON"},
		Cells: func(d retries.Decision) []string {
			if d.Conditional {
				d.Reason += "; a condition may skip it"
			}
			if d.Setup != "" {
				d.Reason += "; ran between " + d.Setup + " and " + d.Teardown
			}
			if d.Held {
				d.Reason += "; held"
			}
			if !d.At.IsZero() {
				d.Reason += "; waits until " + d.At.Local().Format(time.DateTime)
			}
			return []string{d.Name, cmp.Or(d.Task.Short(), "-"), string(d.Action), d.Reason}
		},
		ID: func(d retries.Decision) string { return string(d.Task) },
	}
}
