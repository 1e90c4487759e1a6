package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"
)

// A Drill runs a server and a master on a copy of a cluster's data. It listens only on loopback and has an authority
// of its own, so that neither the drill nor the live cluster accepts the other's credentials.
type Drill struct {
	Host    *Host  // its directory holds the copy while the drill runs
	Program string // the path of mw
}

// Run calls write to create the server's data directory, and calls ready once the master is active. It returns
// when ctx is done or a process has exited, and deletes the copy.
func (d Drill) Run(ctx context.Context, write func(dir string) error, ready func(accessFile string) error) (err error) {
	if err := d.Host.createDir(); err != nil {
		return err
	}
	h := &Host{Dir: d.Host.Path("drill")}
	lock, err := h.Lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := h.remove("server", "master"); err != nil { // from a drill that was killed
		return err
	}
	defer func() { err = errors.Join(err, h.remove("server", "master", AccessFile)) }()
	if err := write(h.Path("server")); err != nil {
		return err
	}
	address, err := issueDrillAccess(h.Path(AccessFile))
	if err != nil {
		return err
	}
	group, running := errgroup.WithContext(ctx)
	group.Go(func() error {
		return d.runProcess(running, h, "server", "--data", h.Path("server"), "--listen", address)
	})
	group.Go(func() error { return d.runProcess(running, h, "master", "--api-listen", "none") })
	group.Go(func() error {
		if retry(running, zerolog.Nop(), "", func() error { return h.checkMaster(running) }) != nil {
			return nil // The drill is ending.
		}
		return ready(h.Path(AccessFile))
	})
	return group.Wait()
}

// issueDrillAccess writes an access file for a server on a free port, and returns the server's address.
func issueDrillAccess(path string) (address string, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	authority, err := access.New(l.Addr().String(), access.X509)
	if err != nil {
		return "", err
	}
	text, err := authority.Issue(access.Request{Role: task.RoleServer, Name: "127.0.0.1", Until: time.Now().AddDate(1, 0, 0)})
	if err != nil {
		return "", err
	}
	return l.Addr().String(), WriteFile(path, text, 0o600)
}

// runProcess returns nil after ctx is done. The process inherits no settings, because they could name the live cluster's ports or files.
func (d Drill) runProcess(ctx context.Context, h *Host, args ...string) error {
	runtime.LockOSThread() // Linux kills the child when the thread that started it exits.
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(ctx, d.Program, append(args, "--access", h.Path(AccessFile))...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "MW_") })
	cmd.Env = append(cmd.Env, "MW_DATA="+h.Path("master"), "MW_CONNECT_TIMEOUT=0", "MW_LOG_LEVEL=error")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stderr, os.Stderr, childAttributes()
	err := cmd.Run()
	if ctx.Err() != nil {
		return nil
	}
	return errors.Join(fmt.Errorf("the drill's %s has exited", args[0]), err)
}

func (h *Host) checkMaster(ctx context.Context) error {
	cfg, err := h.Coordinator()
	if err != nil {
		return err
	}
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil {
		return err
	}
	defer s.Close()
	_, _, err = s.Get(ctx, task.MasterPath)
	return err
}
