package client

import (
	"context"
	"errors"
	"time"

	"github.com/mwqueue/mw/internal/api"
)

// RegisterWorker registers a remote worker.
func (c *Client) RegisterWorker(ctx context.Context, r api.WorkerRequest) (api.WorkerLease, error) {
	return call(ctx, c, api.RegisterWorker, api.Body[api.WorkerRequest]{Body: r})
}

// SendHeartbeat renews a remote worker's lease.
func (c *Client) SendHeartbeat(ctx context.Context, instance string, h api.Heartbeat) (api.DrainState, error) {
	return call(ctx, c, api.SendHeartbeat, named(instance, h))
}

// FetchJobs waits for a remote worker's new jobs and cancellations. A fetch with reports fails like [Client.ReportJobs].
func (c *Client) FetchJobs(ctx context.Context, instance string, f api.Fetch) (out api.Fetched, err error) {
	ctx, silence := sharedIf(ctx, len(f.Reports) > 0), time.Duration(f.Wait)+fetchGrace
	err = c.retry(ctx, api.Route(api.FetchJobs), func(ctx context.Context, base string) (err error) {
		out, err = callOnceWithin(ctx, c, base, api.FetchJobs, named(instance, f), silence)
		if errors.Is(err, errSilent) { // The master or the link may only be slow.
			silence = callSilence
		}
		return err
	})
	return out, err
}

// ReportJobs records the outcomes of a remote worker's jobs. It fails if a proxy refuses a request with reports, because
// one report may be the cause. Without reports, it waits until a master responds.
func (c *Client) ReportJobs(ctx context.Context, instance string, reports []api.JobReport) error {
	return c.sendReports(sharedIf(ctx, len(reports) > 0), instance, reports...)
}

// ReportJob records the outcome of one job. It outlasts a proxy's refusal.
func (c *Client) ReportJob(ctx context.Context, instance string, r api.JobReport) error {
	return c.sendReports(ctx, instance, r)
}

func (c *Client) sendReports(ctx context.Context, instance string, reports ...api.JobReport) error {
	_, err := call(ctx, c, api.ReportJobs, named(instance, api.Reports{Reports: reports}))
	return err
}

// DeregisterWorker removes a remote worker that has reported all of its jobs.
func (c *Client) DeregisterWorker(ctx context.Context, instance string) error {
	return do(ctx, c, api.DeregisterWorker, api.Name{Name: instance})
}
