package clustertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/async"
)

// Config configures a [Cluster]. The zero value of a field selects its default.
type Config struct {
	// Binary is the path of the mw executable. Default: bin/mw in the current module.
	Binary string

	// Dir is the directory for data and logs. It is required, and the caller removes it.
	Dir string

	// Servers is the connect string of an existing ZooKeeper ensemble. By default the cluster
	// starts its own servers.
	Servers string

	// Members is the number of mw servers in the ensemble. Default: 1.
	Members int

	// ServerFlags are added to the flags of each mw server.
	ServerFlags []string

	// SessionTimeout is the ZooKeeper session timeout of masters, workers and clients. Default: 2s.
	SessionTimeout time.Duration

	// Via returns a command prefix for the named process, for example "ip netns exec NAME".
	// Default: no prefix.
	Via func(name string) []string
}

// A Cluster runs servers, masters and workers as local processes that communicate over loopback. It
// is safe for concurrent use.
type Cluster struct {
	cfg     Config
	servers string
	members []*Process // empty if Config.Servers is set
	tl      *timeline

	mu        sync.Mutex // protects the fields below
	processes []*Process // all started processes; Close kills them
	addresses []*Address // reserved for servers and masters; Close releases them
}

// Start creates a cluster. Unless cfg.Servers is set, Start also starts the mw servers and waits
// until they accept connections.
func Start(cfg Config) (*Cluster, error) {
	if cfg.Dir == "" {
		return nil, errors.New("clustertest: Config.Dir is empty")
	}
	cfg.Binary = cmp.Or(cfg.Binary, defaultBinary())
	cfg.SessionTimeout = cmp.Or(cfg.SessionTimeout, 2*time.Second)
	cfg.Members = cmp.Or(cfg.Members, 1)
	if _, err := os.Stat(cfg.Binary); err != nil {
		return nil, fmt.Errorf("clustertest: %w (run make build)", err)
	}
	c := &Cluster{cfg: cfg, servers: cfg.Servers, tl: &timeline{began: time.Now()}}
	if c.servers != "" {
		return c, nil
	}

	if err := c.startMembers(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	if err := c.AwaitServer(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// startMembers starts a standalone server or an ensemble.
func (c *Cluster) startMembers() error {
	n := c.cfg.Members
	if n < 1 {
		return fmt.Errorf("clustertest: %d members", n)
	}
	clients, peers, err := c.holdMembers(n)
	if err != nil {
		return err
	}
	c.servers = strings.Join(clients, ",")
	for i, addr := range clients {
		name := "server"
		var others []string
		if n > 1 {
			name = fmt.Sprintf("server%d", i+1)
			others = append([]string{"--id", strconv.Itoa(i + 1)}, peers...)
		}
		args := []string{"server", "--listen", addr, "--data", filepath.Join(c.cfg.Dir, name)}
		p, err := c.run(name, slices.Concat(args, others, c.cfg.ServerFlags)...)
		if err != nil {
			return err
		}
		p.Addr = addr
		c.members = append(c.members, p)
	}
	return nil
}

// holdMembers reserves addresses for n servers. It returns the client addresses and the --member
// flags that list the peer addresses.
func (c *Cluster) holdMembers(n int) (clients, flags []string, err error) {
	for i := range n {
		client, err := c.holdAddress()
		if err != nil {
			return nil, nil, err
		}
		peer, err := c.holdAddress()
		if err != nil {
			return nil, nil, err
		}
		clients = append(clients, client)
		flags = append(flags, "--member", fmt.Sprintf("%d=%s", i+1, peer))
	}
	return clients, flags, nil
}

// Servers returns the ensemble's connect string: a comma-separated list of addresses.
func (c *Cluster) Servers() string { return c.servers }

// Members returns the server processes. The list is empty if Config.Servers is set.
func (c *Cluster) Members() []*Process { return c.members }

// Server returns the first server process, or nil if Config.Servers is set.
func (c *Cluster) Server() *Process {
	if len(c.members) == 0 {
		return nil
	}
	return c.members[0]
}

// Binary returns the path of the mw executable.
func (c *Cluster) Binary() string { return c.cfg.Binary }

// SessionTimeout returns the session timeout that the cluster's processes request.
func (c *Cluster) SessionTimeout() time.Duration { return c.cfg.SessionTimeout }

// Events returns the process starts, signals and exits so far, oldest first.
func (c *Cluster) Events() []Event { return c.tl.list() }

// Note adds a custom entry to the list that [Cluster.Events] returns.
func (c *Cluster) Note(format string, args ...any) { c.tl.add("", format, args...) }

// StartMaster starts a master. Process.Addr is the address that the master writes to /master when
// it is elected. StartMaster does not wait for the election.
func (c *Cluster) StartMaster(name string) (*Process, error) {
	addr, err := c.holdAddress()
	if err != nil {
		return nil, err
	}
	p, err := c.run(name, "master", "--listen", addr)
	if err != nil {
		return nil, err
	}
	p.Addr = addr
	return p, nil
}

// StartWorker starts a worker. It does not wait for the worker to register.
func (c *Cluster) StartWorker(name string, slots int) (*Process, error) {
	return c.run(name, "worker", "--name", name, "--slots", strconv.Itoa(slots),
		"--listen", "127.0.0.1:0", "--data", filepath.Join(c.cfg.Dir, name))
}

// AwaitServer blocks until every server accepts connections or ctx is done.
func (c *Cluster) AwaitServer(ctx context.Context) error {
	for i, addr := range strings.Split(c.servers, ",") {
		if err := c.awaitMember(ctx, i, addr); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) awaitMember(ctx context.Context, i int, addr string) error {
	for {
		var d net.Dialer
		nc, err := d.DialContext(ctx, "tcp", addr)
		if err == nil {
			return nc.Close()
		}
		if len(c.members) > 0 && !c.members[i].Running() {
			return fmt.Errorf("clustertest: %s exited: see %s", c.members[i].Name, c.members[i].Log)
		}
		if async.Sleep(ctx, 5*time.Millisecond) != nil {
			return fmt.Errorf("clustertest: await server at %s: %w", addr, err)
		}
	}
}

// Close kills all running processes and releases their addresses. It does not remove Config.Dir.
func (c *Cluster) Close() error {
	c.mu.Lock()
	all, held := c.processes, c.addresses
	c.processes, c.addresses = nil, nil
	c.mu.Unlock()
	var errs []error
	for _, p := range all {
		if p.Running() {
			errs = append(errs, p.Kill())
		}
	}
	for _, a := range held {
		a.Release()
	}
	return errors.Join(errs...)
}

// run starts mw with args, as a process with the given name.
func (c *Cluster) run(name string, args ...string) (*Process, error) {
	argv := append([]string{c.cfg.Binary}, args...)
	if c.cfg.Via != nil {
		argv = append(c.cfg.Via(name), argv...)
	}
	p, err := start(c.tl, c.cfg.Dir, name, c.Environ(), argv...)
	if err != nil {
		return nil, fmt.Errorf("clustertest: %w", err)
	}
	c.mu.Lock()
	c.processes = append(c.processes, p)
	c.mu.Unlock()
	return p, nil
}

// Environ returns the environment of the cluster's processes. An mw command that runs in this
// environment connects to the cluster.
func (c *Cluster) Environ() []string {
	env := []string{
		"MW_SERVERS=" + c.servers,
		"MW_ACCESS=none",
		"MW_SESSION_TIMEOUT=" + c.cfg.SessionTimeout.String(),
		"MW_CONNECT_TIMEOUT=1m", // a restarted server may be slow to come up
		"PATH=" + os.Getenv("PATH"),
		"HOME=" + c.cfg.Dir,
	}
	if tmp := os.Getenv("TMPDIR"); tmp != "" {
		env = append(env, "TMPDIR="+tmp)
	}
	return env
}

// holdAddress reserves an address until Close, so that a killed process can restart on the same
// port.
func (c *Cluster) holdAddress() (string, error) {
	a, err := HoldAddress()
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	c.addresses = append(c.addresses, a)
	c.mu.Unlock()
	return a.String(), nil
}

// defaultBinary returns bin/mw in the nearest ancestor directory that contains go.mod.
func defaultBinary() string {
	dir, err := os.Getwd()
	for err == nil {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, "bin", "mw")
		}
		up := filepath.Dir(dir)
		if up == dir {
			break
		}
		dir = up
	}
	return filepath.Join("bin", "mw")
}
