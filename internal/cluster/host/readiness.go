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
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

// AwaitReady blocks until all of the host's processes take part in the cluster, and returns its worker's node record.
// If ctx is done first, the error names what is missing.
func (h *Host) AwaitReady(ctx context.Context, log zerolog.Logger) (node inventory.Node, err error) {
	err = retry(ctx, log, "this host is not ready yet", func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		node, err = h.checkReady(ctx)
		return err
	})
	return node, err
}

func (h *Host) checkReady(ctx context.Context) (node inventory.Node, err error) {
	g, err := h.Grant()
	if err != nil {
		return node, err
	}
	cfg, err := h.Coordinator()
	if err != nil {
		return node, err
	}
	self, isServer := g.Member(h.Name)
	if isServer {
		cfg.Servers, cfg.CurrentServers = []string{net.JoinHostPort(self.Address, enroll.ClientPort)}, nil
	}
	s, err := coordinator.Connect(ctx, cfg)
	if err != nil && isServer {
		return node, explainAddress(ctx, err, g, self)
	}
	if err != nil {
		return node, err
	}
	defer s.Close()
	if isServer {
		if err := checkServer(ctx, s, self); err != nil {
			return node, err
		}
	}
	if h.NoWorker {
		return node, nil
	}
	workers, _, err := s.Children(ctx, task.WorkersPath)
	if err != nil {
		return node, err
	}
	isOwn := func(instance string) bool { return task.InstanceName(instance) == h.Name }
	if !slices.ContainsFunc(workers, isOwn) {
		return node, errors.New("the worker has not registered")
	}
	return inventory.GetNode(ctx, s, h.Name)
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
