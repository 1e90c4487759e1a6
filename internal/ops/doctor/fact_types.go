package doctor

import (
	"net/netip"
	"slices"
	"time"

	"github.com/mwqueue/mw/internal/autoscale"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/store/durable"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/store/webhooks"
	"github.com/mwqueue/mw/internal/sys/machine"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Facts is a snapshot of a cluster's state, collected by [Look]. A nil or zero field means unknown,
// unless its comment states otherwise.
type Facts struct {
	Now     time.Time // on this machine's clock
	Host    string    // this machine's host name
	Servers []Server  // all configured servers

	Keys []machine.KeyFile // this machine's private key files

	certificate, ca *machine.KeyFile // see Config.CertFile

	Access bool // this machine is using an access file

	AccessErr error // why the access file cannot be used

	// Queue is the state of the task queue. It is nil if no server is available, or if reading the
	// state failed. In the second case, QueueErr holds the error.
	Queue    *Queue
	QueueErr error
}

// A Server holds the facts about one configured ZooKeeper server.
type Server struct {
	Addr   string         // "host:port", as configured
	At     netip.AddrPort // the resolved address, if a connection was made
	SameAs string         // if set, the address of another entry that refers to the same server
	Err    error          // why the server is unavailable; nil if it is serving

	Mode   string // "standalone", "leader", "follower" or "observer"
	Behind int64  // number of writes by which the server lags the leader

	Latency time.Duration // mean request latency since the server started

	Here      bool // the server runs on this machine
	Open      bool // other machines can connect to the server
	Encrypted bool // this machine's connection uses TLS
	Strangers bool // the server answers clients without a certificate

	Issued, Expires time.Time // validity period of the server's certificate; zero without one

	Process *machine.Machine // facts about the server's process, if it runs on this machine
}

// A Queue holds the task queue's state, as read from ZooKeeper and reported by the master and
// workers.
type Queue struct {
	Voters int // number of voting servers; 0 if unknown or standalone

	Asked, Granted time.Duration // the requested and the negotiated session timeout

	OpenToAll bool // any connected client may submit tasks

	counter counterFacts

	Leads  bool          // there is an active master
	Term   task.Term     // the active master's term, without the secret in its Direct field
	Master submit.Answer // the active master's status report

	Workers   []Worker
	Queues    []QueueState
	Backlog   []limits.BacklogEntry // the usage of the limits on waiting tasks
	Schedules []submit.Schedule
	Recent    []submit.Task // a sample of the newest tasks
	Stuck     []Stuck

	restoredAt time.Time // zero unless a restore pauses the cluster

	hooks     *records.HookHealth  // from the active master
	masters   []masterProcess      // from the active master
	orderKeys records.OrderReport  // from the active master
	unserved  []placement.Unserved // from the active master

	hosts           []inventory.HostStatus
	accountMode     inventory.AccountMode
	inheritsSharing bool // see [inventory.InheritedSharingPath]
	heirs           inventory.Heirs
	store           blobstore.StoreHealth
	pools           []autoscale.Status
	shortages       []durable.Shortage
	unread          []durable.Unread
	clockStep       records.ClockStep
	droppedFailures records.DroppedFailures
	undelivered     []webhooks.Status
	waiting         []submit.Task // a sample
	upstreamWaits   []workflow.Wait
	missingSecrets  []secretUse
	tokens          []auth.Token
	tokensHidden    bool   // this machine's role cannot list tokens
	issuer          string // of single sign-on
	providerProblem error
}

// A Worker holds the facts about one registered worker.
type Worker struct {
	submit.Worker
	Answer       submit.Answer
	DrainedSince time.Time // set if Drained; on the ZooKeeper server's clock
}

// isRemote reports whether the worker uses the HTTP API. Such a worker accepts no connections, and runs
// only handlers.
func (w Worker) isRemote() bool { return slices.Contains(w.Knows, records.LeaseRemote) }

// A QueueState is a result of [submit.Client.Queues], with the time of the queue's last change.
type QueueState struct {
	task.QueueState
	Since time.Time // last change of the settings, on the ZooKeeper server's clock
}

// A Stuck is a group of waiting tasks that have the same requirements, and that no worker can run.
type Stuck struct {
	First  task.ID
	Others int
	Why    string
}
