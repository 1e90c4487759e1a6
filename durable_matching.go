package mw

import (
	"context"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/launch/parent"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

type matchKey struct{}

// MatchByArguments returns a context with which a submit or a send of a [Durable] function is new unless the journal has
// its arguments. Use it for a call that a deployment has added before a similar call, and for calls whose order varies,
// as in a loop over a map. The arguments must be the same in every replay.
func MatchByArguments(ctx context.Context) context.Context {
	return context.WithValue(ctx, matchKey{}, journal.ByArguments)
}

// MatchByOrder returns a context with which a submit or a send of a [Durable] function gets the next entry of its
// handler or topic, even if its arguments have changed. The order of the calls must be the same in every replay.
// A [Step] with this context can repeat its name without a warning.
func MatchByOrder(ctx context.Context) context.Context {
	return context.WithValue(ctx, matchKey{}, journal.ByOrder)
}

// warnIfInDoubt warns if a replay has matched a step only by its position among the steps with its name.
func warnIfInDoubt(ctx context.Context, run *journal.Run, step journal.Key) {
	if ctx.Value(matchKey{}) == journal.ByOrder {
		return
	}
	if doubt := run.Doubt(step, ""); doubt != "" {
		parent.WarnIn(ctx, parent.StepDoubtTopic, doubt+", or pass mw.MatchByOrder(ctx) if the order is fixed")
	}
}

// childCall identifies the submit of one or more tasks. The values are the elements of an array.
func childCall(specs []task.Spec, values [][]byte) journal.Call {
	call, text := journal.Call{Kind: journal.Child, Subject: specs[0].Handler, HasKey: true}, new(strings.Builder)
	if call.Subject == "" {
		call.Subject = "workflow"
	}
	for _, spec := range specs {
		if spec.Key != "" && !spec.Unique {
			fmt.Fprintf(text, "key %q", spec.Key)
			continue
		}
		call.HasKey = false
		writeArguments(text, spec)
	}
	if !call.HasKey {
		fmt.Fprintf(text, "%q", values)
	}
	call.Arguments = text.String()
	return call
}

// writeArguments writes what a task or a workflow runs, without its options.
func writeArguments(text *strings.Builder, spec task.Spec) {
	fmt.Fprintf(text, "%q %q %q %q", spec.Handler, spec.Payload, spec.Shell, spec.Argv)
	if spec.Workflow != nil {
		fmt.Fprintf(text, "%q", spec.Name)
		for _, step := range spec.Workflow.Plan {
			writeArguments(text, step.Spec)
		}
	}
}

// sendCall identifies a send.
func sendCall(to task.ID, topic, key string, value []byte) journal.Call {
	if key != "" {
		value = nil
	}
	arguments := fmt.Sprintf("%s %q %q", to, key, value)
	return journal.Call{Kind: journal.Send, Subject: topic, Arguments: arguments, HasKey: key != ""}
}

// accept decodes a received message. It reports whether the message was discarded instead; see [journal.Function.Decode].
func (f *durableFunction) accept(message journal.Key, decode func() error) (isDiscarded bool, _ error) {
	e, err := f.Decode(message, func() (o journal.Outcome) {
		if err := decode(); err != nil {
			o.Failure = describeFailure(f.attempt.live, fmt.Errorf(`%w; a retry or "mw resume" discards the message if it still does not fit`, err))
		}
		return o
	})
	return err == nil && e.Done, f.errorOf(e, err)
}
