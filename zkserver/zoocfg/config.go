package zoocfg

import (
	"crypto"
	"fmt"
	"time"
)

// Config is a parsed zoo.cfg. If a field's comment gives a default, Parse fills in that default,
// which is the same as in Apache ZooKeeper. In all other fields, the zero value means that the key
// is not set.
type Config struct {
	// DataDir is the directory for snapshots and the myid file. It also holds the transaction log
	// if DataLogDir is empty.
	DataDir    string
	DataLogDir string

	// NoCreate makes a missing data directory an error.
	NoCreate bool

	// NoEmptyDatabase keeps a server without data from creating an empty tree.
	NoEmptyDatabase bool

	// ClientPort is 0 if the server only has a SecureClientPort. ClientAddress is a host without a
	// port. If it is empty, the server listens on all addresses.
	ClientPort          int
	ClientAddress       string
	SecureClientPort    int
	SecureClientAddress string

	// IPv4Only keeps all ports off IPv6.
	IPv4Only bool

	// PortUnification makes the plaintext client port accept TLS connections too.
	PortUnification bool

	// TickTime is the base unit for session timeouts. Default: 3s.
	TickTime time.Duration

	// MinSessionTimeout and MaxSessionTimeout bound the session timeout. Zero means 2 and 20 ticks,
	// respectively.
	MinSessionTimeout, MaxSessionTimeout time.Duration

	// MaxClientConns limits the connections from one IP address. Zero means no limit. Default: 60.
	MaxClientConns int

	// MaxConns limits the total number of connections. Zero selects the server's default.
	MaxConns int

	// SnapCount is the maximum number of writes between two snapshots, and SnapBytes is the maximum
	// log growth between two snapshots. PreAllocBytes is the increment by which log files grow.
	// Zero selects the server's default.
	SnapCount     int64
	SnapBytes     int64
	PreAllocBytes int64

	// MaxBuffer is the maximum request size in bytes. Zero means 1 MiB - 1.
	MaxBuffer int

	// These fields limit the memory for all watches, for one connection's watches, for one multi,
	// and for unsent replies and events. Zero selects the server's default.
	MaxWatchMemory, MaxConnWatchMemory, MaxMultiMemory, MaxOutputMemory int64

	// FsyncWarning is the fsync duration above which the server logs a warning. Default: 1s.
	FsyncWarning time.Duration

	// Words is the whitelist of four-letter words; "*" stands for all.
	// Default: srvr.
	Words []string

	Admin   Admin
	Metrics Metrics
	TLS     TLS

	// SuperDigest and X509SuperUser identify the superuser. SuperDigest is "super:" followed by a
	// hash from DigestAuthenticationProvider.generateDigest. X509SuperUser is a distinguished name.
	SuperDigest   string
	X509SuperUser string

	// DigestHash is the hash function that digestAlg names, or zero.
	DigestHash crypto.Hash

	// NoDigest disables authentication by password.
	NoDigest bool

	// EnforceAuth rejects clients that have not authenticated with one of AuthSchemes.
	EnforceAuth bool
	AuthSchemes []string

	// SASL is set by [Config.LoadSASL].
	SASL SASL
	sasl saslSettings

	// SkipACL disables all ACL checks.
	SkipACL bool

	// TTLNodes enables TTL znodes.
	//
	// ContainerCheck is the interval between scans for empty containers and expired TTL znodes.
	// ContainersPerMinute limits the rate at which they are deleted. For both fields, zero selects
	// the server's default.
	//
	// NeverUsedContainer is the age at which a container that never had a child is deleted. Zero
	// means never.
	TTLNodes            bool
	ContainerCheck      time.Duration
	ContainersPerMinute int
	NeverUsedContainer  time.Duration

	// EnforceQuota rejects writes that exceed a hard quota. Reconfig allows clients to change the
	// ensemble's membership.
	EnforceQuota bool
	Reconfig     bool

	// Servers lists the members, sorted by ID. A standalone server has at most one entry.
	// DynamicFile is the path of a separate file that lists the members.
	Servers     []Server
	DynamicFile string

	// The following fields apply only to an ensemble.
	InitLimit, SyncLimit int     // in ticks; InitLimit is only reported by the "conf" command
	PeerType             string  // "participant", "observer", or empty if not set
	Standalone           bool    // run standalone if there is only one server.N line; default: true
	ListenOnAll          bool    // listen for members on all addresses
	ReadOnly             bool    // serve read-only clients while there is no quorum
	Linearizable         bool    // linearizable reads
	PeerTLS              PeerTLS // TLS between members

	// Properties lists the names of the JVM's system properties that [Config.LoadSASL] has applied.
	Properties []string

	// Ignored lists the harmless keys that were set.
	Ignored []string

	Warnings []Warning

	groups   map[string]string   // values of keys such as "group.1" and "weight.1"
	requests map[string]request  // by the name of the key
	lines    map[string]fileLine // the line in effect, by its key without the prefix
	seen     map[string]int      // line number of each key that was set
	values   map[string]string   // value of each key that was set
}

// Admin configures the AdminServer, which serves commands over HTTP.
type Admin struct {
	Enabled bool   // default: true
	Address string // empty: not set
	Port    int    // default: 8080
	URL     string // default: /commands
	Idle    time.Duration
}

// RequestsAdmin reports whether a key explicitly enables the AdminServer or sets its port. Keys that
// only tune it, such as admin.idleTimeout, are no request.
func (c *Config) RequestsAdmin() bool {
	enabled, _ := parseBool(c.values["admin.enableServer"])
	return enabled || c.Given("admin.serverPort")
}

// Metrics configures the Prometheus endpoint.
type Metrics struct {
	Prometheus bool   // default: false
	Address    string // empty: not set
	Port       int    // default: 7000
	Process    bool   // include process and runtime metrics; default: true
}

// TLS configures TLS for client connections. The files must be in PEM format.
type TLS struct {
	// KeyStore contains the server's certificate chain and private key. TrustStore contains the CAs
	// for client certificates.
	KeyStore, TrustStore string

	// ClientAuth is "none", "want" or "need". Default: "need".
	ClientAuth string

	// Protocols lists the allowed versions, such as TLSv1.2. CipherSuites lists the allowed suites
	// by their RFC names. An empty list selects the server's default.
	Protocols    []string
	CipherSuites []string
}

// PeerTLS configures TLS between ensemble members. The files must be in PEM format.
type PeerTLS struct {
	// The On field enables TLS. If Unify is set, both TLS and plaintext connections from members
	// are accepted.
	On, Unify bool

	// KeyStore contains this member's certificate chain and private key. TrustStore contains the
	// CAs for the other members' certificates.
	KeyStore, TrustStore string

	// AnyName disables host name verification against the server.N lines.
	AnyName bool
}

// A Warning reports a likely mistake that drops no restriction of Apache ZooKeeper.
type Warning struct {
	File string
	Line int // 0 when the key is not from a file
	Key  string
	Text string
}

func (w Warning) String() string { return location(w.File, w.Line) + w.Key + " " + w.Text }

// An Error reports an invalid configuration, with its location and a remedy.
type Error struct {
	File string
	Line int // 0 when the whole file is wrong, or the key is not from a file
	Text string
}

func (e *Error) Error() string { return location(e.File, e.Line) + e.Text }

func location(file string, line int) string {
	if line == 0 {
		return file + ": "
	}
	return fmt.Sprintf("%s:%d: ", file, line)
}

func defaults() Config {
	return Config{
		TickTime:       3 * time.Second,
		MaxClientConns: 60,
		FsyncWarning:   time.Second,
		Words:          []string{"srvr"},
		Admin:          Admin{Enabled: true, Port: 8080, URL: "/commands", Idle: 30 * time.Second},
		Metrics:        Metrics{Port: 7000, Process: true},
		TLS:            TLS{ClientAuth: "need"},
		Standalone:     true,
		requests:       make(map[string]request),
		lines:          make(map[string]fileLine),
		seen:           make(map[string]int),
		values:         make(map[string]string),
	}
}
