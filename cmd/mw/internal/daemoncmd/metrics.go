package daemoncmd

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/urfave/cli/v2"
)

func metricsFlag() cli.Flag {
	return &cli.StringFlag{Name: "metrics", Usage: "also serve Prometheus metrics at /metrics on `ADDR`"}
}

// metricsRequests is the maximum number of concurrent metrics requests.
const metricsRequests = 10

// serveMetrics serves metrics on the --metrics address, if it is set, until stop is called. The
// metrics expose the names of queues and tasks, but nothing more sensitive.
func serveMetrics(c *cli.Context, metrics http.Handler, gate *socket.Gate) (stop func(), err error) {
	addr := c.String("metrics")
	if addr == "" {
		return func() {}, nil
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, cmdline.Usagef(c, "--metrics: %q is not an address such as 127.0.0.1:9101", addr)
	}
	if !cmdline.IsLoopback(host) && !c.Bool("insecure") {
		return nil, &cmdline.Failure{
			Err:  errors.New("--metrics " + addr + " is reachable from other machines and would expose the names of queues and tasks"),
			Code: cmdline.ExitUsage,
			Hint: "use 127.0.0.1, or add --insecure on a trusted network",
		}
	}
	l, err := cmdline.RetryBind(func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }, addr)
	if err != nil {
		return nil, cmdline.WithHint(fmt.Errorf("--metrics: %w", err), "set --metrics to a local address with a free port")
	}
	if err := gate.Check(l.Addr()); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics)
	server := &http.Server{
		Handler:     httpguard.LimitRequests(metricsRequests, httpguard.CheckHost(mux, addr)),
		ReadTimeout: 5 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 16 << 10,
	}
	go func() { _ = server.Serve(gate.Restrict(l)) }() // returns after Close
	return func() { server.Close() }, nil
}
