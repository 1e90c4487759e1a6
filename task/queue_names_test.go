package task

import (
	"strings"
	"testing"
)

func TestCheckQueue(t *testing.T) {
	for name, ok := range map[string]bool{
		"default": true, "gpu-2": true, "Zürich_7.b": true, "7": true, strings.Repeat("x", 64): true,
		"": false, ".": false, "..": false, "-x": false, "a/b": false, "a b": false, "a,b": false, "a\x00": false, "\xff": false,
		strings.Repeat("x", 65): false,
	} {
		if err := CheckQueue(name); (err == nil) != ok {
			t.Errorf("CheckQueue(%q) = %v, want ok = %v", name, err, ok)
		}
	}
}

func TestRegistrationServes(t *testing.T) {
	for _, tt := range []struct {
		data, queue string
		want        bool
	}{
		{`{}`, "gpu", true},
		{`host:2345`, "gpu", true},
		{`{"queues":["gpu","web"]}`, "web", true},
		{`{"queues":["gpu"]}`, Spec{}.QueueName(), false},
		{`{"queues":["default"]}`, Spec{}.QueueName(), true},
	} {
		if got := ParseRegistration([]byte(tt.data)).Serves(tt.queue); got != tt.want {
			t.Errorf("%s serves %q = %v, want %v", tt.data, tt.queue, got, tt.want)
		}
	}
}
