package library

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

type matchKey struct{}

// WithMatch returns a context whose calls are matched with the journal by the given rule.
func WithMatch(ctx context.Context, rule journal.Match) context.Context {
	return context.WithValue(ctx, matchKey{}, rule)
}

type callNameKey struct{}

// WithCallName returns the context for one submit with the option mw.CallName. The name can be empty.
func WithCallName(ctx context.Context, name string) context.Context {
	if name == "" {
		return ctx
	}
	return context.WithValue(ctx, callNameKey{}, name)
}

// ArgumentTypes holds the types of the payloads in a submit, by handler.
type ArgumentTypes map[string]reflect.Type

// childCall identifies the submit of one or more tasks. The blocks hold the values of an array.
func childCall(specs []task.Spec, blocks [][]byte, types ArgumentTypes) journal.Call {
	call := journal.Call{Kind: journal.Child, Subject: specs[0].Handler, HasKey: true}
	text, significant := new(strings.Builder), new(strings.Builder)
	if call.Subject == "" {
		call.Subject = "workflow"
	}
	for _, spec := range specs {
		if spec.Key != "" && !spec.Unique {
			fmt.Fprintf(io.MultiWriter(text, significant), "key %q", spec.Key)
			continue
		}
		call.HasKey = false
		writeArguments(text, spec, nil)
		writeArguments(significant, spec, types)
	}
	if !call.HasKey {
		fmt.Fprintf(text, "%q", blocks)
		fmt.Fprintf(significant, "%q", significantValues(blocks, types[specs[0].Handler]))
	}
	call.Arguments, call.Significant = text.String(), significant.String()
	return call
}

// significantValues returns an array's values without their zero fields.
func significantValues(blocks [][]byte, t reflect.Type) (all [][]byte) {
	for _, block := range blocks {
		values, err := array.ParseValues(block)
		if err != nil {
			return blocks
		}
		for _, value := range values {
			all = append(all, withoutZeroFields(t, value))
		}
	}
	return all
}

// writeArguments writes what a task or a workflow runs, without its options and the zero fields of the given types.
func writeArguments(text *strings.Builder, spec task.Spec, types ArgumentTypes) {
	fmt.Fprintf(text, "%q %q %q %q", spec.Handler, withoutZeroFields(types[spec.Handler], spec.Payload), spec.Shell, spec.Argv)
	if spec.Workflow != nil {
		fmt.Fprintf(text, "%q", spec.Name)
		for _, step := range spec.Workflow.Plan {
			writeArguments(text, step.Spec, types)
		}
	}
}

// sendCall identifies a send, whose value has the type t.
func sendCall(to task.ID, topic, key string, value []byte, t reflect.Type) journal.Call {
	if key != "" {
		value = nil
	}
	text := func(value []byte) string { return fmt.Sprintf("%s %q %q", to, key, value) }
	return journal.Call{
		Kind: journal.Send, Subject: topic, HasKey: key != "", Arguments: text(value), Significant: text(withoutZeroFields(t, value)),
	}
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
