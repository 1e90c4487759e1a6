package enroll

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/sys/async"
)

// publishInterval is the time between two comparisons of the registry with the public records.
const publishInterval = 3 * time.Second

func (h Host) publicRecord() inventory.Host {
	return inventory.Host{Name: h.Name, Role: string(h.Role), Address: h.Address, Worker: h.Role == Worker, Temporary: h.Temporary}
}

// recordCall records that a host's agent is running. A failure must not keep the host from its credentials.
func (r *Registry) recordCall(ctx context.Context, s *coordinator.Session, h Host, q Renewal) {
	record := h.publicRecord()
	record.Worker, record.Seen = record.Worker || q.RunsWorker, time.Now().UTC()
	if err := inventory.SaveHost(ctx, s, record); err != nil {
		r.log.Debug().Str("host", h.Name).Err(err).Msg("cannot record the agent's call")
	}
}

// PublishHosts keeps one public record for each host of the registry, until ctx is done. It also covers the hosts
// that never call.
func (r *Registry) PublishHosts(ctx context.Context) error {
	for {
		if err := r.publishHosts(ctx); err != nil {
			r.log.Debug().Err(err).Msg("cannot publish the list of hosts")
		}
		if async.Sleep(ctx, publishInterval) != nil {
			return nil
		}
	}
}

func (r *Registry) publishHosts(ctx context.Context) error {
	s, err := r.sessions.Session(ctx)
	if err != nil {
		return err
	}
	published, err := inventory.HostNames(ctx, s) // Read first, so that a host that joins meanwhile keeps its record.
	if err != nil {
		return err
	}
	names, _, err := s.Children(ctx, hostsPath)
	if err != nil {
		return err
	}
	slices.Sort(names)
	var failures error
	for _, name := range published {
		if _, isListed := slices.BinarySearch(names, name); !isListed {
			failures = errors.Join(failures, inventory.DeleteHost(ctx, s, name))
		}
	}
	for _, name := range names {
		if _, isPublished := slices.BinarySearch(published, name); isPublished {
			continue
		}
		h, _, err := read[Host](ctx, s, hostPath(name))
		if err == nil {
			err = inventory.AddHost(ctx, s, h.publicRecord())
		}
		failures = errors.Join(failures, err)
	}
	return failures
}
