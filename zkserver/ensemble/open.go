package ensemble

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/mwqueue/mw/zkserver/ensemble/internal/commands"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/diskhang"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/raftlog"
	"github.com/mwqueue/mw/zkserver/ensemble/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// recentBytes is the size of the in-memory cache of the log's tail.
const recentBytes = 16 << 20

// Open locks the data directory, restores the machine from the newest snapshot and opens the log.
// The entries after the snapshot are applied later, by [Node.Run]. The text of a returned error is
// a single line.
func Open(cfg Config) (*Node, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	log, err := wal.Open(cfg.logOptions())
	if err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, wal: log, memory: &memoryTable{number: cfg.Number, own: cfg.MemoryLimit},
		reads: newReadIndexQueue(), net: newInbox(), roster: newRoster(cfg),
		roles: newRoles(), unlogged: newUnlogged(), leaderTransfer: newLeaderTransfer(), disk: &diskhang.Watch{},
		list:   fileList{FileList: membership.FileList{Members: cfg.Members}, compared: make(chan struct{})},
		joined: make(chan struct{}), ready: make(chan struct{}), stopped: make(chan struct{}),
	}
	n.maxCommand = cfg.maxCommand(log)
	n.backlog = newBacklog(cfg.BacklogBytes)
	if err := n.open(); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	return n, nil
}

func (n *Node) open() error {
	n.logRecovery(n.wal.Recovered())
	id, err := membership.DecodeIdentity(n.wal.Identity())
	if err != nil {
		return err
	}
	if id.Stale != "" && !n.wal.ReadOnly() {
		return staleError(n.cfg.Dir, id.Stale)
	}
	if err := n.cfg.checkIdentity(id); err != nil {
		return err
	}
	if _, last := n.wal.Bounds(); last == 0 {
		if err := n.wal.Reset(wal.HardState{Term: bootstrapTerm, Commit: membership.BootstrapIndex}, membership.BootstrapIndex, bootstrapTerm); err != nil {
			return err
		}
	}
	alone := id.Directory == 0
	if id, err = n.enlist(id); err != nil {
		return err
	}
	n.id, n.directory, n.founded = id, id.Directory, id.InEnsemble()
	n.wasStandalone = n.founded && len(n.cfg.Members) > 1 && alone
	n.peers = &peers{number: n.cfg.Number, configured: n.cfg.Members, transport: n.cfg.Transport}
	if !id.InEnsemble() || n.wasStandalone {
		return nil // Node.Run must first join or found an ensemble
	}
	return n.openWithEarlyTransport()
}

// openEnsemble restores the machine and builds the node's components. The node must belong to an
// ensemble or be standalone.
func (n *Node) openEnsemble() error {
	recent := recentBytes
	if n.cfg.Transport == nil {
		recent = 0 // without followers, applied entries are never read again
	}
	n.storage = raftlog.New(n.wal, recent)
	agreed, err := n.wal.List()
	if err != nil {
		return err
	}
	n.list.stored, n.list.AgreedVersion = string(agreed), string(agreed)
	n.peers.self, n.roster.self = n.id.RaftID, n.id.RaftID
	n.roster.set(n.id.FoundingState())
	start, err := n.restore()
	if err != nil {
		return err
	}
	n.peers.set(n.roster.get())
	n.makeThreads(start)
	if n.cfg.Transport == nil {
		n.makeStandalone()
		return nil
	}
	return n.makeRaft(start)
}

// enlist converts a standalone identity to a member identity if the server is started with a member
// list. If the list has other members, the new identity is not stored until bootstrap has contacted
// those members.
func (n *Node) enlist(id membership.Identity) (membership.Identity, error) {
	if len(n.cfg.Members) == 0 || id.Directory != 0 {
		return id, nil
	}
	id = id.Enlist(n.cfg.Number)
	if len(n.cfg.Members) > 1 {
		return id, nil
	}
	n.cfg.Log.Info().Int("member", id.Number).Msg("standalone server becomes a member")
	return id, n.wal.SetIdentity(id.Encode())
}

// makeThreads creates the appender, the applier and the snapshot store. The start parameter is the
// last entry that the machine has applied.
func (n *Node) makeThreads(start snapshot.Position) {
	n.snaps = snapshot.NewStore(n.storage, n.roster.get, n.cfg.SnapshotEntries, n.cfg.SnapshotBytes, n.cfg.Log)
	n.append = newAppender(newMailbox(), n.storage, n.deliver, n.cfg.Log)
	n.append.disk = n.disk
	n.disk.Behind = func() bool { s := n.Status(); return s.Commit > s.Applied }
	n.apply = &applier{
		in: newMailbox(), machine: n.cfg.Machine, deliver: n.deliver, snapshots: n.snaps, log: n.cfg.Log,
		backlog: n.backlog, roster: n.roster, checkVersion: n.cfg.checkVersion, listVersion: n.cfg.ListVersion,
		Position: start, startTerm: n.wal.HardState().Term,
	}
}

// makeStandalone prepares the writer and helper goroutines of a standalone server: see
// [standalone].
func (n *Node) makeStandalone() {
	n.apply.ready = n.ready
	n.standalone = &standalone{
		id: n.id.RaftID, appender: n.append, applier: n.apply, backlog: n.backlog, reads: n.reads, roster: n.roster,
		batchLimit: n.batchLimit(), inlineBytes: n.cfg.InlineBytes, raiseTo: n.cfg.RaiseTo,
		wake: make(chan struct{}, 1), free: make(chan struct{}, 1),
		lead: func(term uint64) {
			n.cfg.Log.Info().Uint64("term", term).Msg("leading")
			n.roles.set(Role{Term: term, Leading: true, Leader: n.cfg.Number, HasLeader: true})
		},
	}
	signal(n.standalone.free)
}

func (n *Node) batchLimit() int { return min(commands.MaxBatchBytes, n.maxCommand) }

// makeRaft creates an ensemble member's RawNode and Raft loop.
func (n *Node) makeRaft(start snapshot.Position) error {
	hard := n.wal.HardState()
	// The commit index is persisted lazily, so a snapshot may be ahead of it.
	commit, err := n.committedIndex(max(hard.Commit, start.Index))
	if err != nil {
		return err
	}
	n.storage.Conf = n.roster.get().Conf
	n.storage.Require(n.roster.get().Index)
	n.storage.Initial = &pb.HardState{Term: new(hard.Term), Vote: new(hard.Vote), Commit: new(commit)}

	cfg := raftConfig()
	if limit := n.cfg.MemoryLimit; limit > 0 { // A slow follower and its leader both hold the entries in flight.
		cfg.MaxInflightBytes = min(cfg.MaxInflightBytes, max(cfg.MaxSizePerMsg, uint64(limit/32)))
	}
	cfg.ID, cfg.Storage, cfg.Applied, cfg.Logger = n.id.RaftID, n.storage, start.Index, raftlog.Logger{Log: n.cfg.Log}
	rn, err := raft.NewRawNode(cfg)
	if err != nil {
		return fmt.Errorf("ensemble: start raft: %w", err)
	}
	n.reads.applied = start.Index
	n.transfers = snapshot.NewSender(n.storage, n.cfg.Transport, n.peers.numberOf, n.cfg.Log)
	n.transfers.Done = func(to uint64, status raft.SnapshotStatus) { n.net.put(received{snapshotTo: to, status: status}) }
	n.makeLoop(rn, hard.Term, commit)
	n.connectThreads()
	if n.loop.onlyVoter {
		n.apply.ready = n.ready
	} else {
		n.reads.add(n.ready)
	}
	return nil
}

func (n *Node) makeLoop(rn *raft.RawNode, term, commit uint64) {
	m := n.roster.get()
	n.loop = &loop{
		id: n.id, raft: rn, roster: n.roster, storage: n.storage, peers: n.peers, log: n.cfg.Log,
		in: newMailbox(), append: n.append.in, apply: n.apply.in, net: n.net, backlog: n.backlog, reads: n.reads,
		batchLimit: n.batchLimit(), maxCommand: n.maxCommand, check: n.cfg.Check,
		lastContact: make(map[uint64]uint64), term: term, startCommit: commit,
		onlyVoter: m.OnlyVoter(n.id.RaftID), member: membership.InConf(m.Conf, n.id.RaftID),
		planner: membership.Planner{ID: n.id, Configured: n.cfg.Members, Log: n.cfg.Log}, version: n.cfg.Version, raiseTo: n.cfg.RaiseTo, list: &n.list,
		leaderTransfer: n.leaderTransfer, unlogged: n.unlogged, onUnlogged: n.cfg.Hear, memory: n.memory,
		transfers: n.transfers, releaseSnapshot: n.snaps.Unused, markStale: n.markStale, roles: n.roles,
	}
	n.loop.space.own = n.ownSpace
	n.loop.publish()
}

// connectThreads sets the callbacks that link the append thread, the apply thread and the Raft
// loop.
func (n *Node) connectThreads() {
	n.append.done = func(messages int) { n.loop.stall.done.Add(uint64(messages)) }
	n.append.restore = func(s *pb.Snapshot, responses []*pb.Message) {
		n.apply.in.put(&pb.Message{Snapshot: s, Responses: responses})
	}
	n.apply.load, n.apply.restored, n.apply.changed = n.restoreSnapshot, n.append.resume, n.membersChanged
}

// hasRaft reports whether the node has joined an ensemble and is not standalone.
func (n *Node) hasRaft() bool { return n.inEnsemble() && n.standalone == nil }

// committedIndex returns the commit index to start Raft with. If this member is the only voter,
// every durable entry counts as committed, up to and including the first entry that adds another
// voter. Later entries do not count, because the new voter may have helped to commit different
// entries at those indexes.
func (n *Node) committedIndex(atLeast uint64) (uint64, error) {
	_, last := n.wal.Bounds()
	if !n.roster.get().OnlyVoter(n.id.RaftID) {
		return atLeast, nil
	}
	for i := atLeast; i < last; {
		entries, err := n.storage.Entries(i+1, last+1, replayBytes)
		if err != nil {
			return 0, err
		}
		for _, e := range entries {
			if i = e.GetIndex(); membership.AddsVoter(e) {
				return i, nil
			}
		}
	}
	return atLeast, nil
}

// membersChanged is the apply thread's callback for membership changes. cc is the entry that
// changes Raft's configuration, or nil.
func (n *Node) membersChanged(m *membership.State, cc *pb.Entry) {
	n.peers.set(m)
	if cc != nil {
		n.loop.in.put(&pb.Message{Type: pb.MsgStorageApply.Enum(), Entries: []*pb.Entry{cc}})
	}
}

// deliver routes the responses of the append and apply threads to the local Raft loop or to a peer.
func (n *Node) deliver(messages []*pb.Message) {
	local := false
	for _, m := range messages {
		if m.GetTo() == n.peers.self {
			n.loop.in.add(m)
			local = true
		} else {
			n.peers.send(m)
		}
	}
	if local {
		n.loop.runOrWake()
	}
}

func raftConfig() *raft.Config {
	return &raft.Config{
		ElectionTick:              electionTicks,
		HeartbeatTick:             heartbeatTicks,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             1 << 20,
		MaxCommittedSizePerReady:  8 << 20,
		MaxUncommittedEntriesSize: 64 << 20,
		MaxInflightMsgs:           256,
		MaxInflightBytes:          64 << 20,
		CheckQuorum:               true,
		PreVote:                   true,
		// Raft must not forward proposals, because each batch must carry the term of the leader
		// that built it. Followers forward their commands in frames instead.
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
	}
}

func (n *Node) logRecovery(r wal.Recovery) {
	if r.Torn != nil {
		n.cfg.Log.Warn().Str("path", r.Torn.File).Stringer("err", r.Torn).Msg("truncated torn tail of the log")
	}
	if r.Rewritten != "" {
		n.cfg.Log.Info().Str("path", r.Rewritten).Msg("last log segment rewritten after an unclean stop")
	}
}
