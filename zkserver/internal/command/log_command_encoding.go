// Package command encodes the commands that an ensemble replicates: client writes and session
// changes.
//
//	c := command.Command{Kind: command.CreateSession, Session: id, Timeout: 10 * time.Second}
//	data := c.Append(nil)         // proposed and replicated
//	c, err := command.Parse(data) // on every member
//
// # Format
//
// Integers are big-endian. A field in brackets is prefixed with its length as a uvarint.
//
//	1  request         session 8B | attach 4B | [identities] | frame
//	2  create session  session 8B | timeout 4B, in ms
//	3  attach session  session 8B | timeout 4B, in ms
//	4  expire session  session 8B | attach 4B
//	5  set secret      secret
//	6  request         session 8B | attach 4B | rules 1B | [identities] | frame
//	7  expire znode    unused 8B, in ms | path
//	8  expire session  session 8B | attach 4B | term 8B
//	9  attach session  session 8B | timeout 4B, in ms | attach 4B
//	10 large multi     like kind 6
//
// Kinds 1, 3 and 4 are read but never written. They occur in logs from before release 0.1.0, when
// the server was standalone and had no containers, TTL znodes or quotas.
//
// attach is the session's reconnect count, which acts as a fencing token: a request, expiry or
// attach with an outdated count has no effect. An expiry also has no effect outside its own term.
// Only that term's leader observed the client's silence, and a new leader gives every session its
// full timeout.
//
// identities is a list of (scheme, id) field pairs. frame is the client's request (xid, op and
// body) after txn.Prepare. rules holds [tree.Rules], [ReconfigEnabled] and [OneVoter], as
// configured on the member that received the request. Session passwords are derived from the
// secret, and only the first set secret command takes effect.
//
// The package has no state and does no I/O.
package command

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/tree"
)

// A Kind is the first byte of a command.
type Kind uint8

const (
	oldRequest       Kind = 1
	CreateSession    Kind = 2
	oldAttachSession Kind = 3
	oldExpireSession Kind = 4
	SetSecret        Kind = 5
	Request          Kind = 6 // a client's write
	ExpireNode       Kind = 7 // removes an expired container or TTL znode
	ExpireSession    Kind = 8 // ends the session of a silent client
	AttachSession    Kind = 9 // moves a session to another connection

	// LargeMulti is like Request, for a multi that may exceed txn.MaxMultiOps.
	LargeMulti Kind = 10

	latestKind = LargeMulti
)

// LargeMultiVersion is the version that added [LargeMulti].
const LargeMultiVersion = 4

// ClockStepVersion is the version from which the time of a transaction follows a clock that was set back.
const ClockStepVersion = 5

// isRequest reports whether a command of this kind has the fields of a Request.
func (k Kind) isRequest() bool { return k == Request || k == LargeMulti }

// Latest returns the newest version of commands, rules and snapshots that this program supports; see
// [ensemble.Config].
//
// During a rolling upgrade, members of two versions run together. A command that uses a new feature
// must therefore be proposed with the version that added it ([ensemble.Proposal].Version).
// Snapshots are written in the format of the last batch's version.
//
// The outcome of an existing command must never change, because logs contain commands of all
// versions. To treat a request differently, add a rule, or rewrite the request before it is
// proposed (package txn).
//
//	1   kinds up to AttachSession, [tree.AllRules] and ReconfigEnabled,
//	    snapshot format 2
//	2   OneVoter
//	3   [tree.SASL] and sasl identities
//	4   LargeMulti
//	5   times that decrease
//
// NB: All bits of the rules byte are in use. Another rule needs a new Kind.
func Latest() uint8 { return ClockStepVersion }

// These flags extend [tree.Rules]. ReconfigEnabled allows reconfig requests. OneVoter allows a
// reconfig that leaves the ensemble with only one voting member.
const (
	ReconfigEnabled tree.Rules = 1 << 7
	OneVoter        tree.Rules = 1 << 6
)

// Needed returns the lowest version that supports a command with the given rules.
func Needed(rules tree.Rules) uint8 {
	switch {
	case rules&tree.SASL != 0:
		return 3
	case rules&OneVoter != 0:
		return 2
	}
	return 1
}

// oldRules are the rules for commands of kind oldRequest, whose encoding has no rules byte.
const oldRules = tree.NoContainers | tree.NoTTL | tree.NoX509 | tree.AnyQuotaData

// A Command is one entry of the log. Its Kind determines which fields are used.
type Command struct {
	Kind    Kind
	Session session.ID
	Attach  uint32        // for Request, ExpireSession and AttachSession
	Timeout time.Duration // for CreateSession and AttachSession

	Term      uint64 // for ExpireSession; 0 matches any term
	AnyAttach bool   // for AttachSession; if true, the Attach field is not checked

	Identities []byte     // for Request; see AppendIdentities
	Frame      []byte     // for Request
	Rules      tree.Rules // for Request

	Secret []byte      // for SetSecret
	Node   tree.Expire // for ExpireNode
}

// Append appends the encoded command to b.
func (c Command) Append(b []byte) []byte {
	b = append(b, byte(c.Kind))
	switch c.Kind {
	case SetSecret:
		return append(b, c.Secret...)
	case ExpireNode:
		b = binary.BigEndian.AppendUint64(b, uint64(c.Node.Unused))
		return append(b, c.Node.Path...)
	}
	b = binary.BigEndian.AppendUint64(b, uint64(c.Session))
	switch c.Kind {
	case Request, LargeMulti:
		b = binary.BigEndian.AppendUint32(b, c.Attach)
		b = append(b, byte(c.Rules))
		b = appendField(b, c.Identities)
		b = append(b, c.Frame...)
	case CreateSession:
		b = binary.BigEndian.AppendUint32(b, uint32(c.Timeout.Milliseconds()))
	case AttachSession:
		b = binary.BigEndian.AppendUint32(b, uint32(c.Timeout.Milliseconds()))
		b = binary.BigEndian.AppendUint32(b, c.Attach)
	case ExpireSession:
		b = binary.BigEndian.AppendUint32(b, c.Attach)
		b = binary.BigEndian.AppendUint64(b, c.Term)
	}
	return b
}

var errMalformed = errors.New("zkserver: malformed command in the log")

// Parse decodes the command in b. The result's byte slices alias b.
func Parse(b []byte) (Command, error) {
	if len(b) == 0 {
		return Command{}, errMalformed
	}
	c := Command{Kind: Kind(b[0])}
	if c.Kind > latestKind {
		return Command{}, fmt.Errorf("zkserver: command of kind %d: the log was written by a later version", c.Kind)
	}
	b = b[1:]
	switch {
	case c.Kind == SetSecret:
		c.Secret = b
		return c, nil
	case c.Kind == ExpireNode && len(b) >= 8:
		c.Node = tree.Expire{Unused: int64(binary.BigEndian.Uint64(b)), Path: string(b[8:])}
		return c, nil
	case len(b) < 8+4, c.Kind < oldRequest:
		return Command{}, errMalformed
	}
	c.Session = session.ID(binary.BigEndian.Uint64(b))
	word := binary.BigEndian.Uint32(b[8:])
	b = b[8+4:]
	switch c.Kind {
	case CreateSession, oldAttachSession, AttachSession:
		c.Timeout = time.Duration(word) * time.Millisecond
	default:
		c.Attach = word
	}
	switch {
	case c.Kind == oldRequest:
		c.Kind, c.Rules = Request, oldRules
	case c.Kind.isRequest() && len(b) > 0:
		c.Rules, b = tree.Rules(b[0]), b[1:]
	case c.Kind == oldExpireSession:
		c.Kind = ExpireSession
	case c.Kind == ExpireSession && len(b) >= 8:
		c.Term = binary.BigEndian.Uint64(b)
	case c.Kind == oldAttachSession:
		c.Kind, c.AnyAttach = AttachSession, true
	case c.Kind == AttachSession && len(b) >= 4:
		c.Attach = binary.BigEndian.Uint32(b)
	case c.Kind == ExpireSession, c.Kind == AttachSession:
		return Command{}, errMalformed
	}
	if c.Kind.isRequest() {
		var ok bool
		if c.Identities, c.Frame, ok = cutField(b); !ok {
			return Command{}, errMalformed
		}
	}
	return c, nil
}

// Check returns an error if this program cannot apply the command in b. A member that runs a newer
// version may send such a command, and the leader calls Check to reject it.
func Check(b []byte) error {
	c, err := Parse(b)
	if err != nil || !c.Kind.isRequest() {
		return err
	}
	_, err = ParseIdentities(c.Identities)
	return err
}

// appendField appends v with a uvarint length prefix.
func appendField(b, v []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(v)))
	return append(b, v...)
}

// cutField splits b into its leading length-prefixed field and the remaining bytes.
func cutField(b []byte) (field, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	b = b[n:]
	return b[:size:size], b[size:], true
}

// AppendIdentities appends each identity to b as two length-prefixed fields: the scheme and the ID.
func AppendIdentities(b []byte, ids []tree.ID) []byte {
	for _, id := range ids {
		b = appendField(b, []byte(id.Scheme))
		b = appendField(b, []byte(id.ID))
	}
	return b
}

// ParseIdentities decodes the output of [AppendIdentities].
func ParseIdentities(b []byte) ([]tree.ID, error) {
	var ids []tree.ID
	for len(b) > 0 {
		scheme, rest, ok := cutField(b)
		if !ok {
			return nil, errMalformed
		}
		id, rest, ok := cutField(rest)
		if !ok {
			return nil, errMalformed
		}
		ids = append(ids, tree.ID{Scheme: string(scheme), ID: string(id)})
		b = rest
	}
	return ids, nil
}
