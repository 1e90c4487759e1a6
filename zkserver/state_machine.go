package zkserver

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/internal/sys/memoryreport"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/await"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/internal/txn"
	"github.com/mwqueue/mw/zkserver/internal/watch"
	"github.com/mwqueue/mw/zkserver/tree"
)

// A replica is this member's copy of the replicated state: the tree, the sessions and the last
// zxid. It implements [ensemble.Machine], so the outcome of a command depends only on the commands
// before it. It also delivers replies and events to this member's connections.
type replica struct {
	pendingBytes *atomic.Int64 // points to Server.pendingBytes
	clock        func() time.Duration
	origins      func() uint64 // returns ensemble.Node.Origin; set before the first Apply
	live         *session.Liveness
	directSends  int           // the apply thread sends directly to at most this many connections; see flushOutputs
	secretReady  chan struct{} // closed when secretSet becomes true
	quotaLog     zerolog.Logger
	onExpiry     func(session.ID) // called for sessions that this member expired; may be nil
	connChanges  lockBatcher      // acquires mu for connections that open or close

	memoryLimits func() ensemble.MemoryLimits // nil for a [Memory] server

	// mu protects the fields below. Apply holds it exclusively for a few commands at a time.
	// Reads hold it shared.
	mu        sync.RWMutex
	origin    uint64 // identifies this process's commands in the log; changes when a snapshot from the leader is installed
	tree      *tree.Tree
	sessions  *session.Table
	zxid      int64  // zxid of the last write; the high half is the epoch
	term      uint64 // Raft term of the last batch
	secretSet bool   // the session table has the secret from which passwords are derived

	notifiedMemory memoryreport.Report // the report when its watches last fired

	// conns holds this member's connections by number. The owners field maps each session to the
	// connection that it is attached to.
	conns      map[uint32]*conn
	owners     map[session.ID]*conn
	lastNumber uint32

	// createdFrom maps each session created through this process to its client's address. createdBy
	// counts these sessions per address.
	createdFrom map[session.ID]netip.Addr
	createdBy   map[netip.Addr]int

	// To access the watch table, hold mu exclusively, or hold both watchMu and a read lock on mu.
	watches *watch.Table
	watchMu sync.Mutex
	awaits  *await.Table // same locking as the watches field

	// The fields below are owned by the apply thread. flushOutputs processes and clears the slices.
	identities     map[string][]tree.ID // cache for decodeIdentities
	dirty          []*conn              // connections with new output
	toClose        []closing
	socketsToClose []*conn      // connections that are marked closed but whose sockets are still open
	overQuota      []string     // paths whose soft quota was exceeded by clients of this member
	expired        []session.ID // sessions whose expiry this member proposed
	current        appliedWrite // the write being applied
	reusable       tree.Result  // the previous write's result, whose memory is reused
	batch          ensemble.Batch
	reconfig       pendingReconfig
}

// A closing is a connection that flushOutputs will close, together with the reason for closing it.
type closing struct {
	conn  *conn
	cause error
}

func newReplica(held *atomic.Int64, clock func() time.Duration) *replica {
	return &replica{
		pendingBytes: held,
		clock:        clock,
		live:         session.NewLiveness(),
		directSends:  memberDirectSends,
		secretReady:  make(chan struct{}),
		tree:         tree.New(),
		sessions:     session.NewTable(nil),
		conns:        make(map[uint32]*conn),
		owners:       make(map[session.ID]*conn),
		createdFrom:  make(map[session.ID]netip.Addr),
		createdBy:    make(map[netip.Addr]int),
		watches:      watch.NewTable(),
		awaits:       await.NewTable(),
		identities:   make(map[string][]tree.ID),
	}
}

// applyChunk is the usual number of commands applied per acquisition of replica.mu. It is large enough to
// make locking cheap, and small enough that reads wait well under a millisecond.
const applyChunk = 64

// Apply applies a batch, answers the requests of this member and sends events.
func (r *replica) Apply(b ensemble.Batch) {
	r.batch = b
	r.beginTerm(b.Term)
	r.applyMembers(&r.batch, r.clock())
	for cmds := b.Commands; len(cmds) > 0; {
		cmds = r.applySome(cmds, b.Time)
		r.flushOutputs()
	}
}

// applySome applies the first chunk of commands under the lock, and returns the remaining commands. After a
// long wait for the lock, it applies all commands: see [lockBatcher].
func (r *replica) applySome(cmds []ensemble.Command, ms int64) (rest []ensemble.Command) {
	run := cmds[:min(len(cmds), applyChunk)]
	if len(run) > 1 {
		r.prefetch(run)
	}
	asked := r.clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.clock()
	if now-asked >= longLockWait {
		run = cmds
	}
	for i := range run {
		r.apply(&run[i], ms, now)
	}
	r.notifyOfMemory()
	return cmds[len(run):]
}

// prefetch warms the CPU caches with the znodes that the given commands will write. It needs no
// lock, because only the apply thread changes the tree.
func (r *replica) prefetch(run []ensemble.Command) {
	paths := make([][]byte, 0, applyChunk)
	for i := range run {
		cmd, _ := command.Parse(run[i].Data) // replica.apply handles any parse error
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

// nextZxid allocates the zxid for the next write. If the epoch's counter overflows, a new epoch
// begins.
func (r *replica) nextZxid() int64 {
	r.zxid++
	if uint32(r.zxid) == 0 {
		r.zxid++ // an epoch's counter starts at 1
	}
	return r.zxid
}

// beginWrite allocates a zxid and returns the record for the next write. The record is valid until
// the next call.
func (r *replica) beginWrite() *appliedWrite {
	r.current = appliedWrite{zxid: r.nextZxid()}
	return &r.current
}

// Capture starts a snapshot. The tree is copied incrementally while writes continue.
func (r *replica) Capture() io.WriterTo { return r.capture() }

func (r *replica) capture() snapshot.Capture {
	r.mu.Lock()
	defer r.mu.Unlock()
	return snapshot.State{Keyed: r.secretSet, Term: r.term, Zxid: r.zxid, Sessions: r.sessions, Tree: r.tree}.Capture()
}

// Restore replaces the state with a snapshot. It closes this member's connections, because it
// cannot determine which events they missed or how their pending requests ended. If it returns an
// error, the state is unchanged.
func (r *replica) Restore(src io.Reader) error {
	state, err := snapshot.Read(src)
	if err != nil {
		return err
	}
	if n, err := io.ReadFull(src, make([]byte, 1)); n > 0 {
		return errors.New("read snapshot: unexpected data after the end")
	} else if err != io.EOF { // a checksumming reader reports corruption only at the end
		return fmt.Errorf("read snapshot: %w", err)
	}
	r.mu.Lock()
	if r.origins != nil { // nil during startup
		r.origin = r.origins()
	}
	if state.Keyed {
		r.markSecretSet()
	}
	r.term, r.zxid = state.Term, state.Zxid
	r.sessions, r.tree = state.Sessions, state.Tree
	r.watches, r.awaits = watch.NewTable(), await.NewTable()
	r.live.Follow()
	clear(r.createdFrom)
	clear(r.createdBy)
	for _, c := range r.conns {
		r.toClose = append(r.toClose, closing{c, errRestored})
	}
	r.mu.Unlock()
	r.flushOutputs()
	return nil
}

// This file keeps writes moving while thousands of connections compete for replica.mu.
//
// A writer that acquires a sync.RWMutex waits for readers that were preempted, or that the previous writer
// has blocked. On an overloaded server, those readers run only after every other runnable goroutine, so each
// exclusive acquisition can take 100 ms or more. The number of acquisitions must therefore not grow with the
// number of connections or commands. See TestLongManyWorkers in package mwtest.

// longLockWait is the wait for replica.mu after which the apply thread applies the rest of its batch
// without releasing the lock. Applying the largest batch takes about as long.
const longLockWait = 10 * time.Millisecond

// A lockBatcher runs functions under a lock. All functions that are waiting share one acquisition. The
// zero value is ready to use.
type lockBatcher struct {
	mu      sync.Mutex // protects the waiting field; locked after the shared lock
	waiting *lockBatch // the batch whose first caller is waiting for the lock, or nil
}

type lockBatch struct {
	funcs []func()
	done  chan struct{} // closed by the first caller after it has run all functions
}

// do runs f while lock is held, possibly on another goroutine, and returns after f has returned. All
// calls must pass the same lock.
func (b *lockBatcher) do(lock sync.Locker, f func()) {
	b.mu.Lock()
	batch, isFirst := b.waiting, b.waiting == nil
	if isFirst {
		batch = &lockBatch{done: make(chan struct{})}
		b.waiting = batch
	}
	batch.funcs = append(batch.funcs, f)
	b.mu.Unlock()
	if !isFirst {
		<-batch.done
		return
	}
	defer close(batch.done)
	lock.Lock()
	defer lock.Unlock()
	b.mu.Lock()
	b.waiting = nil
	b.mu.Unlock()
	for _, f := range batch.funcs {
		f()
	}
}
