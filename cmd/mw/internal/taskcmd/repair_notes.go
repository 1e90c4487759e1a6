package taskcmd

import (
	"cmp"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
)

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
}

func planListing(plan []retries.Decision) cmdline.Listing[retries.Decision] {
	return cmdline.Listing[retries.Decision]{
		Rows:   plan,
		Header: []string{"NAME", "ID", "ACTION", "REASON"},
		Cells: func(d retries.Decision) []string {
			if d.Conditional {
				d.Reason += "; a condition may skip it"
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
