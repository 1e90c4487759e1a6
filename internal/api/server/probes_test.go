package server

import (
	"net/http/httptest"
	"testing"
)

func TestProbes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	s := must(New(Config{Coordinator: f.queue.Coordinator(), MaxRequests: 1}))
	status := func(path string) int {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		return w.Code
	}
	s.active.Add(1) // The server is overloaded.
	for _, path := range []string{"/healthz", "/readyz", "/v1/healthz", "/mw/v1/readyz"} {
		f.await(path, func() bool { return status(path) == 200 })
	}
	s.sessions.Close()
	if ready := status("/readyz"); ready != 503 {
		t.Errorf("while tokens cannot be checked, the readiness is %d", ready)
	}
	s.Close()
	if health, ready := status("/healthz"), status("/readyz"); health != 200 || ready != 503 {
		t.Errorf("without a session, the health is %d and the readiness is %d", health, ready)
	}
}
