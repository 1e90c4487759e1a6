package membership

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/rs/zerolog"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// These durations are in Bootstrap ticks of 100 ms.
const (
	helloTicks = 5 // how long a hello stays valid

	// GatherTicks is how long the founder waits for the remaining servers once a majority is up. A
	// missing server may be a former standalone server that is loading its data, and such a server
	// replies within a second. Founding without it would give clients an empty tree.
	GatherTicks = 100

	// dataTicks replaces GatherTicks for a server that has data. It is long enough to detect
	// another server with data, which dials every second.
	dataTicks = 30

	// waitTicks is how long a server waits to be added before it logs a warning. A member with a
	// new directory rejoins sooner than that.
	waitTicks = 50
)

// A Bootstrap joins or founds an ensemble for a server that belongs to none.
//
// The founder is the listed voter with the lowest number. It founds an ensemble once all listed
// voters have sent hellos, or a majority has for GatherTicks in a row. It never does so after a
// reply that an ensemble exists, and it does not count servers that are waiting for an ensemble. A
// second ensemble can therefore only form if a majority of the listed voters, including the
// founder, have empty directories and cannot reach the first ensemble.
//
// A directory from a backup or a standalone server is a single-voter ensemble that could elect
// itself immediately. Such a server must also wait until a majority of the listed voters are up and
// all the others are new. It fails with ErrSecond if another server belongs to an ensemble or also
// has data.
type Bootstrap struct {
	ID      Identity
	HasData bool     // ID already belongs to an ensemble in which this server is the only voter
	Members []Member // the configured list, including this server, sorted by number
	Founder int      // the founder's number, or -1 if the list has no voter

	Waits  bool  // an ensemble exists, so this server must not found another
	Joined bool  // bootstrap has succeeded, and ID belongs to an ensemble
	Err    error // bootstrap has failed, and this server must not participate

	hash     uint64 // hash of Members; hellos with another hash are ignored
	ticks    int
	refused  int     // tick of the first FrameWait reply, or 0
	majority int     // consecutive ticks with a majority up
	hellos   []hello // the last hello from each of Members
	log      zerolog.Logger
	warned   map[warning]bool
}

type hello struct {
	directory uint64
	at        int // tick of arrival, or 0 if no hello has arrived
}

// A warning is logged once.
type warning struct {
	from    int
	message string
}

// NewBootstrap starts a bootstrap. If join is true, the server waits for an existing ensemble and
// never founds an ensemble.
func NewBootstrap(id Identity, members []Member, join bool, log zerolog.Logger) *Bootstrap {
	members = slices.SortedFunc(slices.Values(members), func(a, b Member) int { return cmp.Compare(a.Number, b.Number) })
	b := &Bootstrap{
		ID: id, HasData: id.InEnsemble(), Members: members, Founder: -1, Waits: join,
		hash: hashOf(members), hellos: make([]hello, len(members)), log: log,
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
	case b.HasData: // a plain hello would make the other servers count this server as new
		return AppendGreeting(FrameHasData, b.ID.Directory, 0)
	case b.Waits:
		return AppendGreeting(FrameHello, b.ID.Directory, waitingHash)
	}
	return AppendGreeting(FrameHello, b.ID.Directory, b.hash)
}

// Tick advances the bootstrap, and may complete it. It must be called every 100 ms.
func (b *Bootstrap) Tick() {
	b.ticks++
	if b.refused > 0 && b.ticks == b.refused+waitTicks && !b.Joined {
		b.log.Warn().Int("member", b.ID.Number).Msg("this server is not a member of the existing ensemble: it waits until it is added; run \"mw server members add\", or restart a majority of the members with a list that includes it")
	}
	mayBegin := b.HasData || !b.Waits && b.ID.Number == b.Founder
	if b.Joined || b.Err != nil || !mayBegin {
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

// found founds an ensemble. Missing servers claim their numbers when they start.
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
	if len(frame) < GreetingBytes || b.Joined {
		return
	}
	kind, directory, number := frame[0], binary.BigEndian.Uint64(frame[1:]), binary.BigEndian.Uint64(frame[9:])
	switch {
	case b.HasData && kind == FrameHello:
		b.handleHello(from, directory, b.hash) // ignore the sender's hash, because a joining server may have an incomplete list
	case b.HasData && kind == FrameHasData:
		b.failAsSecond(from, "also has data: start all but one of them with empty directories")
	case b.HasData:
	case kind == FrameHello:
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
		if b.ID.Number == b.Founder && !b.Waits {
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
var ErrSecond = errors.New("ensemble: the other members already form an ensemble")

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
	return fmt.Errorf("%w: member %d, started with data from a backup or a standalone server, found that member %d %s", ErrSecond, number, from, reason)
}

// Servers exchange these greeting frames until they belong to the same ensemble. directory
// identifies the server that sent the hello. Integers are big-endian:
//
//	u8 FrameHello   | u64 directory | u64 hash of its list   broadcast: the sender has no ensemble
//	u8 FrameHello   | u64 directory | u64 0                  broadcast: the sender waits for an existing ensemble
//	u8 FrameHasData | u64 directory | u64 0                  broadcast: the sender was standalone and has data
//	u8 FrameWelcome | u64 directory | u64 cluster | Welcome  reply: the recipient is a member
//	u8 FrameWait    | u64 directory | u64 0                  reply: an ensemble exists, without the recipient
//	u8 FrameTaken   | u64 directory | u64 0                  reply: an active member has the recipient's number
const (
	FrameHello   = 3
	FrameWelcome = 4
	FrameWait    = 5
	FrameTaken   = 6
	FrameHasData = 14

	// GreetingBytes is the length of a greeting. Only a FrameWelcome is longer.
	GreetingBytes = 1 + 8 + 8

	waitingHash = 0 // replaces the hash in the hello of a server that waits for an ensemble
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
func (id Identity) Welcome(s Server, joined uint64) []byte {
	b := AppendGreeting(FrameWelcome, s.Directory, id.Cluster)
	b = binary.BigEndian.AppendUint64(b, s.RaftID)
	b = binary.BigEndian.AppendUint64(b, joined)
	b = appendServers(b, id.Servers)
	conf, err := proto.Marshal(&pb.ConfState{Voters: id.Voters, Learners: id.Observers})
	if err != nil {
		panic(err) // a ConfState always marshals
	}
	return append(b, conf...)
}

// join returns the identity that results from a welcome. b is the part of the frame after the
// cluster ID.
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
	return id, true
}
