package task

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestCheckRelease(t *testing.T) {
	release10 := []string{"requires", "stdin", "queue", "after", "retry", "once", "drain", "schedule", "array"}
	release15 := slices.DeleteFunc(Words(), func(word string) bool { return word == "cancel_tree" })
	tests := []struct {
		name, version string
		knows         []string
		isTooOld      bool
	}{
		{name: "this release", version: "1.7.0-dev", knows: Words()},
		{name: "1.6.0", version: "1.6.0", knows: append(slices.Clone(release15), "cancel_tree")},
		{name: "a later release", version: "2.0.0", knows: append(Words(), "time-travel")},
		{name: "embedded, without a version", knows: Words()},
		{name: "embedded, with the program's version", version: "0.3.1", knows: Words()},
		{name: "remote", version: "1.2.0", knows: []string{"requires", "drain", "array", "remote"}},
		{name: "hand-written", version: "0.1", knows: []string{"retry", "queue", "needs"}},
		{name: "hand-written, without capabilities"},

		{name: "1.5.0", version: "1.5.0", knows: release15, isTooOld: true},
		{name: "1.5.0, built from a commit", version: "1.5.0+ga30d644f0c1b", knows: release15, isTooOld: true},
		{name: "1.5.0, embedded without a version", knows: release15, isTooOld: true},
		{name: "1.5.0, embedded with the program's version", version: "4.0.0", knows: release15, isTooOld: true},
		{name: "1.0.0", version: "1.0.0", knows: release10, isTooOld: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			registration := Registration{Version: tt.version, Knows: tt.knows}
			for _, err := range []error{Term{Version: tt.version, Knows: tt.knows}.CheckRelease(), registration.CheckRelease()} {
				if errors.Is(err, ErrOldRelease) != tt.isTooOld {
					t.Errorf("error = %v, want too old: %v", err, tt.isTooOld)
				}
				if err != nil && !(strings.Contains(err.Error(), tt.version) && strings.Contains(err.Error(), ": upgrade the ")) {
					t.Errorf("%q lacks the version or the remedy", err)
				}
			}
			if reason := ParseRegistration(registration.Encode()).Unhealthy; (reason != "") != tt.isTooOld {
				t.Errorf("Unhealthy = %q, want too old: %v", reason, tt.isTooOld)
			}
		})
	}
}
