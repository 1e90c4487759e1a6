package board

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
)

// These tests change the tree while a board stands by, as another master would. After its takeover, the board
// must not act on its outdated reads.

func asWorkflow(s *task.Spec) { s.Workflow = &task.Workflow{} }

// newStandbySim returns a standby that has read the given tasks. Their numbers start at 1.
func newStandbySim(t *testing.T, tasks ...simTask) *sim {
	s := newSim(t)
	for _, node := range tasks {
		node.since = s.clock
		s.submit(node)
	}
	s.knows["w1"], s.b.classes.supported = task.Words(), task.Words()
	s.cancels["w1"] = true
	s.register("w1")
	s.b.StandBy()
	s.catchUp()
	return s
}

// catchUp lets a standby complete a warmup scan.
func (s *sim) catchUp() {
	s.deliverListings()
	s.clock = s.clock.Add(warmupInterval)
	s.settleAll()
}

// settleExcept is like settleAll, but leaves the reads of one task in flight.
func (s *sim) settleExcept(slow seq) {
	var late []Question
	for range 10 {
		s.runRound()
		for _, q := range s.questions {
			if q.Unit.Task == slow {
				late = append(late, q)
			} else {
				s.b.Answered(q, s.answer(q))
			}
		}
		for _, m := range s.sent {
			s.b.MoveEnded(m, s.execute(m, s.term))
		}
		s.questions, s.sent = nil, nil
	}
	s.questions = late
}

// A term ends before its skips are written, and a retry of the dependency succeeds in the meantime.
func TestTakeoverDecidesSkipsAgain(t *testing.T) {
	for _, answeredIn := range []string{"the old term", "the new term"} {
		t.Run(answeredIn, func(t *testing.T) {
			s := newRetrySim(t)
			other := s.submit(simTask{hold: hold{held: true}})
			second := s.submit(simTask{after: after("", failedRun)})
			third := s.submit(simTask{after: after("", second, other)})
			s.plan(second)
			failed := Answer{Ended: true, Status: task.StatusFailed}
			if answeredIn == "the old term" {
				s.answerOutcome(t, failed)
			}
			s.b.StandBy()
			s.history[failedRun] = "done" // the outcome, counting retries
			s.startTerm()
			if answeredIn == "the new term" {
				s.answerOutcome(t, failed)
			}
			s.releaseAll()
			s.finishAll()
			s.wantStatus(t, third, "done")
		})
	}
}

func TestStandbyForgetsCompletedRequests(t *testing.T) {
	s := newStandbySim(t, simTask{options: func(s *task.Spec) {
		s.Control, s.Requires, s.Payload = task.ControlCancel, []string{records.BulkCapability}, records.BulkPayload(records.TaskSetOf([]uint32{9}))
	}}, simTask{control: task.ControlCancel, target: 9})
	before := s.b.units.count[directive]
	clear(s.tasks)
	s.change("tasks")
	s.catchUp()
	if left := len(s.b.bulk) + len(s.b.directives.pending); before != 2 || left != 0 {
		t.Errorf("the standby had %d requests and then %d, want 2 and 0", before, left)
	}
}

// A bare status would leave a workflow's steps running, and an array without its counts.
func TestTakeoverExpiresNoUnreadTask(t *testing.T) {
	s := newStandbySim(t, simTask{expire: time.Minute, options: asWorkflow})
	s.clock = s.clock.Add(time.Hour)
	s.startTerm()
	s.settleAll()
	s.wantStatus(t, 1, "")
	if jobs := s.b.Jobs(); len(jobs) != 1 || jobs[0].Stop != task.StatusExpired {
		t.Errorf("jobs = %+v, want one that stops the workflow", jobs)
	}
}

// The standby has missed a short attempt of a task that it last read as blocked.
func TestTakeoverKeepsBackoffOfBlockedTask(t *testing.T) {
	s := newStandbySim(t, simTask{}, simTask{after: after("", 1)})
	s.tasks[1].status, s.tasks[1].since = "done", s.clock
	s.tasks[2].attempts, s.tasks[2].notBefore = []string{"failed"}, s.clock.Add(time.Minute)
	s.startTerm()
	s.settleExcept(1)
	s.finishAll() // the simulation rejects an early assignment
	s.wantStatus(t, 2, "done")
}

// The end of a dependency invalidates the read that would reveal an edit of its dependent.
func TestTakeoverNoticesEditOfBlockedTask(t *testing.T) {
	s := newStandbySim(t, simTask{}, simTask{after: after("", 1), queue: "paused"})
	s.setQueue("paused", task.Queue{Paused: true})
	s.tasks[1].status, s.tasks[1].since = "done", s.clock
	s.tasks[2].queue = ""
	s.startTerm()
	s.finishAll()
	s.wantStatus(t, 2, "done")
}

func TestBusyTakeoverNoticesRelease(t *testing.T) {
	s := newStandbySim(t, simTask{hold: hold{held: true}})
	s.tasks[1].hold = hold{hasZnode: true}
	s.startTerm()
	s.b.reads.inFlight += backgroundThreshold // no background read starts
	for range 20 {
		s.submit(simTask{})
	}
	s.finishAll()
	s.wantStatus(t, 1, "done")
}

// A standby does not read assigned tasks, so it does not have their dependencies.
func TestTakeoverKeepsDependencyOfRunningTask(t *testing.T) {
	s := newStandbySim(t, simTask{status: "done"})
	s.assign["w1"][s.submit(simTask{after: after("", 1)})] = task.Assignment{Attempt: 1}
	s.change("assign/w1")
	s.clock = s.clock.Add(2 * simLimits.Retention)
	s.catchUp()
	s.startTerm()
	if s.settleAll(); s.tasks[1] == nil {
		t.Error("the dependency has moved to the history")
	}
}

// Only a job pins a workflow's steps, and a standby runs no jobs.
func TestTakeoverArchivesNothingBeforeItsFirstJobs(t *testing.T) {
	s := newStandbySim(t, simTask{options: asWorkflow}, simTask{status: "done"})
	s.clock = s.clock.Add(2 * simLimits.Retention)
	s.startTerm()
	s.settleAll()
	jobs := s.b.Jobs()
	if s.settleAll(); s.tasks[2] == nil {
		t.Fatal("a possible step has moved to the history")
	}
	s.b.JobEnded(jobs[0], JobResult{Incomplete: true})
	if s.settleAll(); s.tasks[2] != nil {
		t.Error("the task stays although no workflow has pinned it")
	}
}

// A task was archived before the standby received the end of its assignment.
func TestTakeoverFindsArchivedDependency(t *testing.T) {
	s := newStandbySim(t, simTask{}, simTask{after: after("", 1)})
	s.assign["w1"][1] = task.Assignment{Attempt: 1}
	s.change("assign/w1")
	s.catchUp()
	s.report("w1", 1, "done", "done")
	s.execute(Move{Kind: Retire, Unit: Unit{Task: 1}}, s.term)
	s.relist("tasks")
	s.deliver("tasks")
	s.startTerm()
	s.finishAll()
	s.wantStatus(t, 2, "done")
}

// A worker hands back the holder of an order key, and another master starts an earlier task's resubmission.
func TestTakeoverRereadsHolderOfOrderKey(t *testing.T) {
	s := newStandbySim(t, simTask{status: "cancelled"}, simTask{options: func(s *task.Spec) { s.OrderKey = "k" }})
	s.assign["w1"][2] = task.Assignment{Attempt: 1}
	s.startTerm()
	s.settleAll()
	s.b.StandBy()
	s.report("w1", 2, "", "")
	retry := s.submit(simTask{options: func(s *task.Spec) { s.OrderKey, s.RetryOf = "k", seq(1).TaskID() }})
	s.catchUp()
	s.tasks[retry].attempts = []string{"failed"}
	s.startTerm()
	if s.settleExcept(retry); s.workerWith(2) != "" {
		t.Fatal("the task has started between two attempts of the resubmission")
	}
	s.finishAll()
	s.wantStatus(t, 2, "done")
}

// Two masters take turns, and the standby misses most events. simTree.execute verifies every move.
func TestAlternatingMastersFinishEveryTask(t *testing.T) {
	skipIfShort(t)
	for seed := range uint64(10) {
		r, s, standby := rand.New(rand.NewPCG(seed, 4)), newSim(seeded{t, seed}), newSim(t)
		standby.simTree = s.simTree
		standby.b.StandBy()
		s.register("w1")
		s.startTerm()
		for range 200 {
			switch n := r.IntN(20); {
			case n < 3:
				expire := time.Duration(r.IntN(4)/3) * time.Minute
				s.submit(simTask{after: s.randomAfter(45 + r.IntN(20)), hold: hold{held: r.IntN(8) == 0}, expire: expire})
			case n < 4:
				verbs := []string{task.ControlCancel, task.ControlHold, task.ControlRelease}
				s.submit(simTask{control: verbs[r.IntN(len(verbs))], target: seq(r.IntN(int(s.next) + 1))})
			case n < 7:
				s.reportSome(r)
			case n < 8:
				for _, id := range slices.Sorted(maps.Keys(s.assign["w1"])) {
					s.fail("w1", id, 5*time.Second)
				}
			case n < 10:
				s.clock = s.clock.Add([]time.Duration{time.Second, 6 * time.Second, simLimits.Retention}[r.IntN(3)])
			case n < 12:
				standby.settle()
			case n < 13:
				s.runRound() // its moves are lost, and its reads stay in flight
				s.sent = nil
				s.b.StandBy()
				s, standby = standby, s
				s.startTerm()
				s.settleExcept(s.next - seq(r.IntN(5)))
			default:
				s.step()
			}
			s.checkInvariants()
		}
		s.settleAll()
		s.releaseAll()
		s.finishAll()
		for id, node := range s.tasks {
			if node.status == "" {
				t.Fatalf("seed %d: task %d has not finished: %+v", seed, id, s.b.units.get(Unit{Task: id}))
			}
		}
	}
}
