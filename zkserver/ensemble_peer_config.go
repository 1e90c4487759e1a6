package zkserver

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/internal/peers"
	"github.com/mwqueue/mw/zkserver/internal/serverlist"
	"github.com/mwqueue/mw/zkserver/internal/tcp"
)

// Ensemble configures replication. The zero value means a standalone server.
type Ensemble struct {
	// Members lists all members, including this one. The ensemble is available as long as a
	// majority of them can reach each other. All members must have the same list.
	Members []Member

	// Number is this member's number.
	Number int

	// Join adds this member to an ensemble that is already running. If its data directory is empty,
	// the member contacts the servers in Members, which may be a partial list, and waits until a
	// reconfig adds it.
	Join bool

	// Predecessor describes what Apache ZooKeeper has left on this member. It applies until the member has data.
	Predecessor Predecessor

	// Listen is the address on which to accept the other members' connections. If its host name
	// does not resolve yet, the server retries. Default: this member's Address.
	Listen string

	// Listener is used in place of Listen when it is not nil. The Server
	// closes it.
	Listener net.Listener

	// Dial connects to another member. Default: TCP.
	Dial func(ctx context.Context, to Member) (net.Conn, error)

	// TLS configures mutual authentication between members. Default: none.
	TLS peers.TLS

	// SyncLimit is the longest silence between members, in ticks, that disconnects no client and
	// expires no session. All members should have the same value. Default: a member disconnects its
	// clients after 3 s, and the leader does not wait for silent members.
	SyncLimit int

	// InitLimit only appears in monitoring output, because a member may take any time to catch up.
	InitLimit int
}

// A Predecessor describes what Apache ZooKeeper has left on a member. A member with such data founds no ensemble, and
// joins only an ensemble that has imported that data.
type Predecessor = ensemble.Predecessor

// [Server.Run] returns these errors instead of losing transactions of a [Predecessor].
var (
	// ErrOutdatedImport means that another member has newer transactions than this member has imported.
	ErrOutdatedImport = ensemble.ErrOutdatedImport

	// ErrNotImported means that this member has transactions that the running ensemble has not imported.
	ErrNotImported = ensemble.ErrNotImported
)

// ErrSecondEnsemble means that both this member and another have data, but not from the same ensemble.
var ErrSecondEnsemble = ensemble.ErrSecondEnsemble

// standalone reports whether no members are configured.
func (e *Ensemble) standalone() bool { return len(e.Members) == 0 }

// self returns this member's entry in Members.
func (e *Ensemble) self() (Member, bool) {
	for _, m := range e.Members {
		if m.Number == e.Number {
			return m, true
		}
	}
	return Member{}, false
}

func (e *Ensemble) check() error {
	if e.standalone() {
		return nil
	}
	if _, ok := e.self(); !ok {
		return fmt.Errorf("zkserver: this is member %d, which is not one of the members", e.Number)
	}
	for _, m := range e.Members {
		if _, _, err := net.SplitHostPort(m.Address); err != nil {
			return fmt.Errorf("zkserver: member %d: invalid address %q, want host:port such as zk1:2888", m.Number, m.Address)
		}
	}
	return e.TLS.Check()
}

// mayAnswerGuest reports whether this member may reply to a guest (a server that is not a member)
// at the address that the guest supplied. Without TLS, an ensemble that runs entirely on loopback
// replies only to loopback addresses.
func (e *Ensemble) mayAnswerGuest(address string) bool {
	return e.TLS.On() || isLoopback(address) || slices.ContainsFunc(e.Members, func(m Member) bool { return !isLoopback(m.Address) })
}

// isLoopback reports whether an address is certainly on this machine.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}

// members returns the ensemble's members according to the log, or the configured members if the log
// has not been read yet.
func (s *Server) members() []ensemble.Member {
	if known := s.node.Members(); known != nil {
		return known
	}
	return s.cfg.Ensemble.list()
}

// findMember returns the member with the given number.
func (s *Server) findMember(number int) (ensemble.Member, bool) {
	all := s.members()
	i := slices.IndexFunc(all, func(m ensemble.Member) bool { return m.Number == number })
	if i < 0 {
		return ensemble.Member{}, false
	}
	return all[i], true
}

// isObserver reports whether the given member is an observer, that is, has no vote.
func (s *Server) isObserver(number int) bool {
	m, ok := s.findMember(number)
	return ok && m.Observer
}

// warnIfMembersDiffer logs how the configured member list differs from the ensemble's actual
// members, and which of the two takes effect.
func (s *Server) warnIfMembersDiffer(members []ensemble.Member, listIsNew bool) {
	if s.cfg.Ensemble.standalone() {
		return
	}
	d := diffMembers(s.cfg.Ensemble.Members, members)
	for _, m := range d.moved {
		s.log.Warn().Int("member", m.Number).Str("addr", m.Address).Str("configured", m.configured).Msg("a member's configured address differs from the address stored by the ensemble: this server uses the configured address, unless the stored one was set by \"mw server members\" or a reconfig")
	}
	if s.cfg.Ensemble.Join || len(d.missing)+len(d.extra)+len(d.role) == 0 {
		return // a joining member's list may be partial
	}
	message := "the configured list differs from the members of the ensemble and is ignored: it may be outdated, because this member has never been started with the current list. To change the members, use \"mw server members\", or start a majority of them once with the current list and then with the new list"
	if listIsNew {
		message = "the configured list differs from the members of the ensemble, and is new: it takes effect once a majority of the members is started with it"
	}
	s.log.Warn().Str("list", d.String()).Msg(message)
}

// A memberDiff is the difference between a configured member list and the ensemble's actual
// members.
type memberDiff struct {
	// These fields hold member numbers: missing from the configuration, extra in the configuration,
	// and configured with the wrong role (voter or observer).
	missing, extra, role []int
	moved                []movedMember
}

type movedMember struct {
	ensemble.Member
	configured string // the configured address
}

func diffMembers(configured []Member, members []ensemble.Member) (d memberDiff) {
	for _, m := range members {
		i := slices.IndexFunc(configured, func(c Member) bool { return c.Number == m.Number })
		if i < 0 {
			d.missing = append(d.missing, m.Number)
			continue
		}
		if !mayBeSame(configured[i].Address, m.Address) {
			d.moved = append(d.moved, movedMember{m, configured[i].Address})
		}
		if configured[i].Observer != m.Observer {
			d.role = append(d.role, m.Number)
		}
	}
	for _, c := range configured {
		if !slices.ContainsFunc(members, func(m ensemble.Member) bool { return m.Number == c.Number }) {
			d.extra = append(d.extra, c.Number)
		}
	}
	return d
}

// String describes the difference for a log message, for example "lacks the members 4, 5; has 6,
// not members of the ensemble".
func (d memberDiff) String() string {
	var parts []string
	for _, p := range []struct {
		numbers []int
		format  string
	}{
		{d.missing, "lacks the members %s"}, {d.extra, "has %s, not members of the ensemble"}, {d.role, "has another role for %s"},
	} {
		if len(p.numbers) > 0 {
			parts = append(parts, fmt.Sprintf(p.format, strings.Trim(strings.ReplaceAll(fmt.Sprint(p.numbers), " ", ", "), "[]")))
		}
	}
	return strings.Join(parts, "; ")
}

// mayBeSame reports whether two addresses may refer to the same member. The addresses need not be
// equal, because a member may list itself under a wildcard or local address that other machines
// cannot use.
func mayBeSame(a, b string) bool {
	return a == b || isWildcard(a) || isWildcard(b) || membership.OnlyHere(a) != membership.OnlyHere(b)
}

// isWildcard reports whether address has an empty or unspecified host, such as 0.0.0.0.
func isWildcard(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	return err == nil && (host == "" || ip != nil && ip.IsUnspecified())
}

// list converts the Members field to [ensemble.Member] values.
func (e *Ensemble) list() []ensemble.Member {
	var list []ensemble.Member
	for _, m := range e.Members {
		list = append(list, serverlist.Entry(m).WithElectionPort())
	}
	return list
}

// openTransport opens the listener for the other members and returns the peer transport. It returns
// nil on a standalone server.
func (s *Server) openTransport() (ensemble.Transport, error) {
	e := &s.cfg.Ensemble
	if e.standalone() {
		return nil, nil
	}
	if s.peers = e.Listener; s.peers == nil {
		self, _ := e.self()
		addr := self.Address
		if e.Listen != "" {
			addr = e.Listen
		}
		l, err := peers.Listen(s.cfg.network(), addr, s.log.With().Int("member", e.Number).Logger())
		if err != nil {
			return nil, fmt.Errorf("zkserver: member %d: %w", e.Number, err)
		}
		s.peers = l
		if self.ElectionPort != 0 {
			s.log.Info().Int("member", e.Number).Int("port", self.ElectionPort).Msg("election port is ignored, elections use the quorum port")
		}
	}
	cfg := tcp.Config{Number: e.Number, Members: e.list(), Listener: s.peers, Log: s.log}
	if !e.TLS.On() || e.TLS.TakePlain {
		if err := s.gate.Check(s.peers.Addr()); err != nil {
			return nil, err
		}
		cfg.Listener = s.gate.Restrict(s.peers)
	}
	if e.Dial != nil {
		cfg.Dial = func(ctx context.Context, to ensemble.Member) (net.Conn, error) {
			return e.Dial(ctx, Member{Number: to.Number, Address: to.Address})
		}
	}
	if e.TLS.On() {
		if err := e.TLS.Secure(&cfg, s.log); err != nil {
			return nil, err
		}
	}
	t, err := tcp.New(cfg)
	if err != nil {
		return nil, fmt.Errorf("zkserver: %w", err)
	}
	s.transport = t
	return t, nil
}
