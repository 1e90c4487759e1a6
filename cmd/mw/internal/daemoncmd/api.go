package daemoncmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/api/webui"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/store/taskmetrics"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func apiListenFlag() cli.Flag {
	return &cli.StringFlag{
		Name: "api-listen", Value: "127.0.0.1",
		Usage: "serve the HTTP API and the web UI on `HOST[:PORT]`, or none; the default port is " + api.DefaultPort + ", or a free port if that one is taken",
	}
}

func apiFlags() []cli.Flag {
	return []cli.Flag{
		apiListenFlag(),
		&cli.StringFlag{Name: "api-advertise", Usage: "announce `HOST` as the name or address under which other machines reach the API", DefaultText: "from --api-listen or --advertise, or the host name"},
		&cli.StringFlag{Name: "api-cert", Usage: "serve the API over HTTPS with the certificate in this PEM `FILE`; reloaded when it changes", DefaultText: "the access file's certificate, except on loopback"},
		&cli.StringFlag{Name: "api-key", Usage: "PEM `FILE` with the private key for --api-cert", DefaultText: "the certificate's file"},
	}
}

// serveAPI starts the HTTP API and returns a login without a token, whose URL is empty if the API is disabled.
// The master, unless it is nil, serves the metrics of the API's spool.
func serveAPI(
	c *cli.Context, m *master.Master, counters *taskmetrics.Counters, servers coordinator.Config, dataDir string,
	gate *socket.Gate, log zerolog.Logger,
) (login connect.Login, stop func(), err error) {
	addr := c.String("api-listen")
	if addr == "none" {
		return login, func() {}, nil
	}
	if name := c.String("api-advertise"); name != "" && access.CheckName(name) != nil {
		return login, nil, cmdline.Usagef(c, "--api-advertise: %q is not a host name or IP address without a port", name)
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		host = strings.Trim(addr, "[]")
	}
	servers.Log = log.Level(max(log.GetLevel(), zerolog.ErrorLevel)) // The master's own session reports outages.
	cfg := server.Config{Coordinator: servers, Gate: gate, TaskMetrics: counters, Version: cmdline.Version(c), Log: log}
	if dataDir != "" {
		cfg.SpoolDir = filepath.Join(dataDir, "master-spool")
	}
	if cfg.TLS, err = apiTLS(c, host, log); err != nil {
		return login, nil, err
	}
	if cfg.TLS == nil {
		if cfg.Pinned, err = pinnedCertificate(); err != nil {
			log.Warn().Err(err).Msg("cannot store the API's certificate; local programs need MW_URL and MW_TOKEN")
		}
	}
	cfg.Advertise = c.String("api-advertise")
	if cfg.Advertise == "" && (host == "" || net.ParseIP(host).IsUnspecified()) {
		cfg.Advertise = c.String("advertise")
	}
	if _, file, _ := connect.AccessFile(c); file != nil && c.String("api-cert") == "" {
		current := file.Follow()
		cfg.CA = func() []byte { return current.File().CACertificates() }
	}
	if cfg.Listener, err = listenAPI(host, port); err != nil {
		return login, nil, cmdline.WithHint(fmt.Errorf("--api-listen: %w", err), "give an address of this machine; without a port, mw chooses a free one")
	}
	if err := gate.Check(cfg.Listener.Addr()); err != nil {
		return login, nil, errors.Join(err, cfg.Listener.Close())
	}
	s, err := server.New(cfg)
	if err != nil {
		return login, nil, errors.Join(err, cfg.Listener.Close())
	}
	if m != nil {
		m.IncludeMetrics(s.WriteMetrics)
	}
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		if err := s.Run(ctx); ctx.Err() == nil {
			log.Error().Err(err).Msg("the HTTP API has stopped")
		}
	}()
	url := "http://"
	if cfg.TLS != nil {
		url = "https://"
	}
	advertised := coordinator.Advertise(cfg.Listener.Addr())
	if name := cfg.Advertise; name != "" {
		_, port, _ := net.SplitHostPort(advertised)
		advertised = net.JoinHostPort(name, port)
	}
	return connect.Login{URL: url + advertised, Pin: server.Pin(cfg.Pinned)}, func() {
		cancel()
		<-stopped
	}, nil
}

func listenAPI(host, port string) (net.Listener, error) {
	listen := func(port string) (net.Listener, error) { return net.Listen("tcp", net.JoinHostPort(host, port)) }
	if port != "" {
		return cmdline.RetryBind(listen, port)
	}
	l, err := listen(api.DefaultPort)
	if errors.Is(err, syscall.EADDRINUSE) {
		return listen("0")
	}
	return l, err
}

// apiTLS returns the API's TLS configuration, or nil for plain HTTP.
func apiTLS(c *cli.Context, host string, log zerolog.Logger) (*tls.Config, error) {
	switch cert := c.String("api-cert"); {
	case cert != "":
		files, err := certs.Open(certs.Files{Cert: cert, Key: cmp.Or(c.String("api-key"), cert)}, &tls.Config{}, log)
		if err != nil {
			return nil, cmdline.Usagef(c, "--api-cert: %v", err)
		}
		return files.Server(), nil
	case c.String("api-key") != "":
		return nil, cmdline.Usagef(c, "--api-key requires --api-cert")
	case cmdline.IsLoopback(host):
		return nil, nil
	}
	const remedy = "give a certificate with --api-cert, or add --insecure on a trusted network"
	hint := cmdline.ClusterHint + remedy
	if _, file, _ := connect.AccessFile(c); file != nil && file.Identity == access.X509 {
		if _, ok := file.APICertificate(); ok {
			current := file.Follow()
			return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
				cert, _ := current.File().APICertificate()
				return &cert, nil
			}}, nil
		}
		hint = `the access file has no certificate for the API; create a new file with "mw access issue", or ` + remedy
	}
	if !c.Bool("insecure") {
		return nil, &cmdline.Failure{
			Err:  fmt.Errorf("--api-listen %s is reachable from other machines without TLS, which would expose tokens", c.String("api-listen")),
			Code: cmdline.ExitUsage, Hint: hint,
		}
	}
	console.Notef("WARNING: the API on %s is reachable from other machines without TLS, which exposes tokens", c.String("api-listen"))
	return nil, nil
}

// serveDevAPI starts the HTTP API of "mw dev" with an administrator token, and stores that token
// for the local user until the API stops. The link opens the web UI.
func serveDevAPI(ctx context.Context, c *cli.Context, q *local.Queue, dev local.Config) (login connect.Login, link string, stop func(), err error) {
	servers := q.Coordinator()
	if c.String("api-listen") == "none" {
		return login, "", func() {}, nil
	}
	// The token comes first. Otherwise the API would reject the workers that have been waiting for a restart.
	if login.Token, err = devToken(ctx, servers, c.String("data")); err != nil {
		return login, "", nil, err
	}
	signIn := devSignIn(ctx, servers, login.Token, dev.Log)
	served, stopAPI, err := serveAPI(c, nil, q.TaskMetrics(), servers, dev.Dir, socket.NewGate(socket.Sharing{Everyone: dev.Shared}, dev.Log), dev.Log)
	if err != nil {
		return login, "", nil, err
	}
	login.URL, login.Pin, link = served.URL, served.Pin, served.URL
	if signIn != "" {
		link = webui.SignInLink(login.URL, signIn)
	}
	unlock, _ := lockLocalLogin(syscall.LOCK_NB) // It only keeps masters from replacing the file.
	withdraw := storeLocalLogin(login)
	return login, link, func() {
		withdraw()
		unlock()
		stopAPI()
	}, nil
}
