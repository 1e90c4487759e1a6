package zkserver

import (
	"math"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/await"
	"github.com/mwqueue/mw/zkserver/command"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/session"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/txn"
	"github.com/mwqueue/mw/zkserver/watch"
)

// A replica is this member's copy of the state: the tree, the sessions, and the
// position in the total order. It is an [ensemble.Machine]: the outcome of a command
// depends on the commands before it and on nothing else. Besides, it answers the
// connections of this member.
type replica struct {
	maxWatches  int           // per connection
	allWatches  int           // of all connections
	watchBytes  int           // of their paths
	held        *atomic.Int64 // bytes of unanswered requests
	clock       func() time.Duration
	origins     func() uint64 // the origin of commands proposed here from now on; set before the first Apply
	live        *session.Liveness
	directSends int           // the most connections that the apply thread writes to itself; see flushOutputs
	haveKey     chan struct{} // closed when keyed is set
	quotaLog    zerolog.Logger
	onExpiry    func(session.ID) // called for sessions that this member expired; may be nil

	// mu protects the fields below. Apply holds it to write, for some
	// commands at a time; reads hold it to read.
	mu       sync.RWMutex
	origin   uint64 // marks the commands of this process; changes with each snapshot from another member
	tree     *tree.Tree
	sessions *session.Table
	zxid     int64  // of the last write; the high half is the epoch
	term     uint64 // of the last batch
	keyed    bool   // sessions has its secret

	// The connections of this member, and those that own a session.
	conns      map[uint32]*conn
	owners     map[session.ID]*conn
	lastNumber uint32

	// createdFrom has the address from which a session was created through this
	// process, and createdBy how many there are of each address.
	createdFrom map[session.ID]netip.Addr
	createdBy   map[netip.Addr]int

	// watches are protected by mu held to write, or by mu held to read and
	// watchMu.
	watches *watch.Table
	watchMu sync.Mutex
	awaits  *await.Table // protected as watches are

	// The fields below belong to the apply thread. flushOutputs empties the lists.
	identities map[string][]tree.ID // decoded identities of commands
	touched    []*conn              // have new output
	toClose    []closing
	toHangUp   []*conn      // are shut, but not their sockets
	overQuota  []string     // paths whose soft quota was exceeded by clients of this member
	expired    []session.ID // by this member
	now        applied      // the write that is being applied
	spent      tree.Result  // of the write before: its memory is used again
	batch      ensemble.Batch
	reconfig   pendingReconfig
}

// closing is a connection that is to be closed.
type closing struct {
	conn  *conn
	cause error
}

func newReplica(maxWatches int, held *atomic.Int64, clock func() time.Duration) *replica {
	return &replica{
		maxWatches:  maxWatches,
		allWatches:  math.MaxInt,
		watchBytes:  maxAllWatchBytes,
		held:        held,
		clock:       clock,
		live:        session.NewLiveness(),
		directSends: memberDirectSends,
		haveKey:     make(chan struct{}),
		tree:        tree.New(),
		sessions:    session.NewTable(nil),
		conns:       make(map[uint32]*conn),
		owners:      make(map[session.ID]*conn),
		createdFrom: make(map[session.ID]netip.Addr),
		createdBy:   make(map[netip.Addr]int),
		watches:     watch.NewTable(),
		awaits:      await.NewTable(),
		identities:  make(map[string][]tree.ID),
	}
}

// applyRun is how many commands are applied under one hold of the lock: enough
// to make the cost of the lock negligible, few enough for reads to wait well under a
// millisecond.
const applyRun = 64

// Apply applies a batch, answers the requests of this member and sends events.
func (r *replica) Apply(b ensemble.Batch) {
	r.batch = b
	r.beginTerm(b.Term)
	r.applyMembers(&r.batch, r.clock())
	for cmds := b.Commands; len(cmds) > 0; {
		run := cmds[:min(len(cmds), applyRun)]
		cmds = cmds[len(run):]
		if len(run) > 1 {
			r.prefetch(run)
		}
		now := r.clock()
		r.mu.Lock()
		for i := range run {
			r.apply(&run[i], b.Time, now)
		}
		r.mu.Unlock()
		r.flushOutputs()
	}
}

// prefetch loads the znodes that some commands write into the processor's caches. It needs no lock: only the apply
// thread changes the tree.
func (r *replica) prefetch(run []ensemble.Command) {
	paths := make([][]byte, 0, applyRun)
	for i := range run {
		cmd, _ := command.Parse(run[i].Data) // apply handles an error
		if path := txn.Path(cmd.Frame); path != nil {
			paths = append(paths, path)
		}
	}
	r.tree.Prefetch(paths)
}

// beginTerm starts a new epoch of zxids at the first batch of a term.
func (r *replica) beginTerm(term uint64) {
	if term == r.term {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term = term
	r.zxid = (r.zxid>>32 + 1) << 32
}

// nextZxid gives the next write its place in the total order. When the counter
// of the epoch is used up a new epoch begins.
func (r *replica) nextZxid() int64 {
	r.zxid++
	if uint32(r.zxid) == 0 {
		r.zxid++ // the count of an epoch starts at 1
	}
	return r.zxid
}

// beginWrite gives the next write its zxid. The result is valid until the next call.
func (r *replica) beginWrite() *applied {
	r.now = applied{zxid: r.nextZxid()}
	return &r.now
}
