package client

import (
	"context"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/task"
)

func named[T any](name string, body T) api.Named[T] { return api.Named[T]{Name: name, Body: body} }

// Summary implements [ops.Cluster].
func (c *Client) Summary(ctx context.Context) (ops.Summary, error) {
	return call(ctx, c, api.GetSummary, api.None{})
}

// Servers implements [ops.Cluster].
func (c *Client) Servers(ctx context.Context) ([]ops.Server, error) {
	out, err := call(ctx, c, api.ListServers, api.None{})
	return out.Servers, err
}

// Masters lists the active master and its standbys.
func (c *Client) Masters(ctx context.Context) (ops.Masters, error) {
	return call(ctx, c, api.ListMasters, api.None{})
}

// Leads implements [ops.Cluster].
func (c *Client) Leads(ctx context.Context) (bool, error) {
	out, err := call(ctx, c, api.GetMaster, api.None{})
	return out.Active, err
}

// Monitor implements [ops.Cluster].
func (c *Client) Monitor() ops.Monitor {
	return func(ctx context.Context) (ops.Overview, error) { return call(ctx, c, api.GetOverview, api.None{}) }
}

// Workers implements [ops.Cluster].
func (c *Client) Workers(ctx context.Context) ([]ops.Worker, error) {
	out, err := call(ctx, c, api.ListWorkers, api.None{})
	return out.Workers, err
}

// Drain implements [ops.Cluster].
func (c *Client) Drain(ctx context.Context, worker string, d task.Drain) ([]ops.DrainResult, error) {
	out, err := call(ctx, c, api.DrainWorker, named(worker, d))
	return out.Workers, err
}

// Queues implements [ops.Cluster].
func (c *Client) Queues(ctx context.Context) (queues []ops.QueueInfo, counted bool, err error) {
	out, err := call(ctx, c, api.ListQueues, api.None{})
	return out.Queues, out.Counted, err
}

// UpdateQueue implements [ops.Cluster].
func (c *Client) UpdateQueue(ctx context.Context, name string, u ops.QueueUpdate) (ops.QueueInfo, error) {
	return call(ctx, c, api.UpdateQueue, named(name, u))
}

// ResumeRestored implements [ops.Cluster].
func (c *Client) ResumeRestored(ctx context.Context) error {
	return do(ctx, c, api.ResumeRestored, api.None{})
}

// Limits implements [ops.Cluster].
func (c *Client) Limits(ctx context.Context) (limits []ops.Limit, counted bool, err error) {
	out, err := call(ctx, c, api.ListLimits, api.None{})
	return out.Limits, out.Counted, err
}

// SetLimit implements [ops.Cluster].
func (c *Client) SetLimit(ctx context.Context, name string, l task.Limit) error {
	return do(ctx, c, api.SetLimit, named(name, l))
}

// RemoveLimit implements [ops.Cluster].
func (c *Client) RemoveLimit(ctx context.Context, name string) error {
	return do(ctx, c, api.RemoveLimit, api.Name{Name: name})
}

// Nodes implements [ops.Cluster].
func (c *Client) Nodes(ctx context.Context) ([]ops.Worker, error) {
	out, err := call(ctx, c, api.ListNodes, api.None{})
	return out.Workers, err
}

// RemoveNode implements [ops.Cluster].
func (c *Client) RemoveNode(ctx context.Context, name string) error {
	return do(ctx, c, api.RemoveNode, api.Name{Name: name})
}

// DeclareDead implements [ops.Cluster].
func (c *Client) DeclareDead(ctx context.Context, name string, d ops.Death) ([]ops.DrainResult, error) {
	out, err := call(ctx, c, api.DeclareDead, named(name, d))
	return out.Workers, err
}

// Usage implements [ops.Cluster].
func (c *Client) Usage(ctx context.Context, q ops.UsageQuery) ([]ops.UsageTotal, error) {
	out, err := call(ctx, c, api.GetUsage, q)
	return out.Totals, err
}
