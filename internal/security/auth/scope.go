package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
)

// A Scope restricts the tasks that a worker token can receive, or that a user token can create and change. For these
// roles, an empty list permits every name. A viewer token's scope only lists the owners whose data it can read.
type Scope struct {
	Queues   []string `json:"queues,omitempty"`   // The permitted queues. Default: all.
	Handlers []string `json:"handlers,omitempty"` // The permitted handlers. Default: all.
	Owners   []string `json:"owners,omitempty"`   // For a worker token, the permitted task owners; default: all. For a viewer token, the owners whose data it can read; default: none.

	confinement *seal.Confinement // of an attempt token; applies in addition
}

// These limits keep a scope small enough for a worker's registration.
const maxScopeNames, maxHandlerName = 100, 256

// IsZero reports whether the scope permits every task.
func (s Scope) IsZero() bool {
	return len(s.Queues)+len(s.Handlers)+len(s.Owners) == 0 && s.confinement == nil
}

type scopeList struct {
	kind  string
	names []string
	check func(string) error
}

func (s Scope) lists() []scopeList {
	return []scopeList{{"queues", s.Queues, task.CheckQueue}, {"handlers", s.Handlers, checkHandler}, {"owners", s.Owners, task.CheckOwner}}
}

func checkHandler(name string) error {
	if name == "" || len(name) > maxHandlerName {
		return fmt.Errorf("a handler's name must have 1 to %d bytes", maxHandlerName)
	}
	return nil
}

func (s Scope) validate(role Role) error {
	switch {
	case role == "": // The role is inherited later.
	case len(s.Queues)+len(s.Handlers) > 0 && role != Worker && role != User:
		return errors.New("only a token with the role user or worker can have a scope of queues or handlers")
	case len(s.Owners) > 0 && role != Worker && role != Viewer:
		return errors.New("only a token with the role worker or viewer can list owners")
	}
	for _, l := range s.lists() {
		if len(l.names) > maxScopeNames {
			return fmt.Errorf("the scope lists %d %s, the maximum is %d", len(l.names), l.kind, maxScopeNames)
		}
		for _, name := range l.names {
			if err := l.check(name); err != nil {
				return fmt.Errorf("the scope's %s: %w", l.kind, err)
			}
		}
	}
	return nil
}

// Covers returns an error unless s permits every task that the other scope permits.
func (s Scope) Covers(other Scope) error {
	wanted := other.lists()
	for i, l := range s.lists() {
		names := wanted[i].names
		if len(l.names) > 0 && (len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(l.names, name) })) {
			return fmt.Errorf("the token is restricted to the %s %s", l.kind, strings.Join(l.names, ", "))
		}
	}
	return nil
}

// String returns a text such as "queues=a,b owners=alice".
func (s Scope) String() string {
	var parts []string
	for _, l := range s.lists() {
		if len(l.names) > 0 {
			parts = append(parts, l.kind+"="+strings.Join(l.names, ","))
		}
	}
	return strings.Join(parts, " ")
}
