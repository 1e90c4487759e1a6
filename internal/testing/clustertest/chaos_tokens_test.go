package clustertest_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

const (
	tokenTasks    = 2000
	tokenRounds   = 8 // each has one kill
	tasksPerRound = tokenTasks / tokenRounds
	tokenCallers  = 64
)

// The Go library submits and runs tasks with tokens while workers and active masters are killed in turns. Each
// submit must create one task, each task must succeed, and the attempts of a task must not overlap.
func TestLongTokenTasksSurviveKills(t *testing.T) {
	seed := cmp.Or(*chaosSeed, rand.Uint64())
	t.Logf("to replay, pass -chaos.seed=%d", seed)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c := newTokenChaos(ctx, t, seed)

	var callsCtx context.Context
	c.calls, callsCtx = errgroup.WithContext(ctx)
	for round := range tokenRounds {
		c.runRound(callsCtx, round)
	}
	must(0, c.calls.Wait())(t)

	c.auditTasks(ctx)
	must(0, c.cluster.Close())(t)
	c.auditAttempts()
}

// A tokenChaos is a cluster whose client and workers use only the HTTP API.
type tokenChaos struct {
	chaos
	user    *mw.Client
	session *coordinator.Session // finds the active master
	trace   attemptTrace

	calls   *errgroup.Group
	submits chan struct{} // has one element per submit in flight

	// Each call writes only the elements of its own task.
	ids     [tokenTasks]string
	results [tokenTasks]squareResult
}

func newTokenChaos(ctx context.Context, t *testing.T, seed uint64) *tokenChaos {
	c := &tokenChaos{
		chaos:   chaos{t: t, rng: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), faults: make(map[string]int)},
		submits: make(chan struct{}, tokenCallers),
	}
	c.trace = must(openAttemptTrace(c.dir))(t)
	t.Cleanup(func() { c.trace.Close() })
	apis := make(map[string]string)
	for _, name := range []string{"m1", "m2"} {
		held := must(clustertest.HoldAddress())(t)
		t.Cleanup(held.Release)
		apis[name] = held.String()
	}
	self, urls := must(os.Executable())(t), "http://"+apis["m1"]+",http://"+apis["m2"]
	var workerToken string
	c.cluster = startCluster(t, clustertest.Config{
		SessionTimeout: durableSessionTimeout,
		Via: func(name string) []string {
			if strings.HasPrefix(name, "w") {
				return []string{"env", "-u", "MW_SERVERS", "MW_URL=" + urls, "MW_TOKEN=" + workerToken, self, tokenWorkerCommand, c.dir, name}
			}
			return []string{"env", "MW_MASTER_API_LISTEN=" + apis[name], "MW_MASTER_MAX_LOST=100"} // No task is a poison task.
		},
	})
	observer := coordinatorConfig(c.cluster)
	observer.SessionTimeout = longSession
	c.session = connectSession(t, observer)

	// The first URL belongs to the active master, so a kill interrupts both the scheduler and the requests.
	c.masters = append(c.masters, must(c.cluster.StartMaster("m1"))(t))
	c.awaitActiveMaster(ctx)
	c.masters = append(c.masters, must(c.cluster.StartMaster("m2"))(t))
	workerToken = c.createToken(ctx, "--role", "worker", "workers")
	for i := range 3 {
		c.workers = append(c.workers, must(c.cluster.StartWorker(fmt.Sprint("w", i+1), 0))(t))
	}
	c.user = must(mw.Open(mw.ClientConfig{URL: urls, Token: c.createToken(ctx, "alice")}))(t)
	t.Cleanup(func() { c.user.Close() })
	return c
}

func (c *tokenChaos) createToken(ctx context.Context, args ...string) string {
	cmd := exec.CommandContext(ctx, c.cluster.Binary(), append([]string{"token", "create"}, args...)...)
	cmd.Env = c.cluster.Environ()
	return strings.TrimSpace(string(must(cmd.Output())(c.t)))
}

// awaitActiveMaster waits until a running master leads, and returns it.
func (c *tokenChaos) awaitActiveMaster(ctx context.Context) *clustertest.Process {
	var active int
	await(c.t, ctx, "an active master", func() bool {
		addr, _, err := clustertest.ActiveMaster(ctx, c.session)
		if err != nil && !errors.Is(err, coordinator.ErrNoNode) {
			c.t.Fatal(err, context.Cause(ctx))
		}
		active = slices.IndexFunc(c.masters, func(p *clustertest.Process) bool { return p.Addr == addr && p.Running() })
		return active >= 0
	})
	return c.masters[active]
}

// runRound starts the calls of one round, and kills a process between two of them. The round's first task waits at a
// gate until the kill is over. The victim is that task's worker, or the active master.
func (c *tokenChaos) runRound(ctx context.Context, round int) {
	first, g := round*tasksPerRound, gate(c.t.TempDir())
	c.call(ctx, squareArgs{N: first, Gate: g})
	var victim *clustertest.Process
	await(c.t, ctx, "a task to reach its gate", func() bool {
		i := slices.IndexFunc(c.workers, func(p *clustertest.Process) bool { return p.PID() == g.pid() })
		if i >= 0 {
			victim = c.workers[i]
		}
		return victim != nil
	})
	fault := "kill worker"
	if round%2 == 1 {
		fault, victim = "kill master", c.awaitActiveMaster(ctx)
	}

	killAt := tasksPerRound/2 + c.rng.IntN(tasksPerRound/2)
	for i := 1; i < tasksPerRound; i++ {
		c.call(ctx, squareArgs{N: first + i, Takes: c.runTime()})
		if i == killAt {
			// A response has just arrived. The jitter lets the kill also hit submits that are stored but not yet answered.
			c.pause(ctx, 0, 5*time.Millisecond)
			c.recordFault(fault, victim)
			c.cluster.Note("%d submits are in flight", len(c.submits))
			c.trace.record(attemptEvent{Kind: fault, PID: victim.PID()})
			must(0, victim.Kill())(c.t)
		}
	}
	c.awaitActiveMaster(ctx)
	must(0, victim.Start())(c.t)
	must(0, g.open())(c.t)
}

// runTime returns 0 for most tasks, so that workers prefetch. The longest tasks make them return prefetched jobs.
func (c *tokenChaos) runTime() time.Duration {
	if c.rng.IntN(40) > 0 {
		return 0
	}
	return time.Duration(1+c.rng.IntN(500)) * time.Millisecond
}

// call submits a task and waits for its result, in the background. It blocks while too many submits are in flight.
func (c *tokenChaos) call(ctx context.Context, args squareArgs) {
	c.submits <- struct{}{}
	c.calls.Go(func() error {
		task, err := chaosSquare.Submit(ctx, c.user, args)
		<-c.submits
		if err != nil {
			return fmt.Errorf("submit number %d: %w", args.N, err)
		}
		c.ids[args.N] = task.ID()
		if c.results[args.N], err = task.Wait(ctx); err != nil {
			return fmt.Errorf("wait for number %d (%s): %w", args.N, task.ID(), err)
		}
		return nil
	})
}

// auditTasks checks the results, and that the queue has exactly the tasks that the submits returned.
func (c *tokenChaos) auditTasks(ctx context.Context) {
	listed := make(map[string]bool)
	for task, err := range chaosSquare.Tasks(ctx, c.user) {
		listed[must(task, err)(c.t).ID()] = true
	}
	for n, id := range c.ids {
		if !listed[id] {
			c.t.Errorf("number %d has no task of its own: %s", n, id)
		}
		delete(listed, id)
		if got := c.results[n].Square; got != n*n {
			c.t.Errorf("result of number %d (%s) = %d, want %d", n, id, got, n*n)
		}
	}
	if len(listed) > 0 {
		c.t.Errorf("no submit returned these tasks: %v", listed)
	}
}

// An attemptSpan is the range of trace lines during which an attempt ran.
type attemptSpan struct {
	attemptEvent
	From, To int
	Killed   bool
}

// auditAttempts checks that the attempts of each task ran one after another, and that the kills interrupted work.
func (c *tokenChaos) auditAttempts() {
	t := c.t
	var events []attemptEvent
	for line := range strings.Lines(string(must(os.ReadFile(c.trace.Name()))(t))) {
		var e attemptEvent
		must(0, json.Unmarshal([]byte(line), &e))(t)
		events = append(events, e)
	}
	spans := attemptSpans(events)
	last := make(map[int]attemptSpan)
	for _, s := range spans {
		if s.ID != c.ids[s.N] {
			t.Errorf("%+v ran, but the submit returned %s", s, c.ids[s.N])
		}
		if previous, isRepeat := last[s.N]; isRepeat && (s.From < previous.To || s.Fence <= previous.Fence) {
			t.Errorf("%+v does not follow %+v", s, previous)
		}
		last[s.N] = s
	}
	for n, result := range c.results {
		if s, ran := last[n]; !ran || s.Killed || s.Fence != result.Fence {
			t.Errorf("number %d has the result %+v, but its last attempt is %+v", n, result, s)
		}
	}

	hits := make(map[string]int)
	for line, e := range events {
		isHit := func(s attemptSpan) bool {
			return e.Kind == "kill worker" && s.Killed && s.PID == e.PID || e.Kind == "kill master" && s.From < line && line < s.To
		}
		if slices.ContainsFunc(spans, isHit) {
			hits[e.Kind]++
		}
	}
	// A stall of the machine can end a lease, and with it the attempt at the gate, just before a kill.
	if least := tokenRounds / 4; hits["kill worker"] < least || hits["kill master"] < least {
		t.Errorf("kills during an attempt = %v, want at least %d of each kind", hits, least)
	}
	t.Logf("%d tasks, %d attempts, faults %v, kills during an attempt %v", tokenTasks, len(spans), c.faults, hits)
}

// attemptSpans returns the attempts in the order of their starts. An attempt without an end lasts until the last
// line of its process, which is the kill or an event just after it.
func attemptSpans(events []attemptEvent) []attemptSpan {
	ends, lastLines := make(map[attemptEvent]int), make(map[int]int)
	for line, e := range events {
		lastLines[e.PID] = line
		if e.Kind == "end" {
			e.Kind = "start"
			ends[e] = line
		}
	}
	var spans []attemptSpan
	for line, e := range events {
		if e.Kind == "start" {
			end, hasEnded := ends[e]
			spans = append(spans, attemptSpan{e, line, cmp.Or(end, lastLines[e.PID]), !hasEnded})
		}
	}
	return spans
}
