package worker

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A worker logs its first health check before it waits for the result, and a drain ends the wait.
func TestHangingFirstHealthCheck(t *testing.T) {
	t.Parallel()
	drain := make(chan struct{})
	var mu sync.Mutex // protects messages
	var messages []string
	log := zerolog.New(io.Discard).Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
		mu.Lock()
		defer mu.Unlock()
		if !strings.Contains(message, "health") {
			return
		}
		if messages = append(messages, message); len(messages) == 1 {
			close(drain)
		}
	}))
	w, err := New(Config{
		Coordinator: coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}},
		Name:        "w1", Dir: t.TempDir(), Log: log, HealthCheck: "sleep 600", Handlers: map[string]Handler{"wait": untilCancelled{}.handle},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Run(t.Context(), drain); err != nil {
		t.Fatal(err)
	}
	if len(messages) != 1 || !strings.HasPrefix(messages[0], "running the health check") {
		t.Errorf("log = %q, want only the start of the check", messages)
	}
}

func TestRunHealthCheck(t *testing.T) {
	for _, tc := range []struct {
		command string
		timeout time.Duration
		want    string
	}{
		{"echo fine", time.Minute, ""},
		{"exit 2", time.Minute, "failed (exit status 2)"},
		{"seq 5000; echo no mount >&2; exit 1", time.Minute, "failed (exit status 1): no mount"},
		{"sleep 600", time.Millisecond, "timed out after 1ms"},
	} {
		got := ""
		if err := runHealthCheck(t.Context(), tc.command, tc.timeout); err != nil {
			got = err.Error()
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.command, got, tc.want)
		}
	}
}

// A negative score needs a privilege, so an ordinary file stands in for oom_score_adj.
func TestHealthCheckDoesNotInheritOOMProtection(t *testing.T) {
	t.Chdir(t.TempDir())
	for worker, want := range map[string]string{"-900\n": "0\n", "200\n": "200\n"} {
		if err := os.WriteFile("score", []byte(worker), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := exec.Command("/bin/sh", "-c", withoutOOMProtection("cat score", "score")).Output()
		if err != nil || string(got) != want {
			t.Errorf("the worker has %q: got %q and error %v, want %q", worker, got, err, want)
		}
	}
}
