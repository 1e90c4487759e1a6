package membership

import (
	"errors"
	"strings"
	"testing"

	"github.com/rs/zerolog"
)

func TestImportIsComparedWithOtherMembers(t *testing.T) {
	const base = 0x2_0000_0000 // the imported member was elected in epoch 2, and has accepted no write since
	for zxid, want := range map[int64]error{
		0:             nil,
		0x1_0000_0009: nil, // an earlier leader's unacknowledged transactions
		base:          nil,
		base + 1:      ErrOutdatedImport,
		0x3_0000_0000: ErrOutdatedImport,
	} {
		id := NewStandalone().Enlist(2)
		id.BaseZxid = base
		imported, other := NewBootstrap(id, membersOf(1, 2), false, zerolog.Nop()), bootstrapsOf(1, 2)[0]
		other.Predecessor = Predecessor{HasData: true, Zxid: zxid}
		imported.Receive(1, other.Hello())
		imported.Tick()
		if !errors.Is(imported.Err, want) || imported.Joined != (want == nil) {
			t.Errorf("zxid %#x: joined %v, error %v", zxid, imported.Joined, imported.Err)
		}
		other.Receive(2, id.Refusal(other.Hello()))
		if errors.Is(other.Err, ErrNotImported) != (want != nil) {
			t.Errorf("zxid %#x: a late member gets the error %v", zxid, other.Err)
		}
	}
}

func TestBaseZxidReachesNewMembers(t *testing.T) {
	id, b := foundedBy(7, 5, 6), bootstrapsOf(1, 2)[1]
	id.BaseZxid = 0x2_0000_0005
	b.Receive(1, id.Welcome(Server{Directory: b.ID.Directory, RaftID: 3}, 9))
	stored, err := DecodeIdentity(b.ID.Encode())
	if err != nil || stored.BaseZxid != id.BaseZxid || stored.Joined != 9 {
		t.Errorf("got %+v, %v", stored, err)
	}
}

func TestFounderWaitsForACrashedServerWithData(t *testing.T) {
	all := bootstrapsOf(1, 2, 3)
	imported := NewBootstrap(NewStandalone().Enlist(3), membersOf(1, 2, 3), false, zerolog.Nop())
	all[0].Receive(3, imported.Hello())
	for range 2 * GatherTicks {
		all[0].Receive(2, all[1].Hello())
		all[0].Tick()
	}
	if got := all[0].Waiting(); all[0].Joined || !strings.HasPrefix(got, "member 3 has data") {
		t.Fatalf("joined %v, waiting for %q", all[0].Joined, got)
	}
	all[0].Receive(3, all[2].Hello()) // member 3 returns with an empty directory
	if all[0].Tick(); !all[0].Joined {
		t.Error("not founded by three new members")
	}
}
