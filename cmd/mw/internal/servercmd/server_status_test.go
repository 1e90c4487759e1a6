package servercmd

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// Two addresses of one standalone server must not be reported as two separate servers with
// different data.
func TestTwoNamesOfAServerAreOneServer(t *testing.T) {
	t.Parallel()
	addr := zktest.NewServer(t).Addr()
	_, port, _ := net.SplitHostPort(addr)
	all := queryAll(t.Context(), new(net.Dialer).DialContext, []string{addr, "localhost:" + port})
	if all.Serving != 1 || all.Servers[1].SameAs != addr {
		t.Errorf("%d servers serve, the second is %+v", all.Serving, all.Servers[1])
	}
	if err := all.problem(); err != nil {
		t.Error(err)
	}
	other := zktest.NewServer(t).Addr()
	all = queryAll(t.Context(), new(net.Dialer).DialContext, []string{addr, other})
	if all.Serving != 2 || all.problem() == nil {
		t.Errorf("two standalone servers: Serving = %d, or no problem was reported", all.Serving)
	}
}

// The inputs are responses of Apache ZooKeeper 3.8.0 and of an HTTP server.
func TestParseStatusResponses(t *testing.T) {
	var st serverStatus
	text := "Zookeeper version: 3.8.0-abc, built on 2024-12-29 17:54 UTC\nLatency min/avg/max: 0/2.6111/18\nReceived: 20\nSent: 22\nConnections: 3\nOutstanding: 0\nZxid: 0x7\nMode: standalone\nNode count: 10\n"
	if err := st.parseServer(text); err != nil {
		t.Fatal(err)
	}
	st.parseMonitor("zk_global_sessions\t2\nzk_uptime\t75623\nzk_watch_count\tx\n")
	sessions, uptime := int64(2), int64(75623)
	want := serverStatus{
		Version: "3.8.0-abc", Mode: "standalone", Zxid: "0x7", Connections: 3, Received: 20, Sent: 22, Znodes: 10,
		Latency: latencyRange{0, 2.6111, 18}, Sessions: &sessions, UptimeMilli: &uptime,
	}
	if diff := cmp.Diff(want, st); diff != "" {
		t.Error(diff)
	}
	for answer, want := range map[string]string{
		"srvr is not executed because it is not in the whitelist.\n": `"srvr" is disabled on this server`,
		"HTTP/1.1 400 Bad Request\r\n":                               `the response was "HTTP/1.1 400 Bad Request  "`,
	} {
		if err := new(serverStatus).parseServer(answer); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", answer, err, want)
		}
	}
}

func TestServersThatAreNotOneServiceAreAProblem(t *testing.T) {
	of := func(modes ...string) *serviceStatus {
		all := &serviceStatus{Servers: make([]memberStatus, len(modes))}
		for i, mode := range modes {
			if mode != "down" {
				all.Servers[i].serverStatus = &serverStatus{Mode: mode}
			}
			all.Servers[i].Server = mode
		}
		all.compare()
		return all
	}
	tests := []struct {
		modes []string
		code  int
	}{
		{[]string{"leader", "follower", "down"}, 0},
		{[]string{"follower", "down"}, 69},
		{[]string{"down", "down"}, 69},
		{[]string{"standalone", "down"}, 125},
		{[]string{"leader", "standalone"}, 125},
	}
	for _, tt := range tests {
		if got := cmdline.ReportError(io.Discard, t.Context(), of(tt.modes...).problem()); got != tt.code {
			t.Errorf("%v: exit code %d, want %d", tt.modes, got, tt.code)
		}
	}
}
