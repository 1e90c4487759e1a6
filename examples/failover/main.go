// Command failover demonstrates a failover controller, which keeps one of several services active
// and the others in standby. HDFS uses this pattern for its NameNodes.
//
// A controller runs next to each service. While the service passes its health check, the controller
// waits for a lock. The lock holder activates its service. A dead controller is indistinguishable
// from a slow one, and a service keeps running without its controller. Therefore each controller
// writes a breadcrumb, a persistent znode with its node name, before it activates its service. If
// the next lock holder finds another node's breadcrumb, it fences that node first. The pattern is
// implemented in active_standby.go.
//
//	go run ./examples/failover                 # three local nodes under random faults
//	go run ./examples/failover -rounds 100
//
// To run one controller for your own service (each CMD runs with sh -c):
//
//	failover -servers HOST:PORT -node db1 -check CMD -activate CMD -standby CMD -fence CMD
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/mwqueue/mw/coordinator"
)

func main() {
	var h hooks
	servers := flag.String("servers", "", "ZooKeeper servers as `HOST:PORT,…` (default: start a temporary server)")
	timeout := flag.Duration("session-timeout", 2*time.Second, "session timeout `D`: a controller is considered dead after this long")
	node := flag.String("node", "", "run as the controller of the node `NAME`")
	flag.StringVar(&h.check, "check", "true", "`CMD` that succeeds if the service is healthy in the role MW_ROLE (active or standby)")
	flag.StringVar(&h.activate, "activate", "true", "`CMD` that activates the service with the fencing token MW_FENCE")
	flag.StringVar(&h.standby, "standby", "true", "`CMD` that switches the service to standby, unless it is active with a token above MW_FENCE")
	flag.StringVar(&h.fence, "fence", "true", "`CMD` that deactivates the node MW_NODE and makes it reject tokens below MW_FENCE")
	rounds := flag.Int("rounds", 6, "inject `N` faults")
	seed := flag.Uint64("seed", 1, "`SEED` for choosing the faults")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	var err error
	switch {
	case flag.NArg() > 0:
		err = toy(ctx, flag.Args()) // the demo's service and its hook commands
	case *node != "":
		c := controller{node: *node, hooks: h, out: os.Stdout}
		if c.cfg.Servers, c.cfg.Chroot, err = coordinator.ParseServers(*servers); err == nil {
			// If connecting times out, the controller logs an error and retries.
			c.cfg.SessionTimeout, c.cfg.ConnectTimeout = *timeout, 10*time.Second
			err = c.run(ctx)
		}
	default:
		err = demo(ctx, os.Stdout, *servers, *timeout, toyHooks, *rounds, *seed)
	}
	if err != nil && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, "failover:", err)
		os.Exit(1)
	}
}
