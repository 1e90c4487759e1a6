package zktest

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// A Server is a coordination server in the test process. It listens on a free loopback port or in
// memory. Its methods must be called from the test's goroutine.
type Server struct {
	t   testing.TB
	cfg zkserver.Config
	ln  endpoint
	run *run // nil while stopped

	peers endpoint // listener for other [Ensemble] members; nil if standalone
}

// A run holds the state of a Server between one start and the next stop.
type run struct {
	server   *zkserver.Server
	conns    *trackingListener
	peers    *trackingListener  // nil if standalone
	stopping atomic.Bool        // suppresses errors from the server during a stop
	cancel   context.CancelFunc // stops the server
	done     chan struct{}      // closed when the server's Run has returned
}

// NewServer starts a server with a temporary data directory, and stops it when the test ends.
// Options modify the configuration before the start. Use [InMemory], [OnDisk] or your own
// functions.
func NewServer(t testing.TB, options ...func(*zkserver.Config)) *Server {
	t.Helper()
	s := newServer(t, options)
	s.start()
	t.Cleanup(s.Stop)
	return s
}

// newServer returns a server that is not started yet.
func newServer(t testing.TB, options []func(*zkserver.Config)) *Server {
	t.Helper()
	s := &Server{t: t, cfg: zkserver.Config{Shared: true}} // Some clients under test run in their own accounts.
	for _, o := range options {
		o(&s.cfg)
	}
	if s.cfg.Dir == "" {
		s.cfg.Dir = t.TempDir()
	}
	if s.cfg.SegmentBytes == 0 {
		s.cfg.SegmentBytes = 1 << 20 // The log fills two segments with zeros, which would take most of a test's time.
	}
	switch ln := s.cfg.Listener.(type) {
	case *Listener:
		s.ln = ln
	case nil:
		p, err := openPort()
		if err != nil {
			t.Fatalf("zktest: start server: %v", err)
		}
		t.Cleanup(p.release)
		s.ln = p
	default:
		t.Fatalf("zktest: start server: the listener is a %T, must be a *zktest.Listener", ln)
	}
	return s
}

// InMemory is an option for synctest bubbles. It makes the server listen on a [Listener] and keep
// its data on a simulated disk, unless another option sets a disk.
func InMemory(cfg *zkserver.Config) {
	cfg.Listener = NewListener()
	if cfg.FS == nil {
		OnDisk(waltest.New(1))(cfg)
	}
}

// OnDisk returns an option that stores the server's data on the simulated disk d, so that the test
// can inject disk faults and call [Server.PowerCut].
func OnDisk(d *waltest.Disk) func(*zkserver.Config) {
	return func(cfg *zkserver.Config) {
		cfg.FS, cfg.Dir = d, "/data"
		if cfg.SegmentBytes == 0 {
			cfg.SegmentBytes = 1 << 20 // keep it small: the log preallocates two segments, which are held in memory
		}
	}
}

// Addr returns the server's client address as "host:port". The address stays the same across
// restarts.
func (s *Server) Addr() string { return s.ln.Addr().String() }

// Listener returns the listener of an [InMemory] server. It returns nil if the server uses TCP.
func (s *Server) Listener() *Listener {
	l, _ := s.ln.(*Listener)
	return l
}

// Dir returns the server's data directory.
func (s *Server) Dir() string { return s.cfg.Dir }

// Dial connects to the server and ignores the address argument.
func (s *Server) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if l := s.Listener(); l != nil {
		return l.Dial(ctx, network, address)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", s.Addr())
}

// Stop simulates a crash, as closely as is possible within a process. It closes all connections
// first, so that the server cannot send clients anything during its shutdown. A simulated disk
// stops accepting writes immediately, as after kill -9. On a real disk, a write in progress may
// complete. New connections are refused until Restart.
//
// Stop does nothing if the server is already stopped.
func (s *Server) Stop() {
	s.t.Helper()
	s.stop((*waltest.Disk).Kill)
}

// PowerCut is like Stop, but the disk also loses all unsynced data. The server must have been
// created with [OnDisk] or [InMemory].
func (s *Server) PowerCut() {
	s.t.Helper()
	if _, ok := s.cfg.FS.(*waltest.Disk); !ok {
		s.t.Fatal("zktest: cut the power: the server is not on a waltest.Disk")
	}
	s.stop((*waltest.Disk).PowerCut)
}

// Restart stops the server if it is running, and starts it with the same data and address.
func (s *Server) Restart() {
	s.t.Helper()
	s.Stop()
	for _, ln := range []endpoint{s.ln, s.peers} {
		if ln == nil {
			continue
		}
		if err := ln.Reopen(); err != nil {
			s.t.Fatalf("zktest: restart server: %v", err)
		}
	}
	s.start()
}

func (s *Server) start() {
	s.t.Helper()
	r := &run{conns: newTrackingListener(s.ln), done: make(chan struct{})}
	cfg := s.cfg
	cfg.Listener = r.conns
	if s.peers != nil {
		r.peers = newTrackingListener(s.peers)
		cfg.Ensemble.Listener = r.peers
	}
	server, err := zkserver.Open(cfg)
	if err != nil {
		s.t.Fatalf("zktest: start server: %v", err)
	}
	r.server = server
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	go func() { // stopped by run.cancel
		defer close(r.done)
		if err := server.Run(ctx); err != nil && !r.stopping.Load() {
			s.t.Errorf("zktest: server: %v", err)
		}
	}()
	s.run = r
}

// stop shuts down the running server. If the disk is simulated, stop passes it to the crash
// function, which returns the disk to use after a restart.
func (s *Server) stop(crash func(*waltest.Disk) *waltest.Disk) {
	if s.run == nil {
		return
	}
	s.run.stopping.Store(true)
	s.run.conns.cut()
	if s.run.peers != nil {
		s.run.peers.cut()
	}
	if d, ok := s.cfg.FS.(*waltest.Disk); ok {
		s.cfg.FS = crash(d)
	}
	s.run.cancel()
	<-s.run.done
	s.run = nil
}

// A trackingListener is a listener that can close all connections that it has accepted. It closes
// the underlying listener only once, so that a late Close by a stopped server does not affect the
// restarted server.
type trackingListener struct {
	net.Listener

	closing sync.Once
	err     error // result of closing the underlying listener

	mu    sync.Mutex // protects the fields below
	conns map[*trackedConn]struct{}
	isCut bool
}

func newTrackingListener(ln net.Listener) *trackingListener {
	return &trackingListener{Listener: ln, conns: map[*trackedConn]struct{}{}}
}

func (t *trackingListener) Accept() (net.Conn, error) {
	nc, err := t.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &trackedConn{Conn: nc, t: t}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isCut {
		nc.Close()
		return nil, net.ErrClosed
	}
	t.conns[c] = struct{}{}
	return c, nil
}

func (t *trackingListener) Close() error {
	t.closing.Do(func() { t.err = t.Listener.Close() })
	return t.err
}

// cut closes the listener and every connection.
func (t *trackingListener) cut() {
	t.Close()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isCut = true
	for c := range t.conns {
		c.Conn.Close()
	}
	clear(t.conns)
}

// A trackedConn removes itself from its trackingListener when it is closed.
type trackedConn struct {
	net.Conn
	t *trackingListener
}

func (c *trackedConn) Close() error {
	c.t.mu.Lock()
	delete(c.t.conns, c)
	c.t.mu.Unlock()
	return c.Conn.Close()
}
