package storm

import (
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/internal/storm/history"
	"github.com/mwqueue/mw/zkserver/reference"
)

var (
	faults          = flag.Int("storm.faults", 8, "number of faults to inject into mw's servers")
	referenceFaults = flag.Int("storm.reference", 0, "number of faults to inject into Apache ZooKeeper; 0 skips all tests against it")
	seed            = flag.Uint64("storm.seed", 0, "seed for the faults; 0 picks a random seed")
	members         = flag.Int("storm.members", 3, "number of servers")
	python          = flag.Bool("storm.kazoo", false, "also run kazoo clients")
	only            = flag.String("storm.only", "", "inject only this kind of fault")
	keep            = flag.String("storm.keep", "", "save histories and server logs in this directory")
)

// TestLongStorm checks that an ensemble keeps its consistency guarantees under random faults.
func TestLongStorm(t *testing.T) {
	if testing.Short() {
		t.Skip("not in short mode: real processes, and a client library that races")
	}
	t.Parallel()
	runChaos(t, mwServer{}, *faults, *python)
}

// TestInteropStormWithKazoo is like TestLongStorm, but also installs and runs Python clients.
func TestInteropStormWithKazoo(t *testing.T) {
	reference.Interop(t)
	runChaos(t, mwServer{}, *faults/2, true)
}

// TestInteropStormOnReference tests the consistency checks for false positives: they must report no
// violations for Apache ZooKeeper.
func TestInteropStormOnReference(t *testing.T) {
	needReference(t)
	runChaos(t, apacheServer{}, *referenceFaults, true)
}

// needReference skips the test unless -storm.reference is set. The tests against Apache ZooKeeper
// take a minute, and they test only the consistency checks, not mw.
func needReference(t *testing.T) {
	t.Helper()
	if *referenceFaults == 0 {
		t.Skip("-storm.reference is 0: not tested: that the checks find nothing on Apache ZooKeeper")
	}
	reference.Need(t)
}

// runChaos runs the workload while it injects faults, and then checks the history.
func runChaos(t *testing.T, p product, faults int, kazoo bool) {
	from := *seed
	if from == 0 {
		from = rand.Uint64N(1e6) + 1
	}
	linearizable := false
	if own, ok := p.(mwServer); ok { // odd seeds use linearizable reads
		linearizable = from%2 == 1
		own.linearizable = linearizable
		p = own
	}
	t.Logf("%d faults from seed %d, linearizable reads: %v", faults, from, linearizable)
	e := newEnsemble(t, p, *members)
	e.start()
	await(t, 3*time.Minute, "a leader", func() bool { return e.leader() != nil })

	began := time.Now()
	l := startLoad(t, from, e.clientAddrs(), linearizable)
	steps := startChain(l)
	var kazooProcess *kazooClients
	if kazoo {
		kazooProcess = l.startKazoo(t)
	}
	s := &storm{ensemble: e, rng: rand.New(rand.NewPCG(from, 99)), log: t.Logf, hits: map[faultKind]int{}, load: l}
	s.run(faults)
	e.healNetwork()
	steps.awaitFollower()
	l.finish()
	if kazoo {
		kazooProcess.finish(t, l)
	}
	elapsed := time.Since(began)
	steps.check(e.checkConvergence(t, l))
	ops := l.rec.Ops()
	e.report(t, ops)
	t.Logf("%d faults in %v: %v", faults, elapsed.Round(time.Second), s.hits)
	t.Logf("%d operations, %d writes acknowledged, longest time without one %v",
		len(ops), l.acked.Load(), time.Duration(l.longestGap.Load()).Round(time.Millisecond))
	if s.hits[fullDisk] > 0 {
		t.Logf("%d writes refused by full disks", l.refused.Load())
	}
	logOpCounts(t, ops)
}

// report fails the test for each violation and unexpected exit. With -storm.keep, it also saves the
// history and the server logs.
func (e *ensemble) report(t *testing.T, ops []history.Op) {
	t.Helper()
	for _, v := range history.Check(ops) {
		t.Error(v)
	}
	if _, own := e.product.(mwServer); own {
		for _, m := range e.members {
			for _, end := range m.unexpectedExits() {
				t.Errorf("%s\n%s", end, m.tail(10))
			}
		}
	}
	if *keep == "" {
		return
	}
	f, err := os.Create(filepath.Join(*keep, t.Name()+".jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := history.Write(f, ops); err != nil {
		t.Error(err)
	}
	for _, m := range e.members {
		b, _ := os.ReadFile(m.log)
		os.WriteFile(filepath.Join(*keep, t.Name()+"-"+filepath.Base(m.log)), b, 0o600)
	}
}

// logOpCounts logs the number of operations of each kind, and how many were unanswered.
func logOpCounts(t *testing.T, ops []history.Op) {
	kinds, lost := map[history.Kind]int{}, map[history.Kind]int{}
	for i := range ops {
		kinds[ops[i].Kind]++
		if !ops[i].Answered() {
			lost[ops[i].Kind]++
		}
	}
	t.Logf("operations by kind: %v; unanswered: %v", kinds, lost)
}
