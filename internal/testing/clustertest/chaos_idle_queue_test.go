package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// tasksPerIdleKill relates the size of a chaos run to the number of kills on its idle queue.
const tasksPerIdleKill = 150

// An idlePhase is the first phase of a chaos run. The master takes its shortcuts only on an almost idle queue, so
// this phase runs one task or one chain at a time, and aims each kill at it.
type idlePhase struct {
	*chaos
	submitted int       // the number of commands, each of which prints its own number
	ids       []task.ID // the finished commands
}

// An idleJob is a task or a chain that is ready to be submitted. It returns the IDs of its commands once they have
// succeeded with the right output.
type idleJob func(context.Context) ([]task.ID, error)

// runIdlePhase kills the given number of processes, and returns the IDs of the commands that it has run.
func (c *chaos) runIdlePhase(ctx context.Context, kills int) ([]task.ID, error) {
	p := &idlePhase{chaos: c}
	for i := range kills {
		if err := p.awaitCompletionWatch(ctx); err != nil {
			return nil, err
		}
		if err := p.killDuringJob(ctx, i); err != nil {
			return nil, err
		}
	}
	return p.ids, nil
}

// awaitCompletionWatch runs chains until the master has started one more step through a completion watch. No single
// chain is certain to take that path.
func (p *idlePhase) awaitCompletionWatch(ctx context.Context) error {
	for before := p.completionsWatched(); ; {
		p.settle(ctx)
		ids, err := p.chain()(ctx)
		if err != nil {
			return fmt.Errorf("run chains until a completion watch starts a step: %w", err)
		}
		p.ids = append(p.ids, ids...)
		if p.completionsWatched() > before {
			return nil
		}
	}
}

// settle gives the master time to notice that the queue is idle.
func (p *idlePhase) settle(ctx context.Context) {
	p.pause(ctx, 50*time.Millisecond, 100*time.Millisecond)
}

// killDuringJob kills a process during a job; plain tasks and chains alternate. A second task is submitted while
// the process is down, so that it can receive the number of a task whose submit was lost.
func (p *idlePhase) killDuringJob(ctx context.Context, i int) error {
	job, within := p.plainTask, 2*time.Millisecond
	if i%2 == 1 {
		job, within = p.chain, 50*time.Millisecond
	}
	fault, victim := p.pickVictim(i)
	var ids [2][]task.ID
	var g errgroup.Group
	start := func(n int, job idleJob) {
		g.Go(func() (err error) {
			ids[n], err = job(ctx)
			return err
		})
	}
	p.settle(ctx)
	start(0, job())
	p.pause(ctx, 0, within)
	p.recordFault(fault, victim)
	err := victim.Kill()
	start(1, p.plainTask())
	err = errors.Join(err, victim.Start(), g.Wait())
	p.ids = slices.Concat(p.ids, ids[0], ids[1])
	return err
}

// pickVictim chooses the process for the kill with the given number. The first kill hits a server, if possible.
func (p *idlePhase) pickVictim(i int) (fault string, victim *clustertest.Process) {
	switch k, servers := p.rng.IntN(4), p.cluster.Members(); {
	case len(servers) > 0 && (i == 0 || k < 2):
		return "kill idle server", pick(p.rng, servers)
	case k%2 == 0:
		return "kill idle master", pick(p.rng, p.masters)
	}
	return "kill idle worker", pick(p.rng, p.workers)
}

func (p *idlePhase) plainTask() idleJob {
	spec, output := p.command("")
	return func(ctx context.Context) ([]task.ID, error) {
		h, err := p.client.Submit(ctx, spec)
		if err != nil {
			return nil, err
		}
		return []task.ID{h.ID()}, expectOutput(ctx, h, output)
	}
}

// chain returns a workflow of three steps. Each step checks that the previous step has ended.
func (p *idlePhase) chain() idleJob {
	plan, outputs := make([]task.Step, 3), make([]string, 3)
	previous := ""
	for i := range plan {
		plan[i].Name = fmt.Sprint("s", i)
		plan[i].Spec, outputs[i] = p.command(previous)
		if i > 0 {
			plan[i].After = []task.StepAfter{{Step: i - 1}}
		}
		previous = outputs[i]
	}
	return func(ctx context.Context) (ids []task.ID, err error) {
		flow, steps, err := p.client.SubmitWorkflow(ctx, task.Spec{Workflow: &task.Workflow{Plan: plan}})
		if err != nil {
			return nil, err
		}
		for i, step := range steps {
			ids = append(ids, step.ID())
			err = errors.Join(err, expectOutput(ctx, step, outputs[i]))
		}
		return ids, errors.Join(err, expectOutput(ctx, flow, ""))
	}
}

// command returns a command with a unique output. It records any overlap with another attempt of itself. It fails
// unless the command with the output "after" has ended.
func (p *idlePhase) command(after string) (spec task.Spec, output string) {
	p.submitted++
	output = fmt.Sprint("idle-", p.submitted)
	shell := fmt.Sprintf("cd %s; exec 9>lock-%[2]s; flock -n 9 || echo %[2]s >> overlaps; ", p.dir, output)
	if after != "" {
		shell += fmt.Sprintf("test -e ended-%s || exit; ", after)
	}
	return task.Spec{Shell: shell + fmt.Sprintf("printf %s; : > ended-%[1]s", output)}, output
}

func expectOutput(ctx context.Context, h *submit.Handle, want string) error {
	r, err := h.Wait(ctx)
	if err == nil && (r.Status != task.StatusDone || string(r.Last.Stdout) != want) {
		err = fmt.Errorf("%s is %s with the output %q, want done and %q", h.ID(), r.Status, r.Last.Stdout, want)
	}
	return err
}

// completionsWatched returns the number of steps whose status has reached a master through a completion watch.
func (p *idlePhase) completionsWatched() (n int) {
	for _, m := range p.masters {
		n += strings.Count(readLog(m), "completion watch fired")
	}
	return n
}

// chaosCommand returns the command prefixes of a chaos run. Masters log at the debug level.
func chaosCommand(dir string) func(name string) []string {
	return func(name string) []string {
		if strings.HasPrefix(name, "m") {
			return []string{"env", "MW_LOG_LEVEL=debug"}
		}
		return workerPaths(dir)(name)
	}
}
