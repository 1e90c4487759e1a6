package board

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/policy/placement"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/master/internal/arrays"
	"github.com/mwqueue/mw/task"
)

// A tenantRig is a keyRig for calls of handlers. Its one worker offers the handlers h0 to h3.
type tenantRig struct {
	*keyRig
	calls []call // by task
}

// A call is a task of a tenant. The tenant "" has no key.
type call struct {
	tenant, handler string
	tokens          int64 // the call also needs one request, unless this is 0
	timeout         time.Duration
	priority, depth int
	elements        int
	submitted       time.Time
	wakes           time.Time // the task is suspended until then
}

func newTenantRig(slots int, tokens string) *tenantRig {
	r := &tenantRig{keyRig: newKeyRig(1, slots)}
	r.register(slots, 0)
	r.amend = r.describe
	r.setLimit("t:*", "1000")
	r.setLimit("requests", "1000/m")
	r.setLimit("tokens", tokens)
	return r
}

// register sets the worker's slots, and the slots that its waiting parents have lent.
func (r *tenantRig) register(slots, lent int) {
	w := task.Registration{Slots: slots, Lent: lent, Cancels: true, Knows: []string{task.WordArray}, Handlers: []string{"h0", "h1", "h2", "h3"}}
	r.WorkerRegistered("w0", w.Encode())
}

func (r *tenantRig) describe(q Question, a Answer) Answer {
	c := r.calls[q.Unit.Task]
	a.Spec.Handler, a.Spec.Timeout, a.Spec.Priority = c.handler, task.Duration(c.timeout), c.priority
	a.Spec.Depth = c.depth
	a.Submitted, a.NotBefore, a.Suspended = c.submitted, c.wakes, !c.wakes.IsZero()
	if c.elements > 0 {
		a.Spec.Array, a.Elements = &task.Array{Count: c.elements}, arrays.Found{ResultsLast: -1}
	}
	return a
}

// call submits n equal calls, and returns the last one.
func (r *tenantRig) call(n int, c call) Unit {
	c.submitted = r.now
	needs := task.Amounts{}
	if c.tenant != "" {
		needs["t:"+c.tenant] = 1
	}
	if c.tokens > 0 {
		needs["tokens"], needs["requests"] = c.tokens, 1
	}
	for range n {
		r.calls = append(r.calls, c)
		r.submitNeeds(needs)
	}
	return Unit{Task: task.Seq(len(r.calls) - 1)}
}

// step finishes all running tasks, lets the given time pass, and returns the tasks that start.
func (r *tenantRig) step(d time.Duration) []task.Seq {
	r.finish("w0", len(r.running["w0"]))
	r.now = r.now.Add(d)
	for r.round() {
	}
	started := r.started
	r.started = nil
	return started
}

// order returns the tenants of the next n starts, with "-" for a task without a key.
func (r *tenantRig) order(n int, perStep time.Duration) string {
	var text strings.Builder
	for steps := 0; text.Len() < n && steps < 1000; steps++ {
		for _, seq := range r.step(perStep) {
			text.WriteString((r.calls[seq].tenant + "-")[:1])
		}
	}
	return text.String()[:min(n, text.Len())]
}

// startsBefore returns how many other tasks start before u, but at most 100.
func (r *tenantRig) startsBefore(u Unit, perStep time.Duration) (n int) {
	for steps := 0; n < 100 && steps < 1000; steps++ {
		started := r.step(perStep * time.Duration(min(steps, 1))) // the first step reads u
		if i := slices.Index(started, u.Task); i >= 0 {
			return n + i
		}
		n += len(started)
	}
	return 100
}

func randomCall(rng *rand.Rand, tenant string, amounts int) call {
	return call{
		tenant: tenant, handler: fmt.Sprint("h", rng.IntN(4)), timeout: time.Duration(rng.IntN(3)) * time.Minute,
		tokens: 1 + rng.Int64N(int64(amounts)),
	}
}

// addBacklog submits random calls of the given number of tenants.
func (r *tenantRig) addBacklog(rng *rand.Rand, n, tenants, amounts int) {
	for range n {
		r.call(1, randomCall(rng, fmt.Sprint("big", rng.IntN(tenants)), amounts))
	}
}

func TestTenantStartsWithinAFewTurnsBehindALargeBacklog(t *testing.T) {
	skipIfShort(t)
	const fewTurns = 3
	rng, r := rand.New(rand.NewPCG(127, 1)), newTenantRig(8, "200000/m")
	r.addBacklog(rng, 100_000, 20, 90_000) // more distinct amounts than there can be classes
	r.order(40, 5*time.Second)
	for n := range 30 {
		c := randomCall(rng, fmt.Sprint("small", n), 200_000)
		if got := r.startsBefore(r.call(1, c), 5*time.Second); got > fewTurns {
			t.Fatalf("%+v starts after %d other tasks, want at most %d", c, got, fewTurns)
		}
		r.order(rng.IntN(10), 5*time.Second)
	}
}

func TestTenantsGetEqualTurnsWhateverTheirTasks(t *testing.T) {
	for name, tokens := range map[string]string{"slots are scarce": "1000000/s", "tokens are scarce": "1000/m"} {
		rng, r := rand.New(rand.NewPCG(127, 2)), newTenantRig(1, tokens)
		for range 100 {
			r.call(1, randomCall(rng, "a", 300))
		}
		r.call(100, call{tenant: "b", handler: "h0", tokens: 1000})
		r.call(100, call{tenant: "c", handler: "h1", tokens: 1})
		if got, want := r.order(60, 5*time.Second), strings.Repeat("abc", 20); got != want {
			t.Errorf("%s: the order is %s, want %s", name, got, want)
		}
	}
}

func TestTenantStartsItsOldestTaskFirst(t *testing.T) {
	rng, r := rand.New(rand.NewPCG(127, 3)), newTenantRig(1, "1000000/s")
	r.addBacklog(rng, 200, 3, 500)
	last := make(map[string]task.Seq)
	for range 200 {
		seq := r.step(time.Second)[0]
		tenant := r.calls[seq].tenant
		if seq < last[tenant] {
			t.Fatalf("task %d of %s starts after its task %d", seq, tenant, last[tenant])
		}
		last[tenant] = seq
	}
}

// expectOrder fails the test if a task starts after a younger task of the same tenant and priority.
func (r *tenantRig) expectOrder(t *testing.T, started []task.Seq) {
	t.Helper()
	last := make(map[call]task.Seq)
	for _, seq := range started {
		group := call{tenant: r.calls[seq].tenant, priority: r.calls[seq].priority}
		if seq < last[group] {
			t.Fatalf("task %d of %s starts after its task %d", seq, group.tenant, last[group])
		}
		last[group] = seq
	}
}

func TestTaskDoesNotOvertakeUnreadTasksOfItsKey(t *testing.T) {
	r := newTenantRig(2, "1000/s")
	r.setLimit("t:*", "1")
	r.call(3000, call{tenant: "a", handler: "h0"})
	r.call(1, call{tenant: "b", handler: "h0"})
	r.call(1000, call{tenant: "a", handler: "h0"})
	second := r.call(1, call{tenant: "b", handler: "h0"})
	for r.round() {
	}
	started := slices.Concat(r.step(0), r.step(0))
	if r.expectOrder(t, started); !slices.Contains(started, second.Task) {
		t.Errorf("%v start, want both tasks of b", started)
	}
}

func TestTaskThatNeedsASharedLimitKeepsItsPlaceInItsKey(t *testing.T) {
	for _, limit := range []string{"1", "2", "1/s"} {
		r := newTenantRig(2, "1000/s")
		r.setLimit("t:*", limit)
		r.call(3, call{tenant: "a", handler: "h0"})
		r.call(1, call{tenant: "a", handler: "h0", tokens: 1})
		var started []task.Seq
		for range 4 {
			started = append(started, r.step(2*time.Second)...)
		}
		if want := []task.Seq{0, 1, 2, 3}; !slices.Equal(started, want) {
			t.Errorf("limit %s: the order is %v, want %v", limit, started, want)
		}
	}
}

func TestLimitOfOneRunsTheTasksOfAKeyInOrder(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(127, seed))
		r := newTenantRig(1+rng.IntN(4), "1000000/s")
		r.setLimit("t:*", "1")
		for range 150 {
			for range rng.IntN(3) {
				c := randomCall(rng, fmt.Sprint(rng.IntN(6)), 3)
				c.tokens, c.priority = c.tokens-1, rng.IntN(6)/5
				r.call(1, c)
			}
			r.finish("w0", rng.IntN(4))
			r.now = r.now.Add(time.Second)
			for r.round() {
			}
		}
		r.expectOrder(t, r.started)
	}
}

func TestKeyStaysInOrderWhileTokensAreScarce(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(127, seed))
		r := newTenantRig(1+rng.IntN(4), "1000/m")
		r.setLimit("t:*", "1")
		var started []task.Seq
		for range 200 {
			r.addBacklog(rng, rng.IntN(2), 5, 900)
			started = append(started, r.step(10*time.Second)...)
		}
		r.expectOrder(t, started)
	}
}

// Waiting parents keep their resources, so a parent of every tenant could leave none for the children.
func TestChildrenStartBeforeOtherTenantsParentsWhileASlotIsLent(t *testing.T) {
	for _, tokens := range []string{"400", "1000000/s"} {
		r := newTenantRig(1, tokens)
		r.register(1, 1)
		r.call(2, call{tenant: "p", handler: "h0", tokens: 100})
		r.call(2, call{tenant: "q", handler: "h0", tokens: 100})
		r.call(2, call{tenant: "a", handler: "h0", tokens: 100, depth: 1})
		r.call(2, call{tenant: "b", handler: "h1", tokens: 100, depth: 1})
		if got, want := r.order(8, 5*time.Second), "ababpqpq"; got != want {
			t.Errorf("limit %s: the order is %s, want %s", tokens, got, want)
		}
	}
}

func TestTenantStartsItsChildrenFirstWhileASlotIsLent(t *testing.T) {
	r := newTenantRig(1, "1000/s")
	r.register(1, 1)
	r.call(3, call{tenant: "a", handler: "h0"})
	r.call(3, call{tenant: "a", handler: "h1", depth: 1})
	got := slices.Concat(r.step(0), r.step(0), r.step(0), r.step(0), r.step(0), r.step(0))
	if want := []task.Seq{3, 4, 5, 0, 1, 2}; !slices.Equal(got, want) {
		t.Errorf("the order is %v, want %v", got, want)
	}
}

func TestChildrenOfOtherTenantsDoNotStarveALargeChild(t *testing.T) {
	r := newTenantRig(1, "1000/m")
	r.register(1, 1)
	r.call(500, call{tenant: "a", handler: "h0", tokens: 100, depth: 1})
	r.order(20, 5*time.Second)
	large := r.call(1, call{tenant: "b", handler: "h1", tokens: 900, depth: 1})
	if got := r.startsBefore(large, 5*time.Second); got > 2 {
		t.Errorf("the large request starts after %d other tasks, want at most 2", got)
	}
}

func TestLargeRequestReservesAConcurrencyLimitOnlyAfterAMinute(t *testing.T) {
	for _, tenant := range []string{"", "c"} {
		r := newTenantRig(4, "4")
		startsNow := func(c call) bool {
			u := r.call(1, c)
			for r.round() {
			}
			return slices.Contains(r.started, u.Task)
		}
		small := call{tenant: tenant, handler: "h0", tokens: 1}
		if !startsNow(call{handler: "h0", tokens: 1}) || startsNow(call{tenant: "b", handler: "h1", tokens: 4}) {
			t.Fatalf("%v start, want only the first task", r.started)
		}
		if !startsNow(small) {
			t.Errorf("tenant %q: a small task waits behind a new large request, although the limit has room", tenant)
		}
		r.now = r.now.Add(reserveAfter + time.Second)
		if startsNow(small) {
			t.Errorf("tenant %q: a small task overtakes a starving request", tenant)
		}
	}
}

func TestReservationEndsWhenItsTaskCannotStart(t *testing.T) {
	for name, change := range map[string]func(*tenantRig){
		"lower limit":  func(r *tenantRig) { r.setLimit("tokens", "800/m") },
		"key disabled": func(r *tenantRig) { r.setLimit("t:b", "0") },
		"no worker": func(r *tenantRig) {
			r.WorkerRegistered("w0", task.Registration{Slots: 4, Cancels: true, Handlers: []string{"h0"}}.Encode())
		},
	} {
		r := newTenantRig(4, "1000/m")
		r.call(1, call{tenant: "a", handler: "h0", tokens: 500})
		r.call(1, call{tenant: "b", handler: "h1", tokens: 900})
		small := r.call(1, call{tenant: "c", handler: "h0", tokens: 10})
		r.step(0)
		change(r)
		if got := r.step(time.Second); !slices.Equal(got, []task.Seq{small.Task}) {
			t.Errorf("%s: %v start, want the small task", name, got)
		}
	}
}

func TestTasksWithAndWithoutKeysDoNotStarveEachOther(t *testing.T) {
	for _, tenants := range [][2]string{{"", "a"}, {"a", ""}} {
		r := newTenantRig(4, "1000/m")
		r.call(15, call{tenant: tenants[0], handler: "h0", tokens: 100})
		large := r.call(1, call{tenant: tenants[1], handler: "h1", tokens: 900})
		r.call(500, call{tenant: tenants[0], handler: "h0", tokens: 100})
		if got := r.startsBefore(large, 5*time.Second); got > 20 {
			t.Errorf("tenants %q: the large request starts after %d other tasks, want at most 20", tenants, got)
		}
	}
}

func TestTurnsDoNotOverridePrioritiesOrTasksWithoutKeys(t *testing.T) {
	r := newTenantRig(1, "1000/s")
	r.call(2, call{handler: "h0"})
	r.call(2, call{tenant: "a", handler: "h1"})
	r.call(2, call{tenant: "b", handler: "h2"})
	r.call(2, call{handler: "h3"})
	r.call(1, call{tenant: "l", handler: "h1", priority: -1})
	r.call(2, call{tenant: "h", handler: "h1", priority: 1})
	if got, want := r.order(11, time.Second), "hh--abab--l"; got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

func TestTaskThatCannotRunBlocksNobody(t *testing.T) {
	r := newTenantRig(4, "1000/m")
	r.call(1, call{tenant: "a", handler: "missing", tokens: 1000})
	oversized := r.call(1, call{tenant: "a", handler: "h0", tokens: 1001})
	r.call(1, call{tenant: "b", handler: "missing", tokens: 1000})
	r.call(4, call{tenant: "a", handler: "h0", tokens: 250})
	r.call(4, call{tenant: "c", handler: "h0", tokens: 250})
	for minute := range 2 {
		if got := r.step(2 * time.Minute); len(got) != 4 {
			t.Fatalf("minute %d: %v start, want 4 tasks", minute, got)
		}
	}
	r.step(2 * time.Minute)
	if got := r.Causes(oversized); !slices.Contains(got, placement.ClusterLimit) {
		t.Errorf("the oversized task has the causes %v", got)
	}
	r.setLimit("tokens", "1001/m")
	if got := r.step(0); !slices.Equal(got, []task.Seq{oversized.Task}) {
		t.Errorf("with a higher limit %v start, want the oversized task", got)
	}
}

// Tenant a is served all the time, but by tasks that need no tokens.
func TestOtherTasksOfATenantDoNotUseUpItsTurnAtALimit(t *testing.T) {
	r := newTenantRig(4, "100/m")
	r.call(2000, call{tenant: "a", handler: "h0"})
	r.call(20, call{tenant: "b", handler: "h1", tokens: 100})
	r.call(20, call{tenant: "c", handler: "h1", tokens: 100})
	r.call(20, call{tenant: "a", handler: "h1", tokens: 100})
	served := make(map[string]int)
	for range 60 {
		for _, seq := range r.step(20 * time.Second) {
			served[r.calls[seq].tenant] += count(r.calls[seq].tokens > 0)
		}
	}
	if served["a"] < served["b"]-1 || served["b"] < 4 {
		t.Errorf("the calls with tokens are %v, want equal shares", served)
	}
}

func TestTaskThatCannotRunGivesItsTenantNoExtraTurns(t *testing.T) {
	r := newTenantRig(1, "1000/s")
	r.call(1, call{tenant: "a", handler: "missing"})
	r.call(100, call{tenant: "b", handler: "h0"})
	r.settle()
	order := ""
	for range 10 {
		if !strings.HasSuffix(order, "b") { // one task of a is waiting at all times
			r.call(1, call{tenant: "a", handler: "h1"})
			r.settle()
		}
		order += r.order(1, time.Second)
	}
	if strings.Contains(order, "aa") || strings.Count(order, "a") < 4 {
		t.Errorf("the order is %s, want alternating turns", order)
	}
}

func TestNewKeysDoNotStarveABacklog(t *testing.T) {
	r := newTenantRig(1, "1000/s")
	r.call(100, call{tenant: "a", handler: "h0"})
	r.settle()
	served, last := 0, ""
	for n := range 60 {
		if last != "a" { // one new key is waiting at all times
			r.call(1, call{tenant: fmt.Sprint("new", n), handler: "h1"})
			r.settle()
		}
		if started := r.step(time.Second); len(started) > 0 {
			last = r.calls[started[0]].tenant
			served += count(last == "a")
		}
	}
	if served < 18 {
		t.Errorf("the backlog got %d of 60 turns, want about a third", served)
	}
}

func TestWokenTaskTakesItsTenantsTurn(t *testing.T) {
	r := newTenantRig(1, "1000/s")
	r.call(100, call{tenant: "a", handler: "h0", tokens: 10})
	r.call(3, call{tenant: "w", handler: "h1", tokens: 20, wakes: r.now.Add(3500 * time.Millisecond)})
	if got, want := r.order(9, time.Second), "aaawawawa"; got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

func TestArrayTakesOneTurnPerElementAtASharedRateLimit(t *testing.T) {
	r := newTenantRig(8, "600/m")
	r.call(1, call{tenant: "a", handler: "h0", tokens: 100, elements: 10_000})
	r.call(10, call{tenant: "b", handler: "h1", tokens: 50})
	r.setLimit("t:*", "0")
	r.step(0)
	r.setLimit("t:*", "8")
	r.step(0)
	var elements, calls int64
	for _, name := range r.running["w0"] {
		u, _ := ParseUnit(name)
		if u.IsRange() {
			elements += u.starts()
		} else {
			calls++
		}
	}
	if used := r.limits.byName["tokens"].countStarts(r.clock.elapsed()); elements < 3 || calls < 3 || used != 100*elements+50*calls || used > 600 {
		t.Errorf("%d elements and %d calls use %d tokens, want about equal turns within 600 tokens", elements, calls, used)
	}
}

func TestTenantGetsAnEarlyTurnBehindAnUnreadBacklog(t *testing.T) {
	for _, isColdStart := range []bool{false, true} {
		rng, r := rand.New(rand.NewPCG(127, 4)), newTenantRig(1, "1000000/s")
		r.addBacklog(rng, 20_000, 3, 500)
		if isColdStart {
			r.failOver()
		}
		r.round()
		small := r.call(1, call{tenant: "small", handler: "h3", tokens: 777})
		for !slices.Contains(r.started, small.Task) && len(r.started) < 100 {
			r.now = r.now.Add(20 * time.Millisecond)
			r.finish("w0", 1)
			r.round()
		}
		if unread := r.classes.all[unread].ready; len(r.started) > 10 || isColdStart && unread < 10_000 {
			t.Errorf("cold start %v: the call is start %d, with %d unread tasks; want an early start", isColdStart, len(r.started), unread)
		}
	}
}

func TestAmountsCountWhenARateLimitBecomesAConcurrencyLimit(t *testing.T) {
	r := newTenantRig(8, "700/m")
	r.call(10, call{tenant: "a", handler: "h0", tokens: 300})
	r.settle()
	r.setLimit("tokens", "1000")
	if r.settle(); len(r.running["w0"]) != 3 {
		t.Errorf("%d calls of 300 tokens run within 1000 tokens, want 3", len(r.running["w0"]))
	}
}

func TestAmountsCountAgainstANewQuota(t *testing.T) {
	r := newTenantRig(8, "700/m")
	r.amend = func(q Question, a Answer) Answer {
		a.Spec.Owner = "ann"
		return r.describe(q, a)
	}
	r.call(10, call{tenant: "a", handler: "h0", tokens: 300})
	r.settle()
	r.OwnerSet("ann", limits.Owner{Quota: &map[string]int64{"tokens": 1000}}, 100)
	r.setLimit("tokens", "10000/m")
	if r.settle(); len(r.running["w0"]) != 3 {
		t.Errorf("%d calls of 300 tokens run within a quota of 1000, want 3", len(r.running["w0"]))
	}
}

func TestAmountsOfARateLimitPerKey(t *testing.T) {
	r := newKeyRig(1, 10)
	r.setLimit("t:*", "1000/m")
	for _, n := range []int64{2000, 600, 300, 500, 50} {
		r.submitNeeds(task.Amounts{"t:a": n})
	}
	r.submitNeeds(task.Amounts{"t:b": 900})
	r.expect(t, "at first", "t:a=600 t:b=900 t:a=300")
	r.failOver()
	r.expect(t, "after a failover", "")
	r.now = r.now.Add(2 * time.Minute)
	r.expect(t, "after the window", "t:a=500 t:a=50")
}

func TestPositionOfAKeyedTaskMatchesItsStart(t *testing.T) {
	for seed := range uint64(10) {
		rng, r := rand.New(rand.NewPCG(127, seed)), newTenantRig(1, "1000000/s")
		r.addBacklog(rng, 60, 5, 500)
		r.order(7, time.Second)
		u := r.call(1+rng.IntN(4), randomCall(rng, "small", 500))
		r.settle()
		place := r.Place(u)
		var ahead []task.ID
		for seq := r.step(time.Second)[0]; seq != u.Task; seq = r.step(time.Second)[0] {
			ahead = append(ahead, seq.TaskID())
		}
		if place.Before != len(ahead) || !slices.Equal(place.Next, ahead[:min(len(ahead), positionListed)]) {
			t.Errorf("seed %d: the position is %d behind %v, but %v start first", seed, place.Before, place.Next, ahead)
		}
	}
}

func TestTaskBehindALargeRequestHasACause(t *testing.T) {
	for _, handler := range []string{"h0", "h1"} {
		r := newTenantRig(4, "1000/m")
		r.call(1, call{tenant: "a", handler: "h0", tokens: 500})
		large := r.call(1, call{tenant: "b", handler: "h0", tokens: 900})
		small := r.call(1, call{tenant: "c", handler: handler, tokens: 10})
		r.step(0)
		i := slices.IndexFunc(r.Limits(), func(l task.LimitState) bool { return l.KeptFor == large.ID() && l.Kept == 900 })
		if got := r.Report(small); i < 0 || !slices.Equal(got.Causes, []placement.Cause{placement.ClusterLimit}) || got.Before != 1 {
			t.Errorf("%s: the report is %+v, and the limits are %+v", handler, got, r.Limits())
		}
	}
}

func TestSchedulingWorkDoesNotGrowWithAmountsOrKeys(t *testing.T) {
	skipIfShort(t)
	measure := func(tenants, amounts int) (classes int, visitsPerStart float64) {
		r := newTenantRig(8, "1000000000/s")
		r.addBacklog(rand.New(rand.NewPCG(127, 5)), 10_000, tenants, amounts)
		r.step(time.Second)
		r.ready.laneVisits = 0
		r.order(400, time.Second)
		return len(r.classes.all), float64(r.ready.laneVisits) / 400
	}
	fewClasses, fewVisits := measure(100, 1)
	for _, size := range []struct{ tenants, amounts int }{{100, 100_000}, {2000, 100_000}} {
		if classes, visits := measure(size.tenants, size.amounts); classes != fewClasses || visits > 1.5*fewVisits {
			t.Errorf("%+v: %d classes and %.1f lane visits per start, want about %d and %.1f", size, classes, visits, fewClasses, fewVisits)
		}
	}
}

// BenchmarkTenantTurns measures the scheduler's cost for one call, from its listing to its completion, while 100,000
// calls of 12 kinds are waiting for 80 slots.
func BenchmarkTenantTurns(b *testing.B) {
	for _, size := range []struct{ tenants, amounts int }{{10, 1}, {10, 100_000}, {10_000, 1}, {10_000, 100_000}} {
		b.Run(fmt.Sprintf("keys=%d,amounts=%d", size.tenants, size.amounts), func(b *testing.B) {
			rng, r := rand.New(rand.NewPCG(127, 6)), newTenantRig(80, "1000000000/s")
			r.setLimit("requests", "1000000/s")
			r.addBacklog(rng, 100_000, size.tenants, size.amounts)
			r.step(0)
			b.ResetTimer()
			for done := 0; done < b.N; {
				r.addBacklog(rng, 80, size.tenants, size.amounts)
				done += len(r.step(100 * time.Millisecond))
			}
		})
	}
}
