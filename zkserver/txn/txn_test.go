package txn

import (
	"bytes"
	"testing"

	"github.com/mwqueue/mw/zkserver/wire"
)

func TestPathIsThatOfAWriteOfOneZnode(t *testing.T) {
	set := requestFrame(wire.OpSetData, &wire.SetDataRequest{Path: "/set"})
	tests := []struct {
		name  string
		frame []byte
		want  string
	}{
		{name: "create", frame: requestFrame(wire.OpCreate, &wire.CreateRequest{Path: "/new"}), want: "/new"},
		{name: "create2", frame: requestFrame(wire.OpCreate2, &wire.CreateRequest{Path: "/new"}), want: "/new"},
		{name: "delete", frame: requestFrame(wire.OpDelete, &wire.DeleteRequest{Path: "/old"}), want: "/old"},
		{name: "set", frame: set, want: "/set"},
		{name: "cut in the path", frame: set[:requestHeader+6]},
		{name: "another request", frame: requestFrame(wire.OpSync, &wire.PathRequest{Path: "/"})},
		{name: "no frame"},
	}
	for _, tt := range tests {
		if got := Path(tt.frame); string(got) != tt.want {
			t.Errorf("%s: Path = %q, want %q", tt.name, got, tt.want)
		}
	}
}

func FuzzPath(f *testing.F) {
	f.Add(requestFrame(wire.OpSetData, &wire.SetDataRequest{Path: "/a"}))
	f.Fuzz(func(t *testing.T, frame []byte) {
		if path := Path(frame); path != nil && !bytes.HasPrefix(frame[requestHeader+4:], path) {
			t.Errorf("Path of %q = %q", frame, path)
		}
	})
}
