package taskcmd

import (
	"context"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

// maskingPatience is how long the search for masked results may delay "mw wait".
const maskingPatience = 10 * time.Second

// noteMaskedElements prints a warning if masking has changed the results of elements. A selection without ranges
// stands for the whole array. Errors are ignored, because a user may wait for results that only their owner can read.
func noteMaskedElements(ctx context.Context, client ops.Queue, s ops.Selection, withRetries bool) {
	ctx, cancel := context.WithTimeout(ctx, maskingPatience)
	defer cancel()
	found, err := client.Lookup(ctx, []task.ID{s.ID})
	if err != nil || len(found) == 0 || len(found[0].Spec.Secrets) == 0 {
		return
	}
	current, err := client.Select(ctx, s.ID) // The states in s are from before the wait.
	if err != nil {
		return
	}
	if s.Ranges != nil {
		current.Ranges = s.Ranges
	}
	r := rowReader{elementSelection: elementSelection{current, client}, read: client.ElementResults}
	if withRetries {
		r.read = client.MergedResults
	}
	for range r.all(ctx) { // The reader counts the masked results.
	}
	r.noteMasked()
	if ctx.Err() != nil {
		console.Notef(`not all results of %s were checked for masked secrets; see "mw results %s"`, s.ID, s.ID.Short())
	}
}
