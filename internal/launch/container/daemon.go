package container

import (
	"context"
	"os/exec"
	"time"
)

const probeTimeout = 10 * time.Second

// DaemonStopped reports whether Docker's daemon does not respond, although it has run one of this worker's
// containers. A daemon that has never worked is a configuration error rather than an outage.
func (c *Container) DaemonStopped(ctx context.Context) bool {
	if c.runtime.Name != Docker || !c.runtime.hasWorked.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	probe := exec.CommandContext(ctx, c.Path, "version")
	probe.Env, probe.Dir = append([]string{}, c.Env...), "/"
	return probe.Run() != nil
}
