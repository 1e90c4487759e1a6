package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// Package http repeats the second request on a new connection, and reports only that this connection is refused.
func TestCrashOnReusedConnectionIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := zktest.NewListener()
		master := &http.Server{Handler: httpguard.MarkAll(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				listener.Close()
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(http.StatusNoContent)
		}))}
		go master.Serve(listener)
		defer master.Close()
		c, _ := New(Config{URL: "http://master.invalid", Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := listener.Dial(ctx, network, addr)
			if err != nil {
				return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
			}
			return conn, nil
		}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := c.RevokeToken(ctx, "old"); err != nil {
			t.Fatal(err)
		}
		if err := c.RetryWebhook(ctx, "task-0000000001"); !errors.Is(err, coordinator.ErrUnknownOutcome) {
			t.Errorf("RetryWebhook = %v, want an unknown outcome", err)
		}
	})
}
