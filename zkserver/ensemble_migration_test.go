package zkserver

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/internal/session"
	"github.com/mwqueue/mw/zkserver/internal/snapshot"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
	"github.com/mwqueue/mw/zkserver/wire"
)

const (
	importedZxid = 0x2_0000_0005

	// longerThanFounding is longer than the time after which a majority of new members founds an ensemble.
	longerThanFounding = 12 * time.Second
)

// A migration is a testCluster whose members replace Apache ZooKeeper.
type migration struct{ *testCluster }

// withMigration runs test on stopped members. Each letter of the members parameter describes one member:
//
//	I  has imported the data
//	A  has Apache ZooKeeper's data, up to the imported zxid
//	N  has Apache ZooKeeper's data, with a newer transaction
//	B  is blank
//	D  is blank, and has db.autocreate=false
//
// A lower-case letter stands for an observer.
func withMigration(t *testing.T, members string, test func(migration)) {
	synctest.Test(t, func(t *testing.T) {
		kinds := " " + strings.ToUpper(members)
		m := migration{&testCluster{
			T: t, net: newSimNet(rand.New(rand.NewPCG(1, 1)), time.Millisecond),
			servers: map[int]*Server{}, disks: map[int]*waltest.Disk{}, ends: map[int]func(){}, errs: map[int]<-chan error{},
		}}
		m.option = func(cfg *Config) {
			e := &cfg.Ensemble
			cfg.ReadOnlyMode, e.Members = true, nil
			for i := range members {
				e.Members = append(e.Members, Member{Number: i + 1, Address: peerAddr(i + 1), Observer: members[i] != kinds[i+1]})
			}
			e.Predecessor = map[byte]Predecessor{
				'A': {HasData: true, Zxid: importedZxid}, 'I': {HasData: true, Zxid: importedZxid},
				'N': {HasData: true, Zxid: importedZxid + 1}, 'D': {NoEmptyTree: true},
			}[kinds[e.Number]]
		}
		for n := 1; n < len(kinds); n++ {
			if m.disks[n] = waltest.New(uint64(n)); kinds[n] == 'I' {
				m.importOn(n)
			}
		}
		defer func() {
			for _, end := range m.ends {
				end()
			}
		}()
		test(m)
	})
}

// importOn stores a tree with the znode /app on a member's disk.
func (m migration) importOn(n int) {
	state, err := apache.Read("apache/testdata", "")
	if err != nil {
		m.Fatal(err)
	}
	state.DropEphemerals()
	state.Zxid = importedZxid
	state.Znodes["/app"] = &apache.Znode{Path: "/app", ACL: []wire.ACL{{Perms: wire.PermAll, Scheme: "world", ID: "anyone"}}}
	t, err := state.Tree()
	if err != nil {
		m.Fatal(err)
	}
	seed := snapshot.State{Zxid: importedZxid, Term: 1, Sessions: session.NewTable(nil), Tree: t}
	cfg := ensemble.Config{Dir: "/data", FS: m.disks[n], SegmentBytes: 1 << 20, BaseZxid: importedZxid}
	if err := ensemble.Seed(cfg, 0, seed.Capture()); err != nil {
		m.Fatal(err)
	}
}

// watch lets time pass, and fails if a member serves a tree without the imported znode.
func (m migration) watch(d time.Duration) {
	m.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for n, s := range m.servers {
			if (s.serves() || s.isReadOnly()) && s.replica.lastZxid() < importedZxid {
				m.Fatalf("member %d serves an empty tree", n)
			}
		}
	}
}

// awaitTree waits until every running member serves the imported tree.
func (m migration) awaitTree() {
	m.Helper()
	for n, s := range m.servers {
		m.await(fmt.Sprint("member ", n), func() bool { m.watch(time.Millisecond); return s.serves() })
		if !m.connect(n, 10*time.Second).exists("/app", false) {
			m.Fatalf("member %d lacks the imported znode", n)
		}
	}
}

// awaitFailure waits until a member stops with the given error.
func (m migration) awaitFailure(n int, want error) {
	m.Helper()
	m.await("an error", func() bool { return len(m.errs[n]) > 0 })
	if err := <-m.errs[n]; !errors.Is(err, want) {
		m.Fatalf("member %d stopped with %v", n, err)
	}
	m.kill(n)
}

func (m migration) startAll(numbers ...int) {
	for _, n := range numbers {
		m.start(n)
	}
}

func TestMigrationInEveryOrder(t *testing.T) {
	every := []string{"123", "132", "213", "231", "312", "321"}
	for members, orders := range map[string][]string{
		"AAI": every, "BAI": every, "ABI": {"123", "321"}, "DDI": {"123", "312"},
		"AAAIA": {"12354", "41235"}, "BBBAI": {"41235"}, "AIAa": {"4132", "2413"}, "AAAi": {"1234", "4321"},
	} {
		for _, order := range orders {
			t.Run(members+"/"+order, func(t *testing.T) {
				withMigration(t, members, func(m migration) {
					for i, digit := range order {
						if m.start(int(digit - '0')); i == len(order)-2 {
							m.watch(longerThanFounding)
						}
						m.watch(200 * time.Millisecond)
					}
					m.awaitTree()
				})
			})
		}
	}
}

func TestImportedMemberIsKilledDuringMigration(t *testing.T) {
	for _, after := range []time.Duration{50, 120, 220, 320, 450, 700} {
		withMigration(t, "BAI", func(m migration) {
			m.startAll(1, 2, 3)
			m.watch(after * time.Millisecond)
			m.kill(3)
			m.kill(1)
			m.start(1)
			m.watch(longerThanFounding)
			m.start(3)
			m.awaitTree()
		})
	}
}

func TestBlankMajorityWaitsForALateImport(t *testing.T) {
	withMigration(t, "BBA", func(m migration) {
		m.startAll(1, 2, 3)
		m.watch(2 * time.Second)
		for n, want := range map[int]string{1: "member 3 has Apache ZooKeeper's data", 3: "this member has Apache ZooKeeper's data"} {
			if got := m.servers[n].Report(0).Waiting; !strings.HasPrefix(got, want) {
				m.Errorf("member %d reports %q", n, got)
			}
		}
		m.kill(3)
		m.watch(longerThanFounding)
		m.disks[3] = waltest.New(9)
		m.importOn(3)
		m.start(3)
		m.awaitTree()
	})
}

func TestEmptyEnsembleIsFoundedOnceApacheDataIsMovedAway(t *testing.T) {
	withMigration(t, "BBA", func(m migration) {
		m.startAll(1, 2, 3)
		m.watch(2 * time.Second)
		m.kill(3)
		option := m.option
		m.option = func(cfg *Config) { option(cfg); cfg.Ensemble.Predecessor = Predecessor{} }
		m.start(3)
		m.settle()
	})
}

func TestMemberWithDataRefusesAnEmptyEnsemble(t *testing.T) {
	for members, want := range map[string]error{"BBA": ErrNotImported, "BBI": ErrSecondEnsemble} {
		withMigration(t, members, func(m migration) {
			m.startAll(1, 2)
			m.settle()
			m.start(3)
			m.awaitFailure(3, want)
		})
	}
}

func TestImportOnALaggingFollowerIsRefused(t *testing.T) {
	withMigration(t, "INA", func(m migration) {
		m.startAll(1, 2, 3)
		m.awaitFailure(1, ErrOutdatedImport)
		m.watch(longerThanFounding)
	})
}

// Every member checks late members against the import, also after a restart and without the imported member.
func TestLateMemberIsCheckedAgainstTheImport(t *testing.T) {
	withMigration(t, "IBAAN", func(m migration) {
		m.startAll(1, 2, 3)
		m.awaitTree()
		m.watch(3 * time.Second)
		m.kill(1)
		for n := 2; n <= 3; n++ {
			m.kill(n)
			m.start(n)
		}
		m.startAll(4, 5)
		m.awaitFailure(5, ErrNotImported)
		m.awaitTree()
	})
}

func TestImportOnTwoMembersIsRefused(t *testing.T) {
	withMigration(t, "IAI", func(m migration) {
		m.startAll(1, 2)
		m.awaitTree()
		m.start(3)
		m.awaitFailure(3, ErrSecondEnsemble)
	})
}

func TestMembersWithoutAutocreateFoundNoEnsemble(t *testing.T) {
	for _, members := range []string{"DBB", "BDD"} {
		withMigration(t, members, func(m migration) {
			m.startAll(1, 2, 3)
			m.watch(longerThanFounding)
		})
	}
	withMigration(t, "BBD", func(m migration) {
		m.startAll(1, 2, 3)
		m.settle()
	})
}
