package server

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/security/auth"
)

// createTicket issues a ticket for one download. It does not check the task's owner, because the
// download has the permissions of the ticket's token.
func (c *call) createTicket(_ context.Context, in api.Body[api.TicketRequest]) (api.Ticket, error) {
	target, err := url.ParseRequestURI(in.Body.URL)
	if err != nil || target.Host != "" || !c.isDownload(target) {
		return api.Ticket{}, invalidf("url is %.100q, want the path and query of a download, such as /v1/tasks/42/output?stream=stderr", in.Body.URL)
	}
	expires := time.Now().Add(auth.TicketLifetime).UTC().Truncate(time.Second)
	ticket, err := c.grant.Ticket(resourceOf(target.Path, target.Query()), expires)
	return api.Ticket{Ticket: ticket, Expires: expires}, invalid(err)
}

func (s *Server) isDownload(target *url.URL) bool {
	_, pattern := s.mux.Handler(&http.Request{Method: http.MethodGet, URL: target})
	return slices.ContainsFunc(s.operations, func(op api.Operation) bool { return op.AcceptsTicket() && op.Method+" "+op.Path == pattern })
}

// takeTicket removes the ticket from a request's query. It also returns the resource that the ticket
// must be valid for. The ticket is empty if the request has none.
func takeTicket(r *http.Request) (ticket, resource string) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if ticket = query.Get(api.TicketParameter); ticket == "" || err != nil {
		return "", ""
	}
	query.Del(api.TicketParameter)
	r.URL.RawQuery = query.Encode()
	return ticket, resourceOf(r.URL.Path, query)
}

// resourceOf returns a URL in a canonical form, because browsers and proxies may change its escapes.
func resourceOf(path string, query url.Values) string {
	return (&url.URL{Path: path, RawQuery: query.Encode()}).String()
}
