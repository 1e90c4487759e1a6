package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/mwqueue/mw/internal/api"
)

// sessionRoutes lists the routes of the HTTP API that a session cookie can use. A browser sends the
// cookie to every port of a host, so the cookie must not be able to submit commands or create tokens.
var sessionRoutes = []string{
	"GET /v1/whoami", "GET /v1/tasks/", "GET /v1/cluster/", "GET /v1/queues", "GET /v1/limits", "GET /v1/owners", "GET /v1/audit",
	"GET /v1/schedules", "GET /v1/schedules/",
	"POST /v1/tasks/control", "POST /v1/tasks/retry", "POST /v1/tasks/resume", "POST /v1/tasks/{id}/resume",
	"POST /v1/tasks/{id}/elements/results", "POST /v1/tasks/{id}/elements/cancel", "POST /v1/tasks/{id}/elements/retry",
	"PUT /v1/workers/{name}/drain", "PATCH /v1/queues/{name}", "PUT /v1/limits/{name}", "DELETE /v1/limits/{name}",
	"POST /v1/schedules/{name}/pause", "POST /v1/schedules/{name}/resume", "POST /v1/schedules/{name}/run",
}

// restrictAPI returns a handler that passes only the sessionRoutes to the API.
func restrictAPI(server http.Handler) http.Handler {
	mux := http.NewServeMux()
	for _, route := range sessionRoutes {
		mux.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
			// Downloads and streams outlast the master's timeouts. An error means that the server does
			// not support deadlines.
			control := http.NewResponseController(w)
			_, _ = control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Time{})
			server.ServeHTTP(w, r)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		problem := api.NewProblem(fmt.Errorf(`%w: this operation requires a token; sign in with "mw ui"`, api.ErrForbidden))
		w.Header().Set("Content-Type", api.MediaProblem)
		w.WriteHeader(problem.Status)
		_ = json.NewEncoder(w).Encode(problem) // An error means that the client has disconnected.
	})
	return mux
}
