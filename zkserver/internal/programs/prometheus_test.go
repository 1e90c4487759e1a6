package programs

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/wire"
)

// A prometheus is a Prometheus server that the test has started.
type prometheus struct {
	t    *testing.T
	addr string
}

func startPrometheus(t *testing.T, servers string) prometheus {
	t.Helper()
	reference.Install(t, "/usr/bin/prometheus", "prometheus")
	p := prometheus{t, reference.FreeAddr(t)}
	dir := t.TempDir()
	config := writeFile(t, dir, "prometheus.yml", "global: {scrape_interval: 1s}\n"+documentedConfig(t, "Prometheus", servers))
	start(t, dir, "prometheus", "/usr/bin/prometheus", "--config.file="+config, "--storage.tsdb.path="+dir+"/data", "--web.listen-address="+p.addr)
	return p
}

// awaitTargets waits until Prometheus has scraped exactly these targets.
func (p prometheus) awaitTargets(what string, targets ...string) {
	p.t.Helper()
	eventually(p.t, what, func() error {
		text, err := httpRequest("http://"+p.addr+"/api/v1/targets?state=active", "")
		if err != nil {
			return err
		}
		var answer struct {
			Data struct {
				ActiveTargets []struct{ ScrapeURL, Health string }
			}
		}
		if err := json.Unmarshal([]byte(text), &answer); err != nil {
			return err
		}
		found := answer.Data.ActiveTargets
		for _, f := range found {
			if f.Health != "up" {
				return fmt.Errorf("%s is %s", f.ScrapeURL, f.Health)
			}
		}
		if len(found) != len(targets) {
			return fmt.Errorf("%d targets, want %d: %v", len(found), len(targets), found)
		}
		for _, target := range targets {
			if !strings.Contains(fmt.Sprint(found), target) {
				return errors.New("not found: " + target)
			}
		}
		return nil
	})
}

// newTarget starts an HTTP service for Prometheus to scrape, and returns its address.
func newTarget(t *testing.T) (addr string) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "requests_total 1\n") }))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// register announces a target with an ephemeral znode, which disappears when c is closed.
func register(t *testing.T, c *client.Client, target string) {
	t.Helper()
	for _, parent := range []string{"/services", "/services/web"} {
		if _, err := c.Create(t.Context(), parent, nil, wire.FlagPersistent, client.OpenACL); err != nil && client.CodeOf(err) != wire.NodeExists {
			t.Fatal(err)
		}
	}
	host, port, _ := net.SplitHostPort(target)
	data := fmt.Sprintf(`{"serviceEndpoint": {"host": %q, "port": %s}, "additionalEndpoints": {}, "status": "ALIVE"}`, host, port)
	if _, err := c.Create(t.Context(), "/services/web/member_", []byte(data), wire.FlagEphemeral|wire.FlagSequential, client.OpenACL); err != nil {
		t.Fatal(err)
	}
}

func TestInteropPrometheusFindsTargets(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	service := startEnsemble(t)
	stays, goes := dial(t, service.Servers()), dial(t, service.Servers())
	defer stays.Close()
	first, second := newTarget(t), newTarget(t)
	register(t, stays, first)

	p := startPrometheus(t, service.Servers())
	p.awaitTargets("the first target is found", first)
	register(t, goes, second)
	p.awaitTargets("the second target is found", first, second)
	killEach(t, service)
	goes.Close()
	p.awaitTargets("after all members were killed in turn, the second is lost", first)
}
