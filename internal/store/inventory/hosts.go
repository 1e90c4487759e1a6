package inventory

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// This file publishes the hosts of a cluster that "mw cluster" manages, and decides which of them are down.
//
// Only servers can read the cluster's registry, so their agents keep one public [Host] per host under /hosts.

// HostsPath is the parent of the records.
const HostsPath = "/hosts"

const (
	// writeInterval is the least time between two writes of a record. An agent calls a server at least every 15 s.
	writeInterval = 25 * time.Second

	// HostSilenceLimit is the age of a record at which the host's agent counts as down.
	HostSilenceLimit = time.Minute
)

// A Host describes a host.
//
//mw:record Host: The data of /hosts/<name>, which the agents of the servers write.
type Host struct {
	Name    string    `json:"-"`
	Role    string    `json:"role"`             // the role with which the host has joined
	Address string    `json:"address"`          // the address with which the host has joined
	Worker  bool      `json:"worker,omitempty"` // the host is meant to run a worker
	Seen    time.Time `json:"seen,omitzero"`    // when its agent called a server; zero if no server has recorded a call

	Temporary bool `json:"temporary,omitempty"` // the host has joined with --temporary, so its absence is not a problem
}

// SaveHost stores a record, unless the stored record is recent and otherwise equal.
func SaveHost(ctx context.Context, s *coordinator.Session, r Host) error {
	path := HostsPath + "/" + r.Name
	data, _, err := s.Get(ctx, path)
	if errors.Is(err, coordinator.ErrNoNode) {
		return AddHost(ctx, s, r)
	}
	if err != nil {
		return err
	}
	old := parse(r.Name, data)
	isRecent := r.Seen.Sub(old.Seen).Abs() < writeInterval
	if old.Seen = r.Seen; isRecent && old == r {
		return nil
	}
	_, err = s.Set(ctx, path, r.encode(), coordinator.AnyVersion)
	return err
}

// AddHost stores a record, unless the host has one.
func AddHost(ctx context.Context, s *coordinator.Session, r Host) error {
	for _, op := range []struct {
		path string
		data []byte
	}{{HostsPath, nil}, {HostsPath + "/" + r.Name, r.encode()}} {
		_, err := s.Create(ctx, op.path, op.data, coordinator.Persistent)
		if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
			return err
		}
	}
	return nil
}

// DeleteHost deletes a host's record, if it has one.
func DeleteHost(ctx context.Context, s *coordinator.Session, name string) error {
	if err := s.Delete(ctx, HostsPath+"/"+name, coordinator.AnyVersion); !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	return nil
}

// HostNames returns the sorted names of the hosts that have a record.
func HostNames(ctx context.Context, s *coordinator.Session) ([]string, error) {
	names, _, err := s.Children(ctx, HostsPath)
	if errors.Is(err, coordinator.ErrNoNode) || errors.Is(err, coordinator.ErrNoAuth) {
		return nil, nil
	}
	slices.Sort(names)
	return names, err
}

// A HostStatus is a host's record, and the state of its processes.
type HostStatus struct {
	Host
	AgentDown  bool // the agent has been silent for longer than [HostSilenceLimit]
	WorkerDown bool // the host's worker is not registered
}

// ReadHosts returns the status of all hosts, ordered by name. It returns nothing for a cluster that was set up manually.
func ReadHosts(ctx context.Context, s *coordinator.Session, now time.Time) (all []HostStatus, err error) {
	names, err := HostNames(ctx, s)
	if len(names) == 0 {
		return nil, err
	}
	instances, _, err := s.Children(ctx, task.WorkersPath)
	if err != nil {
		return nil, err
	}
	isRegistered := make(map[string]bool)
	for _, instance := range instances {
		isRegistered[task.InstanceName(instance)] = true
	}
	var paths []string
	for _, name := range names {
		paths = append(paths, HostsPath+"/"+name)
	}
	for i, got := range s.GetEach(ctx, paths) {
		if got.Err != nil && !errors.Is(got.Err, coordinator.ErrNoNode) {
			return nil, got.Err
		}
		if r := parse(names[i], got.Bytes); r.Role != "" {
			isSilent := !r.Seen.IsZero() && now.Sub(r.Seen) > HostSilenceLimit
			all = append(all, HostStatus{Host: r, AgentDown: isSilent, WorkerDown: r.Worker && !isRegistered[r.Name]})
		}
	}
	return all, nil
}

// parse returns a record without a role if the data is not a record.
func parse(name string, data []byte) (r Host) {
	if json.Unmarshal(data, &r) != nil {
		r = Host{}
	}
	r.Name = name
	return r
}

func (r Host) encode() []byte {
	data, _ := json.Marshal(r) // A Record always encodes.
	return data
}
