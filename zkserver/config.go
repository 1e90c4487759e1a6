package zkserver

import (
	"crypto"
	"fmt"
	"io"
	"math"
	"net"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/internal/backup"
	"github.com/mwqueue/mw/zkserver/internal/command"
	"github.com/mwqueue/mw/zkserver/internal/peers"
	"github.com/mwqueue/mw/zkserver/internal/serverlist"
	"github.com/mwqueue/mw/zkserver/operators"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wal"
	"github.com/mwqueue/mw/zkserver/wire"
)

// Config configures a Server. The zero value of a field selects its default.
type Config struct {
	// Listen is the TCP address for clients. Port 0 selects a free port; see [Server.Addr].
	// Default: 127.0.0.1:2181.
	Listen string

	// Listener is used instead of Listen unless it is nil. The Server closes it.
	Listener net.Listener

	// IPv4Only keeps all of the server's ports off IPv6. By default, a port on all addresses accepts both versions.
	IPv4Only bool

	// Shared lets every account on this machine connect. By default, a port on loopback admits only this
	// process's account, root and the members of the Unix group SharedGroup, unless the port requires a certificate.
	Shared      bool
	SharedGroup string

	// HasAccessFile means that access files protect the data. The check of the account then applies only to the
	// ports of Operators, and also admits service accounts.
	HasAccessFile bool

	// Dir is the data directory. It is created if it does not exist. Only one
	// server at a time may use it. Must be set.
	Dir string

	// Ensemble lists the servers that replicate the state. Default: a standalone server.
	Ensemble Ensemble

	// Tick is the time unit for session timeouts, ZooKeeper's tickTime. Default: 500ms.
	Tick time.Duration

	// MinSessionTimeout and MaxSessionTimeout are the range to which a client's requested timeout
	// is clamped. A session expires within 100 ms after its client has been silent for the timeout.
	// By default, the minimum is 2 ticks, and the maximum is 20 ticks or 60s, whichever is longer.
	MinSessionTimeout time.Duration
	MaxSessionTimeout time.Duration

	// MaxConns and MaxConnsPerAddr limit the open connections, in total and per IP address. Further
	// connections are closed immediately. Both limits are lowered, with a warning, if the file
	// descriptor limit is too small. MaxConns defaults to 10,000, and MaxConnsPerAddr to half of
	// MaxConns.
	MaxConns        int
	MaxConnsPerAddr int

	// MaxSessions limits the live sessions, whether or not they are connected. Default: 100,000.
	// MaxSessionsPerAddr limits the live sessions that one IP address has created since this
	// process started. Default: half of MaxSessions, but at least 1,000 if MaxSessions allows it.
	MaxSessions        int
	MaxSessionsPerAddr int

	// MaxOutput limits the bytes of buffered replies and events across all connections. Above the
	// limit, each connection gets a smaller buffer and stalled clients are disconnected. Above
	// twice the limit, no client is served until output has drained. Default: 256 MiB.
	MaxOutput int64

	// MaxInput limits the total size of the large requests (over 16 KiB) that are being received. A
	// write counts toward the limit until the log has accepted it, and uses twice its size in
	// memory. At the limit, further large requests wait, and clients that take more than a second
	// to send a large request are disconnected. Default: 128 MiB.
	MaxInput int64

	// MaxFrame is the maximum request size in bytes. A larger request closes its connection. The
	// value must be the same on all members, and at most 64 MiB. Values above 4 MiB enlarge the
	// log's segments. Default: 1 MiB - 1, as in Apache ZooKeeper.
	MaxFrame int

	// MaxWatchMemory limits the estimated memory of all watches, in bytes. A request that exceeds it
	// fails with OperationTimeout; a setWatches request that exceeds it closes the connection.
	// Default: 2 GiB. MaxWatchMemoryPerConn is the same limit for one connection, which is charged
	// in full for the paths that it shares with others. Default: half of MaxWatchMemory.
	MaxWatchMemory        int64
	MaxWatchMemoryPerConn int64

	// MaxWatchesPerConn limits the number of watches of one connection. It is enforced like
	// MaxWatchMemory. Default: no limit.
	MaxWatchesPerConn int

	// MaxWatches limits the number of watches across all connections. It is enforced like
	// MaxWatchMemory. Default: no limit.
	MaxWatches int

	// MaxMultiMemory limits the estimated memory for applying one multi, at 512 bytes per operation.
	// A larger multi fails with BadArguments. The member that receives a multi decides for all
	// members. Default: 128 MiB.
	//
	// The first multi with more than 10,000 operations upgrades the log to format version 4, which
	// older releases cannot read. Such a multi fails until all members support that version.
	MaxMultiMemory int64

	// SweepInterval is how often the server scans for emptied containers and expired TTL znodes.
	// Default: 60s. SweepPerMinute limits how many of these znodes it removes per minute. Default:
	// 10,000. UnusedContainers is how long a container that never had a child is kept. Default:
	// forever.
	SweepInterval    time.Duration
	SweepPerMinute   int
	UnusedContainers time.Duration

	// EnforceQuotas rejects writes that exceed a hard quota, and logs writes that exceed a soft
	// quota. By default usage is only counted, as in Apache ZooKeeper.
	EnforceQuotas bool

	// NoTTL rejects the creation of TTL znodes, as Apache ZooKeeper does unless
	// extendedTypesEnabled is set.
	NoTTL bool

	// DigestHash is the hash function of the digest ACL scheme. Use the same value on all members.
	// Default: SHA-1.
	DigestHash crypto.Hash

	// NoDigest makes every authentication by password fail.
	NoDigest bool

	// SuperDigest names the super user, as "user:base64(DigestHash(user:password))". A client that
	// authenticates with this password bypasses all ACLs. Default: no super user.
	SuperDigest string

	// SASL configures SASL authentication and the sasl ACL scheme. Default: off.
	SASL SASL

	// EnforceAuth lists authentication schemes: "digest", "ip", "sasl" or "x509". If the list is not
	// empty, every client must have an identity in one of these schemes. A client without such an
	// identity has its first request rejected and its connection closed. Default: none.
	EnforceAuth []string

	// SkipACL disables ACL checks for all clients.
	SkipACL bool

	// X509 enables the x509 ACL scheme: a client certificate gives its connection the identity
	// {x509, subject}, with the subject in RFC 2253 form. Default: off. SuperX509 is the
	// certificate subject that bypasses all ACLs. Default: none.
	X509      bool
	SuperX509 string

	// ReconfigEnabled lets clients change the ensemble's members with reconfig requests. A
	// standalone server always rejects them.
	ReconfigEnabled bool

	// OneVoter lets a reconfig reduce the ensemble to a single voting member, like ZooKeeper's
	// standaloneEnabled=false. It takes effect once it is set on the leader and all members support
	// version 2 of the log format. Older releases cannot read that format.
	OneVoter bool

	// ReadOnlyMode makes a member that has no contact with a leader keep serving the clients that
	// accept stale reads, like ZooKeeper's readonlymode.enabled. By default such a member
	// disconnects all clients.
	ReadOnlyMode bool

	// LinearizableReads makes every read reflect all writes that any member acknowledged before the
	// read was sent, as if the read followed a sync. This costs a round trip to the other members;
	// concurrent reads share one round trip. The setting has no effect in read-only mode or on a
	// standalone server. By default, as in Apache ZooKeeper, reads show this member's state, which
	// may lag.
	LinearizableReads bool

	// TLS configures TLS for clients. Default: no TLS.
	TLS TLS

	// Words lists the enabled four-letter words; "*" enables all. Default: "srvr", as in Apache
	// ZooKeeper.
	Words []string

	// Operators configures the HTTP monitoring endpoints. Default: none.
	Operators operators.Config

	// File is the text of the zoo.cfg that this configuration was read from. The monitoring
	// endpoints show it verbatim, so remove its secrets first with zoocfg.Mask.
	File string

	// SlowSync is the fsync duration above which a warning is logged. Default: 1s.
	SlowSync time.Duration

	// SegmentBytes is the size of a log segment; it is raised to fit a request of MaxFrame bytes.
	// SnapshotBytes and SnapshotEntries are how much log is written between snapshots. FS is the
	// file system. See package ensemble for the defaults.
	SegmentBytes    int64
	SnapshotBytes   int64
	SnapshotEntries int64
	FS              wal.FS

	// MemoryLimit is the memory that the server may use. It lowers the defaults of MaxOutput, MaxInput and
	// MaxWatchMemory, and a task queue derives its budget from it. Default: the lower of GOMEMLIMIT and the cgroup's
	// limit, or else half of the host's memory.
	MemoryLimit int64

	// OwnProcess declares that the process runs only this server. The server then tunes the garbage
	// collector to the size of its tree.
	OwnProcess bool

	// Control, if true, opens a Unix socket in Dir. Processes of the same user can request backups
	// through it: see [BackupRunning].
	Control bool

	// Log receives the server's log. The zero Logger is silent.
	Log zerolog.Logger

	// Now returns the wall-clock time for the timestamps of znodes. Tests replace it to simulate a clock
	// that is set. Default: [time.Now].
	Now func() time.Time

	version uint8 // lets tests simulate an older or newer release; 0 means command.Latest
}

func (c Config) withDefaults() (Config, error) {
	if c.Dir == "" {
		return c, fmt.Errorf("zkserver: no data directory given")
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	setDefault(&c.Listen, "127.0.0.1:2181")
	setDefault(&c.Tick, 500*time.Millisecond)
	setDefault(&c.MinSessionTimeout, 2*c.Tick)
	setDefault(&c.MaxSessionTimeout, max(20*c.Tick, time.Minute))
	setDefault(&c.MaxConns, 10_000)
	setDefault(&c.MaxConnsPerAddr, max(1, c.MaxConns/2))
	setDefault(&c.MaxSessions, 100_000)
	setDefault(&c.MaxSessionsPerAddr, max(c.MaxSessions/2, min(c.MaxSessions, 1000)))
	setDefault(&c.MaxOutput, defaultMaxOutput)
	setDefault(&c.MaxInput, defaultMaxInput)
	setDefault(&c.MaxFrame, wire.MaxFrame)
	setDefault(&c.MaxWatchMemory, defaultMaxWatchMemory)
	setDefault(&c.MaxWatchMemoryPerConn, c.MaxWatchMemory/2)
	setDefault(&c.MaxWatchesPerConn, math.MaxInt)
	setDefault(&c.MaxWatches, math.MaxInt)
	setDefault(&c.MaxMultiMemory, 128<<20)
	setDefault(&c.SlowSync, time.Second)
	c.Operators = c.Operators.WithDefaults()
	if len(c.Words) == 0 {
		c.Words = []string{"srvr"}
	}
	if err := c.TLS.check(); err != nil {
		return c, err
	}
	if err := c.Ensemble.check(); err != nil {
		return c, err
	}
	setDefault(&c.DigestHash, crypto.SHA1)
	if !c.DigestHash.Available() {
		return c, fmt.Errorf("zkserver: the hash function %v is not linked into this program", c.DigestHash)
	}
	setDefault(&c.SweepInterval, time.Minute)
	setDefault(&c.SweepPerMinute, 10_000)
	if c.Tick < time.Millisecond {
		return c, fmt.Errorf("zkserver: tick is %v, must be at least 1ms", c.Tick)
	}
	if c.MinSessionTimeout > c.MaxSessionTimeout {
		return c, fmt.Errorf("zkserver: minimum session timeout %v is above the maximum, %v",
			c.MinSessionTimeout, c.MaxSessionTimeout)
	}
	if c.MaxFrame > maxMaxFrame {
		return c, fmt.Errorf("zkserver: largest request is %d bytes, must be at most %d to fit the log", c.MaxFrame, maxMaxFrame)
	}
	c.MaxInput = max(c.MaxInput, int64(c.MaxFrame)) // otherwise the largest request would wait forever
	if c.SegmentBytes != 0 {
		c.SegmentBytes = max(c.SegmentBytes, int64(c.MaxFrame+commandOverhead))
	}
	return c, nil
}

// rules returns the settings that affect the outcome of requests.
func (c Config) rules() (rules tree.Rules) {
	for _, r := range []struct {
		on   bool
		rule tree.Rules
	}{
		{c.EnforceQuotas, tree.EnforceQuota},
		{c.NoTTL, tree.NoTTL},
		{!c.X509, tree.NoX509},
		{len(c.SASL.Passwords) > 0, tree.SASL},
		{c.ReconfigEnabled, command.ReconfigEnabled},
		{c.OneVoter, command.OneVoter},
	} {
		if r.on {
			rules |= r.rule
		}
	}
	return rules
}

// setDefault sets *v to def when it is the zero value.
func setDefault[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

// Operators configures the HTTP monitoring endpoints: the AdminServer and Prometheus metrics.
type Operators = operators.Config

// A Member is one of the servers of an ensemble.
type Member = serverlist.Member

// PeerTLS configures TLS between the members of an ensemble.
type PeerTLS = peers.TLS

// A Backup is the content of a backup file.
type Backup = backup.Backup

// ErrBackup is returned for a file that is damaged or is not a backup.
var ErrBackup = backup.ErrInvalid

// ReadBackup reads a whole backup into memory and validates it. The error wraps [ErrBackup] if the
// backup is damaged.
func ReadBackup(r io.Reader) (*Backup, error) { return backup.Read(r) }

// Import creates a data directory that contains the tree t, at its last zxid and without sessions.
// dir must not exist, or must be empty except for lost+found, or must belong to a stopped member that has
// never joined an ensemble. The caller must not use t afterwards.
func Import(dir string, t *tree.Tree) error { return backup.Import(dir, t) }
