// Package connect opens connections to the coordination service, configured by the global flags
// and the access file. When a connection fails, it adds a hint about the likely cause.
package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// Config builds the ZooKeeper connection settings from the global flags and the access file.
func Config(c *cli.Context, log zerolog.Logger) (coordinator.Config, error) {
	cfg := coordinator.Config{Log: log}
	if cmdline.GlobalContext(c, "url") != nil {
		return cfg, cmdline.Usagef(c, "%s connects directly to the servers and cannot use --url", cmdline.CommandName(c))
	}
	path, file, err := AccessFile(c)
	if err != nil {
		return cfg, err
	}
	if err := cfg.SetServers(namedServers(c, file)); err != nil {
		return cfg, cmdline.Usagef(c, "--servers: %v", err)
	}
	if err := configureDial(c, &cfg, path, file); err != nil {
		return cfg, err
	}
	if cfg.Dial != nil {
		cfg.Dial = handshakeErrorsOf(c, len(cfg.Servers)).wrap(cfg.Dial)
	}
	cfg.SessionTimeout, err = cmdline.GlobalDuration(c, "session-timeout", defaultTimeout(c))
	if err == nil && (cfg.SessionTimeout < 100*time.Millisecond || cfg.SessionTimeout > 24*time.Hour) {
		err = cmdline.Usagef(c, "--session-timeout is %s, must be from 100ms to 24h", cfg.SessionTimeout)
	}
	return cfg, err
}

// defaultTimeout returns the default session timeout. Long-running commands get a timeout that
// outlasts a server restart.
func defaultTimeout(c *cli.Context) time.Duration {
	if slices.Contains([]string{"master", "worker", "submit", "wait"}, c.Command.Name) {
		return coordinator.LongTimeout
	}
	return 5 * time.Second
}

// DefaultConnectTimeout returns the default time limit for the first connection, or for the first round of
// [AwaitServer]. It is longer for a master or worker that is given several servers. Such processes are often
// started together with a new ensemble, which needs time to form.
func DefaultConnectTimeout(c *cli.Context) time.Duration {
	if RequiredRole[c.Command.Name] != 0 && strings.Contains(Servers(c), ",") {
		return time.Minute
	}
	return 4 * time.Second
}

// WithTimeout calls the connect function with the --connect-timeout deadline. It gives up before
// the deadline if the TLS handshake with every server has failed because of a certificate. A
// server's connection limit can extend the default deadline; see connection_limit.go.
func WithTimeout(c *cli.Context, connect func(context.Context) error) error {
	return withDefaultTimeout(c, DefaultConnectTimeout(c), connect)
}

func withDefaultTimeout(c *cli.Context, usual time.Duration, connect func(context.Context) error) error {
	timeout, done, err := startConnecting(c, usual)
	if err != nil {
		return err
	}
	defer done()
	if timeout == 0 {
		return connect(c.Context)
	}
	deadline := newConnectDeadline(c, timeout)
	ctx, stop := deadline.start(c.Context)
	defer stop()
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	if r, ok := c.Context.Value(handshakeErrorsKey{}).(*handshakeErrors); ok {
		defer context.AfterFunc(r.hopeless, func() { giveUp(errors.New("retrying cannot succeed")) })()
	}
	err = connect(ctx)
	if socket.IsRefusal(err) {
		return err
	}
	if err != nil && c.Context.Err() == nil && ctx.Err() != nil && !errors.Is(err, coordinator.ErrNoServer) {
		err = fmt.Errorf("%w: %w", coordinator.ErrNoServer, err)
	}
	if errors.Is(err, coordinator.ErrNoServer) && cmdline.TLSHint(err) == "" {
		path, file, _ := AccessFile(c)
		switch {
		case deadline.atLimit.Load():
			return cmdline.WithHint(err, "%s", limitHint)
		case file == nil && cmdline.Global(c, "servers") == "" && Target(c) != Servers(c):
			return cmdline.WithHint(err, "%s cannot use the API at %s; it needs an access file or --servers", cmdline.CommandName(c), Target(c))
		case strings.Contains(Servers(c), ","):
			// err describes only the last server that was tried.
			err = cmdline.WithHint(err, `run "mw doctor" to diagnose each server`)
		case !cmdline.WasConnected(err) && file != nil && file.Servers != "" && cmdline.Global(c, "servers") == "":
			err = cmdline.WithHint(err, "this address comes from %s; use --access none for a local queue", path)
		}
	}
	return ExplainMissingTLS(c, err)
}

// QuietConfig is like Config, but suppresses log output until the caller calls the returned
// "connected" function. A failed first connection is then reported only once, as the command's
// error. A later disconnect is logged as a warning.
func QuietConfig(c *cli.Context) (cfg coordinator.Config, connected func(), err error) {
	log, unmute, err := quietLogger(c)
	if err != nil {
		return cfg, nil, err
	}
	cfg, err = Config(c, log)
	return cfg, func() {
		unmute()
		watchTrust(c)
	}, err
}

func quietLogger(c *cli.Context) (log zerolog.Logger, connected func(), err error) {
	log, err = cmdline.NewLogger(c, zerolog.WarnLevel)
	var reached atomic.Bool
	if cmdline.Global(c, "log-level") == "" {
		log = log.Hook(zerolog.HookFunc(func(e *zerolog.Event, _ zerolog.Level, _ string) {
			if !reached.Load() {
				e.Discard()
			}
		}))
	}
	return log, func() { reached.Store(true) }, err
}

// OpenClient returns a connected client. The caller must close it.
func OpenClient(c *cli.Context) (ops.Queue, error) {
	switch login, err := SelectedLogin(c); {
	case err != nil:
		return nil, err
	case login.URL != "":
		client, _, err := OpenAPI(c, login)
		if err != nil {
			return nil, err
		}
		return withinTask(client), nil
	}
	cfg, connected, err := QuietConfig(c)
	if err != nil {
		return nil, err
	}
	cfg.QuickClose = true
	if err := caller.CheckLocalUser(task.CheckOwner); err != nil {
		console.Notef("warning: %v", err)
	}
	queue, err := ops.Open(submit.Config{Coordinator: cfg, Owner: caller.From(c.Context).Name, Log: cfg.Log, WaitIfFull: c.Bool(cmdline.WaitIfFull)})
	if err != nil {
		return nil, err
	}
	if err := WithTimeout(c, queue.Connect); err != nil {
		queue.Close()
		return nil, err
	}
	connected()
	closeOnTrustLoss(c, queue)
	return withinTask(queue), nil
}

// ListAction returns the action of a command that takes no arguments and prints a list.
func ListAction(list func(*cli.Context, ops.Queue) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := cmp.Or(cmdline.NoArguments(c), cmdline.CheckOutput(c)); err != nil {
			return err
		}
		return WithClient(c, func(client ops.Queue) error { return list(c, client) })
	}
}

// WithClient connects to the queue, calls the do function, and closes the connection.
func WithClient(c *cli.Context, do func(ops.Queue) error) error {
	client, err := OpenClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	return do(client)
}

// Env returns the environment variables with which a child mw process connects to the same servers
// as this command.
func Env(c *cli.Context) (env []string) {
	for _, name := range []string{"servers", "tls", "tls-ca", "tls-cert", "tls-key"} {
		value := cmdline.Global(c, name)
		if name == "servers" {
			value = NamedServers(c)
		}
		if name == "tls" {
			value = ""
			if asked, err := tlsFlag(c); err == nil && asked != nil {
				value = strconv.FormatBool(*asked)
			}
		} else if path, err := filepath.Abs(value); err == nil && value != "" && name != "servers" {
			value = path
		}
		if value != "" {
			env = append(env, "MW_"+cmdline.EnvName(name)+"="+value)
		}
	}
	return env
}
