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

	alarms  int // how often the watch has found that turns may be in effect
	cleared int // the value of alarms before the last read that found no turns
}

// mustPause reports whether a function must suspend before its next new call. A nil TurnWatch never pauses.
func (w *TurnWatch) mustPause(ctx context.Context, s *coordinator.Session, id task.ID) bool {
	if w == nil {
		return false
	}
	alarms, isCleared := w.poll(s)
	if isCleared {
		return false
	}
	record, isOn, err := readTurns(ctx, s)
	if isOn || err != nil { // After an error, the next call reads again.
		return isOn && !record.HasTurn(string(id))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cleared = max(w.cleared, alarms)
	return false
}

// poll returns the state of the watch, and starts the watch if necessary.
func (w *TurnWatch) poll(s *coordinator.Session) (alarms int, isCleared bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.session == nil || w.session != s && w.session.Context().Err() != nil {
		w.session = s
		go w.follow(s)
	}
	return w.alarms, w.cleared == w.alarms
}

// follow runs until the session ends.
func (w *TurnWatch) follow(s *coordinator.Session) {
	for range s.FollowData(s.Context(), task.KeysPath) {
		if _, isOn, err := readTurns(s.Context(), s); isOn || err != nil {
			w.mu.Lock()
			w.alarms++
			w.mu.Unlock()
		}
	}
}

func readTurns(ctx context.Context, s *coordinator.Session) (record limits.Backlog, isOn bool, _ error) {
	got := s.GetEach(ctx, []string{limits.BacklogPath})[0]
	record = limits.ParseBacklog(got.Bytes)
	_, isOn = record.Find(limits.Scope{Kind: limits.KindTurns})
	return record, isOn, readError(got)
}
