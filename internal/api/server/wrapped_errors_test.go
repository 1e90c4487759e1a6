package server

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

func TestErrorsAreWrappedOnRequest(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, tt := range []struct {
		status            int
		token, line, body string
	}{
		{400, "alice", "POST /v1/tasks", "{"},
		{401, "", "GET /v1/tasks/99", ""},
		{404, "alice", "GET /v1/tasks/99", ""},
		{404, "alice", "POST /v1/tasks/99/cancel", ""},
		{404, "alice", "GET /v1/missing", ""},
		{405, "alice", "PUT /v1/tasks", ""},
	} {
		plain := f.expect(tt.status, fmt.Sprintf(`"status":%d`, tt.status), tt.token, tt.line, tt.body)
		f.expect(207, plain.text, tt.token, tt.line, tt.body, api.WrapErrorsHeader, "true")
	}
	f.expect(200, "alice", "alice", "GET /v1/whoami", "", api.WrapErrorsHeader, "true")
}

func TestAnOutageIsNotWrapped(t *testing.T) {
	w := httptest.NewRecorder()
	writeProblem(w, api.NewProblem(api.ErrNotReady), true)
	if w.Code != 503 {
		t.Errorf("got status %d, want 503", w.Code)
	}
}
