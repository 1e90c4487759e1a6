package server

import (
	"context"
	"fmt"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/remote"
)

func (s *Server) routeRemoteWorkers() {
	workers := remote.NewService(s.sessions, s.queue.Client.Blobs(), s.cfg.Coordinator.Servers)
	handle(s, api.RegisterWorker, func(c *call, ctx context.Context, in api.Body[api.WorkerRequest]) (api.WorkerLease, error) {
		return workers.Register(ctx, c.asWorker(), in.Body)
	})
	handle(s, api.SendHeartbeat, func(c *call, ctx context.Context, in api.Named[api.Heartbeat]) (api.DrainState, error) {
		w, err := workers.Open(ctx, c.asWorker(), in.Name)
		if err != nil {
			return api.DrainState{}, err
		}
		return w.Heartbeat(ctx, in.Body)
	})
	handle(s, api.FetchJobs, func(c *call, ctx context.Context, in api.Named[api.Fetch]) (api.Fetched, error) {
		w, err := workers.Open(ctx, c.asWorker(), in.Name)
		if err != nil {
			return api.Fetched{}, err
		}
		return w.Fetch(ctx, in.Body)
	})
	handle(s, api.ReportJobs, func(c *call, ctx context.Context, in api.Named[api.Reports]) (api.Reported, error) {
		w, err := workers.Open(ctx, c.asWorker(), in.Name)
		if err != nil {
			return api.Reported{}, err
		}
		return w.Report(ctx, in.Body.Reports)
	})
	handle(s, api.DeregisterWorker, func(c *call, ctx context.Context, in api.Name) (api.None, error) {
		w, err := workers.Open(ctx, c.asWorker(), in.Name)
		if err != nil {
			return api.None{}, err
		}
		return acknowledge(w.Leave(ctx))
	})
}

// asWorker describes the caller of a remote worker's request. A new token with the name of a revoked token has
// another ID.
func (c *call) asWorker() remote.Caller {
	return remote.Caller{Token: fmt.Sprintf("%s@%d", c.caller.Name, c.caller.Created.UnixNano()), Scope: c.caller.Scope, Reserve: c.reserveResponse}
}
