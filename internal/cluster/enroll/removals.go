package enroll

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// removalsPath is the parent of the removal records, which are named by the hash of the removed host's secret. A host
// deletes its credentials only on such a record. A host that merely has no record may have joined after a restored backup.
const removalsPath = clusterPath + "/removed"

// keptFormerHosts bounds the removal records, and separately the departure records. A host whose record has been
// deleted counts as unknown.
const keptFormerHosts = 10_000

type removal struct {
	Name string    `json:"name"`
	Time time.Time `json:"time"`
}

// recordRemoval returns the writes that record the removal of a host.
func (v snapshot) recordRemoval(ctx context.Context, h hostRecord) ([]coordinator.Op, error) {
	return v.recordFormerHost(ctx, removalsPath, h, encode(removal{h.Name, time.Now().UTC()}))
}

// recordFormerHost returns the writes that store a record in dir, under the hash of a host's secret.
func (v snapshot) recordFormerHost(ctx context.Context, dir string, h hostRecord, record []byte) ([]coordinator.Op, error) {
	_, err := v.s.Create(ctx, dir, nil, coordinator.Persistent)
	if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
		return nil, err
	}
	v.pruneFormerHosts(ctx, dir)
	path := dir + "/" + h.SHA256
	_, exists, err := v.s.Exists(ctx, path)
	if exists {
		return []coordinator.Op{coordinator.SetOp(path, record, coordinator.AnyVersion)}, err
	}
	return []coordinator.Op{coordinator.CreateOp(path, record, coordinator.Persistent)}, err
}

// pruneFormerHosts deletes the older half of the records in dir if there are too many. If it fails, the next call catches up.
func (v snapshot) pruneFormerHosts(ctx context.Context, dir string) {
	if stat, _, err := v.s.Exists(ctx, dir); err != nil || stat.NumChildren < keptFormerHosts {
		return
	}
	names, _, _ := v.s.Children(ctx, dir)
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = dir + "/" + name
	}
	created := make(map[string]int64)
	for i, got := range v.s.GetEach(ctx, paths) {
		created[paths[i]] = got.Stat.Czxid
	}
	slices.SortFunc(paths, func(a, b string) int { return cmp.Compare(created[a], created[b]) })
	for some := range slices.Chunk(paths[:len(paths)/2], 500) {
		var ops []coordinator.Op
		for _, path := range some {
			ops = append(ops, coordinator.DeleteOp(path, coordinator.AnyVersion))
		}
		_, _ = v.s.Multi(ctx, ops...)
	}
}

// whyRejected returns [ErrRemoved] or [ErrUnknown] for a secret that belongs to no host.
func (v snapshot) whyRejected(ctx context.Context, secret string) error {
	_, isRemoved, err := v.s.Exists(ctx, removalsPath+"/"+hashOf(secret))
	switch {
	case err != nil:
		return err
	case isRemoved:
		return ErrRemoved
	}
	return ErrUnknown
}

// Assigned returns the number of tasks that are assigned to a host's worker.
func (r *Registry) Assigned(ctx context.Context, name string) (n int, err error) {
	s, err := r.sessions.Session(ctx)
	if err != nil {
		return 0, err
	}
	instances, _, err := s.Children(ctx, task.AssignPath)
	for _, instance := range instances {
		if task.InstanceName(instance) != name {
			continue
		}
		stat, _, err := s.Exists(ctx, task.AssignPath+"/"+instance)
		if err != nil {
			return 0, err
		}
		n += int(stat.NumChildren)
	}
	return n, err
}

// UnlistedWorkers returns the running workers that belong to no host. The cluster does not renew their credentials.
func (r *Registry) UnlistedWorkers(ctx context.Context) (names []string, err error) {
	s, err := r.sessions.Session(ctx)
	if err != nil {
		return nil, err
	}
	hosts, _, err := s.Children(ctx, hostsPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil, ErrNotManaged
	} else if err != nil {
		return nil, err
	}
	instances, _, err := s.Children(ctx, task.WorkersPath)
	for _, instance := range instances {
		if name := task.InstanceName(instance); !slices.Contains(hosts, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}
