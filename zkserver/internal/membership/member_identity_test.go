package membership

import (
	"slices"
	"testing"
)

// Any identity that decodes must survive a round trip.
func FuzzIdentity(f *testing.F) {
	f.Add(NewStandalone().Encode())
	f.Add([]byte("member 1\ncluster 2"))
	f.Add([]byte("member 1\ncluster 2\nvoter 3\nvoter"))
	f.Fuzz(func(t *testing.T, b []byte) {
		id, err := DecodeIdentity(b)
		if err != nil {
			return
		}
		again, err := DecodeIdentity(id.Encode())
		if err != nil || again.RaftID != id.RaftID || again.Cluster != id.Cluster || !slices.Equal(again.Voters, id.Voters) {
			t.Errorf("%+v became %+v, %v", id, again, err)
		}
	})
}

// The encoding of a standalone server's identity must match that of release 0.1.0.
func TestStandaloneIdentityEncodingIsStable(t *testing.T) {
	const golden = "member 0123456789abcdef\ncluster fedcba9876543210\nvoter 0123456789abcdef\n"
	id, err := DecodeIdentity([]byte(golden))
	if err != nil || id.RaftID != 0x123456789abcdef || id.Cluster != 0xfedcba9876543210 || !slices.Equal(id.Voters, []uint64{id.RaftID}) {
		t.Errorf("%+v, %v", id, err)
	}
	if got := string(id.Encode()); got != golden {
		t.Errorf("identity is written as %q", got)
	}
}
