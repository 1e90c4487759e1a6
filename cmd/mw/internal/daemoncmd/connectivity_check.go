package daemoncmd

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// checkConnectivity waits for a server at start-up; see [connect.AwaitServer]. It returns an error if the server
// rejects this process, so that a master or worker exits instead of appearing to run. As long as the queue has
// no access control, checkConnectivity also logs a warning once a day.
func checkConnectivity(c *cli.Context, cfg coordinator.Config, patience time.Duration) error {
	open := false
	check := func(ctx context.Context, log zerolog.Logger) error {
		waiting := cfg
		waiting.Log = log
		return withSession(ctx, waiting, func(s *coordinator.Session) error {
			certified := cmdline.Global(c, "tls-cert") != ""
			open = warnIfOpen(ctx, s, cfg.Role, certified, cfg.Log)
			return s.Admits(connect.RequiredRole[c.Command.Name])
		})
	}
	err := connect.AwaitServer(c, patience, cfg.Log, check)
	if err == nil && open {
		go func() {
			for open && async.Sleep(c.Context, 24*time.Hour) == nil {
				_ = check(c.Context, cfg.Log)
			}
		}()
	}
	return err
}

// withSession opens a session, calls the check function, and closes the session. A timeout while
// closing is ignored, because the server has evidently been reached.
func withSession(ctx context.Context, cfg coordinator.Config, check func(*coordinator.Session) error) error {
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil {
		return err
	}
	checkErr := check(s)
	if err := s.Close(); checkErr == nil && err != nil && !errors.Is(err, coordinator.ErrUnknownOutcome) {
		return err
	}
	return checkErr
}

// warnIfOpen logs a warning and returns true if any client may write to /tasks, and thereby run
// commands on the workers. A process without an access file skips the check if the server is on
// loopback or requires client certificates.
func warnIfOpen(ctx context.Context, s *coordinator.Session, role task.Role, certified bool, log zerolog.Logger) bool {
	server := s.ServerAddr()
	if server == nil {
		return false
	}
	if host, _, err := net.SplitHostPort(server.String()); role == 0 && (certified || err != nil || cmdline.IsLoopback(host)) {
		return false
	}
	open, err := s.OpenToAll(ctx, task.TasksPath)
	switch {
	case err != nil:
		log.Debug().Err(err).Msg("could not read the ACL of /tasks")
	case open && role != 0:
		log.Warn().Msg("access control is not enforced: any client that can reach the servers can run commands on every worker. " +
			`Run "mw access enforce" once all masters, workers and clients have access files`)
	case open:
		log.Warn().Stringer("addr", server).Msg("any client that can reach this server can run commands on every worker: " +
			`restrict the network, or give each machine an access file (see "mw access --help")`)
	}
	return open && err == nil
}
