package daemoncmd

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/daemon"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// reachable makes a role that finds no server at its start say so and end,
// instead of looking busy. Once it runs, it survives servers that come and go.
// As long as the queue is open it says so, now and every day.
func reachable(c *cli.Context, cfg coordinator.Config) error {
	open := false
	look := func(ctx context.Context) error {
		return visit(ctx, cfg, func(s *coordinator.Session) error {
			open = warnIfOpen(ctx, s, cfg.Role, cmdline.Global(c, "tls-cert") != "", cfg.Log)
			return s.Admits(connect.RequiredRole[c.Command.Name])
		})
	}
	err := connect.WithTimeout(c, look)
	if err == nil && open {
		go func() {
			for open && pause(c.Context, 24*time.Hour) {
				_ = look(c.Context)
			}
		}()
	}
	return err
}

// pause waits, and reports whether ctx goes on.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// visit opens a session, looks around, and closes it. A service that is slow to
// confirm the close is there all the same.
func visit(ctx context.Context, cfg coordinator.Config, look func(*coordinator.Session) error) error {
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil {
		return err
	}
	seen := look(s)
	if err := s.Close(); seen == nil && err != nil && !errors.Is(err, coordinator.ErrUnknownOutcome) {
		return err
	}
	return seen
}

// warnIfOpen warns of a queue whose /tasks everybody may write to, and returns whether it is one. It is
// for masters and workers, which run what they find there, and says nothing where only programs of this
// machine or with a certificate get in, unless there are access files that could close the queue.
func warnIfOpen(ctx context.Context, s *coordinator.Session, role task.Role, certified bool, log zerolog.Logger) bool {
	server := s.ServerAddr()
	if server == nil {
		return false
	}
	if host, _, err := net.SplitHostPort(server.String()); role == 0 && (certified || err != nil || daemon.IsLoopback(host)) {
		return false
	}
	open, err := s.OpenToAll(ctx, task.TasksPath)
	switch {
	case err != nil:
		log.Debug().Err(err).Msg("cannot tell who may submit tasks")
	case open && role != 0:
		log.Warn().Msg("this queue is open yet: whoever can reach the servers can run commands on every worker, whatever the access file permits. " +
			`Once all masters, workers and clients have theirs, "mw access enforce" closes it`)
	case open:
		log.Warn().Stringer("addr", server).Msg("whoever can reach this server can run commands on every worker: " +
			`keep its network closed, or give each machine an access file ("mw access --help")`)
	}
	return open && err == nil
}
