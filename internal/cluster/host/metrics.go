package host

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/rs/zerolog"
)

// metricsPorts holds the default ports on which the agent reads the metrics of the host's processes.
var metricsPorts = map[string]string{"server": "7183", "master": "7184"}

// metricsAddress returns the default of a process's --metrics. The servers of a cluster on loopback share a machine,
// so each of them uses its own address.
func metricsAddress(self enroll.Member, process string) string {
	if enroll.IsLoopback(self.Address) {
		return net.JoinHostPort(self.Address, metricsPorts[process])
	}
	return net.JoinHostPort("127.0.0.1", metricsPorts[process])
}

// dropBlockedMetrics deletes the default of a process's --metrics if another program has the port. The operator has
// not asked for that port, so the process must start without it.
func dropBlockedMetrics(defaults map[string]string, process string, log zerolog.Logger) {
	variable := metricsVariable(process)
	if defaults[variable] == "" || os.Getenv(variable) != "" {
		return
	}
	l, err := net.Listen("tcp", defaults[variable])
	if err == nil {
		l.Close()
		return
	}
	log.Warn().Err(err).Msg("the " + process + " serves no metrics; set " + variable + " to a free loopback address")
	delete(defaults, variable)
}

// metricsVariable returns the variable that sets a process's --metrics.
func metricsVariable(process string) string { return "MW_" + strings.ToUpper(process) + "_METRICS" }

// metricsHandler returns the handler through which Prometheus reads the cluster's metrics.
func (h *Host) metricsHandler(self enroll.Member, sessions *coordinator.Client, servers []string) http.Handler {
	return MetricsHandler(MetricsConfig{
		Sessions: sessions, Servers: servers, Port: enroll.JoinPort,
		Server: h.metricsSource(self, "server"), Master: h.metricsSource(self, "master"),
		RemovedServers: func() []string {
			g, _ := h.Grant() // keepFresh reports an unreadable grant
			return g.Removed
		},
	})
}

// metricsSource returns the metrics of one of the host's processes, which has the same variables as the agent.
func (h *Host) metricsSource(self enroll.Member, process string) MetricsSource {
	address := cmp.Or(os.Getenv(metricsVariable(process)), metricsAddress(self, process))
	name, port, _ := net.SplitHostPort(address) // The process rejects an invalid address.
	address = net.JoinHostPort(cmp.Or(name, "127.0.0.1"), port)
	return func(ctx context.Context) (*http.Response, error) {
		scheme, transport := "http://", &http.Transport{DisableKeepAlives: true}
		if name == "" || enroll.IsLoopback(name) { // Another account may have taken the port.
			transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
				return socket.DialTrusted(ctx, network, addr, nil)
			}
		}
		if process == "server" && !enroll.IsLoopback(name) { // The server then requires an access file.
			file, err := access.Read(h.Path(AccessFile))
			if err != nil {
				return nil, err
			}
			scheme, transport.TLSClientConfig = "https://", file.TLS()
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+address+"/metrics", nil)
		if err != nil {
			return nil, err
		}
		return (&http.Client{Transport: transport}).Do(request)
	}
}
