package ops

import (
	"context"
	"iter"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// Direct is a [Queue] that connects directly to ZooKeeper. It hides its low-level client, because the
// methods of that client skip the rules of this package.
type Direct struct {
	client    *submit.Client
	servers   coordinator.Config // the servers that [Direct.Servers] queries
	unaudited bool
}

// Open returns a queue without connecting. The caller must close it.
func Open(cfg submit.Config) (Direct, error) {
	client, err := submit.Open(cfg)
	return Direct{client: client, servers: cfg.Coordinator}, err
}

// Wrap returns a queue that shares a test's low-level client. The queue does not support [Direct.Servers].
func Wrap(client *submit.Client) Direct { return Direct{client: client} }

// Unwrap returns a queue's low-level client, for tests and for the packages below this directory.
func Unwrap(d Direct) *submit.Client { return d.client }

// WithoutAudit returns a queue on the same connection that writes no audit entries.
func (d Direct) WithoutAudit() Direct {
	d.unaudited = true
	return d
}

// Connect blocks until a server has accepted the connection.
func (d Direct) Connect(ctx context.Context) error { return d.client.Connect(ctx) }

// Close closes the connection. Calls in progress return an error.
func (d Direct) Close() error { return d.client.Close() }

// Session returns the session on which the queue reads. The API server synchronizes and watches on it, because
// another session could be ahead of the queue's next read.
func (d Direct) Session(ctx context.Context) (*coordinator.Session, error) {
	return d.client.Session(ctx)
}

// BlobClient returns the queue's connection to the blob store, which the API server shares with remote workers.
func (d Direct) BlobClient() *blobstore.Client { return d.client.Blobs() }

// Specs returns tasks with their whole specs, including the plans that views omit. It skips missing tasks.
func (d Direct) Specs(ctx context.Context, ids []task.ID) ([]submit.Task, error) {
	return d.client.Specs(ctx, ids)
}

// ScheduleSpec returns the whole spec of a schedule's task, or the zero spec if that is malformed.
func (d Direct) ScheduleSpec(ctx context.Context, name string) (task.Spec, error) {
	s, err := d.client.Schedule(ctx, name)
	spec, _ := task.ParseSpec([]byte(s.Schedule.Spec))
	return spec, err
}

// Matching returns the IDs of all tasks that match q, newest first.
func (d Direct) Matching(ctx context.Context, q submit.Query) ([]task.ID, error) {
	return d.client.Matching(ctx, q)
}

// Running returns how many of the given tasks and their elements are running. See [submit.Client.Running].
func (d Direct) Running(ctx context.Context, ids []task.ID) (int, error) {
	return d.client.Running(ctx, ids)
}

// Events yields the cluster's events after a cursor. See [submit.Client.Events].
func (d Direct) Events(ctx context.Context, since submit.Cursor, follow bool) iter.Seq2[submit.Event, error] {
	return d.client.Events(ctx, since, follow)
}

// Leads reports whether a master is active.
func (d Direct) Leads(ctx context.Context) (bool, error) { return d.client.Leads(ctx) }

// Owners returns the limits and the usage of all owners. See [submit.Client.Owners].
func (d Direct) Owners(ctx context.Context) (all []limits.OwnerState, counted bool, err error) {
	return d.client.Owners(ctx)
}

// Secrets lists the secrets that the caller's tasks can use.
func (d Direct) Secrets(ctx context.Context) ([]submit.Secret, error) { return d.client.Secrets(ctx) }

// EnvironmentKey returns the public key for [WithEnvironment].
func (d Direct) EnvironmentKey(ctx context.Context) (publicKey []byte, err error) {
	return d.client.EnvironmentKey(ctx)
}
