package backup

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/tree"
)

// FuzzRead checks that every accepted backup survives a round trip. It appends a valid checksum to
// the input, because nearly all inputs would otherwise fail that check.
func FuzzRead(f *testing.F) {
	for _, data := range [][]byte{nil, {1, 2, 3}} {
		state := snapshot.State{Term: 1, Zxid: 9, Sessions: session.NewTable(nil), Tree: tree.New()}
		state.Sessions.Create(5, time.Second)
		open := []tree.ACL{{Perms: tree.PermAll, Scheme: "world", ID: "anyone"}}
		state.Tree.Apply(tree.Txn{Zxid: 9, Session: 5, Op: tree.Create{Path: "/a", Data: data, ACL: open, Mode: tree.Ephemeral}})
		var raw bytes.Buffer
		raw.WriteString(magic)
		raw.Write(make([]byte, 8))
		if _, err := state.Capture().WriteTo(&raw); err != nil {
			f.Fatal(err)
		}
		f.Add(raw.Bytes())
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		Read(bytes.NewReader(in))
		b, err := Read(bytes.NewReader(binary.BigEndian.AppendUint32(bytes.Clone(in), crc32.Checksum(in, castagnoli()))))
		if err != nil {
			return
		}
		digest := b.Tree.Digest()
		var raw bytes.Buffer
		if _, err := b.state.Capture().WriteTo(&raw); err != nil {
			t.Fatal(err)
		}
		again, err := snapshot.Read(&raw)
		if err != nil || again.Tree.Digest() != digest || again.Sessions.Len() != b.Sessions() || again.Zxid != b.Zxid {
			t.Errorf("written and read again: %v", err)
		}
	})
}
