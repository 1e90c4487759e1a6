package library

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/rs/zerolog"
)

// A remoteWorker is the worker's side of the protocol for remote workers. It logs the same events as a worker with a
// direct connection.
//
// Each registration has one goroutine for heartbeats, one for fetches, two for reports, and one for each running job.
// The report of a short job travels with the next fetch.
type remoteWorker struct {
	Client       *client.Client
	Registration api.WorkerRequest // Slots must be positive.
	Log          zerolog.Logger
	Failures     *attempts.FailureLog

	// Handle runs a job. The worker adds the ID and the run time to the report. It replaces the outcome of a
	// job that does not succeed after its context was cancelled.
	Handle func(ctx context.Context, j *remoteJob) api.JobReport
}

// Run runs jobs until the drain channel is closed and all jobs are reported. When ctx is done, it interrupts
// the jobs. It waits through outages, and returns an error only if the cluster rejects the worker.
func (w remoteWorker) Run(ctx context.Context, drain <-chan struct{}) error {
	accepting, stopAccepting := context.WithCancel(ctx)
	defer stopAccepting()
	defer w.Failures.Flush()
	go func() {
		select {
		case <-drain:
			stopAccepting()
		case <-accepting.Done():
		}
	}()
	for pause := newBackoff(); accepting.Err() == nil; _ = pause.Wait(accepting) {
		lease, err := w.Client.RegisterWorker(accepting, w.Registration)
		if err != nil {
			if accepting.Err() == nil && !errors.Is(err, coordinator.ErrUnknownOutcome) {
				return fmt.Errorf("register the worker: %w", err)
			}
			continue
		}
		w.Client = w.Client.WithVerifiedURL()
		i := newInstance(w, lease)
		i.Log.Info().Int("slots", w.Registration.Slots).Msg("worker joined")
		if err := i.run(ctx, accepting); !errors.Is(err, api.ErrLeaseExpired) {
			return err
		}
		i.Log.Warn().Err(api.ErrLeaseExpired).Msg("registration lost, registering again")
	}
	return nil
}

func newBackoff() coordinator.Backoff {
	return coordinator.Backoff{First: 50 * time.Millisecond, Most: time.Second}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
