package worker

import (
	"slices"
	"strings"
)

// clusterEnv returns the variables that direct mw commands inside a task to this worker's cluster.
// Later entries override earlier entries. The variables hold no credentials.
func (c *Config) clusterEnv() []string {
	servers := strings.Join(c.Coordinator.Servers, ",") + strings.TrimSuffix(c.Coordinator.Chroot, "/")
	env := []string{"MW_SERVERS=" + servers}
	for _, entry := range c.HookEnv {
		if strings.HasPrefix(entry, "MW_SERVERS=") || entry == "MW_ACCESS=none" {
			env = append(env, entry)
		}
	}
	return env
}

// withCurrentServers overrides MW_SERVERS in env if the servers have changed since the worker started.
func (c *Config) withCurrentServers(env []string) []string {
	if c.Coordinator.CurrentServers == nil {
		return env
	}
	servers := c.Coordinator.CurrentServers()
	if len(servers) == 0 || slices.Equal(servers, c.Coordinator.Servers) {
		return env
	}
	return append(slices.Clip(env), "MW_SERVERS="+strings.Join(servers, ",")+strings.TrimSuffix(c.Coordinator.Chroot, "/"))
}
