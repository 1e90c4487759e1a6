package suites

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/reference"
)

var churnRuns = flag.Int("suites.churn", 0, "run every program this many times against mw and Apache ZooKeeper while members restart; 0 runs a subset, and uses Apache ZooKeeper only after a failure")

// ensemblePrograms lists the client programs that run against an ensemble: all of [programs], plus
// zkCli. Without the -suites.churn flag, only the programs in shortPrograms run.
var ensemblePrograms = append(slices.Clone(programs), struct {
	name    string
	prepare func(t *testing.T) []string
}{"zkcli", func(t *testing.T) []string { return []string{source(t, "zkcli/suite.sh"), reference.Shell} }})

var shortPrograms = []string{"kazoo", "c"}

// TestInteropSuitesWhileMembersAreKilled runs the programs against three members, one of which is
// killed and restarted every few seconds. Most checks do not expect a lost connection, so
// occasional failures are tolerated. The test fails if a check never passes on mw but always passes
// on Apache ZooKeeper.
func TestInteropSuitesWhileMembersAreKilled(t *testing.T) {
	reference.Need(t)
	ours := startOurs(t)
	t.Cleanup(churn(ours))
	theirs := sync.OnceValue(func() service { // started on first use, and shared by all programs
		s := startApache(t)
		t.Cleanup(churn(s))
		return s
	})
	tries, least := 3, 0
	if *churnRuns > 0 {
		tries, least = *churnRuns, *churnRuns
	}
	t.Run("clients", func(t *testing.T) { // returns after all parallel subtests have finished
		for _, p := range ensemblePrograms {
			if *churnRuns == 0 && !slices.Contains(shortPrograms, p.name) {
				continue
			}
			t.Run(p.name, func(t *testing.T) {
				t.Parallel()
				command := p.prepare(t)
				our, their := &tally{t: t, name: "ours"}, &tally{t: t, name: "Apache ZooKeeper"}
				our.run(command, ours, least, tries, func() bool { return our.completed && len(our.neverPassed()) == 0 })
				if least == 0 && our.completed && len(our.neverPassed()) == 0 {
					return
				}
				their.run(command, theirs(), least, tries, func() bool { return len(our.regressions(their)) == 0 })
				for _, w := range our.regressions(their) {
					t.Error(w)
				}
			})
		}
	})
}

// A tally accumulates the results of a program's checks over several runs.
type tally struct {
	t         *testing.T
	name      string
	names     []string
	passed    map[string]int
	failed    map[string]int
	reasons   map[string]string // reason for each check's last failure
	completed bool              // at least one run exited successfully
}

// run runs the program repeatedly. The least and most parameters bound the number of runs. Within
// those bounds, it stops as soon as the enough function returns true.
func (y *tally) run(command []string, s service, least, most int, enough func() bool) {
	for try := 0; try < least || try < most && !enough(); try++ {
		o := run(y.t, command, s.connect(), fmt.Sprintf("/%s-%d", filepath.Base(y.t.Name()), try))
		y.add(o)
		y.t.Logf("run %d on %s, end %v: %d checks, %d failed", try+1, y.name, o.err, len(o.names), len(o.reasons))
		for name, why := range o.reasons {
			y.t.Logf("   %s: %s", name, why)
		}
	}
}

func (y *tally) add(o outcomes) {
	if y.passed == nil {
		y.passed, y.failed, y.reasons = map[string]int{}, map[string]int{}, map[string]string{}
	}
	y.completed = y.completed || o.err == nil
	for _, name := range o.names {
		if !slices.Contains(y.names, name) {
			y.names = append(y.names, name)
		}
		if why, failed := o.reasons[name]; failed {
			y.failed[name]++
			y.reasons[name] = why
		} else {
			y.passed[name]++
		}
	}
}

// neverPassed returns the checks that did not pass in any run.
func (y *tally) neverPassed() []string {
	return slices.DeleteFunc(slices.Clone(y.names), func(name string) bool { return y.passed[name] > 0 })
}

// regressions describes the checks that never passed in this tally, although they never failed in
// the baseline.
func (y *tally) regressions(baseline *tally) []string {
	var w []string
	for _, name := range baseline.names {
		if y.passed[name] == 0 && baseline.failed[name] == 0 {
			w = append(w, fmt.Sprintf("%s passes on %s; on %s, in %d runs, %s", name, baseline.name, y.name, y.failed[name], y.reasons[name]))
		}
	}
	if baseline.names == nil {
		w = append(w, "nothing ran on "+baseline.name+" yet; not passed on "+y.name+": "+strings.Join(y.neverPassed(), " "))
	}
	if baseline.completed && !y.completed {
		w = append(w, fmt.Sprintf("the program comes to its end on %s, and never on %s", baseline.name, y.name))
	}
	return w
}

func TestTallyRegressions(t *testing.T) {
	ours, theirs := &tally{name: "ours"}, &tally{name: "theirs"}
	ours.add(parseOutcomes("ok a\nFAIL b was 1\nFAIL c was 1\nFAIL d was 1\n"))
	ours.add(parseOutcomes("FAIL a was 1\nFAIL b was 2\nok d\n"))
	theirs.add(parseOutcomes("FAIL a was 1\nok b\nok c\nok d\n"))
	theirs.add(parseOutcomes("ok a\nok b\nFAIL c was 1\nok d\n"))
	if got, want := ours.regressions(theirs), []string{"b passes on theirs; on ours, in 2 runs, it failed: was 2"}; !slices.Equal(got, want) {
		t.Errorf("worse: %q, want %q", got, want)
	}
}

// A service is an ensemble whose members can be killed and restarted.
type service interface {
	connect() string
	restart(member int, down time.Duration) // kills the member, and restarts it after the given downtime
}

const servers = 3

// mwEnsemble is an ensemble of three mw server processes.
type mwEnsemble struct {
	t *testing.T
	*clustertest.Cluster
}

func startOurs(t *testing.T) service {
	t.Helper()
	c, err := clustertest.Start(clustertest.Config{Dir: t.TempDir(), Members: servers,
		ServerFlags: []string{"--words", "*", "--set", "maxSessionTimeout=600000"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return mwEnsemble{t, c}
}

func (s mwEnsemble) connect() string { return s.Servers() }

func (s mwEnsemble) restart(member int, down time.Duration) {
	m := s.Members()[member]
	if err := m.Kill(); err != nil {
		s.t.Error(err)
	}
	time.Sleep(down) // external processes cannot use virtual time
	if err := m.Start(); err != nil {
		s.t.Error(err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := s.AwaitServer(ctx); err != nil {
		s.t.Error(err)
	}
}

// apacheEnsemble is an ensemble of three Apache ZooKeeper servers.
type apacheEnsemble struct{ *reference.Ensemble }

func startApache(t *testing.T) service {
	t.Helper()
	return apacheEnsemble{reference.StartEnsemble(t, servers)}
}

func (s apacheEnsemble) connect() string { return s.Connect() }

func (s apacheEnsemble) restart(member int, down time.Duration) {
	s.Servers[member].Kill()
	time.Sleep(down)
	s.Servers[member].Restart()
}

// churn keeps restarting random members, one at a time, until the returned function is called. That
// function returns once all members are running.
func churn(s service) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(2*time.Second + rand.N(4*time.Second)):
				s.restart(rand.IntN(servers), rand.N(time.Second))
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}
