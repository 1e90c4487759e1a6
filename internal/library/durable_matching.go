package library

import (
	"context"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
)

type matchKey struct{}

// WithMatch returns a context whose calls are matched with the journal by the given rule.
func WithMatch(ctx context.Context, rule journal.Match) context.Context {
	return context.WithValue(ctx, matchKey{}, rule)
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
func (f *Function) accept(message journal.Key, decode func() error) (isDiscarded bool, _ error) {
	e, err := f.Decode(message, func() (o journal.Outcome) {
		if err := decode(); err != nil {
			o.Failure = describeFailure(f.attempt.live, fmt.Errorf(`%w; a retry or "mw resume" discards the message if it still does not fit`, err))
		}
		return o
	})
	return err == nil && e.Done, f.errorOf(e, err)
}
