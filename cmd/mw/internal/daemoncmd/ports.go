package daemoncmd

import (
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/portrange"
	"github.com/urfave/cli/v2"
)

func portsFlag() cli.Flag {
	return &cli.StringFlag{Name: "ports", Usage: "choose dynamic ports from `RANGE`, such as 7200-7299", DefaultText: "any free port"}
}

func readPorts(c *cli.Context) (string, error) {
	ports := c.String("ports")
	if _, _, err := portrange.Parse(ports); ports != "" && err != nil {
		return "", cmdline.Usagef(c, "--ports: %v", err)
	}
	return ports, nil
}
