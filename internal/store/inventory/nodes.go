package inventory

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// This file stores what outlasts a worker's process: its resources, and a drain that has a reason. There is one
// record per worker name.

const (
	// NodesPath is the parent of the records. Clients and workers may write below /groups in every cluster.
	NodesPath = task.GroupsPath + "/.nodes"

	maxRecords = 10_000
)

// A Node describes a node.
//
//mw:record Node: The data of /groups/.nodes/<name>.
type Node struct {
	Name string `json:"-"`

	// Worker describes the node's last worker. It is nil for a temporary worker, which is never listed as down.
	// Its field Draining is set when that worker has shut down, and the next worker of any release clears it.
	Worker *task.Registration `json:"worker,omitempty"`

	Reason    string    `json:"reason,omitempty"`     // why the node is drained; empty if it is not
	DrainedBy string    `json:"drained_by,omitempty"` // the user who gave that reason
	DrainedAt time.Time `json:"drained_at,omitzero"`  // when that reason was given

	data    []byte // as stored
	exists  bool
	version int32
}

func pathOf(name string) string { return NodesPath + "/" + name }

func parseNode(name string, got coordinator.Got) (Node, error) {
	r := Node{Name: name, data: got.Bytes, exists: got.Err == nil, version: got.Stat.Version}
	_ = json.Unmarshal(got.Bytes, &r) // fields of the wrong type stay zero
	if errors.Is(got.Err, coordinator.ErrNoNode) || errors.Is(got.Err, coordinator.ErrInvalidPath) || errors.Is(got.Err, coordinator.ErrNoAuth) {
		return r, nil
	}
	return r, got.Err
}

// GetNode reads a record. A missing or unreadable record is empty.
func GetNode(ctx context.Context, s *coordinator.Session, name string) (Node, error) {
	if name == "" || strings.Contains(name, "/") {
		return Node{}, nil
	}
	data, stat, err := s.Get(ctx, pathOf(name))
	return parseNode(name, coordinator.Got{Bytes: data, Stat: stat, Err: err})
}

// Exists reports whether the record was stored when it was read.
func (r Node) Exists() bool { return r.exists }

// Unchanged returns the operations that fail a transaction if the stored record has changed since it was read.
func (r Node) Unchanged() []coordinator.Op {
	if !r.exists {
		return nil
	}
	return []coordinator.Op{coordinator.CheckOp(pathOf(r.Name), r.version)}
}

// Deletion returns the operations that delete the record, if it is stored.
func (r Node) Deletion() []coordinator.Op {
	if !r.exists {
		return nil
	}
	return []coordinator.Op{coordinator.DeleteOp(pathOf(r.Name), coordinator.AnyVersion)}
}

// Drain returns the drain request with which a worker registers, given the request of its previous instance.
func (r Node) Drain(previous []byte) []byte {
	if r.Reason == task.ParseDrain(previous).Reason {
		return previous
	}
	return task.Drain{Draining: r.Reason != "", Reason: r.Reason}.Update(previous)
}

// ListNodes returns all records, sorted by name.
func ListNodes(ctx context.Context, s *coordinator.Session) (all []Node, err error) {
	names, _, err := s.Children(ctx, NodesPath)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return nil, err
	}
	slices.Sort(names)
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = pathOf(name)
	}
	for i, got := range s.GetEach(ctx, paths) {
		r, err := parseNode(names[i], got)
		if err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, nil
}

// UpdateNode applies an idempotent change to a record, and deletes the record if it becomes empty.
func UpdateNode(ctx context.Context, s *coordinator.Session, name string, change func(*Node)) error {
	return zkretry.InSession(s, zkretry.WriteConflicts...).Do(ctx, func(s *coordinator.Session) error {
		r, err := GetNode(ctx, s, name)
		if err != nil {
			return err
		}
		change(&r)
		return r.write(ctx, s)
	})
}

// RemoveNode deletes a record if it exists.
func RemoveNode(ctx context.Context, s *coordinator.Session, name string) error {
	return UpdateNode(ctx, s, name, func(r *Node) { r.Worker, r.Reason = nil, "" })
}

func (r Node) write(ctx context.Context, s *coordinator.Session) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	data = jsonfields.KeepUnknown[Node](r.data, data)
	switch isEmpty := r.Worker == nil && r.Reason == ""; {
	case isEmpty && r.exists:
		err = s.Delete(ctx, pathOf(r.Name), r.version)
	case isEmpty, bytes.Equal(data, r.data):
	case r.exists:
		_, err = s.Set(ctx, pathOf(r.Name), data, r.version)
	default:
		err = create(ctx, s, r.Name, data)
	}
	return err
}

func create(ctx context.Context, s *coordinator.Session, name string, data []byte) error {
	var ops []coordinator.Op
	for _, dir := range []string{task.GroupsPath, NodesPath} {
		switch stat, exists, err := s.Exists(ctx, dir); {
		case err != nil:
			return err
		case !exists:
			ops = append(ops, coordinator.CreateOp(dir, nil, coordinator.Persistent))
		case dir == NodesPath && stat.NumChildren >= maxRecords:
			return fmt.Errorf(`the cluster has %d node records: remove unused nodes with "mw workers rm"`, maxRecords)
		}
	}
	_, err := s.Multi(ctx, append(ops, coordinator.CreateOp(pathOf(name), data, coordinator.Persistent))...)
	return err
}
