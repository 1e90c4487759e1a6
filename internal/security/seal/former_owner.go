package seal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
)

// This file records removed owners, so that a later owner with the same name inherits nothing.
//
//	/accounts/removed:<owner>:<n>   the nth [FormerOwner] of that name, counted from 1

const (
	// dir also holds the owners' Unix IDs. Workers can read it, and its children are immutable.
	dir    = "/accounts"
	prefix = "removed:"
)

// A FormerOwner states that an owner was removed. A later owner with the same name is another person.
//
//mw:record Removed owner: The data of /accounts/removed:<owner>:<n>.
type FormerOwner struct {
	Time     time.Time `json:"-"`                   // when the record was created, by the servers' clock
	Tokens   []string  `json:"tokens,omitempty"`    // the IDs in the owner's revocation records, and in the seals of unfinished tasks and hooks
	NextTask *task.Seq `json:"next_task,omitempty"` // the number of the first task after the removal, if known

	standIn TokenID // see [OwnerHistory.TokenForCopy]
}

// An OwnerHistory lists the removed owners of one name, oldest first.
type OwnerHistory []FormerOwner

// An Origin holds the facts that tie a task to its owner, apart from the submit time. The zero value has no facts.
type Origin struct {
	Token TokenID // zero if the task has no seal, if the seal names no token, or if the history has shortened the spec

	number task.Seq // of the task itself
	source task.Seq // of the oldest task that the task derives from, or else of the task itself
}

// OriginOf returns the origin of a task. A hook, a retry and a step derive from an older task with the same owner.
func OriginOf(id task.ID, spec *task.Spec) Origin {
	n, _ := id.Seq()
	o := Origin{Token: TokenOf(spec.Seal), number: n, source: n}
	for _, from := range [...]task.ID{spec.HookOf, spec.RetryOf, spec.RetryRoot, spec.StepOf} {
		if n, ok := from.Seq(); ok && n.Compare(o.source) < 0 {
			o.source = n
		}
	}
	return o
}

// spans reports whether the removal happened between the task's source and the task. Unlike a comparison with the
// source alone, this stays false for much later tasks, whose numbers have wrapped around.
func (o Origin) spans(r FormerOwner) bool {
	return r.NextTask != nil && o.source.Compare(*r.NextTask) < 0 && r.NextTask.Compare(o.number) <= 0
}

func pathOf(name string, n int) string {
	return dir + "/" + prefix + name + ":" + strconv.Itoa(n)
}

// ReadOwnerHistory returns the removals of a name. Records never change, so it reads only those after the known records.
func ReadOwnerHistory(ctx context.Context, s *coordinator.Session, name string, known OwnerHistory) (OwnerHistory, error) {
	for all := slices.Clip(known); ; {
		data, stat, err := s.Get(ctx, pathOf(name, len(all)+1))
		if errors.Is(err, coordinator.ErrNoNode) {
			return all, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read the removals of %s: %w", name, err)
		}
		r := FormerOwner{Time: stat.Ctime}
		_ = json.Unmarshal(data, &r) // A damaged record still has its time.
		r.standIn = NewTokenID(pathOf(name, len(all)+1))
		all = append(all, r)
	}
}

// ReadOwnerHistories returns the removals of several names. It takes one round trip if none of the names has been removed.
func ReadOwnerHistories(ctx context.Context, s *coordinator.Session, names []string) (map[string]OwnerHistory, error) {
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = pathOf(name, 1)
	}
	all := make(map[string]OwnerHistory)
	for i, got := range s.GetEach(ctx, paths) {
		if errors.Is(got.Err, coordinator.ErrNoNode) {
			continue
		}
		removals, err := ReadOwnerHistory(ctx, s, names[i], nil)
		if err != nil {
			return nil, err
		}
		all[names[i]] = removals
	}
	return all, nil
}

// FormerOwnerNames returns the names of all removed owners.
func FormerOwnerNames(ctx context.Context, s *coordinator.Session) (names []string, _ error) {
	znodes, _, err := s.Children(ctx, dir)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) && !errors.Is(err, coordinator.ErrNoAuth) { // It may belong to another application.
		return nil, fmt.Errorf("list the removed owners: %w", err)
	}
	for _, znode := range znodes {
		rest, isRecord := strings.CutPrefix(znode, prefix)
		if name, isFirst := strings.CutSuffix(rest, ":1"); isRecord && isFirst {
			names = append(names, name)
		}
	}
	return names, nil
}

// AddFormerOwner records the removal of an owner who had the tokens with the given IDs. nextTask is the number of the next task,
// or nil. Add is safe to repeat, because it does nothing if the name's earlier records have all of these IDs.
func AddFormerOwner(ctx context.Context, s *coordinator.Session, name string, tokens []string, nextTask *task.Seq) error {
	earlier, err := ReadOwnerHistory(ctx, s, name, nil)
	if err != nil {
		return err
	}
	tokens = slices.Compact(slices.Sorted(slices.Values(tokens)))
	tokens = slices.DeleteFunc(tokens, func(id string) bool { return earlier.index(id) >= 0 })
	if len(earlier) > 0 && len(tokens) == 0 {
		return nil
	}
	data, _ := json.Marshal(FormerOwner{Tokens: tokens, NextTask: nextTask}) // A record always encodes.
	if _, err = s.Create(ctx, dir, nil, coordinator.Persistent); err == nil || errors.Is(err, coordinator.ErrNodeExists) {
		_, err = s.Create(ctx, pathOf(name, len(earlier)+1), data, coordinator.Persistent)
	}
	if err != nil && !errors.Is(err, coordinator.ErrNodeExists) {
		return fmt.Errorf("record the removal: %w", err)
	}
	return nil
}

// HasTask reports whether a task with the owners' name belongs to a removed owner. Such a task was submitted before the
// last removal, or with a removed token, or it names no token and derives from a task that was submitted before the removal.
func (all OwnerHistory) HasTask(submitted time.Time, o Origin) bool {
	return len(all) > 0 && all.predecessorsOf(submitted, o) < len(all)
}

// Lists reports whether a record has the token, or has it as its stand-in ID.
func (all OwnerHistory) Lists(token TokenID) bool { return all.index(token.String()) >= 0 }

// index returns the position of the removed owner who had a token, or -1.
func (all OwnerHistory) index(token string) int {
	return slices.IndexFunc(all, func(r FormerOwner) bool { return slices.Contains(r.Tokens, token) || r.standIn.String() == token })
}

// predecessorsOf counts the owners who were removed before the owner of a task.
func (all OwnerHistory) predecessorsOf(submitted time.Time, o Origin) int {
	if i := all.index(o.Token.String()); i >= 0 {
		return i
	}
	hasToken := o.Token != TokenID{}
	if i := slices.IndexFunc(all, func(r FormerOwner) bool { return submitted.Before(r.Time) || !hasToken && o.spans(r) }); i >= 0 {
		return i
	}
	return len(all)
}

// Holder identifies a token's owner uniquely, even if the owner's name was reused. The first owner is identified by
// the name itself, and later owners by NAME#2, NAME#3 and so on.
func (all OwnerHistory) Holder(name string, token TokenID) string {
	if i := all.index(token.String()); i >= 0 {
		return holder(name, i)
	}
	return holder(name, len(all))
}

// HolderOfTask is like [OwnerHistory.Holder], for the owner of a task. A later removal does not change the result.
func (all OwnerHistory) HolderOfTask(name string, submitted time.Time, o Origin) string {
	return holder(name, all.predecessorsOf(submitted, o))
}

func holder(name string, predecessors int) string {
	if predecessors == 0 {
		return name
	}
	return name + "#" + strconv.Itoa(predecessors+1)
}

// NameOfHolder returns the owner's name within a result of [OwnerHistory.Holder].
func NameOfHolder(holder string) string {
	name, _, _ := strings.Cut(holder, "#")
	return name
}

// TokenForCopy returns a token ID that keeps a new copy of a task with the task's removed owner. The result is false
// if the owner has not been removed. A record does not list tokens that were revoked long before the removal, so each
// record also has a stand-in ID, which belongs to no token.
//
// The stand-in ID is derived from the record's path, and goes into the seals of the retry and its hooks. The client
// compares the record's creation time with the submit time of an earlier run that has the same token. It refuses
// the retry if no such run is stored, or if it needs the seal key and cannot read it. A resumed workflow has no
// valid seal of its own. If its owner was removed, it gets a seal whose first two parts are empty, and whose third
// part is a listed ID or the stand-in ID. That seal never verifies.
func (all OwnerHistory) TokenForCopy(submitted time.Time, o Origin) (TokenID, bool) {
	switch i := all.predecessorsOf(submitted, o); {
	case i == len(all):
		return o.Token, false
	case all.Lists(o.Token):
		return o.Token, true
	default:
		return all[i].standIn, true
	}
}
