package host

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/output"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
)

// This file serves the metrics of a cluster that "mw cluster" manages. Every server's agent serves these
// routes over HTTPS, to any API token:
//
//	GET /metrics/targets            all targets, in the format of Prometheus's HTTP service discovery
//	GET /metrics/agent              the state of all permanent hosts
//	GET /metrics/server             this host's server
//	GET /metrics/master             this host's master
//	GET /metrics/worker/{instance}  any worker, which the agent asks over a direct connection
//
// Prometheus therefore connects only to the servers, and needs no change when a host joins or leaves.

// MetricsPrefix starts the path of every route.
const MetricsPrefix = "/metrics/"

const (
	// Both timeouts together are below Prometheus's default scrape timeout.
	verifyTimeout = 2 * time.Second
	scrapeTimeout = 7 * time.Second
)

// A MetricsSource requests the metrics of one process.
type MetricsSource func(context.Context) (*http.Response, error)

// MetricsConfig holds the settings of [MetricsHandler].
type MetricsConfig struct {
	Sessions       *coordinator.Client // has the server role
	Servers        []string            // the addresses of the coordination servers
	Port           string              // on which every server serves the handler
	Server, Master MetricsSource

	RemovedServers func() []string // may be nil
}

type service struct {
	MetricsConfig
	workers  output.Fetcher
	verifier *auth.Verifier
	accepted sync.Map // the hashes of the tokens that were valid at their last check
}

// MetricsHandler returns the handler of all routes.
func MetricsHandler(cfg MetricsConfig) http.Handler {
	v := &service{MetricsConfig: cfg, verifier: auth.NewVerifier(cfg.Sessions)}
	v.workers.Sessions, v.workers.Servers = cfg.Sessions, cfg.Servers
	mux := http.NewServeMux()
	for route, serve := range map[string]func(http.ResponseWriter, *http.Request) error{
		"targets": v.serveTargets, "agent": v.serveHosts, "worker/{instance}": v.serveWorker,
		"server": cfg.Server.serve, "master": cfg.Master.serve,
	} {
		mux.HandleFunc("GET "+MetricsPrefix+route, func(w http.ResponseWriter, r *http.Request) {
			err := v.authenticate(r)
			if err == nil {
				ctx, cancel := context.WithTimeout(r.Context(), scrapeTimeout)
				defer cancel()
				err = serve(w, r.WithContext(ctx))
			}
			switch {
			case errors.Is(err, auth.ErrUnauthenticated):
				w.Header().Set("WWW-Authenticate", "Bearer")
				http.Error(w, `metrics need a valid token; create one with "mw token create prometheus --role viewer"`, http.StatusUnauthorized)
			case err != nil:
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
		})
	}
	return mux
}

// authenticate checks the request's token. Without a quorum, it accepts the tokens that were last found valid,
// because the servers' metrics matter most at that time.
func (v *service) authenticate(r *http.Request) error {
	token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !ok {
		return auth.ErrUnauthenticated
	}
	ctx, cancel := context.WithTimeout(r.Context(), verifyTimeout)
	defer cancel()
	hash := sha256.Sum256([]byte(token))
	grant, err := v.verifier.Verify(ctx, token)
	switch {
	case err == nil && grant.Attempt != nil: // Attempt tokens are too many to remember.
		return auth.ErrUnauthenticated
	case err == nil:
		v.accepted.Store(hash, true)
	case errors.Is(err, auth.ErrUnauthenticated):
		v.accepted.Delete(hash)
	default:
		if _, wasValid := v.accepted.Load(hash); wasValid {
			return nil
		}
	}
	return err
}

func (source MetricsSource) serve(w http.ResponseWriter, r *http.Request) error {
	reply, err := source(r.Context())
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	page, err := io.ReadAll(reply.Body) // A part of a page would look like missing series.
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", reply.Header.Get("Content-Type"))
	w.WriteHeader(reply.StatusCode)
	_, _ = w.Write(page) // An error means that the client has disconnected.
	return nil
}

func (v *service) serveWorker(w http.ResponseWriter, r *http.Request) error {
	s, err := v.Sessions.Session(r.Context())
	if err != nil {
		return err
	}
	data, _, err := s.Get(r.Context(), task.WorkersPath+"/"+r.PathValue("instance"))
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	place := output.Place{Direct: task.ParseRegistration(data).Direct}
	if place.Direct == (task.Direct{}) {
		http.Error(w, "no worker with a direct connection has this name", http.StatusNotFound)
		return nil
	}
	return MetricsSource(func(ctx context.Context) (*http.Response, error) {
		return v.workers.Ask(ctx, place, http.MethodGet, "/metrics", 0)
	}).serve(w, r)
}

func (v *service) serveHosts(w http.ResponseWriter, r *http.Request) error {
	s, err := v.Sessions.Session(r.Context())
	if err != nil {
		return err
	}
	all, err := inventory.ReadHosts(r.Context(), s, time.Now())
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(h inventory.HostStatus) bool { return h.Temporary })
	up := map[bool]float64{false: 1, true: 0}
	metrics.Handler(func(_ context.Context, p *metrics.Page) {
		p.Metric("mw_host_agent_up", metrics.Gauge, "1 if the host's agent has called a server within the last minute.")
		for _, h := range all {
			p.Value(up[h.AgentDown], "host", h.Name, "role", h.Role)
		}
		p.Metric("mw_host_worker_up", metrics.Gauge, "1 if the host's worker is registered.")
		for _, h := range all {
			if h.Worker {
				p.Value(up[h.WorkerDown], "host", h.Name, "role", h.Role)
			}
		}
		// Prometheus keeps the last list of targets from a server that has stopped answering, so the alerts must exclude it.
		p.Metric("mw_host_removed", metrics.Gauge, "1 for each of the last 32 servers that were removed and have not joined again.")
		if v.RemovedServers != nil {
			for _, name := range v.RemovedServers() {
				p.Value(1, "host", name)
			}
		}
	}).ServeHTTP(w, r)
	return nil
}
