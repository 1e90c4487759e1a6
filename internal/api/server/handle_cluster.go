package server

import (
	"context"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/task"
)

func (s *Server) routeCluster() {
	handle(s, api.GetSummary, withoutInput(s.queue.Summary))
	s.routeDiagnosis()
	overviews := overviewCache{poll: s.queue.Monitor()}
	handle(s, api.GetOverview, func(c *call, ctx context.Context, _ api.None) (ops.Overview, error) {
		o, err := overviews.get(ctx)
		o.Tasks = c.redactTasks(o.Tasks)
		return o, err
	})
	handle(s, api.ListServers, func(c *call, ctx context.Context, _ api.None) (api.Servers, error) {
		servers, err := c.queue.Servers(ctx)
		return api.Servers{Servers: servers}, err
	})
	handle(s, api.GetMaster, func(c *call, ctx context.Context, _ api.None) (api.Master, error) {
		active, err := c.queue.Leads(ctx)
		return api.Master{Active: active}, err
	})
	handle(s, api.ListWorkers, func(c *call, ctx context.Context, _ api.None) (api.Workers, error) {
		workers, err := c.queue.Workers(ctx)
		return api.Workers{Workers: workers}, err
	})
	handle(s, api.ListNodes, func(c *call, ctx context.Context, _ api.None) (api.Workers, error) {
		nodes, err := c.queue.Nodes(ctx)
		return api.Workers{Workers: nodes}, err
	})
	handle(s, api.RemoveNode, byName(s.queue.RemoveNode))
	handle(s, api.DeclareDead, func(c *call, ctx context.Context, in api.Named[ops.Death]) (api.Drained, error) {
		workers, err := c.queue.DeclareDead(ctx, in.Name, in.Body)
		return api.Drained{Workers: workers}, err
	})
	handle(s, api.GetUsage, func(c *call, ctx context.Context, in ops.UsageQuery) (api.UsageTotals, error) {
		totals, err := c.queue.Usage(ctx, in)
		return api.UsageTotals{Totals: totals}, err
	})
	handle(s, api.DrainWorker, func(c *call, ctx context.Context, in api.Named[task.Drain]) (api.Drained, error) {
		workers, err := c.queue.Drain(ctx, in.Name, in.Body)
		return api.Drained{Workers: workers}, err
	})
	handle(s, api.ListQueues, func(c *call, ctx context.Context, _ api.None) (api.Queues, error) {
		queues, counted, err := c.queue.Queues(ctx)
		return api.Queues{Queues: queues, Counted: counted}, err
	})
	handle(s, api.UpdateQueue, func(c *call, ctx context.Context, in api.Named[ops.QueueUpdate]) (ops.QueueInfo, error) {
		return c.queue.UpdateQueue(ctx, in.Name, in.Body)
	})
	handle(s, api.ResumeRestored, func(c *call, ctx context.Context, _ api.None) (api.None, error) {
		return acknowledge(c.queue.ResumeRestored(ctx))
	})
	handle(s, api.ListLimits, func(c *call, ctx context.Context, _ api.None) (api.Limits, error) {
		limits, counted, err := c.queue.Limits(ctx)
		return api.Limits{Limits: limits, Counted: counted}, err
	})
	handle(s, api.SetLimit, func(c *call, ctx context.Context, in api.Named[task.Limit]) (api.None, error) {
		return acknowledge(c.queue.SetLimit(ctx, in.Name, in.Body))
	})
	handle(s, api.RemoveLimit, byName(s.queue.RemoveLimit))
	handle(s, api.ListOwners, func(c *call, ctx context.Context, _ api.None) (api.Owners, error) {
		all, counted, err := c.queue.Owners(ctx)
		return api.Owners{Owners: all, Counted: counted}, err
	})
	handle(s, api.SetOwnerLimits, func(c *call, ctx context.Context, in api.Named[limits.Owner]) (api.None, error) {
		return acknowledge(c.queue.SetOwnerLimits(ctx, in.Name, in.Body))
	})
	handleStream(s, api.RemoveOwner, func(c *call, ctx context.Context, in api.Name, _ func(api.None) error) (ops.OwnerRemoval, error) {
		if err := c.catchUp(ctx); err != nil {
			return ops.OwnerRemoval{}, err
		}
		return c.queue.RemoveOwner(ctx, in.Name)
	})
	handle(s, api.GetAuthority, func(c *call, _ context.Context, _ api.None) (a api.Authority, _ error) {
		if c.cfg.CA != nil {
			a.CA = string(c.cfg.CA())
		}
		return a, nil
	})
	handle(s, api.ListAudit, func(c *call, ctx context.Context, in api.AuditQuery) (api.AuditEntries, error) {
		page, err := api.Period{Since: in.Since}.Page("", time.Now())
		if err != nil {
			return api.AuditEntries{}, invalid(err)
		}
		entries, err := c.queue.Audit(ctx, audit.Query{User: in.User, Task: in.Task, Since: page.Since, Limit: in.Limit})
		return api.AuditEntries{Entries: entries}, err
	})
}

// An overviewCache lets all dashboards share one monitor.
type overviewCache struct {
	mu     sync.Mutex // held during a poll
	poll   ops.Monitor
	last   ops.Overview
	polled time.Time // when the last successful poll began
}

// get returns the result of a poll that began after the call.
func (o *overviewCache) get(ctx context.Context) (ops.Overview, error) {
	called := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.polled.After(called) {
		began := time.Now()
		overview, err := o.poll(ctx)
		if err != nil {
			return ops.Overview{}, err
		}
		o.last, o.polled = overview, began
	}
	return o.last, nil
}
