// Package snapshot encodes and decodes a server's replicated state. Log snapshots and backups both
// use this encoding.
//
//	_, err := state.Capture().WriteTo(w)
//	state, err := snapshot.Read(r)
//
// # Format
//
//	version 1B = 2 | keyed 1B | term 8B | zxid 8B | sessions | tree
//
// [session.Table.Append] encodes the sessions, and [tree.Capture.WriteTo] encodes the tree. The
// "keyed" byte is 1 once the secret for session passwords has been set. Integers are big-endian.
// Version 1 did not track quota usage, so [Read] recomputes it for such snapshots.
package snapshot

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/tree"
)

const (
	version         = 2
	versionNoQuotas = 1
	headSize        = 1 + 1 + 8 + 8
)

// A State is the complete replicated state at one zxid.
type State struct {
	Keyed    bool   // the secret for session passwords has been set
	Term     uint64 // Raft term of the last applied batch of commands
	Zxid     int64  // zxid of the last write
	Sessions *session.Table
	Tree     *tree.Tree
}

// A Capture is a point-in-time view of a State that can be written in the background.
type Capture struct {
	head     []byte
	sessions session.Capture
	tree     *tree.Capture
}

// Capture starts a snapshot of the state. The state may be modified as soon as Capture returns.
func (s State) Capture() Capture {
	b := make([]byte, 0, headSize)
	b = append(b, version, 0)
	if s.Keyed {
		b[1] = 1
	}
	b = binary.BigEndian.AppendUint64(b, s.Term)
	b = binary.BigEndian.AppendUint64(b, uint64(s.Zxid))
	return Capture{head: b, sessions: s.Sessions.Capture(), tree: s.Tree.Capture()}
}

// WriteTo writes the state to w. The caller must call either WriteTo or Discard, exactly once.
func (c Capture) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(c.sessions.Append(c.head))
	if err != nil {
		c.Discard()
		return int64(n), err
	}
	m, err := c.tree.WriteTo(w)
	return int64(n) + m, err
}

// Discard abandons the capture, so that the tree can release the old nodes that it was keeping.
func (c Capture) Discard() { c.tree.Discard() }

// Read decodes a state. It does not consume any input after the end of the state.
func Read(r io.Reader) (State, error) {
	var head [headSize]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return State{}, fmt.Errorf("read snapshot: %w", err)
	}
	if head[0] != version && head[0] != versionNoQuotas {
		return State{}, fmt.Errorf("read snapshot: unsupported version %d; this program supports version %d", head[0], version)
	}
	s := State{
		Keyed: head[1] != 0,
		Term:  binary.BigEndian.Uint64(head[2:]),
		Zxid:  int64(binary.BigEndian.Uint64(head[10:])),
	}
	var err error
	if s.Sessions, err = session.ReadTable(r); err != nil {
		return State{}, fmt.Errorf("read snapshot: %w", err)
	}
	if s.Tree, err = tree.Read(r); err != nil {
		return State{}, fmt.Errorf("read snapshot: %w", err)
	}
	if head[0] == versionNoQuotas {
		s.Tree.RecountQuotas()
	}
	return s, nil
}
