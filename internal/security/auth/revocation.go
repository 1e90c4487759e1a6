package auth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// RevokedPath is the parent of the revocation records, which are named by token ID.
const RevokedPath = "/revoked-tokens"

// A revocation records what a revoked token could do, and whether its tasks may continue. It has no hash.
//
//mw:record Revoked token: The data of /revoked-tokens/<id>.
type revocation struct {
	Token
	ID       string   `json:"id"`                 // the token's ID, in hexadecimal
	Inherits []string `json:"inherits,omitempty"` // the IDs of the token's predecessors
	Stopped  bool     `json:"stopped,omitempty"`  // the token's tasks get no attempt token, even if it has been replaced

	// Moved is true if a sign-in has given the token's person another owner. The token's tasks then keep their rights
	// until the person's present token is revoked.
	Moved bool `json:"moved,omitempty"`
}

// RevokeToken deletes a token. [Verifier.submitterOf] describes the effect on the token's tasks.
func (st Store) RevokeToken(ctx context.Context, name string) error {
	_, err := st.revoke(ctx, name, false)
	return err
}

// RevokeWithWork deletes a token, and permanently rejects the attempt tokens of its tasks. If no token has the name, it
// applies to the last revoked token with that name. For a person, it also applies to the earlier tokens, because a
// sign-in reuses the name. It returns the IDs of the tokens, in the form of [seal.TokenID.String].
func (st Store) RevokeWithWork(ctx context.Context, name string) (ids []string, _ error) {
	return st.revoke(ctx, name, true)
}

// revoke writes the record before it deletes the token, so that running tasks see no gap. It deletes the token even if
// the server rejects the record.
func (st Store) revoke(ctx context.Context, name string, stopsWork bool) (ids []string, _ error) {
	var id string
	var recordErr error
	var session *coordinator.Session // of the last try
	err := zkretry.Reconnecting(st.Sessions.Session).Run(ctx, func(s *coordinator.Session, inDoubt bool) error {
		session = s
		r, isLive, err := findToken(ctx, s, name)
		if err == nil && !isLive && !stopsWork {
			err = ErrNoToken
		}
		if isGone := errors.Is(err, ErrNoToken) || err == nil && r.ID != id; isGone && inDoubt && id != "" {
			return nil // An earlier try has deleted the token. A new token with its name must stay.
		}
		if err != nil {
			return err
		}
		id, r.Stopped, r.Moved = r.ID, stopsWork, false
		if r.Role != "" { // A malformed token has nothing to pass on.
			if err = writeRevocation(ctx, s, r); zkretry.IsOutage(err) {
				return err
			}
			recordErr = err
		}
		if recordErr == nil {
			if ids, err = revokeEarlierTokens(ctx, s, r); zkretry.IsOutage(err) {
				return err
			}
			recordErr = err
		}
		if !isLive {
			return nil
		}
		return zkretry.Unfinished(s.Delete(ctx, tokenPath(name), coordinator.AnyVersion))
	})
	entry := audit.Entry{Action: "token revoke", Target: name}
	switch {
	case errors.Is(err, coordinator.ErrNoNode):
		err = ErrNoToken
	case stopsWork:
		entry.Detail, err = "stop work", errors.Join(err, recordErr)
	case recordErr != nil:
		st.Log.Warn().Err(recordErr).Msg("cannot record the revocation; the token's durable functions lose their access")
	}
	st.audit(ctx, err, entry)
	if err != nil {
		return nil, fmt.Errorf("revoke token %.70s: %w", name, err)
	}
	if err := abortSignIns(ctx, session); err != nil {
		st.Log.Warn().Err(err).Msg("cannot abort the token's sign-ins in progress; wait a minute before you reuse its name")
	}
	if err := pruneRevocations(ctx, session); err != nil {
		st.Log.Warn().Err(err).Msg("cannot delete old revocation records")
	}
	return append(ids, id), nil
}

// revokeEarlierTokens applies the revocation of a person's last token to the earlier tokens, and returns their IDs.
func revokeEarlierTokens(ctx context.Context, s *coordinator.Session, last revocation) (ids []string, _ error) {
	earlier, err := earlierTokens(ctx, s, last)
	if err != nil {
		return nil, err
	}
	for _, r := range earlier {
		r.Stopped, r.Moved = r.Stopped || last.Stopped, false
		if err := writeRevocation(ctx, s, r.revocation); err != nil {
			return nil, err
		}
		ids = append(ids, r.ID)
	}
	return ids, nil
}

// earlierTokens returns the other tokens that the person of a token has had, oldest first.
func earlierTokens(ctx context.Context, s *coordinator.Session, last revocation) ([]storedRevocation, error) {
	if last.Person == (Person{}) {
		return nil, nil
	}
	all, err := readRevocations(ctx, s)
	return slices.DeleteFunc(all, func(r storedRevocation) bool { return r.ID == last.ID || !r.Person.is(last.Person) }), err
}

// findToken describes the token with a name, or else the last revoked token with that name.
func findToken(ctx context.Context, s *coordinator.Session, name string) (r revocation, isLive bool, _ error) {
	if task.CheckOwner(name) != nil {
		return r, false, ErrNoToken
	}
	data, _, err := s.Get(ctx, tokenPath(name))
	if !errors.Is(err, coordinator.ErrNoNode) {
		live := parseRecord(name, data)
		return revocation{Token: live.Token, ID: live.id().String(), Inherits: live.Inherits}, true, err
	}
	all, err := readRevocations(ctx, s)
	if err != nil {
		return r, false, err
	}
	for _, stored := range slices.Backward(all) {
		if stored.Name == name {
			return stored.revocation, false, nil
		}
	}
	return r, false, ErrNoToken
}

func writeRevocation(ctx context.Context, s *coordinator.Session, r revocation) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if _, err = s.Create(ctx, RevokedPath, nil, coordinator.Persistent); err == nil || errors.Is(err, coordinator.ErrNodeExists) {
		_, err = s.Create(ctx, RevokedPath+"/"+r.ID, data, coordinator.Persistent)
	}
	if errors.Is(err, coordinator.ErrNodeExists) {
		_, err = s.Set(ctx, RevokedPath+"/"+r.ID, data, coordinator.AnyVersion)
	}
	return err
}

// parseRevocation treats a damaged record as a token whose work was stopped.
func parseRevocation(id string, data []byte) (r revocation) {
	if json.Unmarshal(data, &r) != nil {
		r = revocation{Stopped: true}
	}
	r.ID = id
	return r
}

type storedRevocation struct {
	revocation
	zxid int64
}

// readRevocations returns all records, oldest first.
func readRevocations(ctx context.Context, s *coordinator.Session) (all []storedRevocation, _ error) {
	err := readChildren(ctx, s, RevokedPath, func(id string, got coordinator.Got) {
		all = append(all, storedRevocation{parseRevocation(id, got.Bytes), got.Stat.Czxid})
	})
	slices.SortFunc(all, func(a, b storedRevocation) int { return cmp.Compare(a.zxid, b.zxid) })
	return all, err
}

func deleteRevocations(ctx context.Context, s *coordinator.Session, records []storedRevocation) error {
	for _, r := range records {
		err := s.Delete(ctx, RevokedPath+"/"+r.ID, coordinator.AnyVersion)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			return err
		}
	}
	return nil
}

// keptRevocations is the number of recent records that are kept even if nothing refers to them.
const keptRevocations = 500

// pruneRevocations deletes the old records of tokens that have no task in /tasks and no schedule. That requires a read
// of every task, so it happens only when the number of records reaches a multiple of keptRevocations.
func pruneRevocations(ctx context.Context, s *coordinator.Session) error {
	dir, _, err := s.Exists(ctx, RevokedPath)
	if n := int(dir.NumChildren); err != nil || n <= keptRevocations || n%keptRevocations != 0 {
		return err
	}
	all, err := readRevocations(ctx, s)
	if err != nil {
		return err
	}
	inUse := make(map[string]bool)
	note := func(data []byte) {
		spec, _ := task.ParseSpec(data) // An invalid spec has no seal.
		inUse[seal.TokenOf(spec.Seal).String()] = true
	}
	// Schedules are read first, because they create tasks.
	err = readChildren(ctx, s, task.SchedulesPath, func(_ string, got coordinator.Got) {
		schedule, _ := task.ParseSchedule(got.Bytes)
		note([]byte(schedule.Spec))
	})
	if err == nil {
		err = readChildren(ctx, s, task.TasksPath, func(_ string, got coordinator.Got) { note(got.Bytes) })
	}
	if err != nil {
		return err
	}
	old := all[:max(0, len(all)-keptRevocations)]
	return deleteRevocations(ctx, s, slices.DeleteFunc(old, func(r storedRevocation) bool { return inUse[r.ID] }))
}

const readBatch = 1000

// readChildren calls a function for each child of a directory that may be missing.
func readChildren(ctx context.Context, s *coordinator.Session, dir string, use func(name string, got coordinator.Got)) error {
	names, _, err := s.Children(ctx, dir)
	if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
		return err
	}
	for some := range slices.Chunk(names, readBatch) {
		paths := make([]string, len(some))
		for i, name := range some {
			paths[i] = dir + "/" + name
		}
		for i, got := range s.GetEach(ctx, paths) {
			switch {
			case got.Err == nil:
				use(some[i], got)
			case !errors.Is(got.Err, coordinator.ErrNoNode):
				return got.Err
			}
		}
	}
	return nil
}
