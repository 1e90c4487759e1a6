package library_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/journal"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver"
	"github.com/mwqueue/mw/zkserver/zktest"
)

var generatedSeeds = flag.Uint64("durable.seeds", 2, "number of functions in TestLongInterruptionsChangeNoDecision")

// Each seed generates a function. For every write to its journal and every kind of interruption, a run that is
// interrupted at that write must make the same decisions and have the same effects as an uninterrupted run.
func TestLongInterruptionsChangeNoDecision(t *testing.T) {
	for seed := range *generatedSeeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			program := generateProgram(seed)
			want := runGenerated(t, program, -1, "")
			t.Logf("%v: %d writes, decisions %s", program, want.writes, want.decisions)
			for write := range want.writes {
				for _, how := range []string{crashBefore, crashAfter, shutdown, retry, resume, failover} {
					got := runGenerated(t, program, write, how)
					if got.decisions != want.decisions || !slices.Equal(got.effects, want.effects) {
						t.Fatalf("%s at write %d:\ndecisions %s\nwant      %s\neffects %q\nwant    %q",
							how, write, got.decisions, want.decisions, got.effects, want.effects)
					}
				}
			}
		})
	}
}

// Every interruption also changes the options of the function's children and steps, as a deployment would.
const (
	crashBefore = "a crash before the write"
	crashAfter  = "a crash after the write"
	shutdown    = "a shutdown"
	retry       = "a retry"
	resume      = "a resume"
	failover    = "a failover of the master"
)

var generatedCalls = []string{
	"step", "flaky step", "failed step", "saga", "child", "failed child", "late child", "batch", "sleep",
	"message", "timeout", "message wins", "timer wins", "child wins", "failed send", "continue",
}

// generateProgram returns the calls of a function. Two consecutive seeds cover all kinds of calls.
func generateProgram(seed uint64) []string {
	calls, half := slices.Clone(generatedCalls), len(generatedCalls)/2
	rand.New(rand.NewPCG(seed/2, 0)).Shuffle(len(calls), func(i, j int) { calls[i], calls[j] = calls[j], calls[i] })
	return calls[int(seed%2)*half:][:half]
}

// generatedState is the argument of a generated function.
type generatedState struct {
	Next      int
	Decisions []string
}

// A generatedRun is one cluster that runs one generated function.
type generatedRun struct {
	t       *testing.T
	program []string
	client  *mw.Client
	server  *zkserver.Memory
	service coordinator.Config
	kind    *mw.Kind[generatedState, string]
	child   *mw.Kind[string, string]
	workers sync.WaitGroup

	stopMaster func() // a second master takes over

	interruptAt int
	how         string

	mu         sync.Mutex
	writes     int
	effects    []string          // without immediate repetitions, which at-least-once execution allows
	runs       map[string]int    // by step or child
	keys       map[string]string // by step
	deployment int
	injected   error // the function returns this error before its next call
	stopWorker func()
	isOver     bool
	decisions  string
}

func runGenerated(t *testing.T, program []string, interruptAt int, how string) (r *generatedRun) {
	synctest.Test(t, func(t *testing.T) {
		r = &generatedRun{
			t: t, program: program, interruptAt: interruptAt, how: how, runs: map[string]int{}, keys: map[string]string{},
			kind:  mw.Define[generatedState, string]("generated", mw.Durable(), mw.Retry(1, mw.Backoff{})),
			child: mw.Define[string, string]("child"),
		}
		defer r.startCluster()()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		submitted := orPanic(r.kind.Submit(ctx, r.client, generatedState{}))
		decisions, err := submitted.Wait(ctx)
		if how == resume && err != nil {
			decisions, err = orPanic(submitted.Resume(ctx)).Wait(ctx)
		}
		if r.decisions = decisions; err != nil {
			t.Errorf("%s at write %d: %v", how, interruptAt, err)
		}
		for name, n := range r.runs {
			if strings.HasPrefix(name, "child ") && n != 1 {
				t.Errorf("%s at write %d: %s ran %d times", how, interruptAt, name, n)
			}
		}
	})
	return r
}

// startCluster starts a master with a tiny history, a worker for the function, and a worker for its children.
func (r *generatedRun) startCluster() (stop func()) {
	listener := zktest.NewListener()
	r.service = coordinator.Config{Servers: []string{listener.Addr().String()}, Dial: listener.Dial, SessionTimeout: 24 * time.Hour}
	r.server = orPanic(zkserver.NewMemory(zkserver.Config{Listener: listener}))
	ctx, cancel := context.WithCancel(context.Background())
	var cluster sync.WaitGroup
	cluster.Go(func() { _ = r.server.Run(ctx) })
	first, stopFirst := context.WithCancel(ctx)
	r.stopMaster = stopFirst
	cluster.Go(func() {
		for _, term := range []context.Context{first, ctx} {
			m := orPanic(master.New(master.Config{
				Coordinator: r.service, Listener: zktest.NewListener(), Retention: time.Second, RetainTasks: 1, HistoryTasks: 2,
			}))
			_ = m.Run(term)
		}
	})
	r.client = orPanic(mw.Open(mw.ClientConfig{Coordinator: r.service}))
	children := mw.NewMux()
	r.child.Handle(children, r.runChild)
	stopChildren := r.startWorker("children", children, r.service)
	r.restartWorker()
	return func() {
		r.mu.Lock()
		r.isOver = true
		r.stopWorker()
		r.mu.Unlock()
		stopChildren()
		r.workers.Wait()
		_ = r.client.Close()
		cancel()
		cluster.Wait()
		time.Sleep(time.Minute)
	}
}

func (r *generatedRun) startWorker(name string, mux *mw.Mux, service coordinator.Config) (stop func()) {
	cfg := mw.WorkerConfig{Client: orPanic(mw.Open(mw.ClientConfig{Coordinator: service})), Mux: mux, Slots: 1, Grace: time.Millisecond}
	cfg.Worker.Name, cfg.Worker.Listener, cfg.Worker.Dir = name, zktest.NewListener(), r.t.TempDir()
	ctx, stop := context.WithCancel(context.Background())
	r.workers.Go(func() {
		defer cfg.Client.Close()
		_ = mw.NewWorker(cfg).Run(ctx)
	})
	return stop
}

// restartWorker replaces the function's worker.
func (r *generatedRun) restartWorker() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isOver {
		return
	}
	if r.stopWorker != nil {
		r.stopWorker()
	}
	mux, service := mw.NewMux(), r.service
	r.kind.Handle(mux, r.function)
	service.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := r.service.Dial(ctx, network, address)
		return tappedConn{conn, r}, err
	}
	r.stopWorker = r.startWorker(fmt.Sprint("function", r.deployment), mux, service)
}

// A tappedConn is a connection of the function's worker.
type tappedConn struct {
	net.Conn
	r *generatedRun
}

// Write interrupts the function at one transaction on its journal. Only such a transaction contains a journal's head.
func (c tappedConn) Write(request []byte) (int, error) {
	r := c.r
	if !bytes.Contains(request, []byte(journal.JournalsPath)) || !bytes.Contains(request, []byte(`"declared":true`)) {
		return c.Conn.Write(request)
	}
	r.mu.Lock()
	how := ""
	if r.writes == r.interruptAt {
		how = r.how
		r.deployment++
	}
	r.writes++
	switch how {
	case retry:
		r.injected = errors.New("injected")
	case resume:
		r.injected = mw.Permanent(errors.New("injected"))
	}
	r.mu.Unlock()
	switch how {
	case crashBefore:
		r.crash()
		return 0, net.ErrClosed
	case crashAfter:
		c.Conn.SetReadDeadline(time.Now()) // The worker never gets the reply.
		n, err := c.Conn.Write(request)
		time.Sleep(time.Millisecond)
		r.crash()
		return n, err
	case failover:
		time.AfterFunc(time.Second, r.stopMaster) // By then, the function is usually suspended.
	case shutdown:
		r.restartWorker()
		time.Sleep(10 * time.Millisecond)
	}
	return c.Conn.Write(request)
}

func (r *generatedRun) crash() {
	ctx := r.t.Context()
	s := orPanic(coordinator.Connect(ctx, r.service))
	defer s.Close()
	names, _, err := s.Children(ctx, task.WorkersPath)
	for _, name := range orPanic(names, err) {
		if stat, _, _ := s.Exists(ctx, task.WorkerPath(name)); strings.HasPrefix(name, "function") {
			r.server.Expire(stat.EphemeralOwner)
		}
	}
	r.restartWorker()
}

func (r *generatedRun) runChild(_ context.Context, name string) (string, error) {
	r.mu.Lock()
	r.runs["child "+name]++
	r.mu.Unlock()
	time.Sleep(3 * time.Second)
	if strings.HasPrefix(name, "failed") {
		return "", errors.New("declined")
	}
	return name, nil
}

var errOutage = errors.New("outage")

// step fails in its first runs. Its backoff is long enough to suspend the task.
func (r *generatedRun) step(ctx context.Context, name string, failures, retries int) error {
	_, err := mw.StepWithRetry(ctx, name, retries, mw.Backoff{First: r.changed(10 * time.Second)}, func(ctx context.Context) (bool, error) {
		key := mw.FromContext(ctx).StepKey
		r.mu.Lock()
		defer r.mu.Unlock()
		if earlier, ok := r.keys[name]; ok && earlier != key {
			r.t.Errorf("the key of %s has changed from %s to %s", name, earlier, key)
		}
		r.keys[name], r.effects = key, slices.Compact(append(r.effects, name))
		r.runs[name]++
		if r.runs[name] <= failures {
			return false, fmt.Errorf("%s: %w", name, errOutage)
		}
		return true, nil
	})
	return err
}

// changed returns an option's value, which differs after an interruption.
func (r *generatedRun) changed(d time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return d + time.Duration(r.deployment)*time.Second
}

func (r *generatedRun) function(ctx context.Context, state generatedState) (string, error) {
	var late []*mw.Task[string, string]
	for i := state.Next; i < len(r.program); i++ {
		r.mu.Lock()
		injected := r.injected
		r.injected = nil
		r.mu.Unlock()
		if injected != nil {
			return "", injected
		}
		var decision string
		var err error
		switch call := r.program[i]; call {
		case "continue":
			return "", r.kind.ContinueAsNew(ctx, generatedState{i + 1, state.Decisions})
		case "late child":
			var child *mw.Task[string, string]
			child, err = r.child.Submit(ctx, r.client, call, mw.Timeout(r.changed(time.Minute)))
			late = append(late, child)
		default:
			decision, err = r.perform(ctx, call)
		}
		if err == nil { // The decision has an effect, which comes after the effects of the call.
			err = r.step(ctx, fmt.Sprintf("after %s: %s", r.program[i], decision), 0, 0)
		}
		if err != nil {
			return "", err
		}
		state.Decisions = append(state.Decisions, decision)
	}
	for _, child := range late {
		result, err := child.Wait(ctx)
		if err != nil {
			return "", err
		}
		state.Decisions = append(state.Decisions, result)
	}
	return fmt.Sprintf("%q", state.Decisions), nil
}

// perform makes one call, and returns the decision that the function derives from its outcome.
func (r *generatedRun) perform(ctx context.Context, call string) (decision string, err error) {
	const always = 1 << 30
	self, timeout := mw.FromContext(ctx).ID, mw.Timeout(r.changed(time.Minute))
	switch call {
	case "step":
		err = r.step(ctx, call, 0, 0)
	case "flaky step":
		err = r.step(ctx, call, 2, 2)
	case "failed step":
		err = r.step(ctx, call, always, 1)
	case "saga":
		if err = r.step(ctx, "ship", always, 0); errors.Is(err, errOutage) {
			decision, err = "compensated", errors.Join(r.step(ctx, "refund", 1, 1), r.step(ctx, "release", 0, 0))
		}
	case "child", "failed child", "child wins":
		var child *mw.Task[string, string]
		if child, err = r.child.Submit(ctx, r.client, call, timeout); err == nil && call == "child wins" {
			decision, err = selectOf(ctx, call, mw.OnTimer(10*time.Minute), mw.OnEnd(child))
		} else if err == nil {
			decision, err = child.Wait(ctx)
		}
	case "batch":
		var children []*mw.Task[string, string]
		children, err = r.child.SubmitMany(ctx, r.client, []string{"a", "b"}, timeout)
		for i := 0; i < len(children) && err == nil; i++ {
			var result string
			result, err = children[i].Wait(ctx)
			decision += result
		}
	case "sleep":
		err = mw.Sleep(ctx, call, r.changed(time.Minute))
	case "message":
		if err = r.client.Send(ctx, self, call, "once", ""); err == nil {
			decision = fmt.Sprint(receiveTwice(ctx, call))
		}
	case "timeout":
		if _, err = mw.Receive[string](ctx, call, 5*time.Second); errors.Is(err, mw.ErrNoMessage) {
			decision, err = "timed out", r.client.Send(ctx, self, call, "late", "")
		}
	case "message wins":
		if err = r.client.Send(ctx, self, call, "early", ""); err == nil {
			decision, err = selectOf(ctx, call, mw.OnMessage[any]("never", nil), mw.OnTimer(time.Second), mw.OnMessage[any](call, nil))
		}
	case "timer wins":
		if decision, err = selectOf(ctx, call, mw.OnMessage[any](call, nil), mw.OnTimer(5*time.Second)); err == nil {
			err = r.client.Send(ctx, self, call, "late", "")
		}
	case "failed send":
		err = r.client.Send(ctx, "999999", call, "lost", "")
	}
	_, isTaskError := errors.AsType[*mw.TaskError](err)
	if isTaskError || errors.Is(err, errOutage) || errors.Is(err, mw.ErrNoTask) {
		return "failed", nil
	}
	return decision, err
}

func selectOf(ctx context.Context, name string, cases ...mw.Case) (string, error) {
	winner, err := mw.Select(ctx, name, cases...)
	return fmt.Sprint("case ", winner), err
}

// receiveTwice returns the next two messages of a topic, without waiting.
func receiveTwice(ctx context.Context, topic string) (values [2]string) {
	for i := range values {
		values[i], _ = mw.Receive[string](ctx, topic, 0)
	}
	return values
}
