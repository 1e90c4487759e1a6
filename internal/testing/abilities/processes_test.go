package abilities

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

// "make test-abilities" builds these programs.
const (
	binary             = "../../../bin/mw"
	compiledTypeScript = "../../../typescript/build/test/programs/abilities"
)

// python returns the path of an interpreter, which it installs on first use.
func python(t *testing.T) string {
	return testenv.Conda(t, "abilities", "python", "python=3.14", "django=6.0", "sentry-sdk",
		"opentelemetry-sdk", "opentelemetry-exporter-otlp-proto-http")
}

// command returns a command whose process group is killed when ctx is done. It inherits only PATH, so that it uses
// neither the developer's cluster nor the developer's telemetry settings.
func command(ctx context.Context, t *testing.T, env []string, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append([]string{
		"PATH=" + os.Getenv("PATH"),
		"HOME=" + t.TempDir(),
		"PYTHONPATH=python:../../../python/src",
		"MW_SESSION_TIMEOUT=40s", // A stall of a busy machine must not end a session.
	}, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// run runs a program, and returns its standard output without surrounding space.
func run(t *testing.T, env []string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := command(timeLimit(t), t, env, args)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// A process runs in the background until the test ends. A failed test prints its output.
type process struct {
	logFile string
	pid     int
}

func start(t *testing.T, env []string, args ...string) process {
	t.Helper()
	p := process{logFile: filepath.Join(t.TempDir(), "log")}
	log := must(os.Create(p.logFile))
	defer log.Close()

	ctx, kill := context.WithCancel(context.Background())
	cmd := command(ctx, t, env, args)
	cmd.Stdout, cmd.Stderr = log, log
	t.Cleanup(func() {
		kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("output of %s:\n%s", cmd, p.output())
		}
	})
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; run this test with make test-abilities", err)
	}
	p.pid = cmd.Process.Pid
	return p
}

// signal sends a signal to the process, but not to its children.
func (p process) signal(s syscall.Signal) {
	check(syscall.Kill(p.pid, s))
}

// freeze returns when all threads of the process have stopped.
func (p process) freeze() {
	p.signal(syscall.SIGSTOP)
	must(syscall.Wait4(p.pid, nil, syscall.WUNTRACED, nil))
}

func (p process) output() string {
	return string(must(os.ReadFile(p.logFile)))
}
