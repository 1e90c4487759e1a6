// Package service connects an example to ZooKeeper. If no servers are given, it starts a temporary
// in-process server.
package service

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver"
)

// SessionTimeout is short, so that the examples detect a dead process quickly.
const SessionTimeout = 2 * time.Second

// Open returns the connection settings for servers, a connect string of the form
// "host:port,…/chroot". If servers is empty, Open starts a temporary server. The caller must call
// stop when it is finished.
func Open(servers string) (cfg coordinator.Config, stop func(), err error) {
	stop = func() {}
	if servers == "" {
		if servers, stop, err = serve(); err != nil {
			return cfg, nil, err
		}
	}
	cfg = coordinator.Config{SessionTimeout: SessionTimeout, ConnectTimeout: 10 * time.Second}
	cfg.Servers, cfg.Chroot, err = coordinator.ParseServers(servers)
	return cfg, stop, err
}

func serve() (addr string, stop func(), err error) {
	dir, err := os.MkdirTemp("", "mw-example-")
	if err != nil {
		return "", nil, err
	}
	server, err := zkserver.Open(zkserver.Config{Dir: dir, Listen: "127.0.0.1:0"})
	if err != nil {
		_ = os.RemoveAll(dir)
		return "", nil, fmt.Errorf("start a server: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { // returns when stop is called
		defer close(done)
		_ = server.Run(ctx)
	}()
	return server.Addr().String(), func() {
		cancel()
		<-done
		_ = os.RemoveAll(dir)
	}, nil
}
