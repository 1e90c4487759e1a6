package output

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mwqueue/mw/internal/security/direct"
)

// Sequential fetches share one connection, and therefore one TLS handshake.
func TestConnectionsAreReused(t *testing.T) {
	here := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	l, err := direct.Listen(here, here, "")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	l.SetInstance("w1")
	var opened atomic.Int32
	server := &http.Server{
		Handler:     http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(rw, "hello") }),
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context { opened.Add(1); return ctx },
	}
	var serving sync.WaitGroup
	conns := l.HTTP()
	serving.Go(func() { _ = server.Serve(conns) })
	defer serving.Wait()
	defer server.Close()

	var f Fetcher
	get := func() {
		t.Helper()
		resp, err := f.workers.client(l.Record(), []string{l.Record().Addr}).Get("http://localhost/")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if b, err := io.ReadAll(resp.Body); string(b) != "hello" || err != nil {
			t.Fatalf("%q, %v", b, err)
		}
	}
	for range 10 {
		get()
	}
	if n := opened.Load(); n != 1 {
		t.Errorf("10 requests opened %d connections, want 1", n)
	}
	f.Close()
	if get(); opened.Load() != 2 {
		t.Errorf("got %d connections after Close, want 2", opened.Load())
	}
	f.Close()
}
