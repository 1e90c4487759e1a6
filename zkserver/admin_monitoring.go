package zkserver

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/wal"
)

// Report returns a snapshot of the server's state for package operators. It is safe for concurrent
// use. To keep lock times short, it sorts the data after releasing the locks.
func (s *Server) Report(need operators.Need) operators.Report {
	rep := operators.Report{
		Mode:     "standalone",
		Serving:  s.serves() || s.reportsReadOnly(),
		ReadOnly: s.reportsReadOnly(),
		Uptime:   s.clock(),
		Settings: s.settings(),
	}
	s.reportEnsemble(&rep)
	sums := s.sums()
	rep.AddStats(&s.stats, &sums)
	s.reportState(&rep, need)
	slices.SortFunc(rep.Conns, func(a, b operators.Conn) int {
		return cmp.Or(a.Established.Compare(b.Established), cmp.Compare(a.Addr, b.Addr))
	})
	for _, sess := range rep.Sessions {
		slices.Sort(sess.Ephemerals)
	}
	rep.AddProcess(need)
	return rep
}

// ResetServer resets the server-wide counters and latencies. Per-connection counters are not
// affected.
func (s *Server) ResetServer() {
	sums := s.sums()
	s.stats.Reset(&sums)
	for _, c := range s.replica.connections() {
		c.mu.Lock()
		c.tally.ResetSizes()
		c.mu.Unlock()
	}
}

// ResetConns resets the per-connection counters. Server-wide counters are not affected.
func (s *Server) ResetConns() {
	r := s.replica
	r.mu.Lock() // lock exclusively, so that a concurrent Server.sums cannot count a connection twice
	defer r.mu.Unlock()
	for _, c := range r.conns {
		c.mu.Lock()
		t := c.totals()
		t.Received, t.BytesIn = c.received.Swap(0), c.bytesIn.Swap(0)
		c.sent = 0
		s.stats.ConnClosed(t, &c.tally)
		c.tally.Reset()
		c.mu.Unlock()
	}
}

// sums returns the traffic totals of all open and closed connections since the last reset.
func (s *Server) sums() (sums operators.Sums) {
	r := s.replica
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, c := range r.conns {
		c.mu.Lock()
		sums.Add(c.totals(), &c.tally)
		c.mu.Unlock()
	}
	s.stats.AddClosed(&sums)
	return sums
}

// reportState adds the replica's tree, watch, connection and session data to rep.
func (s *Server) reportState(rep *operators.Report, need operators.Need) {
	r := s.replica
	r.mu.RLock()
	defer r.mu.RUnlock()
	counts := r.tree.Counts()
	// Apache ZooKeeper stores the root under two names and counts it twice.
	rep.Zxid, rep.Znodes, rep.Ephemerals, rep.DataBytes = r.zxid, counts.Znodes+1, counts.Ephemerals, counts.Bytes
	rep.Alive = r.sessions.Len()
	r.reportWatches(rep, need)
	rep.WatchMemoryLimit = s.cfg.MaxWatchMemory
	r.reportConns(rep, need)
	if need&operators.NeedSessions != 0 {
		for sess := range r.sessions.All() {
			rep.Sessions = append(rep.Sessions, operators.Session{
				ID: int64(sess.ID), Expires: r.expires(s, sess), Ephemerals: r.tree.Ephemerals(int64(sess.ID), ""),
			})
		}
	}
}

func (r *replica) reportWatches(rep *operators.Report, need operators.Need) {
	r.watchMu.Lock()
	defer r.watchMu.Unlock()
	rep.WatchCount, rep.WatchMemory = r.watches.Len(), r.watchMemory()
	data := r.watches.DataCounts()
	rep.DataWatches, rep.DataPaths, rep.DataWatched = data.Watches, data.Paths, data.Conns
	if need&operators.NeedWatches == 0 || data.Watches > operators.MaxListedWatches {
		return
	}
	rep.Watches = make([]operators.Watch, 0, data.Watches)
	for id, path := range r.watches.DataWatches() {
		if c := r.conns[uint32(id)]; c != nil {
			rep.Watches = append(rep.Watches, operators.Watch{Session: int64(c.session), Path: path})
		}
	}
}

func (r *replica) reportConns(rep *operators.Report, need operators.Need) {
	rep.Open = len(r.conns)
	owned := make(map[*conn]session.Session)
	if need&operators.NeedConns != 0 {
		for id, c := range r.owners {
			owned[c], _ = r.sessions.Get(id)
		}
	}
	for _, c := range r.conns {
		if need&operators.NeedConns != 0 {
			rep.Conns = append(rep.Conns, c.report(owned[c]))
		}
		c.mu.Lock()
		rep.Outstanding += c.queue.len()
		c.mu.Unlock()
		if c.overTLS() {
			rep.OpenTLS++
		}
	}
}

// report describes the connection for monitoring. The owned parameter is the connection's session,
// or the zero Session if it has none.
func (c *conn) report(owned session.Session) operators.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	heard := c.srv.clockAt(time.Duration(c.lastActive.Load()))
	rep := operators.Conn{
		Addr: c.nc.RemoteAddr().String(), TLS: c.overTLS(), Outstanding: c.queue.len(),
		Received: c.received.Load(), Sent: c.sent,
		Established: c.srv.clockAt(c.tally.Opened), Expires: heard.Add(handshakeTimeout),
	}
	c.tally.Describe(&rep)
	if owned.ID != 0 {
		rep.Session, rep.Timeout, rep.Expires = int64(owned.ID), owned.Timeout, heard.Add(owned.Timeout)
	}
	return rep
}

// expires returns the time at which a session will expire without further activity.
func (r *replica) expires(s *Server, sess session.Session) time.Time {
	heard := time.Now()
	if c := r.owners[sess.ID]; c != nil {
		heard = s.clockAt(time.Duration(c.lastActive.Load()))
	} else if due, ok := r.live.Deadline(sess.ID); ok {
		return due
	}
	return heard.Add(sess.Timeout)
}

// settings returns the configuration that the four-letter word "conf" shows.
func (s *Server) settings() operators.Settings {
	cfg := &s.cfg
	set := operators.Settings{
		ClientPort: portOf(s.listener), SecureClientPort: portOf(s.tlsListener), DataDir: cfg.Dir, LogDir: cfg.Dir, Tick: cfg.Tick,
		MaxClientConns: cfg.MaxConnsPerAddr, MinSessionTimeout: cfg.MinSessionTimeout, MaxSessionTimeout: cfg.MaxSessionTimeout,
		Backlog: -1, File: cfg.File,
	}
	if cfg.MaxConnsPerAddr >= cfg.MaxConns {
		set.MaxClientConns = 0 // ZooKeeper's value for "unlimited"
	}
	return set
}

// portOf returns a listener's TCP port, or -1 if it has none.
func portOf(l net.Listener) int {
	if l == nil {
		return -1
	}
	if addr, ok := l.Addr().(*net.TCPAddr); ok {
		return addr.Port
	}
	return -1
}

// AdminAddr returns the AdminServer's address, or nil if it is disabled.
func (s *Server) AdminAddr() net.Addr { return s.endpoints.Admin }

// MetricsAddr returns the address of the Prometheus endpoint, or nil if it is disabled.
func (s *Server) MetricsAddr() net.Addr { return s.endpoints.Metrics }

// watchRole records the duration of each period without a leader, until ctx ends.
func (s *Server) watchRole(ctx context.Context) error {
	lost := time.Now()
	had := false
	for {
		changed := s.node.RoleChanged()
		role := s.node.Role()
		role.HasLeader = role.HasLeader || role.Leading
		switch {
		case role.HasLeader && !had:
			s.stats.NoLeader.Add(time.Since(lost))
		case had && !role.HasLeader:
			lost = time.Now()
		}
		had = role.HasLeader
		s.stats.Proposals.Lead(role.Leading)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// reportEnsemble adds this member's role and its view of the ensemble to rep.
func (s *Server) reportEnsemble(rep *operators.Report) {
	e := &s.cfg.Ensemble
	if e.standalone() {
		return
	}
	rep.Settings.ServerID = e.Number
	role, status := s.node.Role(), s.node.Status()
	q := &operators.Quorum{
		Number: e.Number, Term: role.Term, Leader: -1, Commit: status.Commit, Applied: status.Applied,
		InitLimit: e.InitLimit, SyncLimit: e.SyncLimit,
		NoLeader: s.stats.NoLeader.Summary(),
	}
	s.stats.Proposals.Describe(q)
	if role.HasLeader {
		q.Leader = role.Leader
		leader, _ := s.findMember(role.Leader)
		q.Host, _, _ = net.SplitHostPort(leader.Address)
	}
	if role.Leading { // role.Leader may be unset if this member was a standalone server before
		q.Leader, role.HasLeader = e.Number, true
	}
	rep.Quorum, rep.Waiting = q, status.Waiting
	rep.Mode = s.mode(role)
	rep.Serving = rep.Serving && (role.HasLeader && s.serves() || s.reportsReadOnly())
	rep.ReadOnly = s.reportsReadOnly()
	s.describeMembers(q)
	if !role.Leading {
		return
	}
	q.Uptime = s.stats.Proposals.LeaderUptime()
	q.Members = s.learners(status)
}

// learners returns the leader's replication status for every member, including members that have
// not connected yet.
func (s *Server) learners(status ensemble.Status) (all []operators.Member) {
	connected := make(map[int]bool)
	for _, m := range status.Members {
		all = append(all, operators.Member{
			Number: m.Number, Observer: s.isObserver(m.Number) && !m.Votes, Votes: m.Votes, Active: m.Active, Lag: status.Commit - min(m.Match, status.Commit),
		})
		connected[m.Number] = true
	}
	for _, m := range s.members() {
		switch {
		case connected[m.Number]:
		case m.Number == s.cfg.Ensemble.Number: // this member is the only voter
			all = append(all, operators.Member{Number: m.Number, Votes: true, Active: true})
		default:
			all = append(all, operators.Member{Number: m.Number, Observer: m.Observer, Lag: status.Commit})
		}
	}
	return all
}

// mode returns Apache ZooKeeper's name for this member's role.
func (s *Server) mode(role ensemble.Role) string {
	switch {
	case s.reportsReadOnly():
		return "read-only"
	case role.Leading:
		return "leader"
	case s.isObserver(s.cfg.Ensemble.Number):
		return "observer"
	}
	return "follower"
}

// describeMembers adds the member list for the four-letter word "conf" to q. It uses the server
// lines in /zookeeper/config if there are any.
func (s *Server) describeMembers(q *operators.Quorum) {
	q.Version = s.membersText(q)
	listed, voters := len(q.Config) > 0, 0
	for _, m := range s.members() {
		if !listed {
			q.Config = append(q.Config, fmt.Sprintf("server.%d=%s", m.Number, m.Spec))
		}
		if !m.Observer {
			voters++
		}
		if m.Number == q.Number {
			_, port, _ := net.SplitHostPort(m.Address)
			q.QuorumPort, _ = strconv.Atoi(port)
		}
	}
	q.Voters = cmp.Or(s.node.Voters(), voters)
	if self, ok := s.cfg.Ensemble.self(); ok {
		q.ElectionPort = self.ElectionPort
	}
}

// membersText appends the server lines of /zookeeper/config to q.Config and returns the config
// version.
func (s *Server) membersText(q *operators.Quorum) (version int64) {
	s.replica.mu.RLock()
	data, _, err := s.replica.tree.Get("/zookeeper/config", nil)
	s.replica.mu.RUnlock()
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSpace(line)
		if text, ok := strings.CutPrefix(line, "version="); ok {
			version, _ = strconv.ParseInt(text, 16, 64)
		} else if strings.HasPrefix(line, "server.") {
			q.Config = append(q.Config, line)
		}
	}
	return version
}

// An instrumentedFS measures the fsync latency of log and snapshot files.
type instrumentedFS struct {
	wal.FS
	stats *operators.Stats
	slow  time.Duration // syncs that take longer than this are logged
	log   zerolog.Logger
}

func (f instrumentedFS) Create(name string) (wal.File, error) {
	file, err := f.FS.Create(name)
	return f.instrument(file, name, err)
}

func (f instrumentedFS) Open(name string) (wal.File, error) {
	file, err := f.FS.Open(name)
	return f.instrument(file, name, err)
}

func (f instrumentedFS) instrument(file wal.File, name string, err error) (wal.File, error) {
	if err != nil {
		return nil, err
	}
	return instrumentedFile{File: file, fs: f, dir: filepath.Dir(name)}, nil
}

type instrumentedFile struct {
	wal.File
	fs  instrumentedFS
	dir string // logged instead of the file's name, which may change while the file is open
}

func (f instrumentedFile) Datasync() error { return f.measure(f.File.Datasync) }

func (f instrumentedFile) WriteSync(p []byte, off int64) error {
	return f.measure(func() error { return f.File.WriteSync(p, off) })
}

func (f instrumentedFile) measure(sync func() error) error {
	start := time.Now()
	err := sync()
	took := time.Since(start)
	f.fs.stats.Fsyncs.Add(took)
	if took > f.fs.slow {
		f.fs.stats.SlowSyncs.Add(1)
		f.fs.log.Warn().Str("path", f.dir).Dur("took", took).Msg("disk is slow to sync")
	}
	return err
}

// An instrumentedMachine wraps the replica to record metrics. It measures the duration of
// snapshots, the time spent replaying the log during recovery, and, after recovery, the delay
// between proposing and applying a command.
type instrumentedMachine struct {
	*replica
	stats      *operators.Stats
	recovering *atomic.Bool
}

func (m instrumentedMachine) Apply(b ensemble.Batch) {
	if m.recovering.Load() {
		known, start := m.secretSet, time.Now()
		m.replica.Apply(b)
		if known { // A new server's first command, which sets the secret, does not count as log replay.
			m.stats.Replay.Add(int64(time.Since(start)))
			m.stats.Replayed.Add(int64(len(b.Commands)))
		}
		return
	}
	m.replica.Apply(b)
	m.stats.Proposals.Add(len(b.Commands), func(yield func(int) bool) {
		for i := range b.Commands {
			if !yield(len(b.Commands[i].Data)) {
				return
			}
		}
	})
	// In an ensemble, b.Time comes from the leader's clock, so the age can be negative.
	if age := time.Since(time.UnixMilli(b.Time)); age >= 0 {
		m.stats.Propagation.AddN(age, len(b.Commands))
	}
}

func (m instrumentedMachine) Capture() io.WriterTo {
	zxid := m.lastZxid()
	return instrumentedCapture{Capture: m.capture(), zxid: zxid, stats: m.stats}
}

func (m instrumentedMachine) Restore(r io.Reader) error {
	start := time.Now()
	err := m.replica.Restore(r)
	if err == nil {
		m.stats.Load.Add(time.Since(start))
		m.stats.Snapshot(m.lastZxid(), start)
	}
	return err
}

type instrumentedCapture struct {
	snapshot.Capture
	zxid  int64
	stats *operators.Stats
}

func (c instrumentedCapture) WriteTo(w io.Writer) (int64, error) {
	start := time.Now()
	n, err := c.Capture.WriteTo(w)
	if err == nil {
		c.stats.Snapshots.Add(time.Since(start))
		c.stats.Snapshot(c.zxid, start)
	}
	return n, err
}

var _ ensemble.Machine = instrumentedMachine{}
