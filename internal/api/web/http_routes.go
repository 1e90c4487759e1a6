package web

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/api/webui"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/rs/zerolog"
)

// Config configures the web UI.
type Config struct {
	// Coordinator configures the connection to ZooKeeper. A session is opened when a browser first
	// needs it. Its Servers field is required.
	Coordinator coordinator.Config

	// Addr is the "host:port" at which the UI is served. Required.
	Addr string

	// Tell is a callback that receives the login URL, which contains a one-time key. New calls it
	// with the first key, and it is called with a new key after each login. If Tell is nil, no one
	// can log in.
	Tell func(address string)

	// Log receives messages for operators. The zero Logger is silent.
	Log zerolog.Logger
}

// A Page is the HTTP handler of the web UI.
type Page struct {
	api      *server.Server
	sessions *coordinator.Client // Used by the znode browser.
	handler  http.Handler
}

const (
	// maxRequests limits the concurrent requests to the API, and maxTreeRequests those of the znode browser.
	maxRequests     = 150
	maxTreeRequests = 50

	// callerName is the user under which the audit log lists the UI's actions. A login key does not
	// identify a person.
	callerName = "web-ui"
)

// New returns the web UI's handler. The caller must close it after use.
func New(cfg Config) (*Page, error) {
	if cfg.Tell == nil {
		cfg.Tell = func(string) {}
	}
	api, err := server.New(server.Config{
		Coordinator: cfg.Coordinator, MaxRequests: maxRequests, Log: cfg.Log,
		Identity: &auth.Token{Name: callerName, Owner: callerName, Role: auth.Admin},
	})
	if err != nil {
		return nil, fmt.Errorf("web: %w", err)
	}
	p := &Page{api: api, sessions: coordinator.NewClient(cfg.Coordinator)}

	routes := http.NewServeMux()
	routes.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { webui.Serve(w, r) })
	routes.Handle("GET /page/tree", httpguard.LimitRequests(maxTreeRequests, http.HandlerFunc(p.serveTree)))
	routes.Handle("/v1/", restrictAPI(api))
	p.handler = httpguard.MarkAll(newAuthHandler(cfg.Addr, cfg.Tell, routes))
	return p, nil
}

// ServeHTTP implements [http.Handler].
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) { p.handler.ServeHTTP(w, r) }

// Close closes the UI's ZooKeeper sessions.
func (p *Page) Close() error { return errors.Join(p.api.Close(), p.sessions.Close()) }
