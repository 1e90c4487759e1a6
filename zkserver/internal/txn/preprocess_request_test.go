package txn

import (
	"bytes"
	"strings"
	"testing"

	"github.com/mwqueue/mw/zkserver/certs"
	"github.com/mwqueue/mw/zkserver/internal/serverlist"
	"github.com/mwqueue/mw/zkserver/tree"
	"github.com/mwqueue/mw/zkserver/wire"
)

// x509ACL returns an ACL with an x509 entry for name.
func x509ACL(name string) []wire.ACL {
	return []wire.ACL{{Perms: wire.PermAll, Scheme: "world", ID: "anyone"}, {Perms: wire.PermAll, Scheme: "x509", ID: name}}
}

func requestFrame(op wire.Op, body wire.Record) []byte {
	return body.Append((&wire.RequestHeader{Xid: 1, Op: op}).Append(nil))
}

// TestPrepareRejectsInvalidX509Names covers every request that can contain an ACL. In a multi, the
// error must belong to the right operation.
func TestPrepareRejectsInvalidX509Names(t *testing.T) {
	create := func(name string) wire.Record { return &wire.CreateRequest{Path: "/a", ACL: x509ACL(name)} }
	ttl := func(name string) *wire.CreateTTLRequest {
		return &wire.CreateTTLRequest{Path: "/t", ACL: x509ACL(name), Flags: wire.FlagPersistentTTL, TTL: 1000}
	}
	for op, body := range map[wire.Op]func(name string) wire.Record{
		wire.OpCreate: create, wire.OpCreate2: create, wire.OpCreateContainer: create,
		wire.OpCreateTTL: func(name string) wire.Record { return ttl(name) },
		wire.OpSetACL:    func(name string) wire.Record { return &wire.SetACLRequest{Path: "/", ACL: x509ACL(name), Version: -1} },
		wire.OpMulti: func(name string) wire.Record {
			return &wire.MultiRequest{Ops: []wire.MultiOp{
				{Op: wire.OpCreate, Request: create("CN=ann")},
				{Op: wire.OpSetData, Request: &wire.SetDataRequest{Path: "/a", Data: []byte("x509"), Version: -1}},
				{Op: wire.OpCheck, Request: &wire.CheckRequest{Path: "/a", Version: -1}},
				{Op: wire.OpDelete, Request: &wire.DeleteRequest{Path: "/a", Version: -1}},
				{Op: wire.OpCreateTTL, Request: ttl("CN=bob")},
				{Op: wire.OpCreate2, Request: create(name)},
			}}
		},
	} {
		for name, want := range map[string]error{"CN=ann": nil, `CN=a\,b`: nil, "": nil, "XX=x": tree.ErrInvalidACL, "CN=a<b,O=x": tree.ErrInvalidACL} {
			frame := requestFrame(op, body(name))
			original := bytes.Clone(frame)
			frame = Prepare(frame, 0)
			if bytes.Equal(frame, original) != (want == nil) {
				t.Errorf("op %d, %q: proposed as %q", op, name, frame)
			}
			res := applyFrame(t, op, frame)
			if res.Err != want {
				t.Errorf("op %d, %q: %v, want %v", op, name, res.Err, want)
			}
			if last := len(res.Ops) - 1; op == wire.OpMulti && want != nil && (last != 5 || res.Ops[0].Err != nil || res.Ops[last].Err != want) {
				t.Errorf("%q in a multi: %+v", name, res.Ops)
			}
		}
	}
}

// applyFrame decodes and applies a frame, as every version of mw does when it applies the log.
func applyFrame(t *testing.T, kind wire.Op, frame []byte) tree.Result {
	t.Helper()
	d := wire.NewDecoder(frame[requestHeader:])
	made, code := Decode(kind, &d, 0)
	if code != wire.OK {
		t.Fatal(code)
	}
	return tree.New().Apply(tree.Txn{Zxid: 1, Op: made.Op})
}

// Prepare keeps the last line for a duplicated server ID. A member list that every version of mw
// rejects must still be rejected after Prepare.
func TestPrepareKeepsLastLineOfDuplicateServerID(t *testing.T) {
	one, two, other := "server.1=a:1:2:participant;0.0.0.0:2181\n", "server.2=b:1:2:participant;0.0.0.0:2181\n", "server.1=b:1:2;2181\n"
	for list, want := range map[string]string{
		other + two + "version=1\n" + one:                one + two,
		strings.ReplaceAll(one+other+two+one, "\n", ","): one + two,
		one + two:                          one + two,
		one + two + one + "server.3":       "",
		one + one + two + "server.3=a:1;1": "",
		"server.1=x:1:2;2181," + other + two + "server.2=c:1:2:observer;2181,": "",
	} {
		q := wire.ReconfigRequest{JoiningServers: []byte("ignored"), NewMembers: []byte(list), CurConfigID: 7}
		frame := requestFrame(wire.OpReconfig, &q)
		frame = Prepare(frame, 0)
		d := wire.NewDecoder(frame[requestHeader:])
		if q.Decode(&d); d.Err() != nil || q.CurConfigID != 7 || string(q.JoiningServers) != "ignored" {
			t.Errorf("%q: proposed as %q, %v", list, frame, d.Err())
		}
		members, err := serverlist.Reconfigure(nil, q, 2)
		if err != nil && want != "" || serverlist.Text(members) != want {
			t.Errorf("%q became %q, %v, want %q", list, serverlist.Text(members), err, want)
		}
	}
}

// FuzzNames checks that after Prepare the tree rejects every invalid name, and accepts every valid
// name without quotes.
func FuzzNames(f *testing.F) {
	f.Add(`CN="a,b"+O=#0403616161;1.2.3=\c3`)
	f.Fuzz(func(t *testing.T, name string) {
		if len(name) > 1<<10 {
			return
		}
		want := certs.ValidName(name)
		frame := Prepare(requestFrame(wire.OpSetACL, &wire.SetACLRequest{Path: "/", ACL: x509ACL(name), Version: -1}), 0)
		if res := applyFrame(t, wire.OpSetACL, frame); want != (res.Err == nil) && !(want && strings.Contains(name, `"`)) {
			t.Errorf("%q: %v, is a name: %v", name, res.Err, want)
		}
	})
}

// FuzzPrepare checks that Prepare never panics, never changes the request header, and never grows
// the frame.
func FuzzPrepare(f *testing.F) {
	f.Add(int32(wire.OpMulti), []byte("x509"))
	f.Add(int32(wire.OpReconfig), (&wire.ReconfigRequest{NewMembers: []byte("server.1=a:1,server.1=b:1")}).Append(nil))
	f.Fuzz(func(t *testing.T, code int32, body []byte) {
		frame := append((&wire.RequestHeader{Xid: 1, Op: wire.Op(code)}).Append(nil), body...)
		if got := Prepare(frame, 0); !bytes.Equal(got[:requestHeader], frame[:requestHeader]) || len(got) > len(frame) {
			t.Errorf("%q became %q", frame, got)
		}
	})
}
