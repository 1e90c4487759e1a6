// Command serverlist demonstrates service discovery: clients watch a list of live servers.
//
// Each server joins a group by creating an ephemeral sequential znode that contains its address.
// The znode lasts as long as the server's session, so a dead server drops off the list
// automatically. Clients watch the group's children and are notified of every change.
//
//	go run ./examples/serverlist                                    # the full demo
//	go run ./examples/serverlist -servers HOST:PORT -serve web1:80  # one server
//	go run ./examples/serverlist -servers HOST:PORT -follow         # one client
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/examples/service"
)

const path = "/examples/servers"

func main() {
	servers := flag.String("servers", "", "ZooKeeper servers as `HOST:PORT,…` (default: start a temporary server)")
	serving := flag.String("serve", "", "run as a server that advertises `ADDR`")
	following := flag.Bool("follow", false, "run as a client")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *servers, *serving, *following); err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "serverlist:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, servers, serving string, following bool) error {
	cfg, stop, err := service.Open(servers)
	if err != nil {
		return err
	}
	defer stop()
	switch {
	case serving != "":
		return serve(ctx, cfg, serving)
	case following:
		return follow(ctx, os.Stdout, cfg)
	}
	return demo(ctx, os.Stdout, cfg)
}

// serve keeps addr on the list until ctx is done. If the session expires, serve rejoins with a new
// session.
func serve(ctx context.Context, cfg coordinator.Config, addr string) error {
	for ctx.Err() == nil {
		s, err := coordinator.Connect(ctx, cfg)
		if err != nil {
			return err
		}
		cfg.ConnectTimeout = 0 // after the first connection, retry forever
		member, err := s.Join(ctx, path, []byte(addr))
		if err == nil {
			select {
			case <-member.Context().Done():
			case <-ctx.Done():
			}
		}
		_ = s.Close() // closing the session deletes the znode
		if err != nil && !errors.Is(err, coordinator.ErrSessionLost) {
			return err
		}
	}
	return nil
}

// follow prints the list after every change until ctx is done. While ZooKeeper is unreachable, the
// last list stays in effect.
func follow(ctx context.Context, out io.Writer, cfg coordinator.Config) error {
	for ctx.Err() == nil {
		s, err := coordinator.Connect(ctx, cfg)
		if err != nil {
			return err
		}
		cfg.ConnectTimeout = 0 // after the first connection, retry forever
		for members := range s.FollowMembers(ctx, path) {
			fmt.Fprintln(out, "servers:", addresses(members))
		}
		lost := context.Cause(s.Context())
		_ = s.Close()
		if ctx.Err() == nil {
			fmt.Fprintln(out, "servers: keeping the last list;", lost)
		}
	}
	return nil
}

// addresses returns the members' addresses in join order.
func addresses(members []coordinator.Member) []string {
	addrs := make([]string, len(members))
	for i, m := range members {
		addrs[i] = string(m.Data)
	}
	return addrs
}
