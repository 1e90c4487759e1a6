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

// Warn adds a warning to the attempt's record, where "mw status" shows it. Only the first text with each
// code is kept. Package warning lists the codes.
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

// WarnIn adds a warning to the attempt in ctx, if there is one.
func WarnIn(ctx context.Context, code, text string) {
	p := From(ctx)
	if step, ok := p.(stepParent); ok {
		p = step.Parent
	}
	if a, ok := p.(*Attempt); ok {
		a.Warn(code, text)
	}
}
