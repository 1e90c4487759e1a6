package zkserver

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wire"
)

// Without TLS, an ensemble on loopback addresses must not reply to remote non-members.
func TestMayAnswerGuest(t *testing.T) {
	here := []Member{{Number: 1, Address: "127.0.0.1:1"}, {Number: 2, Address: "localhost:2"}}
	there := []Member{{Number: 1, Address: "127.0.0.1:1"}, {Number: 2, Address: "zk2:2888"}}
	for _, tt := range []struct {
		name    string
		e       Ensemble
		address string
		want    bool
	}{
		{"on this machine", Ensemble{Members: here}, "[::1]:3", true},
		{"remote guest, local members", Ensemble{Members: here}, "10.0.0.1:3", false},
		{"a name", Ensemble{Members: here}, "zk3:2888", false},
		{"no address", Ensemble{Members: here}, "zk3", false},
		{"remote guest, with TLS", Ensemble{Members: here, TLS: PeerTLS{Cert: "a.pem"}}, "zk3:2888", true},
		{"remote guest, remote members", Ensemble{Members: there}, "zk3:2888", true},
	} {
		if got := tt.e.mayAnswerGuest(tt.address); got != tt.want {
			t.Errorf("%s: %v", tt.name, got)
		}
	}
}

// A member that starts with a different member list, for example on a copied directory, must log a
// warning.
func TestDifferingMemberListIsLogged(t *testing.T) {
	var out bytes.Buffer
	s := &Server{log: zerolog.New(&out), cfg: Config{Ensemble: Ensemble{Number: 1, Members: []Member{
		{Number: 1, Address: "0.0.0.0:2888"}, {Number: 2, Address: "zk2:2888"}, {Number: 3, Address: "zk9:2888"}, {Number: 4, Address: "zk4:2888"},
	}}}}
	s.warnIfMembersDiffer([]ensemble.Member{{Number: 1, Address: "zk1:2888"}, {Number: 2, Address: "zk2:2888"}, {Number: 3, Address: "zk3:2888"}, {Number: 5, Address: "zk5:2888"}}, false)
	got := out.String()
	if strings.Count(got, "\n") != 2 || !strings.Contains(got, `"member":3,"addr":"zk3:2888","configured":"zk9:2888"`) ||
		!strings.Contains(got, `"list":"lacks the members 5; has 4, not members of the ensemble"`) {
		t.Errorf("log = %s", got)
	}
}

// When a disk failure stops the node, another of the server's loops may notice and return first.
// That loop's error must not hide the disk failure.
func TestStopCauseReportsDiskFailure(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(ensemble.ErrDisk)
	if err := stopCause(ctx, ensemble.ErrStopped); !errors.Is(err, ensemble.ErrDisk) {
		t.Errorf("got %v, want ErrDisk", err)
	}
	if err := stopCause(t.Context(), nil); err != nil {
		t.Error(err)
	}
}

// An observer serves clients and is listed as an observer, but does not count towards a quorum.
func TestAnObserverHasNoVote(t *testing.T) {
	observes := func(cfg *Config) { cfg.Ensemble.Members[2].Observer = true }
	withCluster(t, observes, func(r *testCluster) {
		g := r.connect(3, 10*time.Second)
		g.create("/x", 0)
		text := g.get("/zookeeper/config")
		for _, want := range []string{":participant\nserver.2=", ":observer\nversion="} {
			if !strings.Contains(text, want) {
				t.Errorf("/zookeeper/config has no %q: %s", want, text)
			}
		}
		if got := r.servers[3].mode(r.servers[3].node.Role()); got != "observer" {
			t.Errorf("member 3 is a %s", got)
		}

		follower := 3 - r.leader()
		r.kill(3)
		r.connect(follower, 10*time.Second).create("/without", 0)
		r.start(3)
		r.settle()
		leader := r.leader()
		if leader == 3 {
			t.Fatal("the observer leads")
		}
		r.kill(leader)
		r.await("the loss of the leader", func() bool { return r.leader() == 0 })
		time.Sleep(30 * time.Second)
		if n := r.leader(); n != 0 {
			t.Errorf("member %d leads with the vote of an observer", n)
		}
	})
}

// A guestHello is the peer handshake of a server that is not a member of any ensemble.
type guestHello struct {
	number, to int
	directory  uint64
	address    string
	stream     byte // stream kind: 1 for Raft, 2 for frames, 3 for a snapshot
}

func (h guestHello) bytes() []byte {
	b := append([]byte("mwpeer\r\n"), 4, 4, h.stream)
	b = binary.BigEndian.AppendUint32(b, uint32(h.number))
	b = binary.BigEndian.AppendUint32(b, uint32(h.to))
	b = binary.BigEndian.AppendUint64(b, 0)
	b = binary.BigEndian.AppendUint64(b, h.directory)
	b = append(b, make([]byte, 16)...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(h.address)))
	b = append(b, h.address...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// dialAsGuest sends a peer handshake to a member. It returns the connection and whether the member
// accepted it.
func (r *testCluster) dialAsGuest(h guestHello) (nc net.Conn, taken bool) {
	r.Helper()
	nc, err := r.net.dial(context.Background(), 0, peerAddr(h.to))
	if err != nil {
		r.Fatal(err)
	}
	if _, err := nc.Write(h.bytes()); err != nil {
		r.Fatal(err)
	}
	answer := make([]byte, 512)
	n, err := nc.Read(answer)
	if n < 9 || err != nil {
		r.Fatalf("answer of %d bytes: %v", n, err)
	}
	if answer[8] != 0 {
		return nc, false
	}
	run := binary.BigEndian.AppendUint64(nil, h.directory) // identifies the process
	if _, err := nc.Write(binary.BigEndian.AppendUint32(run, crc32.Checksum(run, crc32.MakeTable(crc32.Castagnoli)))); err != nil {
		r.Fatal(err)
	}
	n, err = nc.Read(answer)
	if n == 0 || err != nil {
		r.Fatalf("answer of %d bytes: %v", n, err)
	}
	return nc, answer[0] == 0
}

// The ensemble must ignore commands that a non-member forwards, even malformed ones.
func TestNonMemberCannotWrite(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		time.Sleep(2 * time.Second)
		leader := r.leader()
		term := r.servers[leader].node.Role().Term
		for _, stream := range []byte{1, 3} {
			if _, taken := r.dialAsGuest(guestHello{number: 9, to: leader, directory: 77, stream: stream}); taken {
				t.Errorf("stream %d of a guest was accepted", stream)
			}
		}
		nc, taken := r.dialAsGuest(guestHello{number: 9, to: leader, directory: 77, stream: 2})
		if !taken {
			t.Fatal("the guest's handshake was rejected")
		}
		f := binary.BigEndian.AppendUint64([]byte{1}, term)
		f = binary.BigEndian.AppendUint64(f, 4711)
		f = binary.BigEndian.AppendUint64(f, 0)
		f = append(f, 1, 1, 2, 99, 0) // one malformed command
		record := binary.BigEndian.AppendUint32(nil, uint32(len(f)))
		record = binary.BigEndian.AppendUint32(record, crc32.Checksum(f, crc32.MakeTable(crc32.Castagnoli)))
		if _, err := nc.Write(append(record, f...)); err != nil {
			t.Fatal(err)
		}
		before := r.servers[leader].node.Status().Applied
		time.Sleep(2 * time.Second)
		if after := r.servers[leader].node.Status().Applied; after != before {
			t.Errorf("entry %d was applied, %d before", after, before)
		}
	})
}

func TestNonMembersWithSameNumberCauseNoBusyLoop(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		a, _ := r.followers()
		for i, address := range []string{"zk8:2888", "zk9:2888"} {
			if _, taken := r.dialAsGuest(guestHello{number: 9, to: a, directory: uint64(70 + i), address: address, stream: 2}); !taken {
				t.Error("the guest was rejected")
			}
		}
		time.Sleep(time.Second) // hangs if a member spins, because virtual time would not advance
	})
}

// A non-member that claims a member's number must not redirect that member's traffic to its own
// address.
func TestNonMemberCannotReplaceMember(t *testing.T) {
	withCluster(t, nil, func(r *testCluster) {
		leader := r.leader()
		a, b := r.followers()
		for _, n := range []int{a, b} {
			r.dialAsGuest(guestHello{number: leader, to: n, directory: 77, address: "zk9:2888", stream: 2})
		}
		term := r.servers[leader].node.Role().Term
		time.Sleep(20 * time.Second)
		if !r.servers[leader].serves() || r.servers[a].node.Role().Term != term {
			t.Error("a live member was cut off")
		}
	})
}

// An operator raises jute.maxbuffer (Config.MaxFrame) on one member at a time, so the members'
// limits differ. If the member with the higher limit is the leader, all members must store its
// large request and recover it after a restart. If that member forwards the request to a leader
// with the lower limit, no member may apply the request.
func TestMembersWithDifferentMaxFrame(t *testing.T) {
	if testing.Short() {
		t.Skip("half a minute of copying under the race detector")
	}
	for _, leads := range []bool{true, false} {
		wide := 1
		withCluster(t, func(cfg *Config) {
			cfg.SegmentBytes, cfg.MaxFrame = 16<<20, 1<<20
			if cfg.Ensemble.Number == wide {
				cfg.MaxFrame = 8 << 20
			}
		}, func(r *testCluster) {
			for rounds := 0; (r.leader() == wide) != leads; rounds++ {
				if rounds == 20 {
					t.Fatal("leadership does not move")
				}
				r.restart(r.leader())
			}
			acl := []wire.ACL{{Perms: wire.PermAll, Scheme: "world", ID: "anyone"}}
			big, small := r.connect(wide, 40*time.Second), r.connect(wide, 40*time.Second)
			go big.send(1, wire.OpCreate, &wire.CreateRequest{Path: "/big", Data: make([]byte, 5<<20), ACL: acl})
			if header, err := big.next(nil); (err == nil && header.Err == wire.OK) != leads {
				t.Errorf("the large create when its member leads (%v): %+v, %v", leads, header, err)
			}
			small.create("/small", 0)
			for n := range 3 {
				if n++; n != wide {
					r.restart(n)
				}
			}
			for n := range r.servers {
				g := r.connect(n, 40*time.Second)
				if got := g.exists("/big", false); got != leads {
					t.Errorf("/big is on member %d: %v, want %v", n, got, leads)
				}
			}
		})
	}
}

// restart kills a member, starts it again and waits until all members serve clients.
func (r *testCluster) restart(n int) {
	r.Helper()
	r.kill(n)
	r.start(n)
	r.settle()
}
