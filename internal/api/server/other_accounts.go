package server

import (
	"context"
	"net"
	"net/http"
	"strings"

	"github.com/mwqueue/mw/internal/api"
)

// On a private port, another account of the machine needs a token for every request, also for the health checks and
// the web UI's files. The token admits applications, and tasks that run in their own accounts.

// otherAccountKey marks a connection that [Config.Gate] does not admit. Its value is the account's user ID.
type otherAccountKey struct{}

// connectionContext returns the function that creates the context of each connection.
func (s *Server) connectionContext() func(context.Context, net.Conn) context.Context {
	if !s.cfg.Gate.Guards(s.cfg.Listener.Addr()) {
		return withConnection
	}
	return func(ctx context.Context, conn net.Conn) context.Context {
		if uid, ok := s.cfg.Gate.Admits(conn); !ok {
			ctx = context.WithValue(ctx, otherAccountKey{}, uid)
		}
		return withConnection(ctx, conn)
	}
}

// refuseOtherAccount responds to a request from another account that has no valid token, and reports whether it did.
func (s *Server) refuseOtherAccount(w http.ResponseWriter, r *http.Request) bool {
	uid, isOther := r.Context().Value(otherAccountKey{}).(int)
	if !isOther {
		return false
	}
	var err error
	switch ticket, resource := takeTicket(withoutPrefix(r)); {
	case ticket != "":
		_, err = s.verifier.VerifyTicket(r.Context(), ticket, resource)
	case r.Header.Get("Authorization") != "":
		_, err = s.authenticate(r.Context(), r, api.Route{})
	default:
		s.cfg.Gate.RefuseRequest(w, uid)
		return true
	}
	if err != nil {
		writeProblem(w, api.NewProblem(err), wantsWrappedErrors(r))
	}
	return err != nil
}

// withoutPrefix returns a copy of a request whose path lacks the prefix of a proxy.
func withoutPrefix(r *http.Request) *http.Request {
	r = r.Clone(r.Context())
	if i := strings.Index(r.URL.Path, "/v1/"); i > 0 {
		r.URL.Path = r.URL.Path[i:]
	}
	return r
}
