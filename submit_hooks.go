package mw

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/mwqueue/mw/internal/library"
)

// A SubmitHook runs in the caller's goroutine, with the caller's context, before a task, an [Array] or a [Workflow] is
// submitted. An error prevents the submit. Hooks do not run for schedules, or when a [Durable] function replays a submit.
//
// A hook's labels count like those of [Label] when mw recognizes a repeated submit. Start a label's name with "trace/" if
// its value varies, as a request's ID does. mw does not compare such a label, and omits it if it exceeds the limits of labels.
type SubmitHook func(ctx context.Context, s PendingSubmit) error

// A PendingSubmit describes a submit to a [SubmitHook].
type PendingSubmit struct {
	Handler string            // the kind's name; empty for a workflow
	Payload json.RawMessage   // a single task's encoded arguments, which the hook must not change
	Labels  map[string]string // never nil; the hook can add labels, which the handler reads with [Labels]
}

// BeforeSubmit adds a hook to every later submit of the client. Hooks run in the order in which they were added.
func (c *Client) BeforeSubmit(hook SubmitHook) { c.conn.Hooks.Add(hook.call) }

// BeforeSubmit is like [Client.BeforeSubmit], for [Kind.EnqueueTx]. A relay does not run the hooks of its client.
func (o *Outbox) BeforeSubmit(hook SubmitHook) { o.hooks.Add(hook.call) }

func (h SubmitHook) call(ctx context.Context, s library.PendingSubmit) error {
	if h == nil {
		return errors.New("a hook of BeforeSubmit is nil")
	}
	return h(ctx, PendingSubmit(s))
}
