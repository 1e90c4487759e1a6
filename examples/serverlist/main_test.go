package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/examples/service"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// TestMain lets the demo run the test binary as a server.
func TestMain(m *testing.M) {
	testenv.Reset()
	if os.Getenv("SERVERLIST") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestListFollowsServersAsTheyComeAndGo(t *testing.T) { listFollows(t, "") }

func TestInteropListFollowsServersAsTheyComeAndGo(t *testing.T) {
	reference.Need(t)
	listFollows(t, reference.Start(t).Addr()+"/chroot")
}

func listFollows(t *testing.T, servers string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cfg, stop, err := service.Open(servers)
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	var out bytes.Buffer
	if err := demo(ctx, &out, cfg); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	t.Logf("\n%s", &out)
	if !strings.HasSuffix(out.String(), "a client sees [web3:80]\n") {
		t.Error("the final list is not [web3:80]")
	}
}

// A client that loses its session during an outage logs the loss and resumes watching.
func TestClientSurvivesSessionLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		front := zktest.NewListener()
		proxy := zktest.NewMemoryProxy(t, front, zktest.NewServer(t, zktest.InMemory).Listener())
		read, write := io.Pipe()
		ended := make(chan error, 1)
		go func() {
			ended <- follow(ctx, write, coordinator.Config{Dial: front.Dial, SessionTimeout: time.Second, ConnectTimeout: time.Minute})
		}()
		lines := bufio.NewScanner(read)
		for _, want := range []string{"servers: []", "servers: keeping the last list; ", "servers: []"} {
			for lines.Scan() && !strings.HasPrefix(lines.Text(), want) {
			}
			if err := lines.Err(); err != nil || !strings.HasPrefix(lines.Text(), want) {
				t.Fatalf("%q, %v; want %q", lines.Text(), err, want)
			}
			switch {
			case strings.Contains(want, "keeping the last list"):
				proxy.SetMode(zktest.Pass)
			default:
				proxy.SetMode(zktest.Silence)
			}
		}
		cancel()
		read.Close()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// A cancelled client returns nil and prints nothing, even if no server is reachable.
func TestCancelledClientExitsSilently(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out bytes.Buffer
	if err := follow(ctx, &out, coordinator.Config{Servers: []string{"127.0.0.1:1"}}); err != nil || out.Len() > 0 {
		t.Errorf("follow returned %v and printed %q", err, out.String())
	}
}
