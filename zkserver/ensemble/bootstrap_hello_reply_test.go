package ensemble

import (
	"slices"
	"testing"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/internal/membership"
)

// The reply to a hello depends on the applied membership state.
func TestEnsembleAnswersHello(t *testing.T) {
	second, third := membership.NewMember(2), membership.NewMember(3)
	id := ensembleOf(77, 5, second.Directory, 0)
	l := &loop{id: id, roster: newRoster(Config{}), peers: &peers{self: id.RaftID, number: 1}}
	l.roster.set(id.FoundingState())
	ask := func(who membership.Identity) *membership.Bootstrap {
		f := membership.NewBootstrap(who, []Member{{Number: 1}, {Number: 2}, {Number: 3}}, false, zerolog.Nop())
		f.Receive(1, l.helloReply(l.roster.get(), who.Number, who.Directory))
		return f
	}
	if f := ask(second); !f.Joined || f.ID.Cluster != 77 || f.ID.RaftID != membership.RaftID(77, 2, 0) || !slices.Equal(f.ID.Voters, id.Voters) {
		t.Errorf("the second member was not admitted: %+v", f.ID)
	}
	if f := ask(third); f.Joined || !f.Waits {
		t.Error("the third member was admitted without a claim")
	}
	l.roster.set(l.roster.get().Claim(9, 3, third.Directory))
	l.roster.set(l.roster.get().Claim(10, 3, 6)) // a later claim of the same number has no effect
	if f := ask(third); !f.Joined || f.ID.Joined != 9 {
		t.Errorf("the third member was not admitted: %+v", f.ID)
	}
	if f := ask(membership.NewMember(3)); f.Joined || !f.Waits {
		t.Error("a wiped member was admitted under its old identity")
	}
	l.leading, l.lastContact = true, map[uint64]uint64{membership.RaftID(77, 3, 0): 0}
	if reply := l.helloReply(l.roster.get(), 3, 6); reply[0] != membership.FrameTaken {
		t.Errorf("got reply kind %d for a number in use, want FrameTaken", reply[0])
	}
}

// ensembleOf returns the identity of member 1 in an ensemble with the given directories, which are
// numbered from 1.
func ensembleOf(cluster uint64, directories ...uint64) membership.Identity {
	var servers []membership.Server
	for i, d := range directories {
		servers = append(servers, membership.Server{Number: i + 1, Directory: d})
	}
	return membership.Identity{Directory: directories[0], Number: 1}.Found(cluster, servers)
}
