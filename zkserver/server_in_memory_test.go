package zkserver_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver"
	goodclient "github.com/mwqueue/mw/zkserver/client"
	"github.com/mwqueue/mw/zkserver/wire"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// A session on a Memory server survives hours of silence. Expire ends it and deletes its ephemeral
// znodes.
func TestMemorySessionsEndOnlyByExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := zktest.NewListener()
		server, err := zkserver.NewMemory(zkserver.Config{Listener: listener})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- server.Run(ctx) }()
		defer func() {
			stop()
			if err := <-ended; err != nil {
				t.Errorf("the server ended with %v", err)
			}
		}()
		connect := func() *goodclient.Client {
			c, err := goodclient.Dial(t.Context(), goodclient.Config{
				Servers: []string{server.Addr().String()}, Dial: listener.Dial, SessionTimeout: 24 * time.Hour,
			})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		lost, other := connect(), connect()
		defer other.Close()
		defer lost.Close()
		if _, err := lost.Create(t.Context(), "/here", []byte("x"), wire.FlagEphemeral, goodclient.OpenACL); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Hour)
		data, stat, err := other.Get(t.Context(), "/here", true)
		if err != nil || string(data) != "x" {
			t.Fatalf("after ten hours the znode has %q, %v", data, err)
		}
		server.Expire(stat.EphemeralOwner)
		if _, _, err := other.Get(t.Context(), "/here", false); goodclient.CodeOf(err) != wire.NoNode {
			t.Errorf("after the end of its session the znode gives %v, want %v", err, wire.NoNode)
		}
		time.Sleep(time.Second) // let the client reconnect
		if _, _, err := lost.Get(t.Context(), "/", false); !errors.Is(err, goodclient.ErrSessionExpired) {
			t.Errorf("the client of that session gets %v, want %v", err, goodclient.ErrSessionExpired)
		}
	})
}

func TestServerInMemoryNeedsAListener(t *testing.T) {
	t.Parallel()
	if _, err := zkserver.NewMemory(zkserver.Config{}); err == nil {
		t.Error("NewMemory succeeded without a Listener")
	}
}
