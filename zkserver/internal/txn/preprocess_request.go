package txn

import (
	"bytes"
	"slices"

	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/internal/serverlist"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// requestHeader is the size of a [wire.RequestHeader].
const requestHeader = 4 + 4

// Prepare takes a client's request frame and returns the frame to propose for the replicated log.
// It may modify the frame in place.
//
// A command in the log must have the same outcome in every version of mw, so the validation that
// runs when a command is applied can never change. To validate a request differently, Prepare
// rewrites it so that every version reaches the intended outcome.
func Prepare(frame []byte, rules tree.Rules) []byte {
	var h wire.RequestHeader
	d := wire.NewDecoder(frame)
	h.Decode(&d)
	switch h.Op {
	case wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer, wire.OpCreateTTL, wire.OpSetACL, wire.OpMulti:
		prepareNames(h.Op, rules, frame[requestHeader:])
	case wire.OpReconfig:
		if body := prepareReconfig(frame[requestHeader:]); body != nil {
			return append(h.Append(make([]byte, 0, requestHeader+len(body))), body...)
		}
	}
	return frame
}

// prepareNames overwrites the invalid distinguished names in x509 ACLs, so that the tree rejects
// them. The tree's own check is simpler and would accept some of these names. That check also
// rejects valid names that have a comma inside quotes, and prepareNames does not change this.
func prepareNames(o wire.Op, rules tree.Rules, body []byte) {
	if rules&tree.NoX509 != 0 || !bytes.Contains(body, []byte("x509")) {
		return
	}
	d := wire.NewDecoder(body)
	var valid validNames
	switch o {
	case wire.OpSetACL:
		d.Bytes() // the path
		overwriteInvalidNames(&d, &valid)
	case wire.OpMulti:
		for d.Err() == nil {
			var h wire.MultiHeader
			if h.Decode(&d); h.Done || !prepareOperation(h.Op, &d, &valid) {
				break
			}
		}
	default:
		prepareOperation(o, &d, &valid)
	}
}

// prepareOperation reads one operation from d and overwrites its invalid x509 names. It returns
// false if the operation is of a kind that a multi cannot contain.
func prepareOperation(o wire.Op, d *wire.Decoder, valid *validNames) bool {
	switch o {
	case wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer, wire.OpCreateTTL:
		d.Bytes() // the path
		d.Bytes() // the data
		overwriteInvalidNames(d, valid)
		d.Int32() // the flags
		if o == wire.OpCreateTTL {
			d.Int64()
		}
		return true
	case wire.OpDelete, wire.OpSetData, wire.OpCheck:
		wire.NewRequest(o).Decode(d)
		return true
	}
	return false
}

// overwriteInvalidNames consumes an ACL list and overwrites its invalid x509 names in place.
func overwriteInvalidNames(d *wire.Decoder, valid *validNames) {
	for n := d.Int32(); n > 0 && d.Err() == nil; n-- {
		d.Int32() // the permissions
		scheme, id := d.Bytes(), d.Bytes()
		if string(scheme) == "x509" && !valid.check(id) {
			for i := range id {
				id[i] = '?' // every version of mw rejects a name without "="
			}
		}
	}
}

// validNames remembers the first valid names of a request, because the ACLs of a multi repeat them. With access files,
// that saves a sixth of the server's CPU time in "make bench-queue FLAGS='-queues mw-token -figures calls'".
type validNames struct {
	names [16][]byte
	n     int
}

func (v *validNames) check(name []byte) bool {
	if slices.ContainsFunc(v.names[:v.n], func(known []byte) bool { return bytes.Equal(known, name) }) {
		return true
	}
	if !certs.ValidName(string(name)) {
		return false
	}
	if v.n < len(v.names) {
		v.names[v.n] = name
		v.n++
	}
	return true
}

// prepareReconfig removes duplicate server IDs from a reconfig request, because
// serverlist.Reconfigure rejects duplicates. It keeps the last line for each ID. It returns the new
// request body, or nil if there are no duplicates.
func prepareReconfig(body []byte) []byte {
	var q wire.ReconfigRequest
	d := wire.NewDecoder(body)
	if q.Decode(&d); d.Err() != nil || q.NewMembers == nil {
		return nil
	}
	list := serverlist.KeepLast(q.NewMembers)
	if list == nil {
		return nil
	}
	q.NewMembers = list
	return q.Append(nil)
}
