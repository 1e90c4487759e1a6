package operators

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/sys/socket"
)

// Config configures the HTTP endpoints for administration and monitoring. An empty address disables
// its endpoint.
type Config struct {
	// Admin is the AdminServer's listen address. AdminPath is the URL path of its commands, by
	// default /commands.
	Admin     string
	AdminPath string

	// Metrics is the listen address for Prometheus, which scrapes /metrics. It may equal Admin.
	// ProcessMetrics adds process and Go runtime metrics.
	Metrics        string
	ProcessMetrics bool

	// AdminMayFail and MetricsMayFail turn a failure to listen, such as a port in use, into a
	// warning. The server then runs without that endpoint.
	AdminMayFail   bool
	MetricsMayFail bool

	// Idle is the idle timeout of HTTP connections. Default: 30s.
	Idle time.Duration

	// TLS is used on non-loopback addresses. If it is nil, all addresses serve plain HTTP.
	TLS *tls.Config

	// Network is the first argument of net.Listen. The server sets it. Default: tcp.
	Network string

	// Gate keeps other accounts from the endpoints. The server sets it.
	Gate *socket.Gate

	// CertFile and PeerCertFile are the paths of the server's certificates, whose expiry is exported
	// as a metric. The server sets them from its TLS configuration.
	CertFile, PeerCertFile string

	// CAFile and PeerCAFile are the paths of the trusted CAs, whose expiry is exported too.
	CAFile, PeerCAFile string
}

// secure reports whether an address is served over TLS.
func (c Config) secure(addr net.Addr) bool { return c.TLS != nil && onNetwork(addr) }

// onNetwork reports whether other machines can reach a bound address.
func onNetwork(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && !tcp.IP.IsLoopback()
}

// WithDefaults fills in the defaults.
func (c Config) WithDefaults() Config {
	if c.AdminPath == "" {
		c.AdminPath = "/commands"
	}
	if c.Idle == 0 {
		c.Idle = 30 * time.Second
	}
	return c
}

// maxConns limits the HTTP connections per address, to leave file descriptors for clients and the
// log.
const maxConns = 64

// readTimeout limits the time to read an HTTP request.
const readTimeout = 5 * time.Second

// MaxFiles returns the maximum number of file descriptors that the endpoints' connections can use.
func (c Config) MaxFiles() int {
	n := 0
	for _, addr := range []string{c.Admin, c.Metrics} {
		if addr != "" {
			n += maxConns
		}
	}
	return n
}

// Endpoints are the HTTP servers of a [Config]. [Listen] binds their addresses, and
// [Endpoints.Serve] handles requests.
type Endpoints struct {
	Admin, Metrics net.Addr // bound addresses; nil if disabled or unavailable

	log     zerolog.Logger
	cfg     Config
	servers []endpoint
}

type endpoint struct {
	listener net.Listener
	server   *http.Server
}

// Listen binds the configured addresses. Errors on individual connections go to the logger named
// noisy, which should be rate-limited. All other messages go to the logger named log.
func Listen(c Config, src Source, log, noisy zerolog.Logger) (*Endpoints, error) {
	e := &Endpoints{log: log, cfg: c}
	errorLog := httpErrors(noisy)
	mux := http.NewServeMux()
	var err error
	if c.Admin != "" {
		mux.Handle("/", Handler(src, c.AdminPath))
		if e.Admin, err = e.listen(c.Admin, e.guardLoopback(mux), errorLog); err != nil && !c.AdminMayFail {
			return nil, fmt.Errorf("AdminServer: %w", err)
		}
		e.warnIfUnavailable(err, "no AdminServer: choose another port with admin.serverPort, or disable it with admin.enableServer=false")
	}
	if c.Metrics == "" {
		return e, nil
	}
	metrics := metricsHandler(src, c.ProcessMetrics, c.CertFile, c.PeerCertFile, c.CAFile, c.PeerCAFile)
	if c.Metrics == c.Admin {
		mux.Handle("/metrics", metrics)
		e.Metrics = e.Admin
		return e, nil
	}
	if e.Metrics, err = e.listen(c.Metrics, metrics, errorLog); err != nil && !c.MetricsMayFail {
		return nil, errors.Join(fmt.Errorf("metrics: %w", err), e.Close())
	}
	e.warnIfUnavailable(err, "no metrics: choose another port with metricsProvider.httpPort")
	return e, nil
}

// guardLoopback applies checkHost if the AdminServer listens on loopback. On a network address it
// answers under any name, because a server cannot list the DNS names and proxies that lead to it.
func (e *Endpoints) guardLoopback(h http.Handler) http.Handler {
	checked := checkHost(h, e.cfg.Admin)
	return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if onNetwork(e.Admin) {
			h.ServeHTTP(w, q)
		} else {
			checked.ServeHTTP(w, q)
		}
	})
}

// warnIfUnavailable logs a warning if an optional endpoint could not be bound.
func (e *Endpoints) warnIfUnavailable(err error, text string) {
	if err != nil {
		e.log.Warn().Err(err).Msg(text)
	}
}

func (e *Endpoints) listen(addr string, h http.Handler, errorLog *log.Logger) (net.Addr, error) {
	l, err := net.Listen(cmp.Or(e.cfg.Network, "tcp"), addr)
	if err != nil {
		return nil, err
	}
	l = limitConns(e.cfg.Gate.Restrict(l), maxConns)
	if e.cfg.secure(l.Addr()) {
		l = tls.NewListener(l, e.cfg.TLS)
	}
	e.servers = append(e.servers, endpoint{l, &http.Server{
		Handler:           h,
		ReadHeaderTimeout: readTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       e.cfg.Idle,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          errorLog,
	}})
	return l.Addr(), nil
}

// Serve handles requests until ctx is done. If an endpoint fails, Serve logs the error and keeps
// the other endpoints running, because ZooKeeper clients do not depend on them.
func (e *Endpoints) Serve(ctx context.Context) {
	var g errgroup.Group
	for _, one := range e.servers {
		stop := context.AfterFunc(ctx, func() { one.server.Close() })
		g.Go(func() error {
			defer stop()
			if err := one.server.Serve(one.listener); !errors.Is(err, http.ErrServerClosed) && ctx.Err() == nil {
				e.log.Error().Err(err).Stringer("addr", one.listener.Addr()).Msg("admin or metrics endpoint failed")
			}
			return nil
		})
	}
	g.Wait()
}

// Close closes the listeners. It is safe to call on a nil Endpoints.
func (e *Endpoints) Close() error {
	if e == nil {
		return nil
	}
	var errs []error
	for _, one := range e.servers {
		errs = append(errs, one.listener.Close())
	}
	return errors.Join(errs...)
}

// A limitedListener closes new connections immediately while it is at its limit.
// netutil.LimitListener would make them wait instead.
type limitedListener struct {
	net.Listener
	slots chan struct{} // one token per open connection
}

func limitConns(l net.Listener, most int) net.Listener {
	return &limitedListener{l, make(chan struct{}, most)}
}

// Accept returns the next connection that is within the limit.
func (l *limitedListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		select {
		case l.slots <- struct{}{}:
			return &limitedConn{Conn: nc, release: sync.OnceFunc(func() { <-l.slots })}, nil
		default:
			nc.Close()
		}
	}
}

// A limitedConn releases its slot when it is closed.
type limitedConn struct {
	net.Conn
	release func()
}

func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// httpErrors adapts l for http.Server.ErrorLog. Without it, the HTTP server writes unstructured
// lines to stderr.
func httpErrors(l zerolog.Logger) *log.Logger { return log.New(httpLog{l}, "", 0) }

type httpLog struct{ log zerolog.Logger }

func (h httpLog) Write(b []byte) (int, error) {
	h.log.Warn().Str("err", strings.TrimSpace(string(b))).Msg("HTTP connection error")
	return len(b), nil
}
