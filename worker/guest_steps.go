package worker

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/step"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
)

// This file starts steps for clients outside a job, as "srun --jobid" and salloc need. Each step gets a guest agent:
// a further command with the job's account, cgroup and GPUs, which ends with the job.

// announceTimeout is how long a guest agent may take to listen.
const announceTimeout = 15 * time.Second

// join answers a request for a guest agent. The lease belongs to the given session.
func (w *Worker) join(ctx context.Context, s *coordinator.Session, instance string, lease uint64, r records.SignalRequest) records.SignalAnswer {
	for _, c := range w.commands.all() {
		if c.instance != instance || string(c.task) != r.Task || !r.Covers(c.element) || c.isShare {
			continue
		}
		if err := w.checkJoin(ctx, s, c, r); err != nil {
			return records.SignalAnswer{Error: err.Error()}
		}
		agent, err := w.startGuest(c, lease, r.Join.Key)
		if err != nil {
			return records.SignalAnswer{Error: "start the step: " + err.Error()}
		}
		return records.SignalAnswer{Commands: 1, Agent: &records.StepAgent{Addrs: agent.Addrs, Key: agent.Key, LostAfter: agent.LostAfter}}
	}
	return records.SignalAnswer{}
}

// checkJoin returns an error unless the request's sender may start a step in the command's job. Any client with an
// access file can write a request, so a job with a verified owner needs a master's signature.
func (w *Worker) checkJoin(ctx context.Context, s *coordinator.Session, c *runningCommand, r records.SignalRequest) error {
	switch {
	case c.spec.Owner != r.Join.Owner:
		return errors.New("the job belongs to another user")
	case c.launch.jobEnv == nil:
		return errors.New("only Slurm jobs and tasks with --nodes can have steps")
	case c.spec.Image != "":
		return errors.New("the job runs in a container, so only its own processes can start steps")
	case c.unit != nil && len(r.Positions) == 0:
		return fmt.Errorf("the job is an array; name one element, such as %s_%d", c.task.Short(), c.index())
	case c.spec.Seal == "":
		return nil
	}
	for range 2 { // The cached key may have been replaced.
		key, err := w.sealKey.Get(ctx, s)
		if err != nil || key.IsJoinProof(r.Join.Proof, r.Task, r.Join.Owner, r.Join.Key) {
			return err
		}
		w.sealKey.Forget()
	}
	return errors.New(`the job was submitted with a token, so its steps need a token too; use "mw login"`)
}

// startGuest starts a guest agent for the holder of a key, and returns the agent's address.
func (w *Worker) startGuest(c *runningCommand, lease uint64, launcherKey string) (step.Endpoint, error) {
	l := c.launch
	if !c.guests.reserve() {
		return step.Endpoint{}, errors.New("the job is ending")
	}
	defer c.guests.active.Done()
	fifo, err := createFIFO(c.attempt, filepath.Join(l.jobFiles.path, "guest-"+rand.Text()))
	if err != nil {
		return step.Endpoint{}, err
	}
	defer func() { _ = c.runAs().Do(func() error { return os.Remove(fifo.Name()) }) }()
	defer fifo.Close()
	cfg := step.AgentConfig{
		LostAfter: time.Duration(c.assigned.LostAfter),
		ListenIP:  cmp.Or(w.directIP, "127.0.0.1"), Ports: w.cfg.Ports, LauncherKey: launcherKey, Announce: fifo.Name(),
	}
	req := guard.Request{
		Lease: lease, Path: w.cfg.Guard[0], Argv: w.cfg.Guard, Env: step.GuestEnv(c.stepEnv(), cfg), Dir: "/",
		Stdout: os.DevNull, Stderr: os.DevNull, Limit: w.cfg.OutputLimit,
		As: c.runAs().Credential(), Private: c.hidesFiles(), Tolerance: w.tolerance(c.attempt),
		RaisesOOMScore: w.raisesOOMScores(),
	}
	if l.group != nil {
		req.Cgroup, req.HasMemoryLimit = string(l.group.Cgroup), c.spec.Needs[task.Memory] > 0
	}
	cmd, err := w.launcher.Start(c.ctx, req)
	if err != nil {
		return step.Endpoint{}, err
	}
	ended := c.guests.watch(c.ctx, cmd, w.grace(c.attempt))
	announced := make(chan []byte, 1)
	go func() { // Closing the FIFO ends this goroutine.
		line, _, _ := bufio.NewReader(fifo).ReadLine()
		announced <- line
	}()
	select {
	case line := <-announced:
		return step.ParseEndpoint(line)
	case end := <-ended:
		if end.Errno != 0 {
			return step.Endpoint{}, fmt.Errorf("exec %s: %w", req.Path, end.Errno)
		}
		return step.Endpoint{}, fmt.Errorf("its agent exited: %.200s", end.Stderr.Tail)
	case <-time.After(announceTimeout):
		cmd.Kill()
		return step.Endpoint{}, fmt.Errorf("its agent did not listen within %s", announceTimeout)
	}
}

// stepEnv returns the job's environment, including the IDs that an array element's script sets for itself.
func (c *runningCommand) stepEnv() []string {
	if c.unit == nil {
		return c.launch.jobEnv
	}
	id := fmt.Sprintf("%s%09d", c.task.Short(), c.index())
	return dedupEnv(slices.Concat(c.launch.jobEnv, []string{
		"SLURM_JOB_ID=" + id, "SLURM_JOBID=" + id,
		"SLURM_ARRAY_JOB_ID=" + c.task.Short(), fmt.Sprint("SLURM_ARRAY_TASK_ID=", c.index()),
	}))
}

// A guestSet holds the guest agents of one command. The zero value is empty. It is safe for concurrent use.
type guestSet struct {
	active sync.WaitGroup // counts reservations and running agents

	mu      sync.Mutex // protects the fields below
	closed  bool
	running []*guard.Command
	usage   proc.Usage // of the agents that have exited
}

// reserve reports whether an agent may start. If so, the caller must call g.active.Done.
func (g *guestSet) reserve() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.active.Add(1)
	}
	return !g.closed
}

// watch adds an agent, and stops it when ctx is done. The channel receives the agent's exit.
func (g *guestSet) watch(ctx context.Context, cmd *guard.Command, grace time.Duration) <-chan guard.End {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running = append(g.running, cmd)
	ended := make(chan guard.End, 1)
	g.active.Go(func() {
		end, _ := cmd.Wait(ctx, grace)
		ended <- end
		g.mu.Lock()
		defer g.mu.Unlock()
		g.running = slices.DeleteFunc(g.running, func(other *guard.Command) bool { return other == cmd })
		g.usage = sumUsage(g.usage, end.Usage)
	})
	return ended
}

func (g *guestSet) all() []*guard.Command {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.running)
}

// close refuses further agents, waits for the running agents to exit, and returns the usage of all.
func (g *guestSet) close() proc.Usage {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.active.Wait()
	return g.usage
}

// sumUsage adds the CPU times, and keeps the higher peak of memory.
func sumUsage(a, b proc.Usage) proc.Usage {
	sum := a.Max(b)
	sum.CPU = a.CPU + b.CPU
	return sum
}
