package zkserver

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/operators"
)

// A Memory is an in-memory server for tests in virtual time. It runs no timers, so idle time costs
// nothing. A session lasts until its client closes it or [Memory.Expire] is called. Containers and
// TTL znodes are never removed.
//
// Use [Server] to test disks, ensembles and session timeouts.
type Memory struct {
	server *Server
	writes *immediateProposer
}

// NewMemory returns a server that starts serving clients when [Memory.Run] is called. cfg.Listener
// must be set. Clients get the session timeout that they request, by default up to 24 h. Settings
// for the disk, the ensemble, TLS and monitoring are ignored.
func NewMemory(cfg Config) (*Memory, error) {
	if cfg.Listener == nil {
		return nil, errors.New("zkserver: an in-memory server needs a Listener")
	}
	cfg.Dir, cfg.TLS = "none", TLS{}
	setDefault(&cfg.MaxSessionTimeout, 24*time.Hour)
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &Server{
		cfg: cfg, rules: cfg.rules(), start: time.Now(), log: cfg.Log, floodLog: cfg.Log, connLog: cfg.Log, expiryLog: cfg.Log,
		listener: cfg.Listener, connLimit: newConnLimit(cfg.MaxConns, cfg.MaxConnsPerAddr), syncs: newSyncBatcher(), input: newInputBudget(cfg.MaxInput),
		connsDone: make(chan struct{}), nodeEnded: make(chan struct{}), words: operators.NewWords(cfg.Words),
	}
	s.replica = newReplica(&s.pendingBytes, s.clock)
	s.replica.origin = memoryOrigin
	writes := &immediateProposer{replica: s.replica, now: cfg.Now}
	s.writes, s.member = writes, soleMember{}
	secret := make([]byte, 32)
	rand.Read(secret)
	writes.apply(command.Command{Kind: command.SetSecret, Secret: secret})
	return &Memory{s, writes}, nil
}

// Run serves clients until ctx ends, and returns when their connections are closed.
func (m *Memory) Run(ctx context.Context) error {
	syncing, stop := context.WithCancel(context.WithoutCancel(ctx))
	var syncs sync.WaitGroup
	syncs.Go(func() { _ = m.server.syncs.run(syncing, m.server.confirm) })
	defer syncs.Wait()
	defer stop()
	return m.server.acceptLoop(ctx)
}

// Addr returns the server's listen address.
func (m *Memory) Addr() net.Addr { return m.server.Addr() }

// Expire ends a session as if it had timed out. id is the session ID, which is also the
// EphemeralOwner of its znodes.
func (m *Memory) Expire(id int64) {
	if s, ok := m.server.replica.session(session.ID(id)); ok {
		m.writes.apply(command.Command{Kind: command.ExpireSession, Session: s.ID, Attach: s.Attach})
	}
}

// memoryOrigin is the origin (see replica.origin) of all commands in a Memory server.
const memoryOrigin = 1

// An immediateProposer applies each command as soon as it is proposed, without a log or
// replication.
type immediateProposer struct {
	mu      sync.Mutex // held while a command is applied
	replica *replica
	now     func() time.Time
}

func (a *immediateProposer) Enqueue(_ context.Context, p ensemble.Proposal) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	commands := []ensemble.Command{{Origin: memoryOrigin, Seq: p.Seq, Data: p.Data}}
	a.replica.Apply(ensemble.Batch{Term: 1, Time: a.now().UnixMilli(), Commands: commands})
	return nil
}

// apply applies a command that no connection waits for.
func (a *immediateProposer) apply(cmd command.Command) {
	_ = a.Enqueue(context.Background(), ensemble.Proposal{Data: cmd.Append(nil)}) // never fails
}

// soleMember implements the member interface for a server that is always the leader and has no
// peers.
type soleMember struct{}

func (soleMember) Role() ensemble.Role { return ensemble.Role{Term: 1, Leading: true, HasLeader: true} }

func (soleMember) RoleChanged() <-chan struct{} { return nil }

func (soleMember) Tell([]byte) *ensemble.UnloggedMessage { return ensemble.NewUnloggedMessage(1) }

func (soleMember) Heard() time.Time { return time.Time{} }

func (soleMember) DiskHangs() time.Duration { return 0 }

func (soleMember) ReadIndex(context.Context) error { return nil }
