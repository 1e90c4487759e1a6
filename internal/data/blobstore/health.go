package blobstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// The states of a store.
const (
	StateOK          = "ok"
	StateFull        = "full"        // the disk, the quota or the budget is used up
	StateUnwritable  = "unwritable"  // reads work, but writes are refused
	StateUnknown     = "unknown"     // the first probe has not finished
	StateMissing     = "missing"     // the location does not have this cluster's store
	StateUnavailable = "unavailable" // any other failure
)

// states is ordered from best to worst. The store has the best state that any master reports,
// because every process can go through that master.
var states = []string{StateOK, StateFull, StateUnwritable, StateUnknown, StateMissing, StateUnavailable}

// StoreAccess is the result of one master's probes.
type StoreAccess struct {
	Host  string    `json:"host,omitempty"`  // The master's host.
	State string    `json:"state"`           // The store's state as this master sees it.
	Error string    `json:"error,omitempty"` // Why the last probe failed.
	Since time.Time `json:"since,omitzero" doc:"When the state began."`

	LowSpace bool `json:"low_space,omitempty" doc:"The directory's file system has less than 5% and 10 GiB free."`
}

// StoreUploads describes a worker that has pending uploads or cannot use the store.
type StoreUploads struct {
	Worker string `json:"worker"`          // The worker that holds the blobs.
	Blobs  int    `json:"blobs"`           // The number of pending uploads.
	Bytes  int64  `json:"bytes"`           // The total size of the pending uploads.
	Error  string `json:"error,omitempty"` // Why the worker cannot use the store.
}

// StoreHealth is the condition of the store. It is zero if the cluster has no store.
type StoreHealth struct {
	URL   string    `json:"url,omitempty"` // The store's directory or bucket.
	State string    `json:"state,omitempty" doc:"One of ok, full, unwritable, missing, unavailable and unknown. Absent without a store."`
	Error string    `json:"error,omitempty" doc:"The last error."`
	Since time.Time `json:"since,omitzero"` // When the state began.

	Used   int64 `json:"used" doc:"The bytes at the last garbage collection, plus the uploads since then."`
	Budget int64 `json:"budget" doc:"In bytes. 0 means no limit."`

	Masters  []StoreAccess  `json:"masters,omitempty"` // Each master's access to the store.
	Pending  []StoreUploads `json:"pending,omitempty"` // The workers that have pending uploads or cannot use the store.
	Problems []StoreProblem `json:"problems,omitempty" doc:"The most important first."`
}

// Failing reports whether the store refuses uploads.
func (h StoreHealth) Failing() bool {
	return h.State != "" && h.State != StateOK && h.State != StateUnknown
}

// Unreadable reports whether downloads also fail.
func (h StoreHealth) Unreadable() bool { return h.State == StateMissing || h.State == StateUnavailable }

// A serverRecord is the data of a master's znode under serversPath.
//
//mw:record Blob server: The data of /blobstore/servers/<session>, which each master writes.
type serverRecord struct {
	Root   string      `json:"root"`   // the URL of the store that the master serves, or ""
	Direct task.Direct `json:"direct"` // the master's endpoint

	Probed string      `json:"probed,omitempty"` // the URL of the store that Access describes
	Access StoreAccess `json:"access,omitzero"`  // the result of the master's probes

	// Unreachable lists the other masters that this master, lacking the store, could not use either.
	// The record of a dead master remains until its session expires. Readers ignore the state of these sessions.
	Unreachable []string `json:"unreachable,omitempty"`

	name string // of the znode
}

// accessTo returns what the record states about the store at root.
func (r serverRecord) accessTo(root Location) StoreAccess {
	switch {
	case r.Probed == root.URL && slices.Contains(states, r.Access.State):
		return r.Access
	case r.Probed == "" && r.Root == root.URL:
		return StoreAccess{Host: r.Direct.Addr, State: StateOK}
	}
	return StoreAccess{Host: r.Access.Host, State: StateUnknown}
}

// readServers returns the masters' records, those with the best access to root first.
func readServers(ctx context.Context, s *coordinator.Session, root Location) (servers []serverRecord, err error) {
	err = readUnsynced(ctx, s, serversPath, func(name string, data []byte) {
		if r := (serverRecord{name: name}); json.Unmarshal(data, &r) == nil {
			servers = append(servers, r)
		}
	})
	slices.SortStableFunc(servers, func(a, b serverRecord) int {
		return slices.Index(states, a.accessTo(root).State) - slices.Index(states, b.accessTo(root).State)
	})
	return servers, err
}

// readUnsynced reads the children of a znode in the order of their names.
func readUnsynced(ctx context.Context, s *coordinator.Session, parent string, read func(string, []byte)) error {
	names, _, err := s.Children(ctx, parent)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	slices.Sort(names)
	return readChildren(ctx, s, parent, names, func(name string, got coordinator.Got) error {
		read(name, got.Bytes)
		return nil
	})
}

// Health combines what the masters and workers have published. It does not access the store.
func (c *Client) Health(ctx context.Context) (h StoreHealth, err error) {
	err = c.withSession(ctx, func(s *coordinator.Session) error {
		if h, err = readHealth(ctx, s); err != nil || h.URL == "" {
			return err
		}
		return readUnsynced(ctx, s, task.WorkersPath, func(name string, data []byte) {
			if r := task.ParseRegistration(data); r.Spooled > 0 || r.StoreError != "" {
				h.Pending = append(h.Pending, StoreUploads{name, r.Spooled, r.SpooledBytes, r.StoreError})
			}
		})
	})
	h.addUploadProblem()
	return h, err
}

// readHealth returns the health without the workers' uploads.
func readHealth(ctx context.Context, s *coordinator.Session) (StoreHealth, error) {
	settings, err := loadSettings(ctx, s)
	if settings.URL == "" {
		return StoreHealth{}, err
	}
	servers, err := readServers(ctx, s, settings.root())
	if err != nil {
		return StoreHealth{}, err
	}
	uploaded, _, _ := readUploaded(ctx, s) // the measured usage must do after an error
	return assess(settings, uploaded, servers), nil
}

// assess derives the health from the settings, the counter of uploads and the result of readServers.
func assess(settings Settings, uploaded int64, servers []serverRecord) StoreHealth {
	h := StoreHealth{
		URL: settings.URL, State: StateUnavailable, Error: "no running master can access it",
		Used: settings.Bytes + max(0, uploaded-settings.Counted), Budget: settings.Budget,
	}
	for _, r := range servers {
		if !slices.ContainsFunc(servers, func(other serverRecord) bool { return slices.Contains(other.Unreachable, r.name) }) {
			h.Masters = append(h.Masters, r.accessTo(settings.root()))
		}
	}
	if len(h.Masters) > 0 {
		best := h.Masters[0]
		h.State, h.Error, h.Since = best.State, best.Error, best.Since
	}
	remedy := ""
	// Uploads that would exceed the budget are refused, so the usage stops just below it.
	if h.State == StateOK && h.Budget > 0 && h.Used >= h.Budget-h.Budget/100 {
		h.State, h.Error, h.Since, remedy = StateFull, h.budgetText(), time.Time{}, budgetRemedy
	}
	if h.Failing() {
		h.add(ProblemOutage, fmt.Sprintf("the blob store %s is %s", h.URL, h.State), h.Error, cmp.Or(remedy, remedies[h.State]))
	} else {
		h.addRisks()
	}
	h.addCollectionProblem(settings.Usage)
	return h
}
