package direct_test

import (
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/task"
)

// Only clients that have the record get a response.
func TestHTTPRequiresRecord(t *testing.T) {
	t.Parallel()
	l := listen(t, "w1")
	record := l.Record()
	get := func(record task.Direct, addrs ...string) (string, error) {
		client := http.Client{Transport: direct.Transport(record, addrs...), Timeout: time.Minute}
		resp, err := client.Get("http://localhost/")
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		return string(b), err
	}
	if _, err := get(record, record.Addr); err == nil {
		t.Error("got a response before HTTP was called")
	}
	server := &http.Server{Handler: http.HandlerFunc(func(rw http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(rw, "hello") })}
	var serving sync.WaitGroup
	conns := l.HTTP()
	serving.Go(func() { _ = server.Serve(conns) })
	defer serving.Wait()
	defer server.Close()

	if got, err := get(record, closedPort(t), record.Addr); got != "hello" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	wrong := record
	wrong.Secret = "00000000000000000000000000000000"
	if got, err := get(wrong, record.Addr); err == nil {
		t.Errorf("with a wrong secret: %q", got)
	}
	wrong = record
	wrong.Key = "sha256:00"
	if got, err := get(wrong, record.Addr); err == nil {
		t.Errorf("from a server with another key: %q", got)
	}
	l.Close()
	if _, err := conns.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close = %v", err)
	}
}

func TestAddrs(t *testing.T) {
	servers := []string{"zk1:2181", "[2001:db8::1]:2181"}
	tests := []struct {
		name, record, local string
		want                []string
	}{
		{"another machine", "198.51.100.7:99", "198.51.100.1", []string{"198.51.100.7:99"}},
		{"all on one machine", "127.0.0.1:99", "127.0.0.1", []string{"127.0.0.1:99"}},
		{"on a server's machine", "127.0.0.1:99", "198.51.100.1", []string{"zk1:99", "[2001:db8::1]:99", "127.0.0.1:99"}},
	}
	for _, tt := range tests {
		local := &net.TCPAddr{IP: net.ParseIP(tt.local)}
		if got := direct.Addrs(task.Direct{Addr: tt.record}, local, servers); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}

// Debian resolves a machine's own name to a loopback address, so both sides may reach their servers over loopback.
func TestLoopbackRecordFromAnotherMachineIsTriedOnTheServers(t *testing.T) {
	local, record := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, task.Direct{Addr: "127.0.0.1:99", Stack: "other"}
	want := []string{"zk1:99", "127.0.0.1:99"}
	if got := direct.Addrs(record, local, []string{"zk1:2181"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRecordHasTheAdvertisedHost(t *testing.T) {
	local := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	for advertised, want := range map[string]string{"s1.example": "s1.example", "2001:db8::1": "2001:db8::1", "localhost": "127.0.0.1", "": "127.0.0.1"} {
		l, err := direct.ListenAs(advertised, local, nil, "")
		if err != nil {
			t.Fatal(err)
		}
		host, _, _ := net.SplitHostPort(l.Record().Addr)
		bound := l.HTTP().Addr().(*net.TCPAddr).IP
		if host != want || bound.IsLoopback() != (want == "127.0.0.1") {
			t.Errorf("%q: the record has %s, and the listener is bound to %s", advertised, host, bound)
		}
		l.Close()
	}
}
