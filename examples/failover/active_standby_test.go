package main

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// When ZooKeeper stops responding, the controller logs that it lost its session and could not
// remove its breadcrumb.
func TestControllerLogsLostSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		front := zktest.NewListener()
		proxy := zktest.NewMemoryProxy(t, front, zktest.NewServer(t, zktest.InMemory).Listener())
		read, write := io.Pipe()
		defer read.Close()
		c := controller{
			node: "n1", hooks: hooks{check: "true", activate: "true", standby: "true", fence: "true"}, out: write,
			cfg: coordinator.Config{Dial: front.Dial, SessionTimeout: time.Second, ConnectTimeout: time.Minute},
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		ended := make(chan error, 1)
		go func() { ended <- c.run(ctx) }()
		lines := bufio.NewScanner(read)
		for _, want := range []string{"n1: becoming active, with fence ", "session lost: no answer from the service for 600ms; leaving the breadcrumb: "} {
			if !lines.Scan() || !strings.Contains(lines.Text(), want) {
				t.Errorf("logged %q, want %q", lines.Text(), want)
			}
			proxy.SetMode(zktest.Silence)
		}
		cancel()
		go func() { _, _ = io.Copy(io.Discard, read) }()
		<-ended
	})
}
