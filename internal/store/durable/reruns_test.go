package durable

import (
	"testing"

	"github.com/mwqueue/mw/internal/policy/journal"
)

func TestRepeatedSubmitMakesOpenFailuresFinal(t *testing.T) {
	var h head
	step := journal.Entry{Key: journal.Key{Kind: journal.Step, Name: "ship", N: 1}}
	submit := journal.Entry{Key: journal.Key{Kind: journal.Child, Name: "refund", N: 1}}
	step.Failed, submit.Failed = true, true
	h.noteEntry(&step, true)
	h.noteEntry(&submit, true)
	if len(h.OpenFailures) != 2 {
		t.Errorf("open failures after two concurrent failures = %q, want 2", h.OpenFailures)
	}
	submit.Rerun = true // A submit that runs again is announced with its earlier failure.
	h.noteEntry(&submit, true)
	if len(h.OpenFailures) != 0 {
		t.Errorf("open failures after the start of a submit = %q, want none", h.OpenFailures)
	}
}
