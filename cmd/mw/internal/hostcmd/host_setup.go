package hostcmd

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/worker/account"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

const (
	systemDir = "/var/lib/mw-cluster"
	taskUser  = "mw"
)

func dataFlag() cli.Flag {
	return &cli.StringFlag{Name: "data", Usage: "store this host's settings, keys and data in `DIR`", DefaultText: systemDir + " for root, otherwise $MW_DATA/cluster"}
}

// hostFlags returns the flags that init and join share.
func hostFlags() []cli.Flag {
	return append([]cli.Flag{
		&cli.BoolFlag{Name: "systemd", Usage: "install and start systemd units instead of running in the foreground"},
		&cli.StringFlag{Name: "name", Usage: "`NAME` of this host and its worker", DefaultText: "the host name"},
		&cli.StringFlag{Name: "address", Usage: "other hosts reach this server at `HOST`, a permanent name or IP address", DefaultText: "the detected IP address"},
		&cli.StringSliceFlag{Name: "host", Usage: "add `NAME`, such as a load balancer, to the API's certificate; repeatable"},
		&cli.BoolFlag{Name: "no-worker", Usage: "run no tasks on this server"},
		&cli.DurationFlag{Name: "wait", Usage: "wait up to `D` for each of --address, the token file, the cluster and a name that a temporary host still uses", DefaultText: "fail immediately"},
		dataFlag(),
	}, cmdline.LogFlags()...)
}

// await calls try until it succeeds, the cluster refuses it permanently, or the time of --wait has passed.
func await(c *cli.Context, try func() error) error {
	deadline := time.Now().Add(c.Duration("wait"))
	var wasNameBusy bool
	for isFirst := true; ; isFirst = false {
		err := try()
		_, isRefusal := errors.AsType[enroll.Refusal](err)
		_, isNameBusy := errors.AsType[enroll.NameBusy](err)
		if err == nil || isRefusal && !isNameBusy || !time.Now().Before(deadline) {
			return err
		}
		switch {
		case isNameBusy && !wasNameBusy:
			console.Notef("waiting: another host's worker has this name; if that host has vanished, its session expires soon")
		case isFirst:
			console.Notef("waiting: %v", err)
		}
		wasNameBusy = isNameBusy
		if !interrupt.Sleep(c.Context, 500*time.Millisecond) {
			return err
		}
	}
}

// A machine is the host on which the command runs.
type machine struct {
	*host.Host
	program string
	log     zerolog.Logger
	lock    *os.File // nil unless this process has locked the directory

	workerMode      inventory.AccountMode // the account mode that the worker's flags imply, if any
	inheritsReserve bool                  // the host runs a worker that has no --reserve-mem of its own
	passEnv         []string              // the patterns of the worker's --pass-env
}

func isRoot() bool { return os.Geteuid() == 0 }

func openMachine(c *cli.Context) (m *machine, err error) {
	m, dir := new(machine), systemDir
	if !isRoot() || c.String("data") != "" || os.Getenv("MW_DATA") != "" {
		if dir, err = cmdline.DataDir(c, "cluster"); err != nil {
			return nil, err
		}
	}
	if m.log, err = cmdline.NewLogger(c, zerolog.InfoLevel); err != nil {
		return nil, err
	}
	for _, flag := range []string{"log-level", "log-format"} {
		if value := cmdline.Global(c, flag); value != "" {
			os.Setenv("MW_"+cmdline.EnvName(flag), value) // for the host's processes
		}
	}
	if m.program, err = cmdline.InstalledPath(); err != nil {
		return nil, err
	}
	m.Host, err = host.Open(dir)
	return m, err
}

func (m *machine) units() host.Units {
	progress := func(message string) { console.Notef("%s", message) }
	return host.Units{Host: m.Host, Program: m.program, Dir: "/etc/systemd/system", PassEnv: m.passEnv, Progress: progress}
}

// reserve locks the directory, unless the command is going to restart the host's running units.
func (m *machine) reserve(c *cli.Context) (err error) {
	if m.lock, err = m.Lock(); !errors.Is(err, host.ErrRunning) {
		return err
	}
	if m.Systemd && c.Bool("systemd") {
		return nil
	}
	return cmdline.WithHint(err, "stop it first; if it runs under systemd, repeat the init or join command with --systemd")
}

func (m *machine) release() {
	if m.lock != nil {
		m.lock.Close()
		m.lock = nil
	}
}

// configure validates and applies the flags of [hostFlags], without saving them.
func (m *machine) configure(c *cli.Context, role enroll.Role, workerFlags []string, parse WorkerParser) error {
	hostname, _ := os.Hostname() // An empty name is rejected below.
	if m.Joined() {
		hostname = m.Name
	}
	name, address := cmp.Or(c.String("name"), hostname), c.String("address")
	for _, text := range append([]string{name, cmp.Or(address, name)}, c.StringSlice("host")...) {
		if access.CheckName(text) != nil || net.ParseIP(text).IsUnspecified() {
			return cmdline.Usagef(c, "%q is not a host name or IP address; --name, --address and --host take no port", text)
		}
	}
	for _, flag := range []string{"address", "host", "no-worker"} {
		if role == enroll.Worker && c.IsSet(flag) {
			return cmdline.Usagef(c, "--%s is for servers, but this host joins as a worker", flag)
		}
	}
	if role == enroll.Server && c.Bool("temporary") {
		return cmdline.Usagef(c, "--temporary is for workers, but this host joins as a server; use a worker's join token")
	}
	if c.Bool("recover") {
		address = "" // The only server may change its address.
	}
	if err := m.checkUnchanged(name, role, address); err != nil {
		return err
	}
	m.Name, m.Role, m.Aliases, m.Temporary = name, role, c.StringSlice("host"), c.Bool("temporary")
	m.NoWorker, m.Systemd, m.WorkerFlags = c.Bool("no-worker"), c.Bool("systemd"), workerFlags
	if m.Systemd {
		if !isRoot() {
			return &cmdline.Failure{Err: errors.New("--systemd requires root"), Code: cmdline.ExitDenied, Hint: "use sudo"}
		}
		if err := m.units().Check(c.Context); err != nil {
			return err
		}
	}
	return m.configureWorker(c, parse)
}

// checkUnchanged rejects another name, role or address for a host that has joined.
func (m *machine) checkUnchanged(name string, role enroll.Role, address string) error {
	if !m.Joined() {
		return nil
	}
	g, err := m.Grant()
	self, _ := g.Member(m.Name)
	if err != nil || name == m.Name && role == m.Role && (address == "" || address == self.Address) {
		return err
	}
	hint := fmt.Sprintf(`run "mw cluster remove %s" on a server, and then join again`, m.Name)
	if name != m.Name {
		hint = fmt.Sprintf("to rename this host, %s; if this host is a clone of %s, do not remove the original: "+
			"stop mw here, delete %s, and join again", hint, m.Name, m.Dir)
	}
	if len(g.Members) == 1 && name == self.Name && role == m.Role {
		hint = fmt.Sprintf(`stop this host, and run "mw cluster restore --address %s"`, address)
	}
	return &cmdline.Failure{
		Err:  fmt.Errorf("this host is the %s %s, and cannot change its name, role or address", m.Role, m.Name),
		Code: cmdline.ExitUsage, Hint: hint,
	}
}

// configureWorker validates the worker's flags, and keeps tasks away from the host's keys.
func (m *machine) configureWorker(c *cli.Context, parse WorkerParser) error {
	canSwitchUser := isRoot() && runtime.GOOS == "linux"
	switch {
	case m.NoWorker && len(m.WorkerFlags) > 0:
		return cmdline.Usagef(c, "--no-worker cannot be combined with worker flags")
	case m.NoWorker:
		return nil
	case m.Role == enroll.Server && !canSwitchUser && len(m.WorkerFlags) == 0:
		console.Notef("this server runs no worker, because only root can hide the cluster's keys from tasks; to accept that risk, add -- --slots N")
		m.NoWorker = true
		return nil
	}
	for _, word := range m.WorkerFlags {
		flag, _, _ := strings.Cut(word, "=")
		if flag == "--name" || flag == "--access" || flag == "--servers" || flag == "--help" || flag == "-h" {
			return cmdline.Usagef(c, "%s is not allowed among the worker's flags", flag)
		}
	}
	cfg, err := parse(c, append([]string{"--access", access.None, "--data", m.Path("worker")}, m.WorkerFlags...))
	m.inheritsReserve, m.passEnv = cfg.ReserveMemory == 0, cfg.PassEnv
	if cfg.RunAsOwner {
		m.workerMode = inventory.AccountsExisting
	}
	switch {
	case err != nil:
		return err
	case cfg.RunAs != "":
		if _, err := account.Find(cfg.RunAs); err != nil {
			return cmdline.Usagef(c, "--run-as: %v", err)
		}
	case canSwitchUser:
		m.WorkerFlags = append([]string{"--run-as", taskUser}, m.WorkerFlags...)
		return ensureTaskUser()
	case cfg.RunAsOwner:
		return cmdline.Usagef(c, "--run-as-owner requires root on Linux")
	default:
		console.Notef("warning: without root, commands run as your user, and can read this worker's key; the worker serves only one owner unless the account mode is shared")
	}
	return nil
}

func ensureTaskUser() error {
	if _, err := account.Find(taskUser); err == nil {
		return nil
	}
	useradd := exec.Command("useradd", "--system", "--create-home", "--home-dir", "/var/lib/mw-home", "--shell", "/bin/sh", taskUser)
	if output, err := useradd.CombinedOutput(); err != nil {
		err = fmt.Errorf("create the user %s for tasks: %w %s", taskUser, err, output)
		return cmdline.WithHint(err, "create the user yourself, or choose another user with -- --run-as USER")
	}
	console.Notef("created the user %s, which runs the tasks that have no account of their own", taskUser)
	return nil
}

// linkAccess makes the host's access file the default for commands on this machine.
func (m *machine) linkAccess() {
	dir := access.ConfigDir()
	if isRoot() {
		dir = "/etc/mw"
	}
	if err := link(m.Path(host.AccessFile), dir, "access"); err != nil {
		console.Notef("warning: %v; commands on this host need --access %s", err, m.Path(host.AccessFile))
	}
}

// linkLogin makes the host's login the default for the commands of the current user.
func (m *machine) linkLogin() {
	if err := link(m.Path(host.LoginFile), access.ConfigDir(), "login.json"); err != nil {
		console.Notef("warning: you were not logged in: %v", err)
	}
	console.Notef(`the administrator's login is in %s; "mw ui" opens the web UI`, m.Path(host.LoginFile))
}

// link creates a symbolic link in dir. It replaces only a dangling link.
func link(target, dir, name string) error {
	if dir == "" {
		return errors.New("there is no home directory")
	}
	path := filepath.Join(dir, name)
	if old, _ := os.Readlink(path); old == target {
		return nil
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return cmp.Or(err, fmt.Errorf("%s exists and was kept", path))
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	os.Remove(path) // If this fails, so does Symlink.
	return os.Symlink(target, path)
}
