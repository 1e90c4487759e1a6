package daemoncmd

import (
	"net"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func portsFlag() cli.Flag {
	return &cli.StringFlag{Name: "ports", Usage: "choose dynamic ports from `RANGE`, such as 7200-7299", DefaultText: "any free port"}
}

func readPorts(c *cli.Context) (string, error) {
	ports := c.String("ports")
	if _, _, err := socket.ParsePortRange(ports); ports != "" && err != nil {
		return "", cmdline.Usagef(c, "--ports: %v", err)
	}
	return ports, nil
}

func advertiseFlag() cli.Flag {
	return &cli.StringFlag{
		Name: "advertise", Usage: "announce `HOST` as the name or address under which other machines connect to this process",
		DefaultText: "the local address of the connection to the server",
	}
}

// readHost returns the value of a flag that takes a host name or an IP address.
func readHost(c *cli.Context, flag string) (string, error) {
	host := c.String(flag)
	if host != "" && (access.CheckName(host) != nil || net.ParseIP(host).IsUnspecified()) {
		return "", cmdline.Usagef(c, "--%s: %q is not a host name or IP address without a port", flag, host)
	}
	return host, nil
}

// newGate returns the gate for the port of --metrics.
func newGate(c *cli.Context, servers coordinator.Config, log zerolog.Logger) *socket.Gate {
	return socket.NewGate(socket.Sharing{Everyone: c.Bool("shared"), Group: c.String("shared-group"), HasAccessFile: servers.Identities != nil}, log)
}
