package server

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
)

var repairSeeds = flag.Int("repair.seeds", 6, "the number of workflows in TestLongRepairEqualsCleanRun")

// A token user runs a random workflow twice: once cleanly, and once with failures and resumes, while masters
// fail over and finished tasks move to the history. Both runs must leave the same results and files.
func TestLongRepairEqualsCleanRun(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup // The seeds mostly wait, so -parallel should not limit them.
	for seed := range *repairSeeds {
		all.Go(func() {
			t.Run(strconv.Itoa(seed), func(t *testing.T) {
				p := newPipeline(t, seed)
				want := p.outcome(p.complete(t.TempDir()))
				dir := t.TempDir()
				p.injectFailures(dir)
				if got := p.outcome(p.complete(dir)); !maps.Equal(got, want) {
					t.Errorf("the repaired run has\n%v, want\n%v", got, want)
				}
				p.checkExecutions(dir)
			})
		})
	}
	all.Wait()
}

// pipelineScript fails if a file names this execution. Otherwise it derives its result and its file from all inputs.
// The result has two or three lines, so the size of a fan-out depends on the inputs too.
const pipelineScript = `me=%s.${MW_INDEX:-1}; echo >> "$dir/ran-$me"
if test -e "$dir/fail-$me.$(grep -c '' "$dir/ran-$me")"; then echo >> "$dir/failed-$me"; echo bad > $me.out; exit 1; fi
set -- $( (echo $me %s; test -z "$MW_STEPS" || cat "$MW_STEPS"/* "$MW_STEPS"/*/*; cat *.out) 2>/dev/null | cksum)
echo $1 > $me.out; (echo a$1; echo b$1; test $(($1 %% 2)) = 0 || echo c$1) > "$MW_RESULT"`

// A pipeline is the cluster and the workflow of one seed.
type pipeline struct {
	*fixture
	ctx        context.Context
	rand       *rand.Rand
	user       ops.Queue
	plan       []task.Step
	isArray    []bool
	store      string
	stopMaster func()
}

func newPipeline(t *testing.T, seed int) *pipeline {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	p := &pipeline{fixture: &fixture{t: t}, ctx: ctx, rand: rand.New(rand.NewPCG(uint64(seed), 2)), store: t.TempDir()}
	zk := must(zkserver.NewMemory(zkserver.Config{Listener: must(net.Listen("tcp", "127.0.0.1:0"))}))
	p.queue = testQueue{zk.Addr().String(), t.TempDir()}
	background(t, zk.Run)
	p.startMaster(time.Hour)
	w := must(worker.New(worker.Config{
		Coordinator: p.queue.Coordinator(), Dir: p.queue.workerDir, Slots: 4, Guard: []string{must(os.Executable()), "guard"},
	}))
	background(t, func(ctx context.Context) error { return w.Run(ctx, nil) })
	p.server, p.url, _ = p.serve(Config{})
	p.http = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	p.tokens = map[string]string{"alice": must(p.server.tokens.CreateToken(ctx, auth.Token{Name: "alice", Role: auth.User}))}
	p.user = p.client("alice")
	must(p.server.queue.BlobStore(ctx))
	for n := 4 + p.rand.IntN(3); n > 0; n-- {
		p.addStep(n == 1)
	}
	return p
}

func (p *pipeline) startMaster(retention time.Duration) {
	if p.stopMaster != nil {
		p.stopMaster()
	}
	m := must(master.New(master.Config{Coordinator: p.queue.Coordinator(), DefaultStore: p.store, Retention: retention}))
	p.stopMaster = background(p.t, m.Run)
}

func (p *pipeline) oneIn(n int) bool { return p.rand.IntN(n) == 0 }

func (p *pipeline) addStep(isLast bool) {
	s := task.Step{Name: "s" + strconv.Itoa(len(p.plan)), Spec: task.Spec{Held: p.oneIn(5)}}
	isArray, isElementWise, isFinal, item := p.oneIn(3), false, isLast && p.oneIn(2), ""
	if isArray {
		s.Spec.Array = &task.Array{First: 1, Count: 3}
	}
	for i := range p.plan {
		a := task.StepAfter{Step: i}
		switch k := p.rand.IntN(12); {
		case k < 3 || isFinal:
			a.If = task.IfAny
		case k < 7:
			continue
		case k == 7 && p.oneIn(2):
			a.If = task.IfFailed
		case k > 8 && !p.isArray[i] && !isArray && !p.plan[i].Spec.AllowFailure:
			a.Each, isArray = task.EachItem, true
		case k > 8 && p.isArray[i] && isArray && !isElementWise:
			a.Each, isElementWise = task.EachElement, true
		}
		s.After = append(s.After, a)
	}
	if len(s.After) > 0 && !isElementWise {
		s.Spec.Inputs = &task.Inputs{Inherit: true}
	}
	if isArray {
		item = "{}"
	}
	s.Spec.Shell = fmt.Sprintf(pipelineScript, s.Name, item)
	if s.Spec.Finally = isFinal; !isArray && p.oneIn(6) { // This step fails in the clean run too.
		s.Spec.AllowFailure, s.Spec.Shell = true, s.Spec.Shell+"; exit 1"
	}
	if len(s.After) > 0 && !isElementWise && p.oneIn(3) {
		s.Spec.If = []string{`"failed" not in states`, `"done" in states`, `"failed" in states`}[p.rand.IntN(3)]
	}
	p.t.Logf("%s: array %t, after %v, if %s, may fail %t", s.Name, isArray, s.After, s.Spec.If, s.Spec.AllowFailure)
	p.plan, p.isArray = append(p.plan, s), append(p.isArray, isArray)
}

// injectFailures makes the first or second execution of some elements fail.
func (p *pipeline) injectFailures(dir string) {
	for _, s := range p.plan {
		for _, execution := range []string{"1.1", "2.1", "1.2", "2.2"} {
			if p.oneIn(3) && !s.Spec.AllowFailure {
				must(0, os.WriteFile(filepath.Join(dir, "fail-"+s.Name+"."+execution), nil, 0o600))
			}
		}
	}
}

// complete submits the workflow, and resumes it until it succeeds. It returns the last run.
func (p *pipeline) complete(dir string) task.ID {
	spec := task.Spec{Workflow: &task.Workflow{Params: map[string]string{"dir": dir}, Plan: p.plan}}
	first := must(p.user.SubmitWorkflow(p.ctx, spec)).ID
	for run, round := first, 0; ; round++ {
		p.approve(run)
		if round > 0 && p.oneIn(2) {
			p.startMaster(time.Hour)
		}
		r, err := p.user.Wait(p.ctx, ops.Ref{ID: run})
		if p.t.Log(run, r.Status, r.Last.Error); r.Status == task.StatusDone {
			return run
		}
		if err != nil || round > 4*len(p.plan) {
			p.t.Fatalf("the workflow does not succeed: %v", err)
		}
		if round == 0 {
			p.archive()
		}
		var how retries.PlanRequest
		if p.oneIn(2) { // An unchanged file must not change the plan.
			how.File = &spec
		}
		must(0, p.user.Repair(p.ctx, []task.ID{first}, how, func(r ops.Rerun, err error) {
			if run = r.As.ID; err != nil {
				p.t.Fatal(err)
			}
		}))
	}
}

// approve checks the seals and the gates of a run's new steps, and releases the gates.
func (p *pipeline) approve(run task.ID) {
	key := must(new(seal.KeyCache).Get(p.ctx, must(p.server.sessions.Session(p.ctx))))
	for _, s := range must(ops.Unwrap(p.server.queue).Steps(p.ctx, run)) {
		if s.Spec.StepOf != run {
			continue
		}
		if err := key.Verify(s.Spec); err != nil || s.Spec.Held != p.plan[must(strconv.Atoi(s.Spec.Step[1:]))].Spec.Held {
			p.t.Errorf("step %s: held is %t, seal error %v", s.Spec.Step, s.Spec.Held, err)
		}
		if s.Spec.Held {
			if err := ops.ControlOne(p.ctx, p.user, ops.Release, s.ID); err != nil && !errors.Is(err, submit.ErrFinal) {
				p.t.Fatal(err)
			}
		}
	}
}

// archive lets a master move all finished tasks to the history, except those that it keeps for a resume.
func (p *pipeline) archive() {
	probe := must(p.user.Submit(p.ctx, task.Spec{Shell: "true"}))
	must(p.user.Wait(p.ctx, probe))
	p.startMaster(time.Millisecond)
	for range time.Tick(20 * time.Millisecond) {
		_, _, err := must(p.server.sessions.Session(p.ctx)).Get(p.ctx, task.Path(probe.ID))
		if errors.Is(err, coordinator.ErrNoNode) {
			break
		}
		must(0, p.ctx.Err())
	}
	p.startMaster(time.Hour)
}

// outcome returns the state, the results and the files of each step.
func (p *pipeline) outcome(run task.ID) map[string]string {
	all := make(map[string]string)
	for _, step := range must(p.user.Steps(p.ctx, run)) {
		t := step.Task
		addFile := func(f submit.File, content io.Reader) error {
			all[step.Name+"/"+f.Path] = strings.TrimSpace(string(must(io.ReadAll(content))))
			return nil
		}
		switch all[step.Name] = t.State; {
		case t.State != string(task.StatusDone):
		case t.Spec.Array == nil:
			all[step.Name] += fmt.Sprintf("%q", must(p.user.ResultValue(p.ctx, t.ID)))
			must(0, p.user.ReadFiles(p.ctx, must(p.user.Result(p.ctx, ops.Ref{ID: t.ID})), addFile))
		default:
			s, _, err := ops.WholeArray(p.ctx, p.user, must(p.user.Select(p.ctx, t.ID)))
			must(0, p.user.ElementFiles(p.ctx, must(s, err), ops.FileOptions{Contents: true, Retries: true}, addFile))
			must(0, p.user.MergedResults(p.ctx, s, func(r ops.ElementResult) error {
				all[step.Name] += fmt.Sprintf("%q", []byte(r.Result))
				return nil
			}))
		}
	}
	return all
}

// checkExecutions checks that no element has run again after its success, unless it is downstream of a failure.
func (p *pipeline) checkExecutions(dir string) {
	count := func(event, step string, element int) int {
		data, _ := os.ReadFile(fmt.Sprintf("%s/%s-%s.%d", dir, event, step, element)) // A missing file counts as 0.
		return len(data)
	}
	tainted := make([]bool, len(p.plan))
	for i, s := range p.plan {
		affected := slices.ContainsFunc(s.After, func(a task.StepAfter) bool { return tainted[a.Step] })
		for element := 1; element <= 3; element++ {
			ran, failed := count("ran", s.Name, element), count("failed", s.Name, element)
			if tainted[i] = tainted[i] || affected || failed > 0; !affected && ran > failed+1 {
				p.t.Errorf("%s.%d has run %d times, with %d failures", s.Name, element, ran, failed)
			}
		}
	}
}

func TestCorrectionNeedsOwnerAndScope(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addServiceToken()
	alice := f.client("alice")
	plan := []task.Step{{Name: "a", Spec: task.Spec{Handler: "fail"}}}
	hook := &task.Spec{Handler: "echo"}
	run := must(alice.SubmitWorkflow(t.Context(), task.Spec{Workflow: &task.Workflow{Plan: plan}, OnFailure: hook, OnSuccess: hook}))
	must(alice.Wait(t.Context(), run.Ref))
	const route = "POST /v1/tasks/resume"
	body := `{"ids":["` + string(run.ID) + `"],"workflow":{"tasks":{"a":{"run":"true"}}}}`
	f.expect(403, "run commands", "web", route, body)
	f.expect(200, "belongs to alice", "bob", route, body)
	f.expect(200, "only its owner", "admin", route, body)
	f.expect(200, `"as":{"id":"task-`, "alice", route, body)
	r := must(alice.WaitWithRetries(t.Context(), run.Ref))
	if r.Status != task.StatusDone {
		t.Errorf("the corrected workflow is %s", r.Status)
	}
	key := must(new(seal.KeyCache).Get(t.Context(), must(f.server.sessions.Session(t.Context()))))
	for _, w := range must(f.server.queue.Specs(t.Context(), []task.ID{run.ID, r.ID})) {
		if err := key.Verify(must(task.ParseSpec(w.Spec.Hook(w.ID, task.Status(w.State), 0, task.Attempt{})))); err != nil {
			t.Errorf("the hook of %s: %v", w.ID, err)
		}
	}
}

func TestCorrectionExpandsKeys(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	alice := f.client("alice")
	plan := []task.Step{{Name: "a", Spec: task.Spec{Handler: "fail"}}}
	run := must(alice.SubmitWorkflow(t.Context(), task.Spec{Workflow: &task.Workflow{Plan: plan}}))
	must(alice.Wait(t.Context(), run.Ref))
	const corrected = `{"params":{"day":"7"},"tasks":{"a":{"run":"true","unique":"load-$(mw.params.day)"}}}`
	f.expect(200, `"as":{"id":"task-`, "alice", "POST /v1/tasks/resume", `{"ids":["`+string(run.ID)+`"],"workflow":`+corrected+`}`)
	r := must(alice.WaitWithRetries(t.Context(), run.Ref))
	if key := must(ops.Unwrap(f.server.queue).Steps(t.Context(), r.ID))[0].Spec.Key; !strings.HasSuffix(key, "load-7") {
		t.Errorf("the corrected step has the key %q, want load-7", key)
	}
}
