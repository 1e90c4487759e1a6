package host

import (
	"cmp"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/rs/zerolog"
)

// SignInFileVariable passes a host's master the file for its sign-in link. The master must not log the link,
// because more users can read the journal than the host's directory.
const SignInFileVariable = "MW_HOST_SIGN_IN_FILE"

// StoreVariable passes a host's master the directory of the default blob store. Tests set it to "none".
const StoreVariable = "MW_HOST_STORE"

// TemporaryVariable is set for the worker of a temporary host.
const TemporaryVariable = "MW_HOST_TEMPORARY"

// KillDaemonsVariable makes --kill-daemons the default of a host's worker, provided that the worker has cgroups.
const KillDaemonsVariable = "MW_HOST_KILL_DAEMONS"

// Processes returns the names of the mw commands that the host runs, in starting order.
func (h *Host) Processes() (names []string) {
	if h.Role == enroll.Server {
		names = []string{"server", "master"}
	}
	if !h.NoWorker {
		names = append(names, "worker")
	}
	return names
}

// Command returns the command line and the environment of one of the host's processes. Settings that
// operators may override are variables, and the other settings are flags.
func (h *Host) Command(program, process string, log zerolog.Logger) (argv, env []string, err error) {
	flags, defaults, err := h.settings(process)
	if err != nil {
		return nil, nil, err
	}
	dropBlockedMetrics(defaults, process, log)
	if memory := h.serverMemory(); process == "server" && memory > 0 {
		defaults["GOMEMLIMIT"] = strconv.FormatInt(memory, 10)
	}
	if process == "worker" {
		defaults[KillDaemonsVariable] = "true" // In Host.settings, it would make an upgrade restart the worker.
		err = h.inheritReserve(defaults)
	}
	return append([]string{program, process}, flags...), withDefaults(os.Environ(), defaults), err
}

// serverMemory returns the server's part of the host's memory. The master and any worker need the rest.
func (h *Host) serverMemory() int64 {
	memory := min(hostinfo.Memory(), cmp.Or(hostinfo.CgroupMemory(), math.MaxInt64))
	if h.NoWorker {
		return memory / 2
	}
	return memory / 4
}

// inheritReserve makes the cluster's reserve the default of the worker's --reserve-mem. It is not part of
// [Host.settings], because a change on another host must not make this host's next upgrade restart its worker.
func (h *Host) inheritReserve(defaults map[string]string) error {
	g, err := h.Grant()
	if bytes := g.Reserve.On(h.Role, hostinfo.Memory()); bytes > 0 {
		defaults["MW_WORKER_RESERVE_MEM"] = strconv.FormatInt(bytes, 10)
	}
	return err
}

// settings returns a process's flags, and the defaults of its variables.
func (h *Host) settings(process string) (flags []string, defaults map[string]string, err error) {
	g, err := h.Grant()
	if err != nil {
		return nil, nil, err
	}
	self, isServer := g.Member(h.Name)
	defaults = map[string]string{"MW_CONNECT_TIMEOUT": "0"}
	if metricsPorts[process] != "" {
		defaults[metricsVariable(process)] = metricsAddress(self, process)
	}
	switch process {
	case "server":
		flags = h.serverFlags(g, self)
	case "master":
		flags = []string{"--access", h.Path(masterAccessFile), "--api-listen", listenAddress(self.Address, enroll.APIPort)}
		defaults["MW_DATA"] = h.Path("master")
		defaults[SignInFileVariable] = filepath.Join(h.Path("master"), "sign-in-link")
		defaults[StoreVariable] = h.Path("blobs")
		defaults["MW_MASTER_PORTS"] = enroll.DirectPorts
		defaults["MW_MASTER_ADVERTISE"] = self.Address
		defaults["MW_MASTER_API_ADVERTISE"] = self.Address
	case "worker":
		file := AccessFile
		if isServer {
			file = workerAccessFile
			defaults["MW_WORKER_ADVERTISE"] = self.Address
		}
		flags = append([]string{"--access", h.Path(file), "--name", h.Name}, h.WorkerFlags...)
		defaults["MW_WORKER_DATA"] = h.Path("worker")
		defaults["MW_WORKER_PORTS"] = enroll.DirectPorts
		if h.Temporary {
			defaults[TemporaryVariable] = "true"
		}
	}
	return flags, defaults, nil
}

func (h *Host) serverFlags(g enroll.Grant, self enroll.Member) []string {
	flags := []string{
		"--access", h.Path(AccessFile), "--data", h.Path("server"), "--id", strconv.Itoa(self.ID),
		"--listen", listenAddress(self.Address, enroll.ClientPort),
		"--peer-listen", listenAddress(self.Address, enroll.PeerPort),
		"--set", "standaloneEnabled=false", // lets the ensemble shrink to one server
	}
	for _, m := range g.Members {
		flags = append(flags, "--member", m.Spec())
	}
	if len(g.Members) > 1 {
		flags = append(flags, "--join") // Servers with empty directories must never found a second ensemble.
	}
	return flags
}

// withDefaults returns the inherited variables, and the defaults of the variables that are unset or empty.
func withDefaults(inherited []string, defaults map[string]string) (env []string) {
	isSet := make(map[string]bool)
	for _, variable := range inherited {
		name, value, _ := strings.Cut(variable, "=")
		if !selectsCluster(name) && (value != "" || defaults[name] == "") {
			env, isSet[name] = append(env, variable), true
		}
	}
	for name, value := range defaults {
		if !isSet[name] {
			env = append(env, name+"="+value)
		}
	}
	return env
}

// selectsCluster reports whether a variable could direct a process to another cluster.
func selectsCluster(name string) bool {
	return slices.Contains([]string{"MW_SERVERS", "MW_ACCESS", "MW_URL", "MW_TOKEN"}, name) ||
		strings.HasPrefix(name, "MW_TLS") || strings.HasPrefix(name, "MW_CLUSTER_")
}
