package task

import (
	"fmt"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/record/backlog"
	"github.com/mwqueue/mw/internal/record/bulk"
	"github.com/mwqueue/mw/internal/record/gang"
	"github.com/mwqueue/mw/internal/record/keylimit"
	"github.com/mwqueue/mw/internal/record/lease"
	"github.com/mwqueue/mw/internal/record/owners"
	"github.com/mwqueue/mw/internal/record/payloadlist"
	"github.com/mwqueue/mw/internal/record/secret"
	"github.com/mwqueue/mw/internal/record/signals"
	"github.com/mwqueue/mw/internal/record/webhook"
	"github.com/mwqueue/mw/internal/syntax/cronsyntax"
)

// Words returns the capabilities of this version of mw: the values that it supports in
// [Spec.Requires]. Workers publish the list in their [Registration], and masters in their [Term].
// If a new spec field must not be ignored by older versions, it needs a new capability.
func Words() []string {
	return []string{"requires", wordStdin, wordQueue, wordAfter, wordRetry, wordOnce, wordExpire, wordHeld, wordNeeds, wordAt, wordHooks, wordHeldWith, WordDrain, WordSchedule, WordArray, bulk.Capability, backlog.Capability,
		wordEncryptedEnv, wordConstraint, signals.Capability, payloadlist.Capability, wordFileMetadata,
		wordImage, wordGPUShares, gang.Capability, wordInputs, wordShell, secret.Capability, WordAfterRetries, cronsyntax.Capability, owners.Capability, lease.Capability, WordWorkflow, wordMaxMemory,
		ControlEdit, wordDebounce, keylimit.Capability, webhook.Capability, wordPacing, wordPlaceholders}
}

const (
	wordStdin  = "stdin"
	wordQueue  = "queue"
	wordAfter  = "after"
	wordRetry  = "retry"
	wordOnce   = "once"
	wordExpire = "expire"
	wordHeld   = "held"
	wordNeeds  = "needs"
	wordAt     = "at"
	wordHooks  = "hooks"

	wordHeldWith = "held_with"

	wordEncryptedEnv = "encrypted_env"
	wordConstraint   = "constraint" // also covers exclusive tasks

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
	for _, field := range []struct {
		word string
		used bool
	}{
		{wordStdin, len(s.Stdin) > 0},
		{wordInputs, s.Inputs != nil},
		{wordFileMetadata, s.Inputs.hasMetadata()},
		{wordQueue, s.QueueName() != DefaultQueue},
		{wordAfter, len(s.After) > 0},
		{wordRetry, s.Retries > 0},
		{wordMaxMemory, s.MaxMemory > 0},
		{wordDebounce, s.Debounce != nil},
		{keylimit.Capability, keylimit.Find(s.Needs) != ""},
		{wordOnce, s.AtMostOnce},
		{wordShell, s.needsOtherShell()},
		{gang.Capability, s.Nodes > 0},
		{wordImage, s.usesImage()},
		{wordGPUShares, s.Needs[MilliGPUs] > 0},
		{wordExpire, s.Expire > 0},
		{wordHeld, s.Held || s.Control == ControlHold || s.Control == ControlRelease},
		{wordNeeds, len(s.On)+len(s.Needs) > 0},
		{wordAt, s.Delay > 0 || !s.At.IsZero()},
		{wordHooks, s.OnSuccess != nil || s.OnFailure != nil},
		{secret.Capability, s.usesSecrets()},
		{wordEncryptedEnv, s.EncryptedEnv != ""},
		{wordConstraint, s.Constraint != "" || s.Exclusive},
		{signals.Capability, s.Signal != nil},
		{webhook.Capability, s.usesWebhook()},
		{WordArray, s.Array != nil},
		{wordPacing, s.needsPacing()},
		{wordPlaceholders, s.needsParsedPlaceholders()},
		{WordWorkflow, s.needsWorkflows()},
		{wordHeldWith, s.HeldWith != "" || s.Control == ControlStart},
	} {
		if field.used && !slices.Contains(s.Requires, field.word) {
			s.Requires = append(slices.Clone(s.Requires), field.word)
		}
	}
	return s
}

// Understands returns the worker's effective capabilities. A task can be assigned to the worker
// only if it requires no others. A worker of release a6edfd5 publishes no capabilities, but is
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
