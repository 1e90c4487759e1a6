package hostcmd

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/urfave/cli/v2"
)

func restoreCommand(parseWorker WorkerParser) *cli.Command {
	return &cli.Command{
		Name:      "restore",
		Usage:     "recover from a backup, a lost quorum or a new address",
		UsageText: "mw cluster restore [flags] [BACKUP] [-- WORKER-FLAGS…]\n   mw cluster restore --drill BACKUP",
		Description: `Makes this host the cluster's only server, and starts it. The tasks come from
BACKUP, or else from this server's own data. Stop all servers first.

The command first lists the hosts and credentials that it affects, and asks for
confirmation. Hosts, tokens and the CA keep their newest known state, even if
the backup is older. The earlier data directory is kept. If writes may be lost,
all queues and schedules are paused until you run "mw queue resume --restored".

A server keeps its settings. On an empty host, pass the flags that you would
pass to "mw cluster init".

With --drill, the command runs a paused copy of the backup beside the live
cluster until you stop it, and changes nothing on this host.

Examples:
   sudo mw cluster restore /backup/today
   sudo mw cluster restore --address 10.0.0.7
   sudo mw cluster restore --drill /backup/today`,
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "drill", Usage: "rehearse: run a temporary copy of the backup beside the live cluster"},
			servercmd.PausedFlag("; false if the only server keeps its own data"),
			servercmd.SkipIDsFlag("0 if the only server keeps its own data"),
			yesFlag(),
		}, hostFlags()...),
		Action: func(c *cli.Context) error { return restoreCluster(c, parseWorker) },
	}
}

func restoreCluster(c *cli.Context, parseWorker WorkerParser) error {
	file, workerFlags := "", c.Args().Slice()
	if len(workerFlags) > 0 && !strings.HasPrefix(workerFlags[0], "-") {
		file, workerFlags = workerFlags[0], workerFlags[1:]
	}
	if len(workerFlags) > 0 && (workerFlags[0] == "-" || !strings.HasPrefix(workerFlags[0], "-")) {
		return cmdline.Usagef(c, "cluster restore takes at most one backup, which must be a file")
	}
	if err := servercmd.CheckSkipIDs(c); err != nil {
		return err
	}
	m, err := openMachine(c)
	if err != nil {
		return err
	}
	if c.Bool("drill") {
		return m.drill(c, file, workerFlags)
	}
	if file == "" && !m.Has("server") {
		return cmdline.Usagef(c, "cluster restore needs a backup, because there is no server's data in %s", m.Path("server"))
	}
	if m.lock, err = m.Lock(); errors.Is(err, host.ErrRunning) {
		return cmdline.WithHint(err, `%s; to test a backup, use --drill`, stopHint)
	} else if err != nil {
		return err
	}
	defer m.release()

	r, err := m.planRestore(c, file)
	if err != nil {
		return err
	}
	if err := m.configureRestore(c, workerFlags, parseWorker); err != nil {
		return err
	}
	address, err := m.restoredAddress(c)
	if err != nil {
		return err
	}
	if err := requireStopped(c.Context, r.RestorePlan); err != nil {
		return err
	}
	if err := printEffects(c, append(r.Effects(m.Name, address), r.logEnd...)); err != nil {
		return err
	}
	if !c.Bool("yes") && !isInteractive() {
		return cmdline.Usagef(c, "nothing was changed; to restore as listed, repeat the command with --yes")
	}
	if err := confirm(c, "Restore the cluster"); err != nil {
		return err
	}
	if err := m.applyRestore(c, r, address); err != nil {
		return err
	}
	finish := func(ctx context.Context) error { return m.finishRestore(ctx, c, r) }
	if m.Systemd {
		return m.startUnits(c, finish)
	}
	return m.runInForeground(c, finish)
}

// A restoration is a plan with the data that it restores.
type restoration struct {
	*enroll.RestorePlan
	data       *zkserver.Backup       // the source of the tasks
	stopped    map[task.ID]bool       // the tasks that stay cancelled
	isComplete bool                   // the data has every write, because it belongs to the only server
	logEnd     []enroll.RestoreEffect // lets the operator compare the surviving servers
}

// planRestore reads the backup, if there is one, and what the host still has of the cluster.
func (m *machine) planRestore(c *cli.Context, file string) (r restoration, err error) {
	var granted *enroll.Cluster
	if m.Joined() {
		g, err := m.Grant()
		if err != nil {
			return r, err
		}
		if m.Role != enroll.Server {
			return r, cmdline.Usagef(c, "this host is a worker; restore on a server or an empty host, or move %s away", m.Dir)
		}
		granted = &g.Cluster
	}
	end, ownData, own, err := m.readOwnData(c.Context)
	switch {
	case errors.Is(err, wal.ErrLocked):
		return r, cmdline.WithHint(errors.New("this host's server is running"), stopHint)
	case err != nil && file == "":
		return r, cmdline.WithHint(err, "pass a backup, or run the command on another server")
	case err != nil && m.Has("server"):
		console.Notef("warning: this server's own data cannot be used: %v", err)
	}
	var backup *enroll.RestoreSource
	if r.data = ownData; file != "" {
		if r.data, backup, err = readBackup(c.Context, file); err != nil {
			return r, err
		}
	}
	if r.RestorePlan, err = enroll.NewRestorePlan(backup, own, granted); err != nil {
		return r, cmdline.WithHint(err, "to replace that cluster, move %s away", m.Dir)
	}
	r.stopped = r.StopTasks(servercmd.UnfinishedTasks(r.data))
	if own != nil {
		r.data.Zxid = max(r.data.Zxid, ownData.Zxid) // Clients refuse a server that is behind what they have seen.
	}
	r.isComplete = file == "" && len(r.Servers) == 1
	if file == "" && !r.isComplete {
		text := fmt.Sprintf("ends in term %d at entry %d; use the surviving server with the highest term, and then the highest entry", end.Term, end.Index)
		r.logEnd = []enroll.RestoreEffect{{Subject: "log", Text: text}}
	}
	return r, nil
}

func (m *machine) readOwnData(ctx context.Context) (end zkserver.LogEnd, b *zkserver.Backup, s *enroll.RestoreSource, err error) {
	if end, err = zkserver.ReadLogEnd(m.Path("server")); err != nil {
		return end, nil, nil, err
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(zkserver.BackupDir(ctx, m.Path("server"), w)) }()
	b, err = zkserver.ReadBackup(bufio.NewReader(r))
	if _, cause := io.Copy(io.Discard, r); cause != nil || err != nil {
		return end, nil, nil, cmp.Or(cause, err)
	}
	if s, err = enroll.NewRestoreSource("this server's data", b.Tree, b.Time); err != nil {
		return end, nil, nil, err
	}
	return end, b, s, nil
}

func readBackup(ctx context.Context, file string) (*zkserver.Backup, *enroll.RestoreSource, error) {
	b, err := servercmd.ReadBackup(ctx, file)
	if err != nil {
		return nil, nil, err
	}
	s, err := enroll.NewRestoreSource(file, b.Tree, b.Time)
	if errors.Is(err, enroll.ErrNotManaged) {
		err = fmt.Errorf(`%s is not from a cluster that "mw cluster init" has created; use "mw server restore"`, file)
	}
	return b, s, err
}

// configureRestore applies the flags on an empty host. A server keeps its settings, so that a restore cannot lose them.
func (m *machine) configureRestore(c *cli.Context, workerFlags []string, parseWorker WorkerParser) error {
	if !m.Joined() {
		return m.configure(c, enroll.Server, workerFlags, parseWorker)
	}
	isRenamed := c.IsSet("name") && c.String("name") != m.Name
	if len(workerFlags) > 0 || isRenamed || slices.ContainsFunc([]string{"host", "no-worker"}, c.IsSet) {
		return cmdline.Usagef(c, `this server keeps its name and settings; change the settings afterward with "mw cluster join"`)
	}
	if c.IsSet("systemd") {
		m.Systemd = c.Bool("systemd")
	}
	if m.Systemd {
		return m.units().Check(c.Context)
	}
	return nil
}

// restoredAddress returns the address of the restored server, after checking that it leads to this machine.
func (m *machine) restoredAddress(c *cli.Context) (address string, err error) {
	g, _ := m.Grant() // An empty host has none.
	self, _ := g.Member(m.Name)
	if address = cmp.Or(c.String("address"), self.Address); address == "" {
		if address, err = host.DetectAddress(); err != nil {
			return "", cmdline.Usagef(c, "%v; choose one with --address", err)
		}
	}
	if access.CheckName(address) != nil || net.ParseIP(address).IsUnspecified() {
		return "", cmdline.Usagef(c, "--address: %q is not a host name or IP address without a port", address)
	}
	return address, await(c, func() error { return host.CheckPorts(c.Context, address) })
}

// requireStopped fails if one of the earlier servers is running, because the cluster would then exist twice.
func requireStopped(ctx context.Context, p *enroll.RestorePlan) error {
	running, err := host.RunningServers(ctx, p.Cluster, p.Servers)
	if err != nil || len(running) == 0 {
		return cmp.Or(err, ctx.Err())
	}
	var names []string
	for _, m := range running {
		names = append(names, m.Name+" at "+m.Address)
	}
	return cmdline.WithHint(fmt.Errorf("these servers are running: %s", strings.Join(names, ", ")),
		`run "systemctl stop 'mw-*'" on them first; while a majority is running, replace a server with "mw cluster join" instead`)
}

func printEffects(c *cli.Context, effects []enroll.RestoreEffect) error {
	table := console.NewTable(c.App.Writer)
	for _, e := range effects {
		table.Field(e.Subject, e.Text)
	}
	return table.Flush()
}

// applyRestore replaces the server's data and grant. The agent then removes the other servers from the registry.
func (m *machine) applyRestore(c *cli.Context, r restoration, address string) error {
	cluster, err := r.Cluster.WithOnlyServer(m.Name, address)
	if err != nil {
		return err
	}
	r.data.EndSessions()
	if r.data.Tree, err = r.Tree(r.data.Tree, r.data.Zxid); err != nil {
		return err
	}
	if err := servercmd.CancelTasks(r.data, r.stopped, r.Credentials.Time); err != nil {
		return err
	}
	var report string
	if !r.isComplete || c.IsSet("paused") || c.IsSet("skip-ids") {
		change := servercmd.QueueChange{
			Skip:  servercmd.IDsToSkip(c, r.data, !r.isComplete),
			Pause: c.Bool("paused") && (!r.isComplete || c.IsSet("paused")), // Complete data repeats no work.
		}
		if report, err = servercmd.PrepareQueues(r.data, change); err != nil {
			return err
		}
	}
	kept, err := m.ReplaceServerData(r.data.Restore)
	if err != nil {
		return err
	}
	if kept != "" {
		report += "the earlier data is in " + kept + "\n"
	}
	m.First, m.Initialized = true, true // Both init and join can change this host's settings.
	if err := m.Save(); err != nil {
		return err
	}
	if err := m.Accept(enroll.Grant{Cluster: cluster, IsOnlyVoter: true}); err != nil {
		return err
	}
	m.linkAccess()
	_, err = fmt.Fprint(c.App.Writer, report)
	return err
}

// finishRestore prints the command with which the other servers join again.
func (m *machine) finishRestore(ctx context.Context, c *cli.Context, r restoration) error {
	if !slices.ContainsFunc(r.Servers, func(s enroll.Member) bool { return s.Name != m.Name }) {
		return nil
	}
	cfg, err := m.Coordinator()
	if err != nil {
		return err
	}
	registry := enroll.Open(cfg, m.log)
	defer registry.Close()
	token, err := registry.CreateToken(ctx, enroll.Server, tokenLifetime(c, "token-expires", enroll.Server))
	if err != nil {
		return err
	}
	if err := c.Set("systemd", strconv.FormatBool(m.Systemd)); err != nil { // for the printed command
		return err
	}
	return deliverToken(c, token)
}
