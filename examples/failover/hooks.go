package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// hookTimeout is the timeout of each hook command.
const hookTimeout = 5 * time.Second

// hooks are the shell commands with which a controller checks and controls services.
type hooks struct{ check, activate, standby, fence string }

func (h hooks) checkHealth(ctx context.Context, role string, fence int64) error {
	if err := run(ctx, "check", h.check, "MW_ROLE="+role, fenceEnv(fence)); err != nil {
		return fmt.Errorf("%w: %w", errUnhealthy, err)
	}
	return nil
}

func (h hooks) activateService(ctx context.Context, fence int64) error {
	return run(ctx, "activate", h.activate, fenceEnv(fence))
}

func (h hooks) standbyService(ctx context.Context, fence int64) error {
	return run(ctx, "standby", h.standby, fenceEnv(fence))
}

func (h hooks) fenceNode(ctx context.Context, node string, fence int64) error {
	return run(ctx, "fence", h.fence, "MW_NODE="+node, fenceEnv(fence))
}

// fenceEnv returns the environment variable that passes the fencing token to a hook. A service
// rejects commands whose token is lower than the highest that it has seen.
func fenceEnv(fence int64) string { return fmt.Sprintf("MW_FENCE=%d", fence) }

// run runs a hook command. It kills the command's process group when ctx is done or hookTimeout
// expires.
func run(ctx context.Context, name, line string, env ...string) error {
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Env = append(os.Environ(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %.200s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}
