package zkserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/mwqueue/mw/zkserver/operators"
)

// listen takes the port for clients without TLS. The result is nil with TLS.Only.
func listen(cfg Config) (net.Listener, error) {
	if cfg.TLS.Only {
		return nil, nil
	}
	if cfg.Listener != nil {
		return cfg.Listener, nil
	}
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("zkserver: %w", err)
	}
	return l, nil
}

// openListeners takes the port for TLS and the addresses for operators.
func (s *Server) openListeners() (err error) {
	t := &s.cfg.TLS
	if t.on() {
		if s.certs, err = t.open(s.log); err != nil {
			return err
		}
		if t.Operators {
			s.cfg.Operators.TLS = s.certs.Server()
		}
	}
	switch {
	case t.Listener != nil:
		s.tlsListener = t.Listener
	case t.Listen != "":
		if s.tlsListener, err = net.Listen("tcp", t.Listen); err != nil {
			return fmt.Errorf("zkserver: %w", err)
		}
	}
	if s.endpoints, err = operators.Listen(s.cfg.Operators, s, s.log, inBursts(s.cfg.Log)); err != nil {
		return fmt.Errorf("zkserver: %w", err)
	}
	return nil
}

// closeListeners releases all addresses.
func (s *Server) closeListeners() error {
	errs := []error{s.endpoints.Close()}
	for _, l := range []net.Listener{s.listener, s.tlsListener, s.peers} {
		if l != nil {
			errs = append(errs, l.Close())
		}
	}
	return errors.Join(errs...)
}

// acceptLoop accepts connections until ctx ends, and returns when the last one is
// closed.
func (s *Server) acceptLoop(ctx context.Context) error {
	var conns, ports sync.WaitGroup
	if s.listener != nil {
		p := plainPort
		if s.cfg.TLS.Unify {
			p = unifiedPort
		}
		ports.Go(func() { s.accept(ctx, s.listener, p, &conns) })
	}
	if s.tlsListener != nil {
		ports.Go(func() { s.accept(ctx, s.tlsListener, tlsPort, &conns) })
	}
	ports.Wait()
	conns.Wait()
	close(s.connsDone)
	return nil
}

// When accept fails, probably for want of file descriptors, it is tried again after a
// pause that grows from the first to the second.
const (
	minAcceptPause = 5 * time.Millisecond
	maxAcceptPause = time.Second
)

// accept accepts connections at one port until ctx ends.
func (s *Server) accept(ctx context.Context, l net.Listener, p port, conns *sync.WaitGroup) {
	defer context.AfterFunc(ctx, func() { l.Close() })()

	pause := minAcceptPause
	for {
		nc, err := l.Accept()
		switch {
		case ctx.Err() != nil:
			if err == nil {
				nc.Close()
			}
			return
		case errors.Is(err, net.ErrClosed):
			// The owner of Config.Listener closed it: serve the connections there are.
			s.log.Warn().Err(err).Msg("no more connections")
			<-ctx.Done()
			return
		case err != nil:
			s.log.Warn().Err(err).Dur("took", pause).Msg("accept paused")
			sleep(ctx, pause)
			pause = min(2*pause, maxAcceptPause)
			continue
		}
		pause = minAcceptPause
		s.serveConn(ctx, nc, p, conns)
	}
}

// serveConn starts to serve a connection, or closes it when there are too many.
func (s *Server) serveConn(ctx context.Context, nc net.Conn, p port, conns *sync.WaitGroup) {
	addr := addrOf(nc)
	if !s.connLimit.acquire(addr) {
		nc.Close()
		s.stats.Rejected.Add(1)
		s.noisy.Warn().Stringer("peer", nc.RemoteAddr()).Msg("too many connections, connection refused")
		return
	}
	conns.Go(func() {
		defer s.connLimit.release(addr)
		ready, err := s.secure(ctx, nc, p)
		if err != nil {
			s.noisy.Debug().Err(err).Stringer("peer", nc.RemoteAddr()).Msg("connection refused")
			return
		}
		newConn(s, ready, addr).run(ctx)
	})
}

// sleep returns after d or when ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}
