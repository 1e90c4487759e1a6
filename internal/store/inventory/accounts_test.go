package inventory

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// newCluster returns a session with a new cluster that isolates owners.
func newCluster(t *testing.T) *coordinator.Session {
	t.Helper()
	server := zktest.NewServer(t, zktest.InMemory)
	s, err := coordinator.Connect(t.Context(), coordinator.Config{Servers: []string{"memory:1"}, Dial: server.Dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	if err := WriteAccounts(t.Context(), s, AccountSettings{Mode: AccountsIsolated}); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestClustersAllocateDifferentIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ids [2][3]uint32 // of several owners, because a single ID can be equal by chance
		for i := range ids {
			s := newCluster(t)
			for j, owner := range []string{"ann", "bob", "eve"} {
				id, err := AllocateAccountID(t.Context(), s, owner)
				if err != nil {
					t.Fatal(err)
				}
				ids[i][j] = id
			}
		}
		if ids[0] == ids[1] {
			t.Errorf("both clusters have allocated %v", ids[0])
		}
	})
}

func TestOwnersKeepDistinctIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s := t.Context(), newCluster(t)
		if _, err := s.Set(ctx, seedPath, []byte("fixed"), coordinator.AnyVersion); err != nil {
			t.Fatal(err)
		}
		if err := WriteAccounts(ctx, s, AccountSettings{Mode: AccountsExisting}); err != nil { // keeps the seed
			t.Fatal(err)
		}
		taken := firstChoice("fixed", "bob")
		if _, err := s.Create(ctx, fmt.Sprint(AccountsPath, "/", taken), []byte("eve"), coordinator.Persistent); err != nil {
			t.Fatal(err)
		}
		for range 2 { // The second round is another worker, or a worker whose reply was lost.
			// Ann's ID is fixed, because a restored cluster and every later version must choose it again.
			for owner, want := range map[string]uint32{"ann": 2129084446, "bob": taken + 1} {
				if id, err := AllocateAccountID(ctx, s, owner); id != want || err != nil {
					t.Errorf("Allocate(%s) = %d, %v, want %d", owner, id, err, want)
				}
			}
		}
	})
}

func TestAreMapped(t *testing.T) {
	for idMap, want := range map[string]bool{
		"         0          0 4294967295\n": true,
		"0 1000 1\n1 100000 65536\n":         false,
		"0 1000000 2100000001\n":             false,
		"":                                   false,
	} {
		if got := AreIDsMapped(idMap); got != want {
			t.Errorf("AreMapped(%q) = %v", idMap, got)
		}
	}
}
