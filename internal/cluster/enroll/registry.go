package enroll

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
	"github.com/rs/zerolog"
)

const (
	clusterPath = "/mw-cluster"
	hostsPath   = clusterPath + "/hosts"
	tokensPath  = clusterPath + "/tokens"
)

// ErrNotManaged means that the cluster has no registry.
var ErrNotManaged = errors.New(`this cluster was not created with "mw cluster init"; manage its hosts with "mw access"`)

// A Registry holds a cluster's authority, hosts and join tokens, and records changes in the audit log.
// It requires the server role, and is safe for concurrent use.
type Registry struct {
	// Own, if set, returns the cluster as this server last received it. The registry then never uses an authority
	// that this cluster has replaced, even if the servers' data was restored. Set it before the first call.
	Own func() Cluster

	cfg      coordinator.Config
	sessions *coordinator.Client
	log      zerolog.Logger

	// Others receives the requests that [Registry.Serve] does not answer itself. It may be nil.
	Others http.Handler
}

// Open returns a registry that connects on first use. The caller must close it.
func Open(cfg coordinator.Config, log zerolog.Logger) *Registry {
	return &Registry{cfg: cfg, sessions: coordinator.NewClient(cfg), log: log}
}

// Connect waits until a server is reachable.
func (r *Registry) Connect(ctx context.Context) error {
	_, err := r.sessions.Session(ctx)
	return err
}

// Sessions returns the registry's connection.
func (r *Registry) Sessions() *coordinator.Client { return r.sessions }

// Close ends the registry's session.
func (r *Registry) Close() error { return r.sessions.Close() }

// A snapshot is the cluster's record as of one read, with the session for further reads.
type snapshot struct {
	Cluster
	s       *coordinator.Session
	version int32
}

// save returns the write that stores the record unless it has changed since the snapshot.
func (v snapshot) save() coordinator.Op {
	return coordinator.SetOp(clusterPath, encode(v.Cluster), v.version)
}

// load takes a snapshot that includes all acknowledged writes, such as a revocation on another server.
func (r *Registry) load(ctx context.Context) (snapshot, error) {
	s, err := r.sessions.Session(ctx)
	if err != nil {
		return snapshot{}, err
	}
	return r.loadFrom(ctx, s)
}

func (r *Registry) loadFrom(ctx context.Context, s *coordinator.Session) (v snapshot, err error) {
	var own Cluster
	if r.Own != nil {
		own = r.Own() // before the read, so that a concurrent rotation cannot make it look newer
	}
	v.s = s
	if err := v.s.Sync(ctx, "/"); err != nil {
		return v, err
	}
	if v.Cluster, v.version, err = read[Cluster](ctx, v.s, clusterPath); errors.Is(err, coordinator.ErrNoNode) {
		err = ErrNotManaged
	}
	if err != nil || !own.Supersedes(v.Cluster) {
		return v, err
	}
	if err := r.keepRotation(ctx, v, own); err != nil && !errors.Is(err, coordinator.ErrBadVersion) {
		return v, err
	}
	return r.loadFrom(ctx, s)
}

// An edit is one try of [Registry.update].
type edit struct {
	snapshot
	inDoubt bool         // an earlier try may have taken effect
	entry   *audit.Entry // shared by all tries
}

// commit makes the writes in one transaction. The entry is recorded after the last try.
func (v edit) commit(ctx context.Context, e audit.Entry, ops ...coordinator.Op) error {
	_, err := v.s.Multi(ctx, ops...)
	if !coordinator.IsOutdated(err) {
		*v.entry = e
	}
	return err
}

// update calls change with a new snapshot after each conflict or lost reply.
func (r *Registry) update(ctx context.Context, change func(edit) error) error {
	var entry audit.Entry
	loop := zkretry.Reconnecting(r.sessions.Session, coordinator.ErrBadVersion, coordinator.ErrNodeExists)
	err := loop.Run(ctx, func(s *coordinator.Session, inDoubt bool) error {
		v, err := r.loadFrom(ctx, s)
		if err != nil {
			return err
		}
		return change(edit{v, inDoubt, &entry})
	})
	if entry.Action != "" {
		audit.Log{Sessions: r.sessions, Log: r.log}.RecordOutcome(ctx, err, entry)
	}
	return err
}

// commit makes the writes in one transaction, and records them in the audit log.
func (r *Registry) commit(ctx context.Context, s *coordinator.Session, e audit.Entry, ops ...coordinator.Op) error {
	_, err := s.Multi(ctx, ops...)
	audit.Log{Sessions: r.sessions, Log: r.log}.RecordOutcome(ctx, err, e)
	return err
}

// Rotate replaces the CA. The old CA stays valid until a call with finish set, which fails unless every
// host has renewed its certificate. A temporary host counts only while its worker is registered.
func (r *Registry) Rotate(ctx context.Context, finish bool) error {
	var sent []string // the authorities of earlier tries
	return r.update(ctx, func(v edit) error {
		if v.inDoubt && slices.Contains(sent, v.Authority) {
			return nil
		}
		a, err := v.OpenAuthority()
		if err != nil {
			return err
		}
		entry := audit.Entry{Action: "cluster rotate"}
		if !finish {
			err = a.Rotate()
		} else if err = a.Finish(); err == nil {
			entry.Detail, err = "finish", v.requireRenewed(ctx)
		}
		if err != nil {
			return err
		}
		text, err := a.Encode()
		if err != nil {
			return err
		}
		v.Authority = string(text)
		sent = append(sent, v.Authority)
		return v.commit(ctx, entry, v.save())
	})
}

func (v snapshot) requireRenewed(ctx context.Context) error {
	current, err := v.CAHash()
	if err != nil {
		return err
	}
	workers, _, err := v.s.Children(ctx, task.WorkersPath)
	if err != nil {
		return err
	}
	hosts, err := readAll[hostRecord](ctx, v.s, hostsPath)
	if err != nil {
		return err
	}
	var late []string
	for _, h := range hosts {
		if h.CAHash != current && (!h.Temporary || hasInstance(workers, h.Name)) {
			late = append(late, h.Name)
		}
	}
	if len(late) > 0 {
		return fmt.Errorf("these hosts still use the old authority: %s; wait for them, or remove them", strings.Join(late, ", "))
	}
	return v.requireNoneReturned(ctx, current, workers, hosts)
}

func read[T any](ctx context.Context, s *coordinator.Session, path string) (record T, version int32, err error) {
	data, stat, err := s.Get(ctx, path)
	if err != nil {
		return record, 0, err
	}
	if err := json.Unmarshal(data, &record); err != nil {
		return record, 0, fmt.Errorf("read %s: %w", path, err)
	}
	return record, stat.Version, nil
}

// readAll returns the records below dir, ordered by name.
func readAll[T any](ctx context.Context, s *coordinator.Session, dir string) (records []T, err error) {
	names, _, err := s.Children(ctx, dir)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = dir + "/" + name
	}
	for i, got := range s.GetEach(ctx, paths) {
		if errors.Is(got.Err, coordinator.ErrNoNode) {
			continue
		}
		if got.Err != nil {
			return nil, got.Err
		}
		if records, err = appendRecord(records, got.Bytes); err != nil {
			return nil, fmt.Errorf("read %s: %w", paths[i], err)
		}
	}
	return records, nil
}
