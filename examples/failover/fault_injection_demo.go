package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/examples/service"
)

// A node is a simulated machine with a service and its controller.
type node struct {
	name                string
	service, controller *process
}

// A cluster is a set of nodes whose services share a resource.
type cluster struct {
	out     io.Writer
	dir     string
	res     *resource
	hooks   hooks
	nodes   []node
	timeout time.Duration // the controllers' session timeout
	rng     *rand.Rand
	began   time.Time
	wg      sync.WaitGroup // counts the goroutines that supervise processes
}

// demo starts three nodes and injects faults. It fails if two nodes are ever active at the same
// time, or if no node is active for too long.
func demo(ctx context.Context, out io.Writer, servers string, timeout time.Duration, h hooks, rounds int, seed uint64) error {
	cfg, stop, err := service.Open(servers)
	if err != nil {
		return err
	}
	defer stop()
	dir, err := os.MkdirTemp("", "failover-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c := &cluster{
		out: out, dir: dir, res: &resource{dir: dir}, hooks: h, timeout: timeout,
		rng: rand.New(rand.NewPCG(seed, seed)), began: time.Now(),
	}
	defer c.wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.logf("seed %d", seed)
	for _, name := range []string{"a", "b", "c"} {
		if err := c.start(ctx, cfg, name); err != nil {
			return err
		}
	}
	for n := 1; n <= rounds; n++ {
		if err := c.round(ctx, n); err != nil {
			return fmt.Errorf("round %d: %w", n, err)
		}
	}
	if _, _, err := c.awaitActive(ctx, ""); err != nil {
		return err
	}
	c.logf("%d rounds, %d activations, %d stale commands refused; never two active nodes",
		rounds, len(c.res.lines("journal")), len(c.res.lines("refused")))
	return nil
}

// toyHooks are the commands that the demo's controllers run. TOY is this program, DIR is the parent
// directory of the nodes, and NODE is the controller's node.
var toyHooks = hooks{
	check:    `[ $MW_ROLE = standby ] && MW_FENCE=0; exec "$TOY" send "$DIR/$NODE" check $MW_FENCE`,
	activate: `exec "$TOY" send "$DIR/$NODE" active $MW_FENCE`,
	standby:  `exec "$TOY" send "$DIR/$NODE" standby $MW_FENCE`,
	fence:    `exec "$TOY" fence "$DIR/$MW_NODE" "$DIR" $MW_FENCE`,
}

// start starts a node's service and controller.
func (c *cluster) start(ctx context.Context, cfg coordinator.Config, name string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	dir := filepath.Join(c.dir, name)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	env := append(os.Environ(), "FAILOVER=1", "GORACE=atexit_sleep_ms=0", "TOY="+self, "DIR="+c.dir, "NODE="+name)
	supervised := func(args ...string) *process {
		p := &process{argv: append([]string{self}, args...), env: env, out: c.out}
		c.wg.Go(func() { p.run(ctx) })
		return p
	}
	c.nodes = append(c.nodes, node{
		name:    name,
		service: supervised("service", dir, c.dir),
		controller: supervised("-node", name,
			"-servers", strings.Join(cfg.Servers, ",")+cfg.Chroot, "-session-timeout", c.timeout.String(),
			"-check", c.hooks.check, "-activate", c.hooks.activate, "-standby", c.hooks.standby, "-fence", c.hooks.fence),
	})
	return nil
}

// A fault kills or pauses processes of one node.
type fault struct {
	node                node
	controller, service bool          // which processes are affected
	pause               time.Duration // the length of the pause; 0 means kill
}

// randomFault chooses a fault, usually on the active node.
func (c *cluster) randomFault(active string) fault {
	b := fault{node: c.nodes[c.rng.IntN(len(c.nodes))], controller: true, service: true}
	if c.rng.IntN(4) > 0 {
		b.node = c.nodes[slices.IndexFunc(c.nodes, func(n node) bool { return n.name == active })]
	}
	switch c.rng.IntN(3) {
	case 0:
		b.service = false
	case 1:
		b.controller = false
	}
	if c.rng.IntN(2) == 0 {
		b.pause = c.timeout/2 + time.Duration(c.rng.Int64N(int64(2*c.timeout)))
	}
	return b
}

func (b fault) String() string {
	who := map[[2]bool]string{{true, false}: "controller", {false, true}: "service", {true, true}: "controller and service"}
	what := "kill -9"
	if b.pause > 0 {
		what = fmt.Sprintf("SIGSTOP for %d ms", b.pause.Milliseconds())
	}
	return fmt.Sprintf("%s to %s of %s", what, who[[2]bool{b.controller, b.service}], b.node.name)
}

func (b fault) signal(sig syscall.Signal) {
	if b.controller {
		b.node.controller.signal(sig)
	}
	if b.service {
		b.node.service.signal(sig)
	}
}

// round waits for an active node, injects a fault, and waits for the expected failover.
func (c *cluster) round(ctx context.Context, n int) error {
	fence, active, err := c.awaitActive(ctx, "")
	if err != nil {
		return err
	}
	b := c.randomFault(active)
	c.logf("round %d: %s is active; %v", n, active, b)
	if b.pause == 0 {
		b.signal(syscall.SIGKILL)
	} else {
		b.signal(syscall.SIGSTOP)
		defer b.signal(syscall.SIGCONT)
	}
	if c.rng.IntN(2) == 0 { // add a second fault during the failover
		next, wait := c.nodes[c.rng.IntN(len(c.nodes))], time.Duration(c.rng.Int64N(int64(2*c.timeout)))
		c.logf("   and kill -9 to controller of %s after %d ms", next.name, wait.Milliseconds())
		time.AfterFunc(wait, func() { next.controller.signal(syscall.SIGKILL) })
	}
	switch {
	case b.node.name == active && (b.pause == 0 || b.pause > 2*c.timeout):
		// Wait for the next activation, so that a paused node resumes only after it has been
		// replaced.
		_, _, err = c.awaitActive(ctx, fence)
	case b.pause > 0:
		select {
		case <-time.After(b.pause):
		case <-ctx.Done():
		}
	}
	return err
}

// maxDowntime is the longest time that the demo tolerates without an active node.
const maxDowntime = time.Minute

// awaitActive waits until a node is active with a new fencing token. The before parameter is the
// old token. It fails if two nodes are active, or if maxDowntime passes.
func (c *cluster) awaitActive(ctx context.Context, before string) (fence, name string, err error) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(maxDowntime); time.Now().Before(end); {
		if faults := c.res.lines("faults"); len(faults) > 0 {
			return "", "", errors.New(faults[0])
		}
		if journal := c.res.lines("journal"); len(journal) > 0 {
			fence, name, _ = strings.Cut(journal[len(journal)-1], " ")
			if fence != before && c.res.used() {
				return fence, name, nil
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return "", "", context.Cause(ctx)
		}
	}
	return "", "", fmt.Errorf("no node was active for %v", maxDowntime)
}

func (c *cluster) logf(format string, args ...any) {
	fmt.Fprintf(c.out, "%6.1fs  %s\n", time.Since(c.began).Seconds(), fmt.Sprintf(format, args...))
}
