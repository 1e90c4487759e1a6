package task

import (
	"strings"
	"testing"
)

func TestCheckOwner(t *testing.T) {
	for name, valid := range map[string]bool{
		"alice": true, "ci-bot_2": true, "a.b@example.org": true, "1000": true, strings.Repeat("a", 64): true,
		"": false, ".": false, "..": false, "-x": false, "a/b": false, "a b": false, "a:b": false, "é": false, strings.Repeat("a", 65): false,
	} {
		if err := CheckOwner(name); (err == nil) != valid {
			t.Errorf("CheckOwner(%q) = %v", name, err)
		}
		if err := (Spec{Shell: "true", Owner: name}).Validate(); (err == nil) != (valid || name == "") {
			t.Errorf("Validate with owner %q = %v", name, err)
		}
	}
}

func TestHookInheritsOwner(t *testing.T) {
	s := Spec{Shell: "true", Owner: "alice", OnSuccess: &Spec{Shell: "notify", Owner: "bob"}}
	if hook, err := ParseSpec(s.Hook("task-0000000001", StatusDone, 1, Attempt{})); err != nil || hook.Owner != "alice" {
		t.Errorf("the hook's owner is %q (%v), want alice", hook.Owner, err)
	}
}

func TestHistoryKeepsOwner(t *testing.T) {
	long := Spec{Shell: strings.Repeat("x", 2*maxInline), Owner: "alice"}
	f := Finished{Spec: Inline(long.Encode())}.Short()
	for _, stage := range []string{"shortened", "dropped"} {
		if s, whole := f.Known(); s.Owner != "alice" || whole {
			t.Errorf("%s spec: owner %q, whole %v", stage, s.Owner, whole)
		}
		f.dropSpec()
	}
}

// Two users who submit the same task with one global idempotency key get the same task.
func TestDigestIgnoresOwner(t *testing.T) {
	if DigestSpec(Spec{Shell: "true", Owner: "alice"}.Encode()) != DigestSpec(Spec{Shell: "true"}.Encode()) {
		t.Error("the owner changes the digest")
	}
}
