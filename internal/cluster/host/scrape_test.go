package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A fixture is one agent's handler, with a viewer token.
type fixture struct {
	*testing.T
	s       *coordinator.Session
	tokens  auth.Store
	token   string
	handler http.Handler
}

func newFixture(t *testing.T, at coordinator.Config, cfg MetricsConfig) *fixture {
	cfg.Sessions, cfg.Servers, cfg.Port = coordinator.NewClient(at), at.Servers, "7182"
	t.Cleanup(func() { cfg.Sessions.Close() })
	f := &fixture{T: t, tokens: auth.Store{Sessions: cfg.Sessions}, handler: MetricsHandler(cfg)}
	f.token = f.createToken("prometheus")
	var err error
	f.s, err = cfg.Sessions.Session(t.Context())
	f.check(err)
	return f
}

// inMemory runs a test in virtual time.
func inMemory(t *testing.T, cfg MetricsConfig, test func(*fixture, *zktest.Server)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(3 * time.Second) }) // A session without a server takes a moment to close.
		server := zktest.NewServer(t, zktest.InMemory)
		test(newFixture(t, coordinator.Config{Servers: []string{"memory:1"}, Dial: server.Dial}, cfg), server)
	})
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) createToken(name string) string {
	secret, err := f.tokens.CreateToken(f.Context(), auth.Token{Name: name, Role: auth.Viewer})
	f.check(err)
	return secret
}

func (f *fixture) register(instance string, at task.Direct) {
	_, err := f.s.Create(f.Context(), task.WorkerPath(instance), task.Registration{Direct: at}.Encode(), coordinator.Persistent)
	f.check(err)
}

// expect requests a route, and checks the response's status and parts of its text.
func (f *fixture) expect(token, route string, status int, parts ...string) *httptest.ResponseRecorder {
	f.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(f.Context(), http.MethodGet, MetricsPrefix+route, nil)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	f.handler.ServeHTTP(w, r)
	if w.Code != status || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(w.Body.String(), part) }) {
		f.Errorf("%s: got %d %s\nwant %d with %q", route, w.Code, w.Body, status, parts)
	}
	return w
}

func responding(status int, body func() io.Reader) MetricsSource {
	return func(context.Context) (*http.Response, error) {
		return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"text/x-test"}}, Body: io.NopCloser(body())}, nil
	}
}

func page() io.Reader { return strings.NewReader("up 1\n") }

func TestEveryRouteNeedsAToken(t *testing.T) {
	inMemory(t, MetricsConfig{}, func(f *fixture, _ *zktest.Server) {
		for _, route := range []string{"targets", "agent", "server", "master", "worker/w"} {
			for _, token := range []string{"", "mwt_unknown"} {
				if w := f.expect(token, route, 401, "mw token create"); w.Header().Get("WWW-Authenticate") != "Bearer" {
					f.Errorf("%s has the headers %v", route, w.Header())
				}
			}
		}
	})
}

func TestOutageAcceptsOnlyTokensThatWereLastValid(t *testing.T) {
	inMemory(t, MetricsConfig{Server: responding(200, page)}, func(f *fixture, server *zktest.Server) {
		revoked, unused := f.createToken("revoked"), f.createToken("unused")
		f.expect(f.token, "server", 200)
		f.expect(revoked, "server", 200)
		f.check(f.tokens.RevokeToken(f.Context(), "revoked"))
		time.Sleep(auth.RecheckInterval)
		f.expect(revoked, "server", 401)

		server.Stop()
		time.Sleep(time.Minute)
		f.expect(f.token, "server", 200, "up 1")
		f.expect(revoked, "server", 503)
		f.expect(unused, "server", 503)
		f.expect(f.token, "targets", 503) // An empty list would make Prometheus drop its targets.
		f.expect(f.token, "agent", 503)
	})
}

func TestSourceIsForwardedWholeOrNotAtAll(t *testing.T) {
	cut := func() io.Reader { return io.MultiReader(page(), iotest.ErrReader(errors.New("connection reset"))) }
	silent := func(ctx context.Context) (*http.Response, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	for _, tt := range []struct {
		source      MetricsSource
		status      int
		media, body string
	}{
		{responding(200, page), 200, "text/x-test", "up 1\n"},
		{responding(500, page), 500, "text/x-test", "up 1\n"},
		{responding(200, cut), 503, "text/plain", "connection reset\n"},
		{silent, 503, "text/plain", "context deadline exceeded\n"},
	} {
		inMemory(t, MetricsConfig{Master: tt.source}, func(f *fixture, _ *zktest.Server) {
			began := time.Now()
			w := f.expect(f.token, "master", tt.status)
			if w.Body.String() != tt.body || !strings.HasPrefix(w.Header().Get("Content-Type"), tt.media) {
				f.Errorf("got %q with %v, want %q as %s", w.Body, w.Header(), tt.body, tt.media)
			}
			if took := time.Since(began); took >= 10*time.Second {
				f.Errorf("the response took %v, which exceeds Prometheus's default timeout", took)
			}
		})
	}
}

func TestHostsAndTargets(t *testing.T) {
	inMemory(t, MetricsConfig{RemovedServers: func() []string { return []string{"h3"} }}, func(f *fixture, _ *zktest.Server) {
		f.expect(f.token, "targets", 200, "[]")
		for _, h := range []inventory.Host{
			{Name: "h1", Role: "server", Address: "::1", Seen: time.Now()},
			{Name: "h2", Role: "server", Address: "h2.test", Worker: true, Seen: time.Now().Add(-2 * inventory.HostSilenceLimit)},
			{Name: "w1", Role: "worker", Address: "w1.test", Worker: true, Seen: time.Now()},
			{Name: "cloud1", Role: "worker", Address: "cloud1.test", Worker: true, Temporary: true},
		} {
			f.check(inventory.AddHost(f.Context(), f.s, h))
		}
		f.register("w1-00000001", task.Direct{Addr: "w1.test:7200"})
		f.register("remote-00000002", task.Direct{})

		w := f.expect(f.token, "agent", 200,
			`mw_host_agent_up{host="h1",role="server"} 1`, `mw_host_agent_up{host="h2",role="server"} 0`,
			`mw_host_worker_up{host="h2",role="server"} 0`, `mw_host_worker_up{host="w1",role="worker"} 1`, `mw_host_removed{host="h3"} 1`)
		if strings.Contains(w.Body.String(), "cloud1") {
			f.Errorf("a temporary host has metrics that raise alerts:\n%s", w.Body)
		}
		if strings.Contains(w.Body.String(), `mw_host_worker_up{host="h1"`) {
			f.Errorf("a host without a worker reports one:\n%s", w.Body)
		}

		var targets []target
		f.check(json.Unmarshal(f.expect(f.token, "targets", 200).Body.Bytes(), &targets))
		var got []string
		for _, t := range targets {
			got = append(got, fmt.Sprintf("%s %s %s%s", t.Labels["job"], t.Labels["instance"], t.Addresses[0], t.Labels["__metrics_path__"]))
		}
		want := []string{
			"mw-agent h1 [::1]:7182/metrics/agent", "mw-server h1 [::1]:7182/metrics/server", "mw-master h1 [::1]:7182/metrics/master",
			"mw-agent h2 h2.test:7182/metrics/agent", "mw-server h2 h2.test:7182/metrics/server", "mw-master h2 h2.test:7182/metrics/master",
			"mw-worker w1 [::1]:7182/metrics/worker/w1-00000001",
		}
		if !slices.Equal(got, want) {
			f.Errorf("the targets are\n%q, want\n%q", got, want)
		}
		f.expect(f.token, "worker/remote-00000002", 404, "no worker")
		f.expect(f.token, "worker/gone-00000003", 404, "no worker")
	})
}

func TestOnlyTheWorkersOfAFailedAgentMove(t *testing.T) {
	var servers []inventory.HostStatus
	for _, name := range []string{"a", "b", "c"} {
		servers = append(servers, inventory.HostStatus{Host: inventory.Host{Name: name, Role: "server", Address: name}})
	}
	agentsOf := func(session int) map[string]string {
		var workers []string
		for i := range 60 {
			workers = append(workers, fmt.Sprintf("w%d-%08x", i, session))
		}
		agents := make(map[string]string)
		for _, t := range listTargets(servers, workers, "1") {
			if t.Labels["job"] == "mw-worker" {
				agents[t.Labels["instance"]] = t.Addresses[0]
			}
		}
		return agents
	}
	before := agentsOf(1)
	servers[0].AgentDown = true
	after, load := agentsOf(2), make(map[string]int) // The workers have restarted too.
	for worker, agent := range before {
		load[agent]++
		if now := after[worker]; now == "" || now == "a:1" || agent != "a:1" && now != agent {
			t.Errorf("%s has moved from %s to %q", worker, agent, now)
		}
	}
	if min(load["a:1"], load["b:1"], load["c:1"]) < 10 {
		t.Errorf("the agents have %v of 60 workers", load)
	}
	servers[1].AgentDown, servers[2].AgentDown = true, true
	if agents := agentsOf(2); len(agents) != 0 {
		t.Errorf("without an agent, the workers are at %v", agents)
	}
}

func TestWorkerIsScrapedOverItsDirectConnection(t *testing.T) {
	t.Parallel()
	f := newFixture(t, coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}}, MetricsConfig{})
	port, err := direct.Listen(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, nil, "")
	f.check(err)
	defer port.Close()
	port.SetInstance("w1-00000001")
	web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "served ", r.URL.Path) })}
	go web.Serve(port.HTTP())
	defer web.Close()
	f.register("w1-00000001", port.Record())
	f.expect(f.token, "worker/w1-00000001", 200, "served /metrics")
}
