package web

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/api/webui"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/rs/zerolog"
)

// Config configures the web UI.
type Config struct {
	// Board returns the master's current counts. Pass the master's View method. Required.
	Board func(context.Context) master.View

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
	cfg      Config
	api      *server.Server
	queue    ops.Queue
	sessions *coordinator.Client // Used by the znode browser.
	poller   poller
	handler  http.Handler
}

const (
	// maxRequests and maxStreams limit the number of concurrent requests and streams.
	maxRequests = 50
	maxStreams  = 100

	// requestTimeout limits how long a request waits for ZooKeeper.
	requestTimeout = 8 * time.Second
)

// New returns the web UI's handler. The caller must close it after use.
func New(cfg Config) (*Page, error) {
	if cfg.Tell == nil {
		cfg.Tell = func(string) {}
	}
	queue, err := ops.Open(submit.Config{Coordinator: cfg.Coordinator, Log: cfg.Log})
	if err != nil {
		return nil, fmt.Errorf("web: %w", err)
	}
	api, err := server.New(server.Config{
		Coordinator: cfg.Coordinator, MaxRequests: maxRequests + maxStreams, Log: cfg.Log,
		Identity: &auth.Token{Name: callerName, Owner: callerName, Role: auth.Admin},
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("web: %w", err), queue.Close())
	}
	p := &Page{cfg: cfg, api: api, queue: queue, sessions: coordinator.NewClient(cfg.Coordinator), poller: newPoller(cfg.Board, queue.ReadBoard)}

	requests := http.NewServeMux()
	requests.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { webui.Serve(w, r) })
	for path, handler := range map[string]jsonHandler{
		"/page/tasks":     p.tasks,
		"/page/task":      p.task,
		"/page/workers":   p.workers,
		"/page/queues":    p.queues,
		"/page/schedules": p.schedules,
		"/page/service":   p.service,
		"/page/tree":      p.tree,
	} {
		requests.Handle("GET "+path, handler)
	}
	requests.Handle("POST /page/do", jsonHandler(p.do))

	streams := http.NewServeMux()
	streams.HandleFunc("GET /page/live", p.watch)
	streams.HandleFunc("GET /page/output", p.output)
	streams.HandleFunc("GET /page/whole", p.downloadOutput)

	limited := httpguard.LimitRequests(maxStreams, streams)
	inner := http.NewServeMux()
	inner.Handle("/", httpguard.LimitRequests(maxRequests, requests))
	for _, path := range []string{"/page/live", "/page/output", "/page/whole"} {
		inner.Handle(path, limited)
	}
	inner.Handle("/v1/", restrictAPI(api))
	p.handler = newAuthHandler(cfg.Addr, cfg.Tell, inner)
	return p, nil
}

// ServeHTTP implements [http.Handler].
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) { p.handler.ServeHTTP(w, r) }

// Close closes the UI's ZooKeeper sessions.
func (p *Page) Close() error { return errors.Join(p.api.Close(), p.queue.Close(), p.sessions.Close()) }

// A jsonHandler returns a value to be encoded as JSON. If it returns an error, the value is ignored
// and the response is {"error": message}.
type jsonHandler func(*http.Request) (any, error)

func (handler jsonHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeoutCause(r.Context(), requestTimeout, errors.New("the coordination service is not responding"))
	defer cancel()
	result, err := handler(r.WithContext(ctx))
	status := http.StatusOK
	if err != nil {
		status = statusOf(err)
		result = map[string]string{"error": strings.TrimPrefix(err.Error(), "submit: ")}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(result) // An error means that the client has disconnected.
}

func statusOf(err error) int {
	_, bad := errors.AsType[ops.InvalidError](err)
	switch {
	case bad, errors.Is(err, submit.ErrNotAgain):
		return http.StatusBadRequest
	case errors.Is(err, submit.ErrNoTask):
		return http.StatusNotFound
	case errors.Is(err, submit.ErrFinal):
		return http.StatusConflict
	case errors.Is(err, coordinator.ErrNoAuth):
		return http.StatusForbidden
	}
	return http.StatusServiceUnavailable
}
