package hostcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/urfave/cli/v2"
)

const minCertLifetime = 10 * time.Second

func initCommand(parseWorker WorkerParser) *cli.Command {
	return &cli.Command{
		Name:      "init",
		Usage:     "create a cluster, with this host as its first server",
		UsageText: "mw cluster init [flags] [-- WORKER-FLAGS…]",
		Description: `Creates a certificate authority, starts a server, a master and a worker, creates
the blob store, and logs you in as the administrator. It then prints the
commands that add servers and workers.

Flags after -- are passed to "mw worker". Repeating the command applies the
new flags, and keeps the cluster, its store and its authority.

With cgroups, a worker ends a task's daemons with the task, unless its flags
include --kill-daemons=false.

Examples:
   sudo mw cluster init --systemd
   sudo mw cluster init --systemd -- --slots 8
   sudo mw cluster init --store s3://my-bucket/mw --accounts existing`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "store", Usage: "keep blobs at `LOCATION`: a directory or s3://BUCKET/PREFIX", DefaultText: "blobs in the data directory"},
			&cli.StringFlag{Name: "endpoint", Usage: "use the S3 server at `URL`", DefaultText: "$AWS_ENDPOINT_URL, or Amazon S3"},
			&cli.StringFlag{Name: "region", Usage: "use the S3 region `NAME`", DefaultText: "$AWS_REGION, or the bucket's region"},
			&cli.StringFlag{Name: "token-dir", Usage: "write the join tokens to server.token and worker.token in `DIR` instead of printing them"},
			&cli.StringFlag{Name: "accounts", Usage: "set the account `MODE` to isolated, existing or shared; see \"mw cluster accounts\"", DefaultText: "isolated for a new cluster"},
			&cli.StringFlag{Name: "reserve-mem", Usage: "protect every host from memory leaks and fork loops by keeping `SIZE` of its memory from tasks; auto chooses a size per host, and 0 keeps none", DefaultText: "auto for a new cluster"},
			expiryFlag("token-expires"),
			&cli.DurationFlag{Name: "cert-lifetime", Value: 90 * 24 * time.Hour, DefaultText: "90d", Usage: "issue certificates that are valid for `D`; hosts renew them after a third of that time"},
			&cli.BoolFlag{Name: "recover", Usage: `make this host the only server, after "mw server standalone" or "mw server restore"; prefer "mw cluster restore"`},
		}, hostFlags()...),
		Action: func(c *cli.Context) error { return initCluster(c, parseWorker) },
	}
}

func initCluster(c *cli.Context, parseWorker WorkerParser) error {
	if first := c.Args().First(); c.NArg() > 0 && !strings.HasPrefix(first, "-") {
		return cmdline.NoArguments(c)
	}
	if d := c.Duration("cert-lifetime"); d < minCertLifetime {
		return cmdline.Usagef(c, "--cert-lifetime is %s, must be at least %s", d, minCertLifetime)
	}
	if err := cmdline.NotNegative(c, "token-expires"); err != nil {
		return err
	}
	m, err := openMachine(c)
	if err != nil {
		return err
	}
	store, err := storeLocation(c, m.Path("blobs"))
	if err != nil {
		return err
	}
	if m.Joined() && m.Role == enroll.Server && !m.First && c.IsSet("reserve-mem") {
		m.Initialized = true // Any server can change the reserve, because the first host may have been replaced.
	} else if m.Joined() && !m.First && !c.Bool("recover") {
		return cmdline.Usagef(c, `this host has joined a cluster; start it with "mw cluster join", or delete %s`, m.Dir)
	}
	if err := m.reserve(c); err != nil {
		return err
	}
	defer m.release()
	if err := m.configure(c, enroll.Server, c.Args().Slice(), parseWorker); err != nil {
		return err
	}
	if err := m.checkAccountsFlag(c); err != nil {
		return err
	}
	reserve, err := m.readReserve(c)
	if err != nil {
		return err
	}
	g, err := m.firstGrant(c)
	if err != nil {
		return err
	}
	if c.IsSet("reserve-mem") {
		g.Reserve = reserve // The worker starts before the registry is available.
	}
	m.noteRecovery(c)
	m.noteDroppedSettings()
	if g.Revision == "" {
		m.First, m.Initialized = true, false
		g.IsOnlyVoter = g.IsOnlyVoter || m.hasStandaloneData()
	}
	if err := m.Save(); err != nil {
		return err
	}
	if err := m.Accept(g); err != nil {
		return err
	}
	m.linkAccess()
	finish := func(ctx context.Context) error {
		if err := m.applyReserve(ctx, c, reserve); err != nil {
			return err
		}
		return m.finishInit(ctx, c, store)
	}
	if m.Systemd {
		return m.startUnits(c, finish)
	}
	return m.runInForeground(c, finish)
}

// firstGrant returns the host's grant. It creates a cluster if the host has none.
func (m *machine) firstGrant(c *cli.Context) (g enroll.Grant, err error) {
	if c.Bool("recover") && (!m.Has("server") || m.lock == nil) {
		return g, cmdline.Usagef(c, "--recover needs a stopped host with a server's data in %s", m.Path("server"))
	}
	switch {
	case m.Joined() && c.Bool("recover"):
		return m.soleServerGrant(c)
	case m.Joined():
		return m.Grant()
	}
	address := c.String("address")
	if address == "" {
		if address, err = host.DetectAddress(); err != nil {
			return g, cmdline.Usagef(c, "%v; choose one with --address", err)
		}
	}
	if err := await(c, func() error { return host.CheckPorts(c.Context, address) }); err != nil {
		return g, err
	}
	if g.Cluster, err = enroll.NewCluster(m.Name, address, c.Duration("cert-lifetime")); err == nil {
		g.Reserve.Auto = true
		m.TokenCA, err = g.CAHash()
	}
	return g, err
}

// soleServerGrant returns the host's grant without the other servers.
func (m *machine) soleServerGrant(c *cli.Context) (enroll.Grant, error) {
	g, err := m.Grant()
	if err != nil {
		return g, err
	}
	isMember, err := ensemble.IsMember(m.Path("server"))
	if isMember && len(g.Members) > 1 {
		return g, cmdline.Usagef(c, `this server still belongs to its ensemble; omit --recover, or first run "mw server standalone --data %s"`, m.Path("server"))
	}
	if err != nil {
		return g, err
	}
	self, _ := g.Member(m.Name)
	if address := c.String("address"); address != "" && address != self.Address {
		if isMember {
			return g, cmdline.Usagef(c, `this server's data has its old address; run "mw cluster restore --address %s"`, address)
		}
		if err := host.CheckPorts(c.Context, address); err != nil {
			return g, err
		}
		self.Address = address
	}
	g.Members, g.Revision = []enroll.Member{self}, ""
	return g, nil
}

// hasStandaloneData reports whether the host is stopped, and has a server's data that belongs to no ensemble.
func (m *machine) hasStandaloneData() bool {
	if m.lock == nil || !m.Has("server") {
		return false
	}
	isMember, err := ensemble.IsMember(m.Path("server"))
	return err == nil && !isMember
}

// noteRecovery prints what init is about to replace in the data of an existing cluster.
func (m *machine) noteRecovery(c *cli.Context) {
	switch {
	case m.Has("server") && !m.Joined():
		console.Notef(`warning: the data in %s gets a new authority and a new admin token, so all other hosts must join again; `+
			`"mw cluster restore" keeps both`, m.Path("server"))
	case c.Bool("recover"):
		console.Notef(`warning: all other servers are removed, and the token "admin" is replaced`)
	}
}

func storeLocation(c *cli.Context, fallback string) (l blobstore.Location, err error) {
	l = blobstore.Location{URL: cmp.Or(c.String("store"), fallback), Endpoint: c.String("endpoint"), Region: c.String("region")}
	if strings.Contains(l.URL, "://") {
		l.URL = strings.TrimSuffix(l.URL, "/")
		l.Endpoint = cmp.Or(l.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	} else if l.URL, err = filepath.Abs(l.URL); err != nil {
		return l, err
	}
	if err := l.Check(); err != nil {
		return l, cmdline.Usagef(c, "--store: %v", err)
	}
	return l, nil
}

// finishInit performs the steps that need a running cluster, until they have succeeded once.
func (m *machine) finishInit(ctx context.Context, c *cli.Context, store blobstore.Location) error {
	if err := m.initAccounts(ctx, c); err != nil {
		return err
	}
	if m.Initialized {
		console.Notef(`the cluster exists and keeps its store and certificate lifetime; see "mw store set" and "mw cluster token create"`)
		return nil
	}
	if err := m.EnsureStore(ctx, store); err != nil {
		return cmdline.WithHint(err, "correct --store or the S3 credentials, and repeat the command")
	}
	if err := m.CreateLogin(ctx); err != nil {
		return err
	}
	m.linkLogin()
	cfg, err := m.Coordinator()
	if err != nil {
		return err
	}
	registry := enroll.Open(cfg, m.log)
	defer registry.Close()
	for _, role := range []enroll.Role{enroll.Server, enroll.Worker} {
		token, err := createFirstToken(ctx, c, registry, role)
		if err == nil {
			err = deliverToken(c, token)
		}
		if err != nil {
			return err
		}
	}
	m.Initialized = true
	return m.Save()
}

// createFirstToken creates a join token. Further servers print the worker token again, unless it goes to a file.
func createFirstToken(ctx context.Context, c *cli.Context, registry *enroll.Registry, role enroll.Role) (enroll.Token, error) {
	lifetime := tokenLifetime(c, "token-expires", role)
	if role == enroll.Worker && c.String("token-dir") == "" {
		return registry.CreateFirstWorkerToken(ctx, lifetime)
	}
	return registry.CreateToken(ctx, role, lifetime)
}

// deliverToken prints the join command for a token, or writes the token to --token-dir.
func deliverToken(c *cli.Context, token enroll.Token) error {
	if dir := c.String("token-dir"); dir != "" {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		return host.WriteFile(filepath.Join(dir, string(token.Role)+".token"), []byte(token.String()+"\n"), 0o600)
	}
	deadline := ""
	if d := tokenLifetime(c, "token-expires", token.Role); d > 0 {
		deadline = " within " + cmdline.DurationArg(d)
	}
	console.Notef("to add a %s, run this command on it%s:", token.Role, deadline)
	_, err := fmt.Fprintln(c.App.Writer, joinCommandLine(c), token)
	return err
}

// joinCommandLine returns the command, without its token, that adds a host like this one.
func joinCommandLine(c *cli.Context) string {
	if c.Bool("systemd") {
		return "mw cluster join --systemd"
	}
	return "mw cluster join"
}
