package abilities

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/internal/api"
)

// slotWait is how long a job may wait for a slot.
const slotWait = time.Second

// prefetchRules has one scenario per row of the manual's table. The scenarios of a library share one worker with one
// slot, so the shutdown comes last. Each scenario begins with a running job, and returns the fate of a prefetched job.
var prefetchRules = []struct {
	event, want string
	observe     func(s *stage) string
}{
	{"A slot becomes free", "started, done", func(s *stage) string {
		first, second := s.prefetch(api.Job{}), s.prefetch(api.Job{})
		s.release(second, first, s.running)
		fate := s.fate(second)
		if first.started.IsZero() || second.started.Before(first.started) {
			return "out of order"
		}
		return fate
	}},

	{"The job's timeout passes", "timed_out after its whole timeout", func(s *stage) string {
		const timeout = 100 * time.Millisecond
		j := s.prefetch(api.Job{Timeout: timeout.Seconds()})
		time.Sleep(timeout)
		freed := time.Now()
		s.release(s.running)
		s.awaitReport(j)
		if ran := j.reported.Sub(freed); ran < timeout || time.Duration(j.report.Took) > ran {
			return j.report.Outcome + " with a run time that includes the wait"
		}
		return j.report.Outcome + " after its whole timeout"
	}},

	{"One second passes", "returned", func(s *stage) string {
		j := s.prefetch(api.Job{})
		s.awaitReport(j)
		if j.reported.Sub(j.delivered) < slotWait {
			return "returned too early"
		}
		return s.fate(j)
	}},

	{"The worker's process is frozen for a second", "returned", func(s *stage) string {
		j := s.prefetch(api.Job{})
		s.worker.freeze()
		s.release(j, s.running)
		time.Sleep(slotWait + 10*time.Millisecond)
		s.worker.signal(syscall.SIGCONT)
		return s.fate(j)
	}},

	{"The task expires", "returned", func(s *stage) string {
		const expiry = 50 * time.Millisecond
		j := s.prefetch(api.Job{ExpiresIn: expiry.Seconds()})
		time.Sleep(expiry)
		return s.fate(j)
	}},

	{"The task is cancelled", "returned", func(s *stage) string {
		j := s.prefetch(api.Job{})
		s.stop(j, "cancelled")
		return s.fate(j)
	}},

	{"The master revokes the job", "not started", func(s *stage) string {
		j := s.prefetch(api.Job{})
		s.stop(j, "revoked")
		return s.whetherStarted(j)
	}},

	{"A running job lends its slot", "started or returned", func(s *stage) string {
		j := s.prefetch(api.Job{})
		s.release(j)
		s.change(func() { s.running.response = "wait" })
		s.awaitReport(j)
		s.stop(s.running, "cancelled")
		fate := s.fate(j)
		if fate == "started, done" || fate == "returned" && !s.wasTooSlow() {
			return "started or returned"
		}
		return fate + " after waiting"
	}},

	{"The deadline of `mw drain` passes", "returned", func(s *stage) string {
		// The worker learns of the deadline from the response to a heartbeat, which the next job's progress causes.
		s.release(s.running)
		s.awaitReport(s.running)
		s.change(func() { s.delaysHeartbeats = true })
		s.occupySlot()
		s.await("a heartbeat", func() bool { return s.isDelaying })
		j := s.prefetch(api.Job{})
		s.release(j)
		s.change(func() { s.drain, s.delaysHeartbeats = &api.DrainState{Draining: true, StopIn: new(0.0)}, false })
		s.awaitReport(s.running)
		return s.fate(j)
	}},

	{"The worker loses its lease", "not started", func(s *stage) string {
		j := s.prefetch(api.Job{})
		s.release(j)
		s.change(func() { s.instance, s.isJoined = s.instance+1, false })
		s.await("a new registration", func() bool { return s.isJoined })
		return s.whetherStarted(j)
	}},

	{"The worker shuts down gracefully", "returned", func(s *stage) string {
		j := s.prefetch(api.Job{})
		s.worker.signal(syscall.SIGTERM)
		s.await("the shutdown", func() bool { return s.isDraining })
		fate := s.fate(j)
		s.await("the deregistration", func() bool { return !s.isJoined })
		return fate
	}},
}

func TestPrefetchRules(t *testing.T) {
	var rows, events []string
	for _, row := range readRows(t, "Event")[2:] {
		rows = append(rows, row[0])
	}
	for _, rule := range prefetchRules {
		events = append(events, rule.event)
	}
	checkPaired(t, "row", rows, "scenario", events)

	c := startCluster(t)
	for name, library := range libraries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startScriptedMaster(t, c)
			worker := start(t, []string{"MW_URL=" + m.url, "MW_TOKEN=" + c.adminToken}, library.gatedWorker(t)...)
			for _, rule := range prefetchRules {
				var got string
				// On a busy machine, a job that should start can wait for so long that the worker must return it.
				for range 10 {
					s := &stage{scriptedMaster: m, worker: worker}
					s.occupySlot()
					if got = rule.observe(s); got == rule.want || !s.wasTooSlow() {
						break
					}
				}
				if got != rule.want {
					t.Errorf("%s: observed %q, want %q", rule.event, got, rule.want)
				}
			}
		})
	}
}

// Python is omitted, because it needs a process for each loan, and returns its prefetched jobs at every loan.
func TestPrefetchedParentIsReturnedAtTheLimitOfLoans(t *testing.T) {
	const maxLoans = 16
	c := startCluster(t)
	for _, name := range []string{"Go", "TypeScript"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &stage{scriptedMaster: startScriptedMaster(t, c)}
			s.worker = start(t, []string{"MW_URL=" + s.url, "MW_TOKEN=" + c.adminToken}, libraries[name].gatedWorker(t)...)
			s.occupySlot()
			for range maxLoans - 1 {
				s.change(func() { s.running.response = "wait" })
				s.occupySlot()
			}
			j := s.prefetch(api.Job{})
			s.release(j)
			s.change(func() { s.running.response = "wait" })
			if s.awaitReport(j); j.report.Outcome != "returned" {
				t.Errorf("the job's outcome is %q, want returned", j.report.Outcome)
			}
		})
	}
}

// A stage is one run of a scenario.
type stage struct {
	*scriptedMaster
	worker     process
	running    *scriptedJob
	prefetched []*scriptedJob
}

// occupySlot starts a job. A worker returns that job if it needs more than a second to replace a process.
func (s *stage) occupySlot() {
	for isStarted := false; !isStarted; {
		j := s.add(api.Job{})
		s.await("a job's start", func() bool {
			isStarted = !j.started.IsZero()
			return isStarted || !j.reported.IsZero()
		})
		s.running = j
	}
}

// prefetch returns a job that the worker has received.
func (s *stage) prefetch(description api.Job) *scriptedJob {
	j := s.add(description)
	s.await("a job's delivery", func() bool { return j.isHeld || !j.reported.IsZero() })
	s.prefetched = append(s.prefetched, j)
	return j
}

// release lets the handlers of jobs end, even if they start later.
func (s *stage) release(jobs ...*scriptedJob) {
	s.change(func() {
		for _, j := range jobs {
			j.response = cmp.Or(j.response, "end")
		}
	})
}

// stop returns when the worker has received the order to stop a job.
func (s *stage) stop(j *scriptedJob, reason string) {
	s.change(func() { j.stop = reason })
	s.await("a job's stop", func() bool { return j.isStopping || !j.isHeld })
}

func (s *stage) awaitReport(j *scriptedJob) {
	s.await("a job's report", func() bool { return !j.reported.IsZero() })
}

// fate frees the slot, and returns a job's outcome.
func (s *stage) fate(j *scriptedJob) string {
	s.release(j, s.running)
	s.awaitReport(s.running)
	s.awaitReport(j)
	if j.started.IsZero() {
		return j.report.Outcome
	}
	return "started, " + j.report.Outcome
}

// whetherStarted is like fate, for a job that needs no report. It runs a later job, which cannot overtake that job.
func (s *stage) whetherStarted(j *scriptedJob) string {
	s.release(j, s.running)
	s.occupySlot()
	s.fate(s.running)
	if j.started.IsZero() {
		return "not started"
	}
	return "started"
}

func (s *stage) wasTooSlow() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.prefetched, func(j *scriptedJob) bool {
		return j.report.Outcome == "returned" && j.reported.Sub(j.delivered) >= slotWait
	})
}

// gatedWorkerArgument makes the test program run runGatedWorker.
const gatedWorkerArgument = "gated-worker"

// runGatedWorker is the Go worker for a [scriptedMaster].
func runGatedWorker() {
	type gate struct {
		URL string `json:"url"`
	}
	var config mw.ClientConfig
	config.Coordinator.SessionTimeout = gatedLease
	client, mux := must(mw.Open(config)), mw.NewMux()
	mw.Define[gate, mw.None]("gated").Do(mux, func(ctx context.Context, g gate) error {
		mw.Report(ctx, 0.5, "at the gate")
		response, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, g.URL, nil)))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if text, err := io.ReadAll(response.Body); err != nil || string(text) != "wait" {
			return err
		}
		child, err := double.Submit(mw.WithoutReuse(ctx), client, 1, mw.In(time.Hour))
		if err == nil {
			_, err = child.Wait(ctx)
		}
		return err
	})
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	check(mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 1}).Run(ctx))
}

func gatedGoWorker(*testing.T) []string {
	return []string{must(os.Executable()), gatedWorkerArgument}
}

func gatedPythonWorker(t *testing.T) []string {
	return []string{python(t), "-m", "mwqueue", "worker", "gated_task", "--concurrency=1", "--lease=60"}
}

func gatedTypeScriptWorker(*testing.T) []string {
	return []string{"node", compiledTypeScript + "/gated_worker.js"}
}
