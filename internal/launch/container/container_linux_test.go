package container

import (
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// prepare returns a container of a fake Docker, whose client is the given program.
func prepare(t *testing.T, client string, o Options) *Container {
	t.Helper()
	r := &Runtime{Name: Docker, path: client, init: []string{"/mw"}, dir: t.TempDir(), janitor: io.NopCloser(nil)}
	c, err := r.Prepare(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// actAsInit receives the worker's request, sends the reply and disconnects.
func actAsInit(t *testing.T, c *Container, reply string) (req request) {
	t.Helper()
	t.Chdir(c.dir) // The full path may be too long for a socket.
	conn, err := net.Dial("unix", socketFile)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := json.NewDecoder(conn).Decode(&req); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, reply); err != nil {
		t.Fatal(err)
	}
	return req
}

func TestFinishAndClose(t *testing.T) {
	tests := []struct {
		name, reply         string
		clientExit          int
		state               State
		terminated, removes bool
	}{
		{name: "never started", clientExit: ExitNotStarted, state: NotStarted, removes: true},
		{name: "exited", reply: `{"Code":3}`, clientExit: 3, state: Reported},
		{name: "client was killed", reply: `{"Code":3}`, clientExit: -1, state: Reported, removes: true},
		{name: "truncated report", reply: `{"Code":`, state: Started, removes: true},
		{name: "terminated", reply: "\n" + `{"Code":3}`, clientExit: 3, state: Reported, terminated: true},
		{name: "terminated and killed", reply: "\n", clientExit: 137, state: Started, terminated: true, removes: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := prepare(t, "false", Options{}) // A removal fails, which makes it visible.
			if tt.state != NotStarted {
				actAsInit(t, c, tt.reply)
			}
			report, state := c.Finish(tt.clientExit)
			if state != tt.state || c.Terminated() != tt.terminated || (report.Code == 3) != (state == Reported) {
				t.Errorf("got %+v, state %d, terminated: %v", report, state, c.Terminated())
			}
			if stopped := c.DaemonStopped(t.Context()); stopped != (state != NotStarted) {
				t.Errorf("daemon stopped: %v; only a daemon that has worked can stop", stopped)
			}
			err := c.Close()
			if left := Leftovers(c.runtime.dir); (err != nil) != tt.removes || (len(left) > 0) != tt.removes {
				t.Errorf("Close returned %v and left %v; want a removal: %v", err, left, tt.removes)
			}
		})
	}
}

func TestVariablesReachOnlyInit(t *testing.T) {
	const secret = "DB=hunter\xff"
	c := prepare(t, "true", Options{Job: Job{Env: []string{secret}}, GPUs: []string{"2", "5"}, Memory: 1 << 20})
	req := actAsInit(t, c, "")
	if env := req.RawEnv; len(env) != 2 || string(env[0]) != secret || string(env[1]) != "CUDA_VISIBLE_DEVICES=0,1" || !req.Limited {
		t.Errorf("init received %q, limited: %v", env, req.Limited)
	}
	if strings.Contains(strings.Join(c.Argv, " ")+strings.Join(c.Env, " "), secret) {
		t.Error("the client received the secret")
	}
}

func TestRemoveLeftoversRunsOnlyPrivateRecords(t *testing.T) {
	for mode, runs := range map[os.FileMode]bool{0o600: true, 0o666: false} {
		c := prepare(t, "false", Options{})
		if err := os.Chmod(filepath.Join(c.dir, removalFile), mode); err != nil {
			t.Fatal(err)
		}
		err := RemoveLeftovers(t.Context(), Leftovers(c.runtime.dir))
		if left := Leftovers(c.runtime.dir); (err != nil) != runs || len(left) > 0 {
			t.Errorf("mode %v: got %v, and %v is left", mode, err, left)
		}
	}
}

func TestJanitorSparesOtherWorkers(t *testing.T) {
	c := prepare(t, "true", Options{})
	other := filepath.Join(c.runtime.dir, "other")
	if err := os.Mkdir(other, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv(janitorVariable, c.dir)
	exit := RunJanitor(strings.NewReader(""))
	if left := Leftovers(c.runtime.dir); exit != 0 || len(left) != 1 || left[0] != other {
		t.Errorf("exit code %d, and %v is left", exit, left)
	}
}
