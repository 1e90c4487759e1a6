package membership

import (
	"encoding/hex"
	"testing"

	"github.com/rs/zerolog"
)

// The encodings of replicated data and frames must match those of release 0.1.0, which runs in
// the same ensemble during a rolling upgrade.
func TestEncodingsAreStable(t *testing.T) {
	servers := []Server{
		{Number: 1, Directory: 11, RaftID: 101, Address: "a:1", Spec: "x"},
		{Number: 2, Directory: 22, RaftID: 102, Kind: Observer, Moved: true},
		{Number: 3, Directory: 33, RaftID: 103, Kind: Learner},
		{Number: 3, Kind: AbsentVoter},
		{Number: 4, Directory: 44, RaftID: 104, Kind: Removed},
		{Number: 5, Kind: AbsentObserver},
	}
	st := Step{kind: stepPromote, base: 9, servers: servers[:2]}
	id := foundedBy(7, 5, 6)
	id.Joined, id.Stale = 12, `no "use"`
	for name, tt := range map[string]struct {
		got  []byte
		want string
	}{
		"members":                       {(&State{Index: 7, Servers: servers}).Append(nil), "00000000000000070601000000000000000b0000000000000065000003613a31017802000000000000001600000000000000660101000003000000000000002100000000000000670200000003000000000000000000000000000000000300000004000000000000002c00000000000000680400000005000000000000000000000000000000000500000000"},
		"members with a pending change": {(&State{Index: 7, Servers: servers[:1], Pending: &Reconfig{ID: 6, Requested: true, state: promoted, Target: servers[:2]}}).Append(nil), "00000000000000070101000000000000000b0000000000000065000003613a31017801000000000000000601010201000000000000000b0000000000000065000003613a310178020000000000000016000000000000006601010000"},
		"claim":                         {Entry{Kind: EntryClaim, Term: 3, Number: 200, Directory: 5}.Encode(), "020000000000000000030000000000000005c801"},
		"adopt":                         {Entry{Kind: EntryAdopt, Term: 3, Servers: servers[:2]}.Encode(), "020100000000000000030201000000000000000b0000000000000065000003613a310178020000000000000016000000000000006601010000"},
		"want":                          {Entry{Kind: EntryBegin, Term: 3, Base: 8, Servers: servers[:2]}.Encode(), "0202000000000000000300000000000000080201000000000000000b0000000000000065000003613a310178020000000000000016000000000000006601010000"},
		"step":                          {Entry{Kind: EntryStep, Term: 3, Step: st}.Encode(), "02030000000000000003010100000000000000090201000000000000000b0000000000000065000003613a310178020000000000000016000000000000006601010000"},
		"version":                       {Entry{Kind: EntryVersion, Term: 3, Base: 8, Version: 2}.Encode(), "02040000000000000003000000000000000802"},
		"welcome":                       {id.Welcome(servers[0], 13), "04000000000000000b00000000000000070000000000000065000000000000000d0201000000000000000545af82bc0ae0441d000003683a31037820790200000000000000062b7bbca94a98a63d000003683a310378207908bdcce2d49495efbd2b089d8881d7c0d7e0d745"},
		"hello":                         {NewBootstrap(Identity{Number: 1, Directory: 5}, membersOf(1, 2, 3), false, zerolog.Nop()).Hello(), "030000000000000005e91abe6488a561ca"},
		"waiting hello":                 {NewBootstrap(Identity{Number: 1, Directory: 5}, membersOf(1, 2, 3), true, zerolog.Nop()).Hello(), "0300000000000000050000000000000000"},
		"own":                           {NewBootstrap(id, membersOf(1, 2, 3), false, zerolog.Nop()).Hello(), "0e00000000000000050000000000000000"},
		"identity":                      {id.Encode(), "6d656d62657220343561663832626330616530343431640a636c757374657220303030303030303030303030303030370a766f74657220326237626263613934613938613633640a766f74657220343561663832626330616530343431640a6469726563746f72792030303030303030303030303030303035206f6620310a6a6f696e65642031320a766f696420226e6f205c227573655c22220a666f756e6465722031206469726563746f72792030303030303030303030303030303035206d656d6265722034356166383262633061653034343164207374616e64696e6720302061742022683a312220737065632022782079220a666f756e6465722032206469726563746f72792030303030303030303030303030303036206d656d6265722032623762626361393461393861363364207374616e64696e6720302061742022683a312220737065632022782079220a"},
		"Raft ID":                       {AppendGreeting(0, RaftID(1, 2, 3), 0), "007d32a461c063bacf0000000000000000"},
	} {
		if got := hex.EncodeToString(tt.got); got != tt.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}
