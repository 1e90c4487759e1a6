package program_test

import (
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/tools/zkshell"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A client keeps its session and its watches when the leader stops.
func TestClientSurvivesLeaderLoss(t *testing.T) {
	e, ctx := zktest.NewEnsemble(t, 3, func(cfg *zkserver.Config) { cfg.MaxConns = 100 }), t.Context()
	events := make(chan wire.WatcherEvent, 10)
	c, err := client.Dial(ctx, client.Config{Servers: e.Addrs(), OnEvent: func(event wire.WatcherEvent) { events <- event }})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if path, err := c.Create(ctx, "/app", []byte("one"), wire.FlagPersistent, client.OpenACL); err != nil || path != "/app" {
		t.Fatalf("create: %s, %v", path, err)
	}
	if data, _, err := c.Get(ctx, "/app", true); err != nil || string(data) != "one" {
		t.Errorf("get = %q, %v", data, err)
	}
	e.Leader().Stop()
	for { // retry, because the client may have been connected to the leader
		_, err := c.Set(ctx, "/app", []byte("two"), -1)
		if err == nil {
			break
		}
		if client.CodeOf(err) != wire.ConnectionLoss {
			t.Fatal(err)
		}
	}
	for event := range events { // connection events arrive here too
		if event.Path == "/app" {
			break
		}
	}
}

func TestShell(t *testing.T) {
	server, ctx := zktest.NewServer(t), t.Context()
	var out, stderr strings.Builder
	sh := zkshell.New(zkshell.Config{
		Servers: server.Addr(), Out: &out, Err: &stderr,
		Resolve: func(servers string) (client.Config, error) { return client.Config{Servers: []string{servers}}, nil },
	})
	defer sh.Close()
	if err := sh.Connect(ctx); err != nil {
		t.Fatal(err)
	}
	if code, err := sh.Script(ctx, strings.NewReader("create /a 'some data'\nget /a\n")); code != 0 || err != nil {
		t.Errorf("script: %d, %v, %s", code, err, &stderr)
	}
	if out.String() != "Created /a\nsome data\n" {
		t.Errorf("output: %q", &out)
	}
}
