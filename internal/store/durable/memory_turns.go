package durable

import (
	"context"
	"sync"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/task"
)

// A TurnWatch reports whether functions must pause for the memory budget. It costs no request per step while there is
// room: it watches /keys, whose version the master increments when turns begin, and only then reads /backlog.
// The zero value is ready to use, and it is safe for concurrent use.
type TurnWatch struct {
	mu      sync.Mutex
	session *coordinator.Session
	keys    <-chan coordinator.Data

	changes int // of /keys
	cleared int // the value of changes before the last read that found no turns
}

// mustPause reports whether a function must suspend before its next new call. A nil TurnWatch never pauses.
func (w *TurnWatch) mustPause(ctx context.Context, s *coordinator.Session, id task.ID) bool {
	if w == nil {
		return false
	}
	changes, isCleared := w.poll(s)
	if isCleared {
		return false
	}
	got := s.GetEach(ctx, []string{limits.BacklogPath})[0]
	if readError(got) != nil { // The next call reads again.
		return false
	}
	record := limits.ParseBacklog(got.Bytes)
	if _, isOn := record.Find(limits.Scope{Kind: limits.KindTurns}); isOn {
		return !record.HasTurn(string(id))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cleared = max(w.cleared, changes)
	return false
}

func (w *TurnWatch) poll(s *coordinator.Session) (changes int, isCleared bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.session == nil || w.session != s && w.session.Context().Err() != nil {
		w.session, w.keys = s, s.FollowData(s.Context(), task.KeysPath)
	}
	select {
	case <-w.keys:
		w.changes++
	default:
	}
	return w.changes, w.cleared == w.changes
}
