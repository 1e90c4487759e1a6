package blobstore

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/data/blob/s3/s3test"
	"github.com/mwqueue/mw/internal/sys/metrics"
	"github.com/mwqueue/mw/task"
)

func TestAssess(t *testing.T) {
	base := Settings{Location: Location{URL: "/b"}, ID: "id", Budget: 1000}
	master := func(state, err string, unreachable ...string) serverRecord {
		return serverRecord{name: state, Probed: "/b/id", Access: StoreAccess{State: state, Error: err}, Unreachable: unreachable}
	}
	ok := master(StateOK, "")
	for _, tt := range []struct {
		name     string
		usage    Usage
		uploaded int64
		servers  []serverRecord
		want     string // the state and the kinds of problems
	}{
		{name: "healthy", servers: []serverRecord{ok}, want: "ok"},
		{name: "no master", want: "unavailable outage"},
		{name: "master of 1.1.0", servers: []serverRecord{{Root: "/b/id"}}, want: "ok"},
		{name: "new location", servers: []serverRecord{{Probed: "/a/id"}}, want: "unknown"},
		{name: "one master has the directory", servers: []serverRecord{ok, master(StateMissing, "gone")}, want: "ok failover"},
		{name: "that master has died", servers: []serverRecord{ok, master(StateMissing, "gone", ok.name)}, want: "missing outage"},
		{name: "near the budget", usage: Usage{Bytes: 900}, servers: []serverRecord{ok}, want: "ok space"},
		{name: "at the budget", usage: Usage{Bytes: 900}, uploaded: 95, servers: []serverRecord{ok}, want: "full outage"},
		{name: "restored cluster", usage: Usage{Suspended: "restored"}, servers: []serverRecord{ok}, want: "ok collection"},
	} {
		base.Usage = tt.usage
		h := assess(base, tt.uploaded, tt.servers)
		got := h.State
		for _, p := range h.Problems {
			got += " " + p.Kind
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestHealthFollowsTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, server, bucket := t.Context(), NewServer(t), s3test.New()
		OpenS3 = bucket.Open
		s := Must(coordinator.Connect(ctx, coordinator.Config{Servers: []string{server.Addr()}, SessionTimeout: SessionTimeout, Dial: server.Dial}))
		var running sync.WaitGroup
		t.Cleanup(func() {
			running.Wait()
			s.Close()
			OpenS3 = nil
		})
		v, c := NewService(s, zerolog.Nop()), NewClient(func(context.Context) (*coordinator.Session, error) { return s, nil }, nil)
		Must(0, s.EnsureTree(ctx))
		Must(0, createStore(ctx, s, setLocation(ctx, s, "s3://bucket").root()))
		running.Go(func() { v.Run(ctx, task.Direct{}) })

		want := func(state, text string) {
			t.Helper()
			time.Sleep(probeInterval + probeDeadline + time.Second)
			if h := Must(c.Health(ctx)); h.State != state || !strings.Contains(h.Error, text) {
				t.Errorf("the store is %s with the error %q, want %s with %q", h.State, h.Error, state, text)
			}
			page := httptest.NewRecorder()
			metrics.Handler(v.WriteMetrics).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
			if got := page.Body.String(); !strings.Contains(got, `{state="`+state+`"} 1`) || !strings.Contains(got, text) {
				t.Errorf("the metrics lack %s or %q:\n%s", state, text, got)
			}
		}
		fail := func(match string, fault s3test.Fault) {
			bucket.Inject(func(r s3test.Request) s3test.Fault {
				if strings.Contains(r.Method+" "+r.Key, match) {
					return fault
				}
				return s3test.None
			})
		}
		want(StateOK, "")
		for _, tt := range []struct {
			match       string
			fault       s3test.Fault
			state, text string
		}{
			{"PUT", s3test.Denied, StateUnwritable, "AccessDenied"},
			{"PUT", s3test.Full, StateFull, "StorageFull"},
			{"", s3test.SlowDown, StateUnavailable, "503"},
			{"", s3test.Timeout, StateUnavailable, "no response"},
			{"absent", s3test.Denied, StateUnavailable, "s3:ListBucket"},
			{"/tasks/", s3test.Full, StateOK, ""},
		} {
			fail(tt.match, tt.fault)
			want(tt.state, tt.text)
		}

		// The probe fits into the store, but a real upload does not.
		upload := httptest.NewRequest(http.MethodPut, blob.URLPrefix+blob.Key("tasks", blob.Sum(nil)), nil)
		key, _, err := s.Get(ctx, uploadKeyPath)
		upload.Header.Set("Mw-Upload-Key", string(Must(key, err)))
		v.ServeHTTP(httptest.NewRecorder(), upload)
		want(StateFull, "StorageFull")
		want(StateOK, "")

		for _, key := range bucket.Keys() {
			bucket.Remove(key)
		}
		want(StateMissing, "does not exist")
	})
}
