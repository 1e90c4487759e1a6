package daemoncmd

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/httpguard"
	"github.com/urfave/cli/v2"
)

func metricsFlag() cli.Flag {
	return &cli.StringFlag{Name: "metrics", Usage: "serve /metrics, for Prometheus, and nothing else on `ADDR`, too"}
}

// metricsRequests bounds the requests for metrics that are served at a time.
const metricsRequests = 10

// serveMetrics serves metrics at --metrics, if that is given, until stop is called. They say how tasks and
// queues are called, and nothing that could harm.
func serveMetrics(c *cli.Context, metrics http.Handler) (stop func(), err error) {
	addr := c.String("metrics")
	if addr == "" {
		return func() {}, nil
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, cmdline.Usagef(c, "--metrics: %q is no address like 127.0.0.1:9101", addr)
	}
	if !daemon.IsLoopback(host) && !c.Bool("insecure") {
		return nil, &cmdline.Failure{
			Err:  errors.New("--metrics " + addr + " can be reached from other machines, which see there the names of queues and tasks"),
			Code: cmdline.ExitUsage,
			Hint: "use 127.0.0.1, or add --insecure if the network is closed",
		}
	}
	l, err := daemon.RetryBind(func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }, addr)
	if err != nil {
		return nil, cmdline.WithHint(fmt.Errorf("--metrics: %w", err), "give --metrics an address of this machine with a free port")
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	server := &http.Server{
		Handler:     httpguard.LimitRequests(metricsRequests, httpguard.CheckHost(mux, addr)),
		ReadTimeout: 5 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10,
	}
	go func() { _ = server.Serve(l) }() // ends with Close
	return func() { server.Close() }, nil
}
