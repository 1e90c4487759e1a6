package session

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"time"
)

// An ID identifies a session. It is never 0.
type ID int64

// A Session is the replicated part of a client's session.
type Session struct {
	ID      ID
	Timeout time.Duration

	// Attach counts how often the client has reconnected. Requests and expiry commands carry this
	// count, and they have no effect if their count is out of date.
	Attach uint32
}

// A Table is the replicated set of sessions.
type Table struct {
	secret   []byte
	sessions map[ID]Session
}

// NewTable returns an empty table with a copy of secret, from which passwords are derived. With an
// empty secret, anyone can compute the passwords.
func NewTable(secret []byte) *Table {
	return &Table{secret: slices.Clone(secret), sessions: make(map[ID]Session)}
}

// Create creates a session. It returns false, and changes nothing, if the id is taken.
func (t *Table) Create(id ID, timeout time.Duration) bool {
	if _, ok := t.sessions[id]; ok {
		return false
	}
	t.sessions[id] = Session{ID: id, Timeout: timeout}
	return true
}

// Get looks a session up.
func (t *Table) Get(id ID) (Session, bool) {
	s, ok := t.sessions[id]
	return s, ok
}

// Attach moves a session to another connection, with a new timeout. It returns false if there
// is no such session.
func (t *Table) Attach(id ID, timeout time.Duration) (Session, bool) {
	s, ok := t.sessions[id]
	if !ok {
		return Session{}, false
	}
	s.Attach++
	s.Timeout = timeout
	t.sessions[id] = s
	return s, true
}

// Remove ends a session, and reports whether there was one.
func (t *Table) Remove(id ID) bool {
	_, ok := t.sessions[id]
	delete(t.sessions, id)
	return ok
}

// Len is the number of sessions.
func (t *Table) Len() int { return len(t.sessions) }

// All yields the sessions in ID order.
func (t *Table) All() iter.Seq[Session] {
	return slices.Values(slices.SortedFunc(maps.Values(t.sessions), func(a, b Session) int {
		return cmp.Compare(a.ID, b.ID)
	}))
}

// passwordSize is the password length that the protocol defines.
const passwordSize = 16

// Password returns the password of a session, whether it exists or not.
func (t *Table) Password(id ID) []byte {
	h := hmac.New(sha256.New, t.secret)
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(id)))
	return h.Sum(nil)[:passwordSize]
}
