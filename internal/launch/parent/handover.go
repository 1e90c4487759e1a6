package parent

import (
	"maps"
	"net"
	"slices"

	"github.com/google/uuid"

	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/internal/sys/handover"
)

// State is the state of an [Attempt] that a worker passes to its next program. Fields may only be added.
type State struct {
	Counts map[uuid.UUID]int
	Conns  []savedConn

	Journal  journal.State
	Warnings []countedWarning
}

type savedConn struct {
	FD      handover.FD
	Unread  []byte
	Lending bool
	InStep  bool
}

// Save stops serving the attempt's connections and returns its state. It fails while a request is being served.
func (a *Attempt) Save(h *handover.Handover) (state State, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for s := range a.conns {
		if !s.mu.TryLock() {
			return state, false
		}
		h.OnAbort(s.mu.Unlock)
		state.Conns = append(state.Conns, savedConn{h.Add(s.conn), s.unread, s.reclaim != nil, s.inStep})
	}
	state.Counts, state.Journal = maps.Clone(a.counts), a.durable.run.State()
	state.Warnings = slices.Clone(a.warnings)
	return state, true
}

// Restore continues a new attempt from the result of [Attempt.Save].
func (a *Attempt) Restore(state State) error {
	a.counts, a.warnings = state.Counts, state.Warnings
	if len(state.Journal.Counts) > 0 || state.Journal.Halt != nil {
		a.Journal().Restore(state.Journal)
	}
	for _, saved := range state.Conns {
		conn, err := handover.Convert(saved.FD, net.FileConn)
		if err != nil {
			return err
		}
		s := &server{attempt: a, conn: conn, unread: saved.Unread, inStep: saved.InStep}
		s.setLending(saved.Lending)
		s.start("")
	}
	return nil
}
