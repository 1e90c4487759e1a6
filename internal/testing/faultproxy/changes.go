package faultproxy

import "github.com/mwqueue/mw/zkserver/wire"

// A Change is one part of a write.
type Change struct {
	Verb string // "create", "set", "delete", "setACL", "reconfig", or an HTTP method
	Path string
}

func (c Change) String() string { return c.Verb + " " + c.Path }

// changesOf returns the changes that a ZooKeeper request makes. It returns nil for a read.
func changesOf(frame []byte) (changes []Change) {
	d := wire.NewDecoder(frame)
	var h wire.RequestHeader
	h.Decode(&d)
	var ops []wire.MultiOp
	switch h.Op {
	case wire.OpMulti:
		var m wire.MultiRequest
		m.Decode(&d)
		ops = m.Ops
	case wire.OpCreate, wire.OpCreate2, wire.OpCreateContainer, wire.OpDelete, wire.OpSetData, wire.OpSetACL:
		r := wire.NewRequest(h.Op)
		r.Decode(&d)
		ops = []wire.MultiOp{{Op: h.Op, Request: r}}
	case wire.OpReconfig:
		return []Change{{"reconfig", "/zookeeper/config"}}
	}
	for _, op := range ops {
		switch r := op.Request.(type) {
		case *wire.CreateRequest:
			changes = append(changes, Change{"create", r.Path})
		case *wire.DeleteRequest:
			changes = append(changes, Change{"delete", r.Path})
		case *wire.SetDataRequest:
			changes = append(changes, Change{"set", r.Path})
		case *wire.SetACLRequest:
			changes = append(changes, Change{"setACL", r.Path})
		}
	}
	return changes
}
