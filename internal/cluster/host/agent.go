package host

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"
)

// A host polls for changes at these intervals. Workers use the long interval, because there can be
// thousands of them, but not while the cluster is waiting for its third server.
const (
	shortPoll = time.Second
	longPoll  = 15 * time.Second
)

// warnInterval is the time between warnings about a failure that persists.
const warnInterval = 30 * time.Second

// departureTimeout bounds the time by which a temporary host's departure delays its shutdown.
const departureTimeout = 10 * time.Second

// RunAgent keeps the host's credentials current. On a server, it also adds the server to the ensemble,
// admits other hosts, and serves metrics. It returns nil when ctx is done, and [enroll.ErrRemoved] after the host's removal.
func (h *Host) RunAgent(ctx context.Context, log zerolog.Logger) error {
	g, err := h.Grant()
	if err != nil {
		return err
	}
	self, isServer := g.Member(h.Name)
	if !isServer {
		return h.runWorkerAgent(ctx, log)
	}
	cfg, err := h.Coordinator()
	if err != nil {
		return err
	}
	registry := enroll.Open(cfg, log)
	defer registry.Close()
	registry.Own = func() enroll.Cluster {
		g, _ := h.Grant() // keepFresh reports an unreadable grant
		return g.Cluster
	}
	if g.Revision == "" {
		_ = retry(ctx, log, "cannot create the cluster yet", func() error { // fails only when ctx is done
			stored, err := registry.Bootstrap(ctx, g, h.Secret)
			if err != nil {
				return err
			}
			return h.Accept(stored)
		})
	}
	l, err := net.Listen("tcp", listenAddress(self.Address, enroll.JoinPort))
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	registry.Others = h.metricsHandler(self, registry.Sessions(), cfg.Servers)
	group.Go(func() error { return registry.PublishHosts(ctx) })
	group.Go(func() error { return registry.ExpireHosts(ctx) })
	group.Go(func() error { return registry.Serve(ctx, l, h.Path(AccessFile)) })
	group.Go(func() error { return h.keepFresh(ctx, log) })
	group.Go(func() error { return h.watchForRemoval(ctx) })
	_ = retry(ctx, log, "cannot add this server to the ensemble yet", func() error {
		if err := probe(ctx, self.Address, enroll.ClientPort); err != nil {
			return explainAddress(ctx, err, g, self)
		}
		return registry.EnsureMember(ctx, h.Name)
	})
	return group.Wait()
}

// runWorkerAgent keeps the credentials current. The agent stops after the worker, so a temporary host then departs.
func (h *Host) runWorkerAgent(ctx context.Context, log zerolog.Logger) error {
	if err := h.keepFresh(ctx, log); err != nil || !h.Temporary {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), departureTimeout)
	defer cancel()
	if err := h.depart(ctx); err != nil {
		log.Warn().Err(err).Msg("cannot leave the cluster, which removes this host later")
	}
	return nil
}

func (h *Host) depart(ctx context.Context) error {
	g, err := h.Grant()
	if err != nil {
		return err
	}
	file, err := access.Read(h.Path(AccessFile))
	if err != nil {
		return err
	}
	return enroll.Leave(ctx, file, h.renewalOrder(g), h.renewal(g))
}

func (h *Host) keepFresh(ctx context.Context, log zerolog.Logger) error {
	warnings := log.Sample(&zerolog.BurstSampler{Burst: 1, Period: warnInterval})
	for {
		renewed, err := h.Refresh(ctx)
		switch {
		case errors.Is(err, enroll.ErrRemoved):
			return err
		case errors.Is(err, enroll.ErrUnreachable) && h.Role == enroll.Worker && ctx.Err() == nil:
			warnings.Warn().Err(err).Msg(`cannot check for new credentials, still trying; if these servers were replaced, ` +
				`repeat "mw cluster join" with its flags, and name a current server with --server HOST`)
		case err != nil && ctx.Err() == nil:
			warnings.Warn().Err(err).Msg("cannot check for new credentials, still trying")
		case renewed:
			log.Info().Msg("credentials renewed")
		}
		interval := shortPoll
		if g, _ := h.Grant(); h.Role == enroll.Worker && len(g.Members) >= 3 && !renewed {
			interval = min(longPoll, g.Lifetime/6)
		}
		if async.Sleep(ctx, interval) != nil {
			return nil
		}
	}
}

// watchForRemoval returns [enroll.ErrRemoved] once another server has recorded this server's removal, and nil when ctx
// is done. The servers that a restore has removed can return together and form a majority, so their own data is not enough.
func (h *Host) watchForRemoval(ctx context.Context) error {
	for {
		g, _ := h.Grant() // keepFresh reports unreadable files
		file, err := access.Read(h.Path(AccessFile))
		for _, m := range g.Members {
			if err != nil || m.Name == h.Name {
				continue
			}
			server := []string{net.JoinHostPort(m.Address, enroll.JoinPort)}
			if _, err := enroll.Renew(ctx, file, server, h.renewal(g)); errors.Is(err, enroll.ErrRemoved) {
				return err
			}
		}
		if async.Sleep(ctx, longPoll) != nil {
			return nil
		}
	}
}

// retry calls try until it succeeds or ctx is done, and returns the last error. It logs failures that persist.
func retry(ctx context.Context, log zerolog.Logger, message string, try func() error) error {
	pause := coordinator.Backoff{First: 50 * time.Millisecond, Most: 500 * time.Millisecond}
	nextWarning := time.Now().Add(warnInterval / 3)
	for {
		err := try()
		if err == nil || pause.Wait(ctx) != nil {
			return err
		}
		if time.Now().After(nextWarning) {
			log.Warn().Err(err).Msg(message)
			nextWarning = time.Now().Add(warnInterval)
		}
	}
}
