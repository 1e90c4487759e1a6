package membership

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// These durations are counted in calls of [Bootstrap.Tick], which are 100 ms apart.
const (
	helloTicks = 5 // how long a received hello frame stays valid

	// GatherTicks is how long the founder waits for the remaining servers once a majority is up. A
	// missing server may be a former standalone server that is still loading its data; such a
	// server replies within a second. If the ensemble were founded without that server, clients
	// would see an empty tree.
	GatherTicks = 100

	// dataTicks replaces GatherTicks for a server that already has data. It is long enough to
	// detect a second server with data, because such a server dials its peers every second.
	dataTicks = 30

	// waitTicks is how long a server waits to be added to an ensemble before it logs a warning. A
	// member that restarts with an empty directory normally rejoins within this time.
	waitTicks = 50
)

// A Bootstrap joins or founds an ensemble for a server that belongs to none. The server announces
// itself to the other listed servers with hello frames.
//
// The founder is the listed voter with the lowest number. It founds an ensemble once all listed
// voters have sent hellos, or once a majority has sent hellos for GatherTicks in a row. Servers
// that are waiting for an existing ensemble do not count. After a reply that an ensemble exists,
// the founder never founds another. A second ensemble can therefore only form if a majority of the
// listed voters, including the founder, have empty directories and cannot reach the first ensemble.
//
// A server whose directory comes from a backup or a standalone server is already a single-voter
// ensemble, and could elect itself immediately. Instead, it waits until a majority of the listed
// voters are up and all the others are new. It fails with ErrSecond if another server belongs to an
// ensemble or has data of its own. The new servers that receive its greeting found no ensemble.
//
// Servers with data of Apache ZooKeeper follow further rules: see [Predecessor].
type Bootstrap struct {
	ID      Identity
	HasData bool     // the identity in the ID field already belongs to an ensemble, with this server as the only voter
	Members []Member // the configured list, including this server, sorted by number
	Founder int      // the founder's number, or -1 if the list has no voter

	Predecessor Predecessor // must be set before the first use

	Waits  bool  // an ensemble exists, so this server must not found another
	Joined bool  // bootstrap has succeeded, and the identity in the ID field belongs to an ensemble
	Err    error // bootstrap has failed, and this server must not participate

	hash     uint64 // hash of the Members list; hellos with a different hash are ignored
	ticks    int
	refused  int     // tick of the first FrameWait reply, or 0
	majority int     // consecutive ticks for which a majority of the voters has been up
	hellos   []hello // the last hello from each server in Members
	log      zerolog.Logger
	warned   map[warning]bool

	// withData maps the servers whose last greeting was a FrameHasData or a FrameUnimported to that kind. A server
	// stays listed while it is down, because it may have crashed, or have been stopped for the import.
	withData  map[int]byte
	dataUntil int // tick until which the last frame from a server with data counts as recent
}

type hello struct {
	directory uint64
	at        int // tick of arrival, or 0 if no hello has arrived
}

// A warning identifies a log message, so that the message is logged only once.
type warning struct {
	from    int
	message string
}

// NewBootstrap starts a bootstrap. If the join parameter is true, the server waits for an existing
// ensemble and never founds a new one.
func NewBootstrap(id Identity, members []Member, join bool, log zerolog.Logger) *Bootstrap {
	members = slices.SortedFunc(slices.Values(members), func(a, b Member) int { return cmp.Compare(a.Number, b.Number) })
	b := &Bootstrap{
		ID: id, HasData: id.InEnsemble(), Members: members, Founder: -1, Waits: join,
		hash: hashOf(members), hellos: make([]hello, len(members)), log: log, withData: map[int]byte{},
	}
	if i := slices.IndexFunc(members, func(m Member) bool { return !m.Observer }); i >= 0 {
		b.Founder = members[i].Number
	}
	return b
}

func hashOf(members []Member) uint64 {
	h := fnv.New64a()
	for _, m := range members {
		fmt.Fprint(h, m.Number, m.Observer)
	}
	return h.Sum64()
}

// Hello returns the frame to send to all other servers after each tick.
func (b *Bootstrap) Hello() []byte {
	switch {
	case b.HasData: // with a FrameHello, the other servers would count this server as empty
		return AppendGreeting(FrameHasData, b.ID.Directory, 0)
	case b.Predecessor.HasData:
		return AppendGreeting(FrameUnimported, b.ID.Directory, uint64(b.Predecessor.Zxid))
	case !b.mayFound():
		return AppendGreeting(FrameHello, b.ID.Directory, waitingHash)
	}
	return AppendGreeting(FrameHello, b.ID.Directory, b.hash)
}

// mayFound reports whether this server may take part in founding an empty ensemble.
func (b *Bootstrap) mayFound() bool {
	return !b.Waits && !b.Predecessor.HasData && !b.Predecessor.NoEmptyTree && len(b.withData) == 0
}

// Tick advances the bootstrap, and may complete it. It must be called every 100 ms.
func (b *Bootstrap) Tick() {
	b.ticks++
	if b.refused > 0 && b.ticks == b.refused+waitTicks && !b.Joined {
		b.log.Warn().Int("member", b.ID.Number).Msg("this server is not a member of the existing ensemble: it waits until it is added; run \"mw server members add\", or restart a majority of the members with a list that includes it")
	}
	mayBegin := b.HasData || b.mayFound() && b.ID.Number == b.Founder
	if b.Joined || b.Err != nil || !mayBegin {
		b.majority = 0
		return
	}
	voters, missing := 0, []int{}
	for i, m := range b.Members {
		if m.Observer {
			continue
		}
		voters++
		if b.directory(i) == 0 {
			missing = append(missing, m.Number)
		}
	}
	if len(missing) >= voters-voters/2 {
		b.majority = 0
		return
	}
	switch all := len(missing) == 0; {
	case b.HasData && (all || b.majority == dataTicks):
		b.Joined = true
		b.log.Info().Int("member", b.ID.Number).Ints("missing", missing).Msg("the other members are new: starting the ensemble with this member's data")
		return
	case all || b.majority == GatherTicks:
		b.found(NewID() | 1)
		return
	}
	if b.majority++; b.majority == 1 && !b.HasData {
		b.log.Info().Ints("missing", missing).Msg("a majority of the new members is up: waiting up to 10 s for the others before founding an ensemble")
	}
}

// directory returns the directory ID of Members[i], or 0 if that server has not sent a hello
// recently.
func (b *Bootstrap) directory(i int) uint64 {
	if b.Members[i].Number == b.ID.Number {
		return b.ID.Directory
	}
	if h := b.hellos[i]; h.at > 0 && b.ticks-h.at <= helloTicks {
		return h.directory
	}
	return 0
}

// found creates a new ensemble with the given ID. A listed server that is down claims its member
// number when it starts.
func (b *Bootstrap) found(cluster uint64) {
	var servers []Server
	for i, m := range b.Members {
		s := Server{Number: m.Number, Directory: b.directory(i), Address: m.Address, Spec: m.Spec}
		if m.Observer {
			s.Kind = Observer
		}
		servers = append(servers, s)
	}
	b.ID, b.Joined = b.ID.Found(cluster, servers), true
	b.log.Info().Int("member", b.ID.Number).Msg("ensemble founded")
}

// Receive handles a greeting frame. It drops malformed frames.
func (b *Bootstrap) Receive(from int, frame []byte) {
	if len(frame) < GreetingBytes || b.Joined || b.Err != nil {
		return
	}
	kind, directory, number := frame[0], binary.BigEndian.Uint64(frame[1:]), binary.BigEndian.Uint64(frame[9:])
	if kind == FrameHasData || kind == FrameWait {
		b.dataUntil = b.ticks + waitTicks
	}
	switch {
	case !b.HasData && (kind == FrameHasData || kind == FrameUnimported):
		b.withData[from] = kind
	case kind == FrameUnimported:
		b.handleUnimported(from, directory, int64(number))
	case b.HasData && kind == FrameHello:
		// Ignore the hash of the sender's member list, because a joining server may have an
		// incomplete list.
		b.handleHello(from, directory, b.hash)
	case b.HasData && kind == FrameHasData:
		b.failAsSecond(from, "also has data: keep the data of only one member, and start the others with empty directories")
	case b.HasData:
	case kind == FrameHello:
		delete(b.withData, from)
		b.handleHello(from, directory, number)
	case directory == b.ID.Directory:
		b.handleReply(from, kind, number, frame[GreetingBytes:])
	}
}

func (b *Bootstrap) handleHello(from int, directory, hash uint64) {
	i := slices.IndexFunc(b.Members, func(m Member) bool { return m.Number == from })
	switch {
	case i < 0 || directory == 0:
	case hash == waitingHash:
		if b.ID.Number == b.Founder && b.mayFound() {
			b.warn(from, "member is waiting for an existing ensemble and does not count toward founding a new one")
		}
	case hash != b.hash:
		b.warn(from, "member is configured with a different member list")
	default:
		b.hellos[i] = hello{directory: directory, at: b.ticks + 1}
	}
}

// handleReply handles an ensemble member's reply to this server's hello.
func (b *Bootstrap) handleReply(from int, kind byte, cluster uint64, welcome []byte) {
	switch kind {
	case FrameWelcome:
		if b.ID, b.Joined = b.ID.join(cluster, welcome); b.Joined {
			b.log.Info().Int("member", from).Msg("ensemble found")
		}
	case FrameTaken:
		b.warn(from, "another running server has this member's number in the ensemble: was the number given twice?")
	case FrameLacks:
		b.handleLacks(int64(cluster))
	case FrameWait:
		if b.refused == 0 {
			b.refused = b.ticks + 1
		}
	default:
		return
	}
	b.Waits = true
}

func (b *Bootstrap) warn(from int, message string) {
	if w := (warning{from, message}); !b.warned[w] {
		if b.warned == nil {
			b.warned = make(map[warning]bool)
		}
		b.warned[w] = true
		b.log.Error().Int("member", from).Msg(message)
	}
}

// ErrSecond means that a non-empty data directory would form a second ensemble, separate from the
// other members' ensemble (split brain).
var ErrSecond = errors.New("ensemble: this member's data would form a second ensemble")

// MeetOther records that a listed member belongs to a different ensemble.
func (b *Bootstrap) MeetOther(from int) { b.failAsSecond(from, otherEnsemble) }

func (b *Bootstrap) failAsSecond(from int, reason string) {
	if b.HasData && b.Err == nil && !b.Joined && slices.ContainsFunc(b.Members, func(m Member) bool { return m.Number == from }) {
		b.Err = secondError(b.ID.Number, from, reason)
	}
}

const otherEnsemble = "belongs to another ensemble: start this member with an empty directory, or, to keep its data, start all other members with empty directories"

// SecondEnsemble returns the error for a member with data that has met a member of a different
// ensemble.
func SecondEnsemble(number, from int) error { return secondError(number, from, otherEnsemble) }

func secondError(number, from int, reason string) error {
	return fmt.Errorf("%w: member %d, started with data from a backup, an import or a standalone server, found that member %d %s", ErrSecond, number, from, reason)
}

// Servers exchange these greeting frames until they belong to the same ensemble. directory
// identifies the server that sent the hello. Integers are big-endian:
//
//	u8 FrameHello   | u64 directory | u64 hash of its list   broadcast: the sender has no ensemble
//	u8 FrameHello   | u64 directory | u64 0                  broadcast: the sender waits for an existing ensemble
//	u8 FrameHasData | u64 directory | u64 0                  broadcast: the sender was standalone and has data
//	u8 FrameUnimported | u64 directory | u64 zxid            broadcast: the sender has only Apache ZooKeeper's data
//	u8 FrameWelcome | u64 directory | u64 cluster | Welcome  reply: the recipient is a member
//	u8 FrameWait    | u64 directory | u64 0                  reply: an ensemble exists, without the recipient
//	u8 FrameTaken   | u64 directory | u64 0                  reply: an active member has the recipient's number
//	u8 FrameLacks   | u64 directory | u64 BaseZxid           reply: the ensemble lacks the recipient's transactions
const (
	FrameHello   = 3
	FrameWelcome = 4
	FrameWait    = 5
	FrameTaken   = 6
	FrameHasData = 14

	FrameUnimported = 20
	FrameLacks      = 21

	// GreetingBytes is the length of every greeting frame except FrameWelcome, which is longer.
	GreetingBytes = 1 + 8 + 8

	waitingHash = 0 // sent instead of the member list's hash by a server that waits for an existing ensemble
)

// AppendGreeting returns a new greeting frame.
func AppendGreeting(kind byte, directory, number uint64) []byte {
	b := binary.BigEndian.AppendUint64([]byte{kind}, directory)
	return binary.BigEndian.AppendUint64(b, number)
}

// Welcome returns the reply to a hello from member s. joined is the current State.Index. The
// greeting is followed by:
//
//	u64 Raft ID | u64 joined | the founding Servers | the founding raftpb.ConfState
//
// A nonzero BaseZxid is appended as a field of the ConfState, which releases before 1.7.0 ignore.
func (id Identity) Welcome(s Server, joined uint64) []byte {
	b := AppendGreeting(FrameWelcome, s.Directory, id.Cluster)
	b = binary.BigEndian.AppendUint64(b, s.RaftID)
	b = binary.BigEndian.AppendUint64(b, joined)
	b = appendServers(b, id.Servers)
	conf, err := proto.Marshal(&pb.ConfState{Voters: id.Voters, Learners: id.Observers})
	if err != nil {
		panic(err) // a ConfState always marshals
	}
	if id.BaseZxid != 0 {
		conf = protowire.AppendFixed64(append(conf, baseZxidTag...), uint64(id.BaseZxid))
	}
	return append(b, conf...)
}

// baseZxidTag starts a protobuf field whose number raftpb.ConfState does not use.
var baseZxidTag = protowire.AppendTag(nil, 1000, protowire.Fixed64Type)

// join returns this server's identity as a member, decoded from a FrameWelcome. b is the part of
// the frame after the cluster ID.
func (id Identity) join(cluster uint64, b []byte) (joined Identity, ok bool) {
	if len(b) < 16 || cluster == 0 {
		return id, false
	}
	raftID, index := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	servers, rest, ok := cutServers(b[16:])
	conf := &pb.ConfState{}
	if !ok || proto.Unmarshal(rest, conf) != nil || raftID == 0 || len(conf.GetVoters()) == 0 {
		return id, false
	}
	id.Cluster, id.RaftID, id.Joined = cluster, raftID, index
	id.Servers, id.Voters, id.Observers = servers, conf.GetVoters(), conf.GetLearners()
	if field, ok := bytes.CutPrefix(conf.ProtoReflect().GetUnknown(), baseZxidTag); ok {
		zxid, _ := protowire.ConsumeFixed64(field)
		id.BaseZxid = int64(zxid)
	}
	return id, true
}
