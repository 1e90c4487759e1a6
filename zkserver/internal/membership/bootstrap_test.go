package membership

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rs/zerolog"
)

func bootstrapsOf(numbers ...int) []*Bootstrap {
	var all []*Bootstrap
	for _, n := range numbers {
		all = append(all, NewBootstrap(NewMember(n), membersOf(numbers...), false, zerolog.Nop()))
	}
	return all
}

func membersOf(numbers ...int) []Member {
	var members []Member
	for _, n := range numbers {
		members = append(members, Member{Number: n})
	}
	return members
}

// foundedBy returns the identity of member 1 in an ensemble with the given directories, which are
// numbered from 1.
func foundedBy(cluster uint64, directories ...uint64) Identity {
	var servers []Server
	for i, d := range directories {
		servers = append(servers, Server{Number: i + 1, Directory: d, Address: "h:1", Spec: "x y"})
	}
	return Identity{Directory: directories[0], Number: 1}.Found(cluster, servers)
}

func TestFounderWaitsForAMajority(t *testing.T) {
	all := bootstrapsOf(1, 2, 3, 4, 5)
	for range 3 * GatherTicks {
		all[0].Receive(2, all[1].Hello())
		all[0].Tick()
		all[1].Receive(1, all[0].Hello())
		all[1].Receive(3, all[2].Hello())
		all[1].Receive(4, all[3].Hello())
		all[1].Tick()
	}
	if all[0].Joined || all[1].Joined {
		t.Fatal("founded by two of five servers, or by a server that is not the founder")
	}
	for i := range GatherTicks + 1 {
		if all[0].Joined {
			t.Fatalf("founded after waiting only %d ticks for the missing servers", i)
		}
		all[0].Receive(2, all[1].Hello())
		all[0].Receive(3, all[2].Hello())
		all[0].Tick()
	}
	if !all[0].Joined {
		t.Fatal("not founded by three of five")
	}
	want := []uint64{all[0].ID.Directory, all[1].ID.Directory, all[2].ID.Directory, 0, 0}
	for i, s := range all[0].ID.Servers {
		if s.Number != i+1 || s.Directory != want[i] || s.RaftID != RaftID(all[0].ID.Cluster, i+1, 0) {
			t.Errorf("%+v, want directory %d", s, want[i])
		}
	}
}

func TestFounderDoesNotWaitWhenAllAreThere(t *testing.T) {
	all := bootstrapsOf(1, 2, 3)
	all[0].Receive(2, all[1].Hello())
	all[0].Tick()
	if all[0].Joined {
		t.Fatal("founded without the third")
	}
	all[0].Receive(3, all[2].Hello())
	all[0].Tick()
	if !all[0].Joined {
		t.Error("not founded by all")
	}
}

// The founder must wait for a former standalone server, which may reply late because it is loading
// its state.
func TestFounderWaitsForAServerThatLoads(t *testing.T) {
	all := bootstrapsOf(1, 2, 3)
	for range GatherTicks - 1 {
		all[0].Receive(2, all[1].Hello())
		all[0].Tick()
	}
	all[0].Receive(3, append([]byte{FrameWait}, AppendGreeting(0, all[0].ID.Directory, 77)[1:]...))
	for range 3 * GatherTicks {
		all[0].Receive(2, all[1].Hello())
		all[0].Tick()
	}
	if all[0].Joined {
		t.Error("founded a second ensemble beside a server that has one")
	}
}

func TestExpiredHelloDoesNotCount(t *testing.T) {
	all := bootstrapsOf(1, 2, 3)
	all[0].Receive(2, all[1].Hello())
	for range GatherTicks + 2 {
		all[0].Tick()
	}
	if all[0].Joined {
		t.Error("founded with a member that may be gone")
	}
}

func TestOtherConfigurationIsNotCounted(t *testing.T) {
	a, b := bootstrapsOf(1, 2), bootstrapsOf(1, 2, 3)
	a[0].Receive(2, b[1].Hello())
	a[0].Tick()
	if a[0].Joined {
		t.Error("founded by members with different lists")
	}
}

func TestFounderDoesNotFoundASecondEnsemble(t *testing.T) {
	all := bootstrapsOf(1, 2, 3)
	reply := append([]byte{FrameTaken}, all[0].Hello()[1:]...)
	all[0].Receive(3, reply)
	for range 3 * GatherTicks {
		all[0].Receive(2, all[1].Hello())
		all[0].Tick()
	}
	if all[0].Joined {
		t.Error("founded although there is an ensemble")
	}
}

func TestIdentityOfAMemberRoundTrips(t *testing.T) {
	id := NewMember(0)
	for _, want := range []Identity{id, foundedBy(5, id.Directory, 0, 9)} {
		got, err := DecodeIdentity(want.Encode())
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, cmp.AllowUnexported(Identity{}, Server{})); diff != "" {
			t.Error(diff)
		}
	}
}

func FuzzBootstrap(f *testing.F) {
	all := bootstrapsOf(1, 2, 3)
	f.Add(all[1].Hello())
	f.Add(foundedBy(7, 2, 4).Welcome(Server{RaftID: 3}, 1))
	f.Fuzz(func(t *testing.T, b []byte) {
		fo := bootstrapsOf(1, 2, 3)[0]
		fo.Receive(2, b)
		fo.Tick()
		if got, err := DecodeIdentity(fo.ID.Encode()); err != nil || !cmp.Equal(got, fo.ID, cmp.AllowUnexported(Identity{}, Server{})) {
			t.Errorf("identity %+v comes back as %+v, %v", fo.ID, got, err)
		}
	})
}

func TestEachProblemOfEachMemberIsLoggedOnce(t *testing.T) {
	var out bytes.Buffer
	f := NewBootstrap(NewMember(1), membersOf(1, 2, 3), false, zerolog.New(&out))
	for range 2 {
		f.warn(2, "one")
		f.warn(3, "one")
		f.warn(2, "two")
	}
	if n := bytes.Count(out.Bytes(), []byte("\n")); n != 3 {
		t.Errorf("%d lines, want 3:\n%s", n, &out)
	}
}

// Regression test: a server that was not in the ensemble's list waited forever without logging
// anything.
func TestNonMemberLogsThatItWaits(t *testing.T) {
	var out bytes.Buffer
	b := NewBootstrap(NewMember(4), membersOf(1, 2, 3, 4), false, zerolog.New(&out))
	for range 2 * waitTicks {
		b.Receive(1, AppendGreeting(FrameWait, b.ID.Directory, 0))
		b.Tick()
	}
	if got := out.String(); bytes.Count(out.Bytes(), []byte("\n")) != 1 || !bytes.Contains(out.Bytes(), []byte("it waits until it is added")) {
		t.Errorf("got log %s", got)
	}
}
