package snapshot

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// Metadata at format version 1 has no version byte.
func TestMetaHasVersionByteFromVersion2(t *testing.T) {
	id := membership.NewMember(1).Found(7, []membership.Server{{Number: 1, Directory: 5}, {Number: 2, Directory: 6}})
	one := Meta{Time: 9, Members: id.FoundingState()}
	two := one
	two.Members, _ = one.Members.RaiseVersion(12, membership.BootstrapIndex, 2)
	for _, tt := range []struct {
		name, head string
		m          Meta
	}{
		{"first", "0300" + "0000000000000009" + "0000000000000001" + "02", one},
		{"second", "0302" + "0000000000000009" + "02" + "000000000000000c" + "02", two},
	} {
		b, err := tt.m.Encode()
		if err != nil || hex.EncodeToString(b[:len(tt.head)/2]) != tt.head {
			t.Errorf("%s: %x, %v", tt.name, b, err)
		}
		got, err := DecodeMeta(b)
		if err != nil || got.Members.Version() != tt.m.Members.Version() || len(got.Members.Servers) != 2 {
			t.Errorf("%s: read as %+v, %v", tt.name, got, err)
		}
	}
	alone := Meta{Time: 9, Members: membership.NewStandalone().FoundingState()}
	if b, err := alone.Encode(); err != nil || b[0] != formatStandalone {
		t.Errorf("alone: %x, %v", b, err)
	}
	alone.Members.Written = 2
	b, err := alone.Encode()
	if got, err2 := DecodeMeta(b); err != nil || err2 != nil || b[0] != formatMember || got.Members.Version() != 2 {
		t.Errorf("alone: %x, %+v, %v, %v", b, got, err, err2)
	}
}

// The encoding of a standalone server's metadata must match that of release 0.1.0.
func TestStandaloneMetaEncodingIsStable(t *testing.T) {
	const snapshot = "0100000000000004d208ef9bafcdf8acd19101" // format, time, a ConfState of one voter
	b, _ := hex.DecodeString(snapshot)
	m, err := DecodeMeta(b)
	if err != nil || m.Time != 1234 || m.Received || len(m.Members.Servers) > 0 || !slices.Equal(m.Members.Conf.GetVoters(), []uint64{0x123456789abcdef}) {
		t.Errorf("%+v, %v", m, err)
	}
	if got, err := m.Encode(); err != nil || hex.EncodeToString(got) != snapshot {
		t.Errorf("snapshot is written as %x, %v", got, err)
	}
}
