package zkserver

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/gctune"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/tree"
)

// A Server is one member of the coordination service.
type Server struct {
	cfg   Config
	rules tree.Rules    // of the commands this member proposes
	start time.Time     // zero of the clock
	gc    *gctune.Tuner // nil unless Config.OwnProcess

	// Each logger but the first lets a few lines a second through. What floods one
	// does not silence another.
	log      zerolog.Logger
	noisy    zerolog.Logger // for what clients can cause at will
	clients  zerolog.Logger // for what one client does
	expiries zerolog.Logger // for sessions that expire

	listener    net.Listener    // nil with TLS.Only
	tlsListener net.Listener    // nil for none
	certs       *certs.Reloader // nil without TLS
	peers       net.Listener    // for the other members; nil for none
	endpoints   *operators.Endpoints

	// The replicated state, and the way to it.
	node    *ensemble.Node
	writes  proposer // node; a test may put something else there
	member  member   // as well
	replica *replica

	// The connections together.
	connLimit    *connLimit
	syncs        *syncs
	linearizable bool         // reads are confirmed as syncs are
	held         atomic.Int64 // bytes of all requests not answered yet
	output       atomic.Int64 // bytes that wait for clients, more or less
	input        input        // room for large requests
	paused       atomic.Bool  // clients may wait because output was above Config.MaxOutput; upkeepLoop lets them go on

	// The contact with the leader, or with the members that this one leads.
	service     atomic.Int32 // of type service: which clients are served
	leaderHeard time.Time    // owned by contactLoop
	reporter    reporter     // owned by contactLoop
	confirmed   bool         // that this member leads, but slowly; owned by expireLoop

	recovering atomic.Bool   // the log is not applied yet
	connsDone  chan struct{} // closed when the server has stopped accepting and the last connection is closed
	nodeEnded  chan struct{} // closed when nothing is applied any more

	stats operators.Stats
	words *operators.Words
}

// A proposer takes commands and has them applied in the order of the calls of each
// caller, or not at all. It keeps data. It blocks while it has too much to do. With
// ensemble.ErrDiskFull it did not take the command; there is some room left then for
// those that are Reserved, which are about sessions.
type proposer interface {
	Enqueue(ctx context.Context, p ensemble.Proposal) error
}

// A member is one of an ensemble, which may be its only one: see ensemble.Node.
type member interface {
	Role() ensemble.Role
	RoleChanged() <-chan struct{}
	Tell(b []byte) *ensemble.UnloggedMessage
	Heard() time.Time
	DiskHangs() time.Duration
	ReadIndex(ctx context.Context) error
}

// Addr is where the server listens; with TLS.Only, where it does so for TLS.
func (s *Server) Addr() net.Addr {
	if s.listener == nil {
		return s.tlsListener.Addr()
	}
	return s.listener.Addr()
}

// clock is the time since the server was opened. It never falls.
func (s *Server) clock() time.Duration { return time.Since(s.start) }

// clockAt is the inverse of clock.
func (s *Server) clockAt(d time.Duration) time.Time { return s.start.Add(d) }

// inBursts returns a logger that lets a few lines a second through, independently of
// other such loggers.
func inBursts(l zerolog.Logger) zerolog.Logger {
	return l.Sample(&zerolog.BurstSampler{Burst: 10, Period: time.Second})
}
