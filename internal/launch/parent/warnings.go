package parent

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// These limits bound the warnings of one attempt, because they become part of its record.
const (
	maxWarnings    = 5
	maxWarningText = 400 // characters
)

// A warning is the first text of a topic. Later texts are only counted, so that a loop cannot crowd out other topics.
type warning struct {
	Topic, Text string
	Repeats     int `json:",omitempty"`
}

// Warn implements [Parent].
func (a *Attempt) Warn(topic, text string) {
	topic, text = fmt.Sprintf("%.*s", maxWarningText, topic), fmt.Sprintf("%.*s", maxWarningText, text)
	a.mu.Lock()
	defer a.mu.Unlock()
	at := slices.IndexFunc(a.warnings, func(w warning) bool { return w.Topic == topic })
	switch {
	case at < 0 && len(a.warnings) < maxWarnings:
		a.warnings = append(a.warnings, warning{Topic: topic, Text: text})
	case at >= 0 && a.warnings[at].Text != text:
		a.warnings[at].Repeats++
	}
}

// Warnings returns the warnings of the attempt and its journal as one text, for its record. A nil Attempt has none.
func (a *Attempt) Warnings() string {
	if a == nil {
		return ""
	}
	texts := a.JournalState().Warnings()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.warnings {
		if w.Repeats > 0 {
			w.Text += fmt.Sprintf(" (and %d more)", w.Repeats)
		}
		texts = append(texts, w.Text)
	}
	return strings.Join(texts, "; ")
}

// Warn implements [Parent]. It ignores errors, because a connection breaks only when the attempt has ended. A worker
// older than 1.3 discards the warning.
func (c *Conn) Warn(topic, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.sendLocked(request{Warning: &warning{Topic: topic, Text: fmt.Sprintf("%.*s", maxWarningText, text)}})
}

// WarnIn adds a warning to the attempt in ctx, if there is one.
func WarnIn(ctx context.Context, topic, text string) {
	if p := From(ctx); p != nil {
		p.Warn(topic, text)
	}
}

// Warn adds a warning to the attempt that owns a progress socket. It does nothing if the socket is empty or unreachable,
// so the caller must print the warning too.
func Warn(socket, topic, text string) {
	if socket == "" {
		return
	}
	if conn, err := Dial(socket); err == nil {
		conn.Warn(topic, text)
		_ = conn.Close()
	}
}
