package task

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/syntax/notation"
)

// Words returns the capabilities of this version of mw: the values that it supports in
// [Spec.Requires]. Workers publish the list in their [Registration], and masters in their [Term].
// If a new spec field must not be ignored by older versions, it needs a new capability.
func Words() []string {
	// Workers call Words for each task. An array avoids an allocation.
	all := [1 + len(fieldCapabilities) + len(otherCapabilities)]string{"requires"}
	return append(append(all[:1], fieldCapabilities[:]...), otherCapabilities[:]...)
}

// otherCapabilities lists the capabilities that no field of a spec implies.
var otherCapabilities = [...]string{
	WordDrain, WordSchedule, WordAfterRetries, ControlEdit, records.BulkCapability, limits.BacklogCapability,
	records.PayloadListCapability, notation.CronCapability, limits.OwnerCapability, limits.PolicyCapability, records.LeaseCapability,
	records.PreemptionCapability,
	"declare_dead", // clients of 1.6.0 require it of the master
	records.PauseCapability, records.CancelTree, ControlCancelUnlessRunning,
	records.MissedAllCapability,
	"messages", "durable", // see package journal
	"behind_older",  // see Spec.BehindOlder; only masters need it, so no spec lists it
	"mark_start",    // see Assignment.MarkStart
	"bound_account", // see Registration.BoundOwner
}

const (
	wordQueue = "queue"
	wordHeld  = "held"
	wordNeeds = "needs"
	wordAt    = "at"

	wordHeldWith = "held_with"

	// WordArray is the capability to run arrays.
	WordArray = "array"

	// WordAfterRetries is the capability of masters and workers to count the retries of a dependency.
	// No spec lists it. The master adds it once a retry has met one of a task's dependencies.
	WordAfterRetries = "after_retries"

	// WordDrain is the capability of masters and workers to act on a [Drain] record. No task
	// requires it.
	WordDrain = "drain"

	// WordSchedule is the capability of masters to submit recurring tasks. No task requires it.
	WordSchedule = "schedule"
)

// WithRequires returns a copy of the spec whose Requires field includes every capability that the
// spec's other fields need. This stops an older version from running the task while ignoring those
// fields.
func (s Spec) WithRequires() Spec {
	s.requireForFields()
	return s
}

func (s *Spec) require(word string) {
	if !slices.Contains(s.Requires, word) {
		s.Requires = append(slices.Clone(s.Requires), word)
	}
}

// Understands returns the worker's effective capabilities. A task can be assigned to the worker
// only if it requires no others. A hand-written worker may publish no capabilities. It is then
// credited with those that concern only the master: queues, resources, holds and start times.
func (r Registration) Understands() []string {
	if len(r.Knows) == 0 {
		return []string{wordQueue, wordNeeds, wordHeld, wordHeldWith, wordAt}
	}
	return r.Knows
}

// Unknown returns the capabilities that the task requires and that are missing from the given list.
// If there are any, the task must not be submitted, assigned or run.
func (s Spec) Unknown(knows []string) []string {
	var unknown []string
	for _, word := range s.Requires {
		if !slices.Contains(knows, word) {
			unknown = append(unknown, word)
		}
	}
	return unknown
}

// UnknownText formats the result of [Spec.Unknown] as an error message. The first argument names
// the process that lacks the capabilities.
func UnknownText(who string, words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = fmt.Sprintf("%.40q", word)
	}
	return fmt.Sprintf("the task requires %s, which %s does not support: upgrade masters first, then workers, then clients",
		strings.Join(quoted, ", "), who)
}

const (
	maxRequires     = 32 // maximum capabilities per spec
	maxRequiresWord = 64 // maximum bytes per capability name
)

func (s *Spec) validateRequires() error {
	if len(s.Requires) > maxRequires {
		return fmt.Errorf(`task: spec: the field "requires" lists %d capabilities, but at most %d are allowed`, len(s.Requires), maxRequires)
	}
	for _, word := range s.Requires {
		if word == "" || len(word) > maxRequiresWord {
			return fmt.Errorf("task: spec: requires %.40q: a capability name must be 1 to %d bytes long", word, maxRequiresWord)
		}
	}
	return nil
}
