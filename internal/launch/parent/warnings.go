package parent

import (
	"context"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/task"
)

// These limits bound the warnings of one attempt, because they become part of its record.
const (
	maxWarnings    = 5
	maxWarningText = 400 // characters
)

// A countedWarning is the first text with a code. Later texts are only counted, so that a loop cannot crowd out other codes.
type countedWarning struct {
	Code    string `json:"Topic"`
	Text    string
	Repeats int `json:",omitempty"`
}

// Warn implements [Parent].
func (a *Attempt) Warn(code, text string) {
	code, text = fmt.Sprintf("%.*s", maxWarningText, code), fmt.Sprintf("%.*s", maxWarningText, text)
	a.mu.Lock()
	defer a.mu.Unlock()
	at := slices.IndexFunc(a.warnings, func(w countedWarning) bool { return w.Code == code })
	switch {
	case at < 0 && len(a.warnings) < maxWarnings:
		a.warnings = append(a.warnings, countedWarning{Code: code, Text: text})
	case at >= 0 && a.warnings[at].Text != text:
		a.warnings[at].Repeats++
	}
}

// Warnings returns the attempt's warnings. The caller passes them to [warning.Reported]. A nil
// Attempt has none.
func (a *Attempt) Warnings() []task.Warning {
	if a == nil {
		return nil
	}
	var all []task.Warning
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.warnings {
		if w.Repeats > 0 {
			w.Text += fmt.Sprintf(" (and %d more)", w.Repeats)
		}
		all = append(all, task.Warning{Code: w.Code, Message: w.Text})
	}
	return all
}

// Warn implements [Parent]. It ignores errors, because a connection breaks only when the attempt has ended.
func (c *Conn) Warn(code, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.sendLocked(request{Warning: &countedWarning{Code: code, Text: fmt.Sprintf("%.*s", maxWarningText, text)}})
}

// WarnIn adds a warning to the attempt in ctx, if there is one.
func WarnIn(ctx context.Context, code, text string) {
	if p := From(ctx); p != nil {
		p.Warn(code, text)
	}
}
