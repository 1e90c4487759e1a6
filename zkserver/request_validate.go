package zkserver

import "github.com/mwqueue/mw/zkserver/wire"

// isComplete reports whether the body of a write has all its fields. As in Apache ZooKeeper, an
// incomplete write is rejected before it gets a zxid, unless it is a multi.
//
// The function runs for every write, so it skips over the fields without allocating.
func isComplete(op wire.Op, body []byte) bool {
	d := wire.NewDecoder(body)
	switch op {
	case wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer, wire.OpCreateTTL:
		d.Bytes() // the path
		d.Bytes() // the data
		skipACL(&d)
		d.Int32() // the flags
		if op == wire.OpCreateTTL {
			d.Int64()
		}
	case wire.OpDelete:
		d.Bytes() // the path
		d.Int32() // the version
	case wire.OpSetData:
		d.Bytes() // the path
		d.Bytes() // the data
		d.Int32() // the version
	case wire.OpSetACL:
		d.Bytes() // the path
		skipACL(&d)
		d.Int32() // the version
	case wire.OpReconfig:
		return wire.Decode(body, new(wire.ReconfigRequest)) == nil
	}
	return d.Err() == nil
}

func skipACL(d *wire.Decoder) {
	for n := d.Int32(); n > 0 && d.Err() == nil; n-- {
		d.Int32() // the permissions
		d.Bytes() // the scheme
		d.Bytes() // the ID
	}
}
