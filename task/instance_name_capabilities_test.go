package task

import "testing"

func TestInstanceName(t *testing.T) {
	for instance, want := range map[string]string{
		NewInstance("w-1"): "w-1",
		"w1-3f9a21c7":      "w1",
		"w1":               "w1",
		"build-machines":   "build-machines", // eight letters, but not hex digits
		"-3f9a21c7":        "-3f9a21c7",
		"":                 "",
	} {
		if got := InstanceName(instance); got != want {
			t.Errorf("InstanceName(%q) = %q, want %q", instance, got, want)
		}
	}
}

// Capabilities that concern only the master must not prevent a hand-written worker from
// running a task.
func TestWorkerWithoutCapabilitiesRunsMasterOnlyFeatures(t *testing.T) {
	tests := []struct {
		name string
		spec Spec
		want bool
	}{
		{"in a queue", Spec{Queue: "gpu"}, true},
		{"with needs", Spec{On: map[string]string{"arch": "arm64"}}, true},
		{"held, and released", Spec{Held: true}, true},
		{"with retries", Spec{Retries: 1}, false},
		{"at most once", Spec{AtMostOnce: true}, false},
		{"with expiry", Spec{Expire: 1}, false},
	}
	for _, tt := range tests {
		if unknown := tt.spec.WithRequires().Unknown(Registration{}.Understands()); (len(unknown) == 0) != tt.want {
			t.Errorf("%s: missing capabilities = %q", tt.name, unknown)
		}
	}
}
