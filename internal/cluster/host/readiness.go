package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// AwaitReady blocks until all of the host's processes take part in the cluster. If ctx is done first,
// the error names what is missing.
func (h *Host) AwaitReady(ctx context.Context, log zerolog.Logger) error {
	return retry(ctx, log, "this host is not ready yet", func() error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		return h.checkReady(ctx)
	})
}

func (h *Host) checkReady(ctx context.Context) error {
	g, err := h.Grant()
	if err != nil {
		return err
	}
	cfg, err := h.Coordinator()
	if err != nil {
		return err
	}
	self, isServer := g.Member(h.Name)
	if isServer {
		cfg.Servers, cfg.CurrentServers = []string{net.JoinHostPort(self.Address, enroll.ClientPort)}, nil
	}
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil && isServer {
		return explainAddress(ctx, err, g, self)
	}
	if err != nil {
		return err
	}
	defer s.Close()
	if isServer {
		if err := checkServer(ctx, s, self); err != nil {
			return err
		}
	}
	workers, _, err := s.Children(ctx, task.WorkersPath)
	isOwn := func(instance string) bool { return task.InstanceName(instance) == h.Name }
	if err == nil && !h.NoWorker && !slices.ContainsFunc(workers, isOwn) {
		return errors.New("the worker has not registered")
	}
	return err
}

func checkServer(ctx context.Context, s *coordinator.Session, self enroll.Member) error {
	ids, err := enroll.EnsembleIDs(ctx, s)
	if err != nil {
		return err
	}
	if !slices.Contains(ids, self.ID) {
		return errors.New("the server is not a member of the ensemble")
	}
	if _, _, err := s.Get(ctx, task.MasterPath); err != nil {
		return fmt.Errorf("no master is active: %w", err)
	}
	return errors.Join(probe(ctx, self.Address, enroll.JoinPort), probe(ctx, self.Address, enroll.APIPort))
}
