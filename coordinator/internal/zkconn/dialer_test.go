package zkconn

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
)

// Each case fails all dials for two minutes, and then checks the next backoff.
func TestOnlyNewClientsBackOffFromOverloadedServers(t *testing.T) {
	const outage = 2 * time.Minute
	for _, tc := range []struct {
		name        string
		hasSession  bool
		deadline    time.Duration // after the outage; 0 means none
		first, last error         // the errors during the outage, and of the dial after it
		isLong      bool
	}{
		{"servers close connections", false, 0, io.EOF, syscall.ECONNRESET, true},
		{"servers time out", false, 0, os.ErrDeadlineExceeded, os.ErrDeadlineExceeded, true},
		{"servers are down", false, 0, syscall.ECONNREFUSED, syscall.ECONNREFUSED, false},
		{"a server has just started", false, 0, syscall.ECONNREFUSED, io.EOF, false},
		{"an overloaded server has stopped", false, 0, io.EOF, syscall.ECONNREFUSED, false},
		{"the deadline is near", false, time.Second, io.EOF, io.EOF, false},
		{"the client has a session", true, 0, io.EOF, io.EOF, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				failure, end := tc.first, time.Now().Add(outage)
				cfg := Config{Servers: []string{"server:1"}, Timeout: 40 * time.Second}
				cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, failure }
				if tc.deadline > 0 {
					cfg.Deadline = end.Add(tc.deadline)
				}
				d := New(cfg)
				if tc.hasSession {
					d.Connected()
				}
				dial := func() time.Duration {
					began := time.Now()
					_, _ = d.Dial("tcp", "server:1", 0)
					return time.Since(began)
				}
				for time.Now().Before(end) {
					dial()
				}
				failure = tc.last
				dial()
				least, most := maxRedial/2, maxRedial*3/2
				if tc.isLong {
					least, most = 2500*time.Millisecond, 7500*time.Millisecond
				}
				if got := dial(); got < least || got > most {
					t.Errorf("backoff = %v, want %v to %v", got, least, most)
				}
			})
		})
	}
}

func TestTimeoutsGrowWhileServersAreSlow(t *testing.T) {
	type seconds [][2]time.Duration // the dial and handshake timeouts of each attempt
	for _, tc := range []struct {
		name       string
		servers    []string
		hasSession bool
		want       seconds
	}{
		{"one server", []string{"a:1"}, false, seconds{{2, 2}, {8, 8}, {15, 32}, {15, 40}}},
		{"one server, with a session", []string{"a:1"}, true, seconds{{2, 2}, {2, 4}, {2, 8}, {2, 16}}},
		{"two servers", []string{"a:1", "b:1"}, false, seconds{{1, 1}, {1, 1}, {2, 2}, {2, 2}, {2, 4}}},
	} {
		d := New(Config{Servers: tc.servers, Timeout: time.Minute})
		d.hadSession = tc.hasSession
		for i, want := range tc.want {
			d.failed++
			if dial, handshake := d.nextTimeouts(); dial != want[0]*time.Second || handshake != want[1]*time.Second {
				t.Errorf("%s, attempt %d: the timeouts are %v and %v, want %d s and %d s", tc.name, i+1, dial, handshake, want[0], want[1])
			}
			d.failLocked(os.ErrDeadlineExceeded)
		}
	}
}

// "mw cluster init" starts a master and a worker together with their server, which closes connections until it leads.
func TestOnlyNewClientsDelayTheOutageWarning(t *testing.T) {
	for _, tc := range []struct {
		name       string
		hasSession bool
		outage     time.Duration
		want       int
	}{
		{"the server is starting", false, 2 * time.Second, 0},
		{"the server stays at its connection limit", false, time.Minute, 1},
		{"the client has lost its connection", true, time.Second, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log strings.Builder
				d := New(Config{
					Servers: []string{"server:1"}, Timeout: 40 * time.Second, Log: zerolog.New(&log).Level(zerolog.WarnLevel),
					Dial: func(context.Context, string, string) (net.Conn, error) { return nil, io.EOF },
				})
				if tc.hasSession {
					d.Connected()
				}
				for end := time.Now().Add(tc.outage); time.Now().Before(end); {
					_, _ = d.Dial("tcp", "server:1", 0)
				}
				if got := strings.Count(log.String(), "no server reached"); got != tc.want {
					t.Errorf("warnings = %d, want %d", got, tc.want)
				}
			})
		})
	}
}
