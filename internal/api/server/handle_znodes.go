package server

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops/znodes"
	"github.com/mwqueue/mw/internal/security/auth"
)

var getZnodeRoute = api.Call[api.ZnodeQuery, znodes.Znode]{
	Name: "getZnode", Method: "GET", Path: "/v1/znodes", Role: auth.Admin, Audience: api.ForUI,
	Summary: "Get one znode and the names of its children, with secrets masked",
}

func (s *Server) routeZnodes() {
	handle(s, getZnodeRoute, func(c *call, ctx context.Context, in api.ZnodeQuery) (znodes.Znode, error) {
		session, err := c.sessions.Session(ctx)
		if err != nil {
			return znodes.Znode{}, err
		}
		return znodes.Read(ctx, session, in.Path)
	})
}
