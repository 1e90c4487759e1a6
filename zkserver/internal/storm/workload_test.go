package storm

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/internal/storm/history"
	"github.com/mwqueue/mw/zkserver/reference"
)

// These are the parent znodes of the workload.
const (
	registers  = "/registers"
	sequences  = "/sequences"
	ephemerals = "/ephemerals"
)

var roots = []string{registers, sequences, ephemerals}

// A load is the workload: all clients and their shared history.
type load struct {
	t     testing.TB
	addrs []string
	seed  uint64

	linearizable bool // the servers' reads are linearizable without a sync
	rec          history.Recorder
	all          sync.WaitGroup
	ctx          context.Context // the clients' lifetime
	stop         context.CancelFunc
	clients      uint64 // number of started clients

	refused    atomic.Int64 // writes rejected because of a full disk
	operations atomic.Int64 // number of operations on registers
	acked      atomic.Int64 // number of acknowledged writes
	longestGap atomic.Int64 // longest time without an acknowledged write, in ns
	lastAck    atomic.Int64 // time of the last acknowledged write, on the monotonic clock
}

// opsPerRegister is the approximate number of operations on each register, which is a znode that
// clients read and write. The number is small, to keep the linearizability check fast.
const opsPerRegister = 40

// register picks one of the three znodes that the clients currently use as registers.
func (l *load) register(rng *rand.Rand) string {
	n := l.operations.Add(1) / (3 * opsPerRegister)
	return fmt.Sprintf("%s/%d", registers, 3*n+rng.Int64N(3))
}

// startLoad starts the clients. The linearizable parameter must match the servers' read mode.
func startLoad(t testing.TB, seed uint64, addrs []string, linearizable bool) *load {
	t.Helper()
	l := &load{t: t, addrs: addrs, seed: seed, linearizable: linearizable}
	l.ctx, l.stop = context.WithCancel(t.Context())
	l.createRoots(roots...)
	l.lastAck.Store(now())
	l.startClients("c",
		l.writer, l.writer, l.writer, l.reader, l.reader, l.sequencer, l.sequencer, l.owner, l.owner, l.lister, l.watcher, l.watcher, l.bulk)
	return l
}

func (l *load) createRoots(paths ...string) {
	l.t.Helper()
	setup := connect(l.t, &l.rec, "setup", rand.New(rand.NewPCG(l.seed, 0)), l.addrs)
	for _, path := range paths {
		await(l.t, time.Minute, "a write", func() bool {
			code := setup.create(path).Code
			return code == history.OK || code == history.Exists
		})
	}
	setup.conn.Close()
}

// startClients starts one client for each role. Their names begin with the prefix.
func (l *load) startClients(prefix string, roles ...func(context.Context, *client)) {
	l.t.Helper()
	for i, role := range roles {
		l.clients++
		c := connect(l.t, &l.rec, fmt.Sprint(prefix, i), rand.New(rand.NewPCG(l.seed, l.clients)), l.addrs)
		c.refused, c.linearizable = &l.refused, l.linearizable
		l.all.Go(func() {
			role(l.ctx, c)
			c.conn.Close()
		})
	}
}

// finish stops the clients and returns their history.
func (l *load) finish() []history.Op {
	l.stop()
	l.all.Wait()
	return l.rec.Ops()
}

// pause sleeps for a random time up to the given maximum, or until ctx is done.
func (c *client) pause(ctx context.Context, longest time.Duration) {
	_ = async.Sleep(ctx, time.Duration(c.rng.Int64N(int64(longest))))
}

func (l *load) writer(ctx context.Context, c *client) {
	var seen history.Op
	for ctx.Err() == nil {
		path := l.register(c.rng)
		var o history.Op
		switch n := c.rng.IntN(100); {
		case n < 20:
			o = c.create(path)
		case n < 25:
			o = c.delete(path)
		case n < 40:
			seen = c.read(history.Read, path)
		case n < 60 && seen.Path != "":
			o = c.set(seen.Path, seen.Version)
		default:
			o = c.set(path, -1)
		}
		if o.Code == history.OK {
			l.acknowledged()
		}
		c.pause(ctx, 20*time.Millisecond)
	}
}

// acknowledged counts a successful write and updates the longest gap between writes.
func (l *load) acknowledged() {
	l.acked.Add(1)
	at := now()
	quiet := at - l.lastAck.Swap(at)
	for {
		longest := l.longestGap.Load()
		if quiet <= longest || l.longestGap.CompareAndSwap(longest, quiet) {
			return
		}
	}
}

func (l *load) reader(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		kind := history.Read
		if c.rng.IntN(2) == 0 {
			kind = history.Peek
		}
		c.read(kind, l.register(c.rng))
		c.pause(ctx, 30*time.Millisecond)
	}
}

func (l *load) sequencer(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		c.sequential(sequences)
		c.pause(ctx, 50*time.Millisecond)
	}
}

// owner runs a client that repeatedly creates an ephemeral znode and holds it for a while. The
// client then deletes the znode, closes the session, or lets the session expire.
func (l *load) owner(ctx context.Context, c *client) {
	for life := 0; ctx.Err() == nil; life++ {
		path := fmt.Sprintf("%s/%s-%d", ephemerals, c.name, life)
		c.ephemeral(path)
		for range 10 + c.rng.IntN(60) {
			c.read(history.Read, path) // proves that the session is still alive
			c.pause(ctx, 100*time.Millisecond)
			if ctx.Err() != nil {
				return
			}
		}
		switch c.rng.IntN(3) {
		case 0:
			c.delete(path)
			continue
		case 1:
			c.conn.Close()
		case 2:
			c.vanish()
		}
		c.open(l.t, l.addrs)
	}
}

func (l *load) lister(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		c.list(ephemerals)
		c.pause(ctx, 100*time.Millisecond)
	}
}

func (l *load) watcher(ctx context.Context, c *client) {
	for ctx.Err() == nil {
		path := l.register(c.rng)
		events, ok := c.watch(path)
		for range 30 {
			if !ok || ctx.Err() != nil || c.peekWatched(path, events) {
				break
			}
			c.pause(ctx, 10*time.Millisecond)
		}
		c.pause(ctx, 20*time.Millisecond)
	}
}

// bulk runs a client that writes large values to grow the servers' logs, so that a full disk has an
// effect. Its writes are not recorded in the history.
func (l *load) bulk(ctx context.Context, c *client) {
	data := make([]byte, 16<<10)
	for ctx.Err() == nil {
		c.conn.Set(sequences, data, -1)
		c.pause(ctx, 50*time.Millisecond)
	}
}

// kazooClients is a Python process whose kazoo clients run alongside the Go clients.
type kazooClients struct {
	cmd       *exec.Cmd
	out, err  bytes.Buffer
	stop      context.CancelFunc
	stdinDone chan struct{} // closed when the goroutine that writes to stdin has exited
}

// startKazoo starts the Python clients. It keeps them informed, through stdin, of which register
// znodes are currently in use.
func (l *load) startKazoo(t testing.TB) *kazooClients {
	t.Helper()
	reference.Install(t, "/usr/lib/python3/dist-packages/kazoo/client.py", "python3-kazoo")
	ctx, stop := context.WithCancel(t.Context())
	p := &kazooClients{stop: stop, stdinDone: make(chan struct{})}
	p.cmd = exec.Command("/usr/bin/python3", "testdata/clients.py", strings.Join(l.addrs, ","), "kazoo", fmt.Sprint(l.seed), map[bool]string{false: "sync", true: "linearizable"}[l.linearizable])
	p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.err
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, err := p.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // exits when ctx is cancelled
		defer close(p.stdinDone)
		defer in.Close()
		again := time.NewTicker(20 * time.Millisecond)
		defer again.Stop()
		for {
			fmt.Fprintln(in, l.operations.Load()/(3*opsPerRegister))
			select {
			case <-again.C:
			case <-ctx.Done():
				return
			}
		}
	}()
	return p
}

// finish stops the Python clients and adds their operations to the history.
func (p *kazooClients) finish(t testing.TB, l *load) {
	t.Helper()
	p.stop()
	<-p.stdinDone
	kill := time.AfterFunc(time.Minute, func() { syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) })
	defer kill.Stop()
	if err := p.cmd.Wait(); err != nil {
		t.Errorf("kazoo: %v\n%s", err, p.err.String())
	}
	before := len(l.rec.Ops())
	if err := l.rec.Read(&p.out); err != nil {
		t.Error(err)
	}
	t.Logf("%d operations by kazoo", len(l.rec.Ops())-before)
}
