package openid

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/security/sso"
)

func TestFailedDiscoveryIsCachedBriefly(t *testing.T) {
	var requests atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer provider.Close()
	c := NewClient()
	start := func(wantRequests int64) {
		t.Helper()
		_, _, err := c.Start(t.Context(), sso.Settings{Issuer: provider.URL}, "#/")
		if !errors.Is(err, sso.ErrProvider) || requests.Load() != wantRequests {
			t.Errorf("got %v after %d requests, want a provider error after %d", err, requests.Load(), wantRequests)
		}
	}
	start(1)
	if left := time.Until(c.latest.expires); left > failureLifetime {
		t.Errorf("the failure is cached for %v", left)
	}
	c.latest.expires = time.Now().Add(time.Hour)
	start(1)
	c.latest.expires = time.Now()
	start(2)
}

func TestFailedExchangesAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := NewClient(), time.Now()
		var wg sync.WaitGroup
		for range 3 * maxExchanges {
			wg.Go(func() { _ = c.limitExchange(t.Context(), func() error { return sso.ErrRefused }) })
		}
		synctest.Wait()
		err := c.limitExchange(t.Context(), func() error { return nil })
		if took := time.Since(began); err != nil || took != 3*failurePause {
			t.Errorf("a valid exchange returned %v after %v, want success after %v", err, took, 3*failurePause)
		}
		wg.Wait()
	})
}
