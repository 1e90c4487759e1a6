package tcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/sys/async"
	"github.com/mwqueue/mw/zkserver/ensemble"
)

// Config configures a Transport. The zero value of a field selects its default.
type Config struct {
	// Number is the number of this member.
	Number int

	// Members lists the initial peers. It may include this member.
	Members []ensemble.Member

	// Listener accepts connections from peers. Run closes it.
	Listener net.Listener

	// Dial connects to another member. Default: TCP to its address.
	Dial func(ctx context.Context, to ensemble.Member) (net.Conn, error)

	// Check authorizes the peer m. Both the dialer and the acceptor call it for each connection. An
	// error closes the connection, and the acceptor sends the error's text to the dialer. m.Address
	// comes from the member list, or from the peer itself if the peer is not in the list. Default:
	// all peers are accepted.
	Check func(m ensemble.Member, c net.Conn) error

	// SnapshotRate limits each outgoing snapshot transfer, in bytes per second. Default: 64 MiB/s.
	SnapshotRate int

	// Log records when a connection to a member is established, lost or refused.
	Log zerolog.Logger
}

const (
	queueBytes       = 64 << 20         // limit of each send queue
	dialTimeout      = 10 * time.Second // covers name resolution, connecting and TLS
	handshakeTimeout = 5 * time.Second
	writeTimeout     = 10 * time.Second
	redialFirst      = 2 * time.Millisecond // first redial delay after a long-lived connection breaks
	redialMin        = 20 * time.Millisecond
	redialMax        = time.Second
	tcpKeepalive     = 5 * time.Second
)

// Transport is an [ensemble.Transport].
type Transport struct {
	cfg       Config
	processID uint64 // random ID of this process

	refusals refusals

	self           ensemble.Receiver // valid once the running channel is closed
	running        chan struct{}
	streams        *acceptedConns
	limiter        *connLimiter
	membersChanged chan struct{} // signaled when the members change

	senders sync.WaitGroup
	mu      sync.RWMutex // protects the fields below
	ctx     context.Context
	members map[int]*member
	cluster uint64 // the ensemble ID that the current connections used in their handshakes
}

var _ ensemble.Transport = (*Transport)(nil)

// A member is a peer and its send queues.
type member struct {
	ensemble.Member
	raft, frames *queue
	stop         context.CancelFunc // nil before Run
	refuses      atomic.Bool        // the member's host refused the latest connection for Raft messages
}

// New returns a Transport. It sends nothing until Run is called.
func New(cfg Config) (*Transport, error) {
	if cfg.Listener == nil {
		return nil, errors.New("tcp: no listener")
	}
	if cfg.Dial == nil {
		cfg.Dial = Dial
	}
	if cfg.Check == nil {
		cfg.Check = func(ensemble.Member, net.Conn) error { return nil }
	}
	cfg.SnapshotRate = cmp.Or(cfg.SnapshotRate, 64<<20)
	t := &Transport{
		cfg: cfg, processID: rand.Uint64(), running: make(chan struct{}), members: make(map[int]*member), membersChanged: make(chan struct{}, 1),
		streams: &acceptedConns{}, limiter: newConnLimiter(),
	}
	for _, m := range cfg.Members {
		if m.Number == cfg.Number {
			continue
		}
		if t.member(m.Number) != nil {
			return nil, fmt.Errorf("tcp: member %d is listed twice", m.Number)
		}
		t.members[m.Number] = newMember(m)
	}
	return t, nil
}

// Dial connects to another member over TCP. It is the default for Config.Dial.
func Dial(ctx context.Context, to ensemble.Member) (net.Conn, error) {
	d := &net.Dialer{Timeout: handshakeTimeout, KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: tcpKeepalive, Interval: tcpKeepalive, Count: 3}}
	return d.DialContext(ctx, "tcp", to.Address)
}

func newMember(m ensemble.Member) *member {
	return &member{Member: m, raft: newQueue(), frames: newQueue()}
}

func (t *Transport) member(number int) *member {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.members[number]
}

// Refuses reports whether the latest connection to a member was refused. The member has probably
// exited, but a firewall or a proxy can have the same effect.
func (t *Transport) Refuses(number int) bool {
	m := t.member(number)
	return m != nil && m.refuses.Load()
}

// address returns a member's address, or "" if the member is unknown.
func (t *Transport) address(number int) string {
	if m := t.member(number); m != nil {
		return m.Address
	}
	return ""
}

// Run implements ensemble.Transport. It may be called only once. It returns an error if the
// listener fails.
func (t *Transport) Run(ctx context.Context, r ensemble.Receiver) error {
	t.begin(ctx, r)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.accept(ctx, r) })
	g.Go(func() error { return t.closeRefused(ctx, r) })
	g.Go(func() error {
		<-ctx.Done()
		t.cfg.Listener.Close() // ends accept
		return nil
	})
	err := g.Wait()
	t.end()
	return err
}

// begin starts the senders for all members.
func (t *Transport) begin(ctx context.Context, r ensemble.Receiver) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.self, t.ctx, t.cluster = r, ctx, r.Credentials().Cluster
	close(t.running)
	for _, m := range t.members {
		t.startLocked(m)
	}
}

// end stops the senders and waits for them to exit.
func (t *Transport) end() {
	t.mu.Lock()
	for _, m := range t.members {
		m.stop()
	}
	t.ctx = nil // keeps SetMembers from starting new senders
	t.mu.Unlock()
	t.senders.Wait()
}

func (t *Transport) startLocked(m *member) {
	var ctx context.Context
	ctx, m.stop = context.WithCancel(t.ctx)
	t.senders.Go(func() { t.send(ctx, t.self, m, streamRaft, m.raft) })
	t.senders.Go(func() { t.send(ctx, t.self, m, streamFrames, m.frames) })
}

// SetMembers implements ensemble.Transport.
func (t *Transport) SetMembers(others []ensemble.Member) {
	t.mu.Lock()
	defer t.mu.Unlock()
	members, renew := make(map[int]*member), false
	if t.self != nil {
		cluster := t.self.Credentials().Cluster
		renew, t.cluster = cluster != t.cluster, cluster
	}
	for _, m := range others {
		if old := t.members[m.Number]; !renew && old != nil && old.Address == m.Address {
			members[m.Number] = old
		} else {
			members[m.Number] = newMember(m)
		}
	}
	for number, old := range t.members {
		if members[number] != old && old.stop != nil {
			old.stop()
		}
	}
	was := t.members
	t.members = members
	if t.ctx != nil {
		for number, m := range members {
			if was[number] != m {
				t.startLocked(m)
			}
		}
	}
	async.Wake(t.membersChanged)
}

// SendRaft implements ensemble.Transport.
func (t *Transport) SendRaft(to int, m *pb.Message) {
	if other := t.member(to); other != nil {
		n := 64
		for _, e := range m.GetEntries() {
			n += len(e.GetData()) + 24
		}
		other.raft.put(outgoing{message: m, size: n})
	}
}

// SendFrame implements ensemble.Transport.
func (t *Transport) SendFrame(to int, frame []byte) {
	if other := t.member(to); other != nil {
		other.frames.put(outgoing{frame: frame, size: 64 + len(frame)})
	}
}
