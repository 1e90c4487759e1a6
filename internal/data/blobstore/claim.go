package blobstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/store/attempts"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// A claim is the cluster's record of one store. The cluster may collect the store while the store's
// token is among the claim's tokens. Each renewal replaces the token, so it invalidates all copies
// of the cluster's data.
//
//mw:record Store claim: The data of /blobstore/stores/<id>.
type claim struct {
	incarnation

	// Tokens holds the latest tokens, oldest first. A token is added before it is written to the
	// store. Earlier tokens stay valid, because a write can fail or take effect late. There are at most 32, and the
	// claim is lost if the store has another token.
	Tokens []string `json:"tokens,omitempty"`

	// Lost is the reason why the claim has ended. Only an adoption clears it.
	Lost string `json:"lost,omitempty"`

	// Generations has the store's generation at each location that it has had. A directory with a lower generation
	// is not used.
	Generations map[string]int64 `json:"generations,omitempty"`
}

// An incarnation is an unbroken history of the cluster's data. It begins when the cluster creates
// or adopts a store.
type incarnation struct {
	Name    string   `json:"incarnation,omitempty"` // a random name, chosen when the cluster created or adopted the store
	Restore string   `json:"restore,omitempty"`     // the latest restore ID at that time, or "original"; the claim is lost if it changes
	Tree    string   `json:"tree,omitempty"`        // the czxid and the ctime of /tasks
	First   task.Seq `json:"first,omitempty"`       // the first task number that the incarnation issues
}

// The reasons for which a claim is lost.
const (
	lostByRestore = "this cluster was restored from a backup"
	lostToOther   = "the store belongs to another copy of this cluster, or to a later state of it"
	lostTasks     = "the store has artifacts of tasks that are newer than this cluster's data"
)

const maxTokens = 32

// judge ends the claim if the cluster has been restored, or if the store has another cluster's token.
func (c *claim) judge(restore, token string) {
	switch {
	case cmp.Or(c.Restore, records.OriginalLabel) != restore:
		c.Lost = lostByRestore
	case c.Lost == "" && token != "" && !slices.Contains(c.Tokens, token):
		c.Lost = lostToOther
	}
}

// addToken adds the next token. It drops the oldest tokens, but never the store's current token.
func (c *claim) addToken(current, next string) {
	c.Tokens = slices.DeleteFunc(c.Tokens, func(t string) bool { return t == current || t == next })
	if current != "" {
		c.Tokens = append(c.Tokens, current)
	}
	c.Tokens = append(c.Tokens, next)
	c.Tokens = c.Tokens[max(0, len(c.Tokens)-maxTokens):]
}

// suspension returns the value of [Usage].Suspended.
func (c claim) suspension() string {
	if c.Lost == "" {
		return ""
	}
	return "garbage collection is suspended, because " + c.Lost + `; if no other cluster needs the store, run "mw store adopt"`
}

// newIncarnation returns an incarnation that begins with the cluster's current state.
func newIncarnation(ctx context.Context, s *coordinator.Session) (incarnation, error) {
	restores, err := readRestores(ctx, s)
	if err != nil {
		return incarnation{}, err
	}
	tree, next, err := readCounter(ctx, s)
	return incarnation{rand.Text(), restores.Label(), tree, next}, err
}

func readRestores(ctx context.Context, s *coordinator.Session) (records.RestoreLog, error) {
	data, _, err := s.Get(ctx, records.RestoreLogPath)
	if errors.Is(err, coordinator.ErrNoNode) {
		err = nil
	}
	return records.ParseRestoreLog(data), err
}

// readCounter returns the ID of the znode tree and the number of the next task.
func readCounter(ctx context.Context, s *coordinator.Session) (tree string, next task.Seq, err error) {
	if err := s.Sync(ctx, task.TasksPath); err != nil {
		return "", 0, err
	}
	data, stat, err := s.Get(ctx, task.TasksPath)
	return attempts.TreeID(stat), task.NextTaskSeq(data, stat.Cversion, stat.NumChildren), err
}

// readClaim returns the claim to the store with the given ID, or an empty claim.
func readClaim(ctx context.Context, s *coordinator.Session, id string) (claim, error) {
	return updateClaim(ctx, s, id, func(*claim) {})
}

// updateClaim changes a claim atomically. It writes nothing if the claim stays the same. The change
// function may be called several times.
func updateClaim(ctx context.Context, s *coordinator.Session, id string, change func(*claim)) (c claim, err error) {
	path := storesPath + "/" + id
	err = zkretry.InSession(s, coordinator.ErrBadVersion, coordinator.ErrNodeExists).Do(ctx, func(s *coordinator.Session) error {
		c = claim{}
		data, stat, err := s.Get(ctx, path)
		exists := err == nil
		if exists {
			err = json.Unmarshal(data, &c)
		}
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return fmt.Errorf("read %s: %w", path, err)
		}
		if c.Generations == nil {
			c.Generations = map[string]int64{}
		}
		before := encode(c)
		if change(&c); bytes.Equal(before, encode(c)) {
			return nil
		}
		if exists {
			_, err = s.Set(ctx, path, reencode(data, before, c), stat.Version)
		} else if _, err = s.Create(ctx, storesPath, nil, coordinator.Persistent); err == nil || errors.Is(err, coordinator.ErrNodeExists) {
			_, err = s.Create(ctx, path, encode(c), coordinator.Persistent)
		}
		return err
	})
	return c, err
}
