package main

import (
	"github.com/mwqueue/mw/zkserver/zkbench"
	"github.com/urfave/cli/v2"
)

func benchEnsembleCommand() *cli.Command {
	return &cli.Command{
		Name:      "ensemble",
		Usage:     "compare three servers with three of Apache ZooKeeper",
		UsageText: "mw bench ensemble [flags]",
		Description: `Runs three of this server and three of Apache ZooKeeper in turns, sends both the
same requests, and prints medians and ratios: writes through all members, reads
from the followers. Then it kills the leader (kill -9), and stops it (SIGTERM),
again and again, and measures for how long no write is acknowledged and what
clients of the leader and of another member lose. Takes 12 minutes.

Examples:
   mw bench ensemble
   mw bench ensemble --only kill,stop --kills 5
   mw bench ensemble --alone -o json`,
		Flags: peerFlags(zkbench.EnsembleRows,
			&cli.IntFlag{Name: "kills", Value: 30, Usage: "kill the leader `N` times"},
			&cli.IntFlag{Name: "stops", Value: 10, Usage: "stop the leader `N` times"},
		),
		Action: func(c *cli.Context) error {
			cfg, err := peerConfig(c, zkbench.EnsembleRows, "kills", "stops")
			if err != nil {
				return err
			}
			r, err := zkbench.RunEnsemble(c.Context, zkbench.EnsembleConfig{Config: cfg, Kills: c.Int("kills"), Stops: c.Int("stops")}, sayStep)
			if err != nil {
				return err
			}
			return printReport(c, r)
		},
	}
}
