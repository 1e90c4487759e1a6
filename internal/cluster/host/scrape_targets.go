package host

import (
	"cmp"
	"encoding/json"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

// A target is an entry of Prometheus's HTTP service discovery.
type target struct {
	Addresses []string          `json:"targets"`
	Labels    map[string]string `json:"labels"`
}

func (v *service) serveTargets(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	s, err := v.Sessions.Session(ctx)
	if err != nil {
		return err
	}
	all, err := inventory.ReadHosts(ctx, s, time.Now())
	if err != nil {
		return err
	}
	instances, _, err := s.Children(ctx, task.WorkersPath)
	if err != nil {
		return err
	}
	slices.Sort(instances)
	var paths, reachable []string
	for _, instance := range instances {
		paths = append(paths, task.WorkersPath+"/"+instance)
	}
	for i, got := range s.GetEach(ctx, paths) {
		if task.ParseRegistration(got.Bytes).Direct != (task.Direct{}) {
			reachable = append(reachable, instances[i])
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return json.NewEncoder(w).Encode(listTargets(all, reachable, v.Port))
}

// listTargets returns the same list on every server, so that Prometheus merges the lists. It spreads the workers
// over the running agents, and moves only the workers of an agent that fails.
func listTargets(all []inventory.HostStatus, workers []string, port string) []target {
	targets := []target{}
	add := func(via inventory.HostStatus, process, path, instance string) {
		targets = append(targets, target{
			Addresses: []string{net.JoinHostPort(via.Address, port)},
			Labels:    map[string]string{"job": "mw-" + process, "instance": instance, "__metrics_path__": MetricsPrefix + path},
		})
	}
	var agents []inventory.HostStatus
	for _, h := range all {
		if h.Role != task.RoleServer.String() {
			continue
		}
		for _, process := range []string{"agent", "server", "master"} {
			add(h, process, process, h.Name)
		}
		if !h.AgentDown {
			agents = append(agents, h)
		}
	}
	if len(agents) == 0 {
		return targets
	}
	for _, instance := range workers {
		name := task.InstanceName(instance)
		via := slices.MaxFunc(agents, func(a, b inventory.HostStatus) int {
			return cmp.Compare(xxhash.Sum64String(a.Name+"/"+name), xxhash.Sum64String(b.Name+"/"+name))
		})
		add(via, "worker", "worker/"+instance, name)
	}
	return targets
}
