package main

import (
	"github.com/mwqueue/mw/zkserver/zkbench"
	"github.com/urfave/cli/v2"
)

// benchRows are the names that "mw bench server --only" takes.
var benchRows = []string{"create", "set", "get", "exists", "children", "mix", "multi", "connect", "watch", "snapshot", "start", "tree"}

func benchServerCommand() *cli.Command {
	return &cli.Command{
		Name:      "server",
		Usage:     "compare the server with Apache ZooKeeper",
		UsageText: "mw bench server [flags]",
		Description: `Runs this server and Apache ZooKeeper in turns, sends both the same requests,
and prints medians and ratios: requests a second, latency and the server's CPU
time for each operation with different numbers of connections × requests in
flight; new sessions; one change that thousands watch; writes during snapshots;
start and memory with a large tree. Takes half an hour.

Examples:
   mw bench server
   mw bench server --only set,get --rounds 5
   mw bench server --alone -o json`,
		Flags: peerFlags(benchRows,
			&cli.IntFlag{Name: "in-flight", Value: 128, Usage: "leave out the shapes with more than `N` requests in flight on a connection; they have 1, 64 or 128"},
			&cli.IntFlag{Name: "znodes", Value: 1_000_000, Usage: "size of the large tree; snapshots are measured with a fifth of `N`"},
			&cli.IntFlag{Name: "watchers", Value: 10_000, Usage: "let `N` connections watch the same znode"},
		),
		Action: func(c *cli.Context) error {
			cfg, err := peerConfig(c, benchRows, "in-flight", "znodes", "watchers")
			if err != nil {
				return err
			}
			cfg.InFlight, cfg.Znodes, cfg.Watchers = c.Int("in-flight"), c.Int("znodes"), c.Int("watchers")
			r, err := zkbench.Run(c.Context, cfg, sayStep)
			if err != nil {
				return err
			}
			return printReport(c, r)
		},
	}
}
