// Package servercmd implements "mw server" with its subcommands, and "mw doctor", which shares
// their status queries. The files config*.go build a server's configuration from flags,
// zoo.cfg and the access file.
package servercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/machine"
	"github.com/mwqueue/mw/zkserver"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func ServerCommand() *cli.Command {
	return &cli.Command{
		Name:        "server",
		Usage:       "run the coordination server, which is compatible with ZooKeeper",
		UsageText:   "mw server [flags]\n   mw server --config zoo.cfg [flags]\n   mw server --id N --member 1=HOST:PORT --member 2=HOST:PORT … [flags]",
		Description: serverDescription,
		Flags:       serverFlags(),
		Subcommands: []*cli.Command{
			serverStatusCommand(),
			serverMembersCommand(),
			serverBackupCommand(),
			serverRestoreCommand(),
			serverStandaloneCommand(),
			serverImportCommand(),
			serverExportCommand(),
		},
		Action: runServer,
	}
}

const serverDescription = `Serves mw and any ZooKeeper client. Prints its address once it listens. What it
has acknowledged is on disk, below --data: it may be killed at any time.

Instead of Apache ZooKeeper:
   --config reads a zoo.cfg. Keys that have no effect here are named, with what
   happens instead. Flags beat the file, and so does --set, which also takes the
   names of Java's system properties. The data is kept in the folder mw of
   dataDir (or dataLogDir); "mw server import" fills it from Apache's data.

Access:
   Whoever can reach the server can run commands on every worker. So it listens
   on this machine only, unless this machine has a server's access file, which
   "mw access" makes. Then flags are not needed: the file says who the members
   are, all connections are encrypted, and others need a file, too. --insecure
   also lets in who has none, while a running cluster gets its files.
   Without a file other addresses need client certificates (--tls-listen with
   --tls-ca), or --insecure in a closed network. A zoo.cfg opens the same
   addresses as for Apache ZooKeeper; one line then says who can reach what.

Ensembles:
   Three, five or seven servers go on as long as more than half of them run.
   Access files list them. Or give each the same --member flags and its own
   --id, or server.N lines and myid as for Apache ZooKeeper. With --member,
   those on different machines need certificates (--peer-cert, --peer-ca), or
   --insecure. To change the members, edit the list for all and start one server
   after the other. Or add a server that was started with --join: see "mw help
   server members".

Reads:
   A read may lack what another member has just acknowledged, unless the client
   syncs first, as with Apache ZooKeeper. --linearizable-reads asks the leader
   before each read.

Examples:
   mw server                        for this machine, or as its access file says
   mw server --config /etc/zookeeper/zoo.cfg
   mw server --listen 0.0.0.0:2181 --insecure     in a closed network
   mw server --tls-listen :2281 --tls-cert s.pem --tls-ca ca.pem
   mw server --id 1 --member 1=zk1:2888,2=zk2:2888,3=zk3:2888 \
             --peer-cert zk1.pem --peer-ca ca.pem
   mw server status`

// The flags of a server are shown in groups, those of none first.
const (
	ensembleFlags  = "Flags for ensembles"
	peerTLSFlags   = "Flags for TLS between members"
	clientTLSFlags = "Flags for TLS with clients"
	operatorFlags  = "Flags for operators"
)

func serverFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "config", Usage: "read a zoo.cfg, Apache ZooKeeper's configuration, from `FILE`"},
		&cli.StringSliceFlag{Name: "set", Aliases: []string{"D"}, Usage: "set a key of zoo.cfg, `KEY=VALUE`; repeatable"},
		&cli.StringFlag{Name: "listen", Usage: "serve on `ADDR`; port 0 picks a free one", DefaultText: "127.0.0.1:2181"},
		daemon.DataFlag("server", "keep data in `DIR`"),
		&cli.StringSliceFlag{Name: "member", Category: ensembleFlags, Usage: "a member of the ensemble, `N=HOST:PORT`; repeatable, or separated by commas"},
		&cli.IntFlag{Name: "id", Category: ensembleFlags, Usage: "be member number `N`", DefaultText: "that in dataDir/myid"},
		&cli.BoolFlag{Name: "join", Category: ensembleFlags, Usage: "join a running ensemble; --member names this server and any other"},
		&cli.StringFlag{Name: "peer-listen", Category: ensembleFlags, Usage: "listen for the other members on `ADDR`", DefaultText: "this member's address"},
		&cli.StringFlag{Name: "peer-cert", Category: peerTLSFlags, Usage: "use TLS between members; this member's certificate, a PEM `FILE`"},
		&cli.StringFlag{Name: "peer-key", Category: peerTLSFlags, Usage: "`FILE` with the key of --peer-cert", DefaultText: "the same file"},
		&cli.StringFlag{Name: "peer-ca", Category: peerTLSFlags, Usage: "accept members' certificates of the CAs in `FILE`"},
		&cli.BoolFlag{Name: "linearizable-reads", Usage: "let reads show all that any member has acknowledged before"},
		&cli.StringFlag{Name: "tls-listen", Category: clientTLSFlags, Usage: "serve over TLS on `ADDR`"},
		&cli.StringFlag{Name: "tls-cert", Category: clientTLSFlags, Usage: "server certificate, a PEM `FILE`; read again when it changes"},
		&cli.StringFlag{Name: "tls-key", Category: clientTLSFlags, Usage: "`FILE` with the key of --tls-cert", DefaultText: "the same file"},
		&cli.StringFlag{Name: "tls-ca", Category: clientTLSFlags, Usage: "require client certificates of the CAs in `FILE`"},
		&cli.StringFlag{Name: "words", Category: operatorFlags, Usage: "answer the four-letter words in `LIST`, separated by commas; * for all", DefaultText: "srvr"},
		&cli.StringFlag{Name: "admin", Category: operatorFlags, Usage: "serve the AdminServer's /commands on `ADDR`"},
		&cli.StringFlag{Name: "metrics", Category: operatorFlags, Usage: "serve Prometheus /metrics on `ADDR`"},
		cmdline.AccessFlag(),
		daemon.InsecureFlag(),
	}, cmdline.LogFlags()...)
}

func runServer(c *cli.Context) error {
	if err := cmdline.NoArguments(c); err != nil {
		return err
	}
	log, err := cmdline.NewLogger(c, zerolog.InfoLevel)
	if err != nil {
		return err
	}
	cfg, err := Config(c)
	if err != nil {
		return err
	}
	cfg.Log = log
	machine.CalmRuntime(len(cfg.Ensemble.Members) == 0)
	s, err := daemon.RetryBind(zkserver.Open, cfg)
	if errors.Is(err, zkserver.ErrMemberDirectory) {
		return cmdline.WithHint(err, "list the members again; or, if the others have ended for good, \"mw server standalone --data %s\" makes it serve alone what it has", cfg.Dir)
	}
	if errors.Is(err, zkserver.ErrOtherMember) {
		return cmdline.WithHint(err, "a server keeps its number: correct --id and --member, or the line \"members:\" in the access files of all servers")
	}
	if file, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrPermission) && strings.HasPrefix(file.Path, cfg.Dir) {
		return cmdline.WithHint(err, "the data has to belong to the user that runs the server; after a restore as root: chown -R USER %s", cfg.Dir)
	}
	if err != nil {
		return portHint(err)
	}
	printServer(c, s, &cfg)
	if _, file, _ := connect.AccessFile(c); cfg.TLS.Operators && file != nil { // all clients must have one, too
		ctx, cancel := context.WithCancel(c.Context)
		var making sync.WaitGroup
		defer making.Wait()
		defer cancel()
		making.Go(func() { makeQueue(ctx, file, s.TLSAddr().String(), log) })
	}
	return interrupt.IgnoreCancellation(c.Context, s.Run(c.Context))
}

// portHint says what to do about an address of operators that is in use.
func portHint(err error) error {
	if !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	switch text := cmdline.ErrorText(err); {
	case strings.HasPrefix(text, "AdminServer: "):
		return cmdline.WithHint(err, "give it another with --admin ADDR or admin.serverPort=N, or none with admin.enableServer=false")
	case strings.HasPrefix(text, "member "):
		return cmdline.WithHint(err, "give it another with --peer-listen ADDR, or set that of this member's line")
	case strings.HasPrefix(text, "metrics: "):
		return cmdline.WithHint(err, "give them another with --metrics ADDR or metricsProvider.httpPort=N")
	}
	return err
}

// printServer says where the server is.
func printServer(c *cli.Context, s *zkserver.Server, cfg *zkserver.Config) {
	w := c.App.Writer
	if !cfg.TLS.Only {
		fmt.Fprintln(w, "listening on", s.Addr())
	}
	if addr := s.TLSAddr(); addr != nil {
		fmt.Fprintln(w, "listening for TLS on", addr)
	}
	if addr := s.AdminAddr(); addr != nil {
		fmt.Fprintf(w, "AdminServer at %s%s\n", operatorURL(cfg, addr), cfg.Operators.AdminPath)
	}
	if addr := s.MetricsAddr(); addr != nil {
		fmt.Fprintf(w, "metrics at %s/metrics\n", operatorURL(cfg, addr))
	}
}

func operatorURL(cfg *zkserver.Config, addr net.Addr) string {
	if host, _, _ := net.SplitHostPort(addr.String()); cfg.TLS.Operators && !daemon.IsLoopback(host) {
		return "https://" + addr.String()
	}
	return "http://" + addr.String()
}

// makeQueue makes the queue of a new service, whose server at addr has the file. Until somebody does, the root of
// the tree is open, and a viewer could make a queue in which it has every role. In an ensemble it waits
// for the other members. If it fails, the first master makes the queue.
func makeQueue(ctx context.Context, file *access.File, addr string, log zerolog.Logger) {
	_, chroot, err := coordinator.ParseServers(cmp.Or(file.Servers, addr))
	made := false
	if err == nil {
		made, err = makeFirst(ctx, coordinator.Config{Servers: []string{addr}, Dial: file.Dial, Role: file.Role, Identities: file.Identities}, chroot)
	}
	switch {
	case made:
		log.Info().Str("path", cmp.Or(chroot, "/")).Msg("made a queue, closed to all without an access file")
	case err != nil && ctx.Err() == nil:
		log.Warn().Err(err).Msg("the queue is not made: start a master soon, because until then a viewer could make it, and do everything in it")
	}
}

// makeFirst makes the queue unless there are znodes already: of a queue, or of other programs.
func makeFirst(ctx context.Context, cfg coordinator.Config, chroot string) (made bool, err error) {
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil {
		return false, err
	}
	defer func() { _ = s.Close() }()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	names, _, err := s.Children(ctx, "/")
	if err != nil || slices.ContainsFunc(names, func(name string) bool { return name != "zookeeper" }) {
		return false, err
	}
	if chroot != "" {
		cfg.Chroot = chroot
		inside, err := coordinator.Connect(ctx, cfg)
		if err != nil {
			return false, err
		}
		defer func() { _ = inside.Close() }()
		s = inside
	}
	err = s.EnsureTree(ctx)
	return err == nil, err
}
