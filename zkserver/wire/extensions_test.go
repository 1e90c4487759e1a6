package wire_test

import (
	"bytes"
	"testing"

	"github.com/mwqueue/mw/zkserver/wire"
)

// awaitRead returns the frame of one read within an await.
func awaitRead(op wire.Op, body wire.Record) []byte {
	b, start := wire.BeginFrame(nil)
	h := wire.RequestHeader{Op: op}
	return wire.EndFrame(body.Append(h.Append(b)), start)
}

func TestReadsOfAnAwaitComeInOrder(t *testing.T) {
	one := &wire.PathWatchRequest{Path: "/a", Watch: true}
	reads := append(awaitRead(wire.OpExists, one), awaitRead(wire.OpWhoAmI, &wire.Empty{})...)
	var q wire.AwaitRequest
	sent := wire.AwaitRequest{When: wire.AwaitData, Path: "/b", Zxid: 7, Reads: reads}
	if err := wire.Decode(sent.Append(nil), &q); err != nil || q.When != sent.When || q.Path != "/b" || q.Zxid != 7 {
		t.Fatalf("request %+v, %v", q, err)
	}
	op, body, rest, err := wire.NextRead(q.Reads)
	if err != nil || op != wire.OpExists || !bytes.Equal(body, one.Append(nil)) {
		t.Errorf("first read: %v %x, %v", op, body, err)
	}
	op, body, rest, err = wire.NextRead(rest)
	if err != nil || op != wire.OpWhoAmI || len(body) != 0 || len(rest) != 0 {
		t.Errorf("second read: %v %x, %v; then %x", op, body, err, rest)
	}
}

func FuzzNextRead(f *testing.F) {
	f.Add(awaitRead(wire.OpExists, &wire.PathWatchRequest{Path: "/a"}))
	f.Add([]byte("\x00\x00\x00\x07\x00\x00\x00\x00\x00\x00\x00"))
	f.Add([]byte("\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, reads []byte) {
		for len(reads) > 0 {
			_, body, rest, err := wire.NextRead(reads)
			if err != nil {
				return
			}
			if len(reads) != 12+len(body)+len(rest) {
				t.Fatalf("%d input bytes produced a body of %d and a rest of %d", len(reads), len(body), len(rest))
			}
			reads = rest
		}
	})
}
