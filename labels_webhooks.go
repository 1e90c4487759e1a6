package mw

import (
	"context"

	"github.com/mwqueue/mw/task"
)

// Label attaches a label to the task. Filters such as "mw ps --label" match labels, and [Labels] returns
// them. Labels do not affect where a task runs.
func Label(name, value string) Option {
	return Spec(func(s *task.Spec) {
		if s.Labels == nil {
			s.Labels = make(map[string]string)
		}
		s.Labels[name] = value
	})
}

// Labels returns the labels of the running task. ctx must be the context of a handler or of
// [Middleware], or derived from it; for any other context, Labels returns nil.
func Labels(ctx context.Context) map[string]string {
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok {
		return a.labels
	}
	return nil
}

// Webhook makes the active master post the task's final state to a URL, as signed JSON. The submit fails
// unless an administrator has allowed the URL's host with "mw webhook allow".
func Webhook(url string) Option { return Spec(func(s *task.Spec) { s.Webhook = url }) }
