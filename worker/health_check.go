package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/records/workerhealth"
	"github.com/mwqueue/mw/internal/sys/async"
)

const (
	defaultHealthInterval = 30 * time.Second

	// healthTimeout is how long a health check may run before it counts as failed.
	healthTimeout = 30 * time.Second

	// healthOutputWait is how long the worker waits for the output of a health check that has
	// exited. A background process may keep the pipe open.
	healthOutputWait = time.Second
)

// checkHealthAtStart runs the first health check. The worker registers only afterwards, so that a
// broken machine gets no task. It returns false if ctx or a drain has aborted the check.
func (w *Worker) checkHealthAtStart(ctx context.Context, drain <-chan struct{}) bool {
	w.cfg.Log.Info().Stringer("timeout", healthTimeout).Msg("running the health check; the worker registers when it finishes")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go onDrain(ctx, drain, cancel) // exits when the check returns
	w.checkHealth(ctx)
	return ctx.Err() == nil
}

// checkHealth runs [Config.HealthCheck] once, and publishes the result.
func (w *Worker) checkHealth(ctx context.Context) {
	problem := ""
	if err := runHealthCheck(ctx, w.cfg.HealthCheck, healthTimeout); err != nil {
		problem = workerhealth.CleanReason("health check " + err.Error())
	}
	if ctx.Err() != nil {
		return
	}
	switch before := w.healthTracker.condition().unhealthy; {
	case before == "" && problem != "":
		w.cfg.Log.Warn().Str("reason", problem).Msg("worker is unhealthy and starts no tasks")
	case before != "" && problem == "":
		w.cfg.Log.Info().Msg("health check passed; worker accepts tasks again")
	}
	w.healthTracker.update(func() { w.healthTracker.now.unhealthy = problem })
}

// repeatHealthCheck runs the health check periodically until ctx is done.
func (w *Worker) repeatHealthCheck(ctx context.Context) {
	for async.Sleep(ctx, w.cfg.HealthInterval) == nil {
		w.checkHealth(ctx)
	}
}

// runHealthCheck runs a shell command. If the command fails, the error has the last line of its
// output. runHealthCheck returns at the timeout even if the command cannot be killed, which happens
// when it accesses a hung network file system.
func runHealthCheck(ctx context.Context, command string, timeout time.Duration) error {
	var output lastBytes
	cmd := exec.Command("/bin/sh", "-c", withoutOOMProtection(command, "/proc/self/oom_score_adj"))
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &output, &output, healthOutputWait
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("could not start: %w", err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	select {
	case <-ctx.Done():
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		return fmt.Errorf("timed out after %v", timeout)
	case err := <-exited:
		if err == nil || errors.Is(err, exec.ErrWaitDelay) {
			return nil
		}
		if text := bytes.TrimSpace(output); len(text) > 0 {
			return fmt.Errorf("failed (%w): %s", err, text[bytes.LastIndexByte(text, '\n')+1:])
		}
		return fmt.Errorf("failed (%w)", err)
	}
}

// withoutOOMProtection returns a shell command that first resets the score in scoreFile, if a service manager
// protects the worker with a negative score. The shell does this itself, so that its children cannot inherit the score.
func withoutOOMProtection(command, scoreFile string) string {
	score, _ := os.ReadFile(scoreFile) // Only Linux has the file.
	if !bytes.HasPrefix(score, []byte("-")) {
		return command
	}
	return "{ echo 0 >" + scoreFile + "; } 2>/dev/null; " + command
}

// lastBytes is a writer that keeps only the end of its input.
type lastBytes []byte

func (b *lastBytes) Write(p []byte) (int, error) {
	const keep = 4 << 10
	*b = append(*b, p...)
	*b = (*b)[max(0, len(*b)-keep):]
	return len(p), nil
}
