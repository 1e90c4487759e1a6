package operators

import "time"

// A Need is a bit mask that selects the expensive parts of a [Report].
type Need uint8

const (
	NeedConns    Need = 1 << iota // selects Report.Conns
	NeedWatches                   // selects Report.Watches
	NeedSessions                  // selects Report.Sessions
	NeedSizes                     // selects Report.DataDirSize and Report.LogDirSize
	NeedEnv                       // selects Report.Env
)

// MaxListedWatches is the largest number of data watches that a [Report] lists. The server blocks
// writes while it copies the list.
const MaxListedWatches = 5_000_000

// tooManyWatches is the response to a command that would list more than [MaxListedWatches] watches.
const tooManyWatches = "There are too many watches to list; use wchs for a summary"

// omitsWatches reports whether need selects a list of watches that is too long for the report.
func (r *Report) omitsWatches(need Need) bool {
	return need&NeedWatches != 0 && r.DataWatches > MaxListedWatches
}

// A Source provides a server's status and statistics. It must be safe for concurrent use.
type Source interface {
	// Report returns the server's current status, including the optional parts that the [Need] mask
	// selects.
	Report(need Need) Report

	// ResetServer resets the server-wide counters and latencies.
	ResetServer()

	// ResetConns resets the counters and latencies of every connection.
	ResetConns()
}

// A Report is a snapshot of a server's status and statistics.
type Report struct {
	Version  string // for example "3.8.0-mw, built on 01/02/2026 15:04 UTC"
	Mode     string // standalone, leader, follower, observer, read-only
	ReadOnly bool
	Serving  bool   // false during recovery
	Waiting  string // the reason why a member without data founds no ensemble, or ""
	Uptime   time.Duration

	Zxid       int64
	Znodes     int
	Ephemerals int
	DataBytes  int64 // total size of all paths and data
	Alive      int   // number of live sessions

	// Open is the number of open connections, and OpenTLS is the number of those that use TLS.
	// Outstanding is the number of unanswered requests on all connections.
	Open, OpenTLS int
	Outstanding   int

	// The following fields cover the time since startup or since the last call of
	// Source.ResetServer. They hold the number of requests and replies, their total bytes, and the
	// sizes of the last, smallest and largest reply.
	Received, Sent           int64
	BytesIn, BytesOut        int64
	LastOut, MinOut, MaxOut  int64 // -1 before the first reply
	Latency                  Summary
	ReadLatency, UpdateDelay Summary

	// WatchCount is the number of all watches. DataWatches is the number of data watches, which
	// getData and exists requests set. DataPaths is the number of paths with a data watch, and
	// DataWatched is the number of connections with a data watch.
	WatchCount             int
	DataWatches            int
	DataPaths, DataWatched int
	WatchBytes             int64

	// WatchMemory is the estimated memory of all watches, and WatchMemoryLimit is its limit.
	WatchMemory, WatchMemoryLimit int64

	OpenFiles, MaxFiles int64 // -1 when not known

	// Counters and Summaries hold the remaining metrics, keyed by Apache ZooKeeper's names without
	// the zk_ prefix.
	Counters  map[string]int64
	Summaries map[string]Summary

	// SnapshotZxid and SnapshotTime are the last zxid and the creation time of the newest snapshot.
	// They are zero if this process has neither loaded nor taken a snapshot.
	SnapshotZxid int64
	SnapshotTime time.Time

	Settings Settings
	Quorum   *Quorum // nil for a standalone server

	// The following fields are filled in only if a [Need] selects them.
	Conns                   []Conn    // sorted by connection number
	Watches                 []Watch   // data watches; empty if there are more than MaxListedWatches
	Sessions                []Session // sorted by ID
	DataDirSize, LogDirSize int64
	Env                     []Pair
}

// A Quorum is one member's view of its ensemble.
type Quorum struct {
	Number  int // this member's number
	Voters  int // number of voting servers, whether or not the configuration lists them
	Term    uint64
	Leader  int    // the leader's number, or -1 if there is no leader
	Host    string // the leader's host
	Commit  uint64 // index of the last log entry known to be committed
	Applied uint64 // index of the last log entry applied on this member
	Config  []string
	Version int64 // version of the member list in the Config field

	InitLimit, SyncLimit     int // in ticks
	QuorumPort, ElectionPort int
	NoLeader                 Summary // durations of the periods without a leader
	Proposals                Sizes
	// ProposalCount counts the commands that this member applied as the leader. AckedCount counts
	// the commands that it applied as a follower or observer.
	ProposalCount, AckedCount int64

	// The remaining fields are set only on the leader.
	Uptime      time.Duration // time as leader
	Members     []Member
	PendingSync int
}

// Sizes holds the last, smallest and largest command size in bytes. The values are -1 before the
// first command.
type Sizes struct{ Last, Min, Max int64 }

// A Member is the leader's view of one ensemble member.
type Member struct {
	Number   int
	Observer bool
	Votes    bool   // false for observers, removed members and members that are still catching up
	Active   bool   // the leader has recently received a message from the member
	Lag      uint64 // number of committed entries that the member has not acknowledged
}

// These predicates classify members with Apache ZooKeeper's terms.

func isFollower(m Member) bool  { return m.Votes }
func isObserver(m Member) bool  { return m.Observer }
func isNonVoting(m Member) bool { return !m.Votes && !m.Observer }
func isLearner(Member) bool     { return true }

// synced counts the other active members for which the kind function returns true.
func (q *Quorum) synced(kind func(Member) bool) (n int64) {
	for _, m := range q.Members {
		if m.Active && kind(m) && m.Number != q.Number {
			n++
		}
	}
	return n
}

// Settings are the configuration of a server.
type Settings struct {
	ClientPort, SecureClientPort         int // -1 if disabled
	DataDir, LogDir                      string
	Tick                                 time.Duration
	MaxClientConns                       int
	MinSessionTimeout, MaxSessionTimeout time.Duration
	Backlog                              int // -1 for the system default
	ServerID                             int
	File                                 string // text of zoo.cfg without its secrets, or ""
}

// A Conn holds the statistics of one client connection.
type Conn struct {
	Addr        string // host:port of the client
	TLS         bool
	Session     int64 // 0 before the handshake, and for four-letter word connections
	Outstanding int
	Received    int64
	Sent        int64

	LastOp        string
	Established   time.Time
	Timeout       time.Duration
	LastXid       int32 // last xid chosen by the client; 0 before the first request
	LastZxid      int64
	LastReply     time.Duration // time of the last reply, relative to the server's start
	Expires       time.Time     // time at which the connection expires if it stays silent
	Last          time.Duration // latency of the last request
	Min, Avg, Max time.Duration
}

// A Watch is a data watch of a session.
type Watch struct {
	Session int64
	Path    string
}

// A Session describes a live session.
type Session struct {
	ID         int64
	Expires    time.Time // time at which the session expires if it stays silent
	Ephemerals []string
}

// A Pair is one key and value in the output of the "envi" command.
type Pair struct{ Key, Value string }

// A Summary holds the statistics of a series of samples. Samples are durations in milliseconds,
// unless the metric's name indicates another unit.
type Summary struct {
	Count, Sum, Min, Max float64

	// Quantiles is empty if no quantiles were computed.
	Quantiles []Quantile
}

// A Quantile is one point of a distribution. Part is the rank from 0 to 1, such as 0.99 for p99,
// and Value is the sample value at that rank.
type Quantile struct{ Part, Value float64 }

// Avg is the mean, 0 if there are no values.
func (s Summary) Avg() float64 {
	if s.Count == 0 {
		return 0
	}
	return s.Sum / s.Count
}

// At returns the value of a quantile, 0 if it is missing.
func (s Summary) At(part float64) float64 {
	for _, q := range s.Quantiles {
		if q.Part == part {
			return q.Value
		}
	}
	return 0
}
