package connect

import (
	"errors"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// ZKClientConfig returns the settings for zkserver/client, and the connect string that they use. If
// servers is empty, the global flags select the servers.
func ZKClientConfig(c *cli.Context, log zerolog.Logger, servers string) (string, client.Config, error) {
	cfg, err := Config(c, log)
	if err != nil {
		return "", client.Config{}, err
	}
	if selected := strings.Join(cfg.Servers, ",") + cfg.Chroot; servers == "" || servers == selected {
		servers = selected
	} else if err := cfg.SetServers(servers); err != nil {
		return "", client.Config{}, err
	}
	return servers, ZKClientConfigFrom(cfg), nil
}

// ZKClientConfigFrom converts a coordinator configuration to a configuration for zkserver/client.
func ZKClientConfigFrom(cfg coordinator.Config) client.Config {
	return client.Config{Servers: cfg.Servers, Chroot: cfg.Chroot, SessionTimeout: cfg.SessionTimeout, Dial: cfg.Dialer(), Auth: cfg.Auth, Log: cfg.Log}
}

// UnreachableError shortens a zkserver/client connection error to its cause.
func UnreachableError(err error) error {
	if _, why, ok := strings.Cut(err.Error(), client.ErrNotConnected.Error()+": "); ok && errors.Is(err, coordinator.ErrNoServer) {
		return &cmdline.Failure{Err: fmt.Errorf("%w: %s", coordinator.ErrNoServer, why), Code: cmdline.ExitCode(err), Hint: cmdline.HintFor(err)}
	}
	return err
}
