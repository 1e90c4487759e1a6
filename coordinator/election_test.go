package coordinator_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// campaign starts a campaign in the background. The channel receives the term, or nil on failure.
func campaign(s *coordinator.Session, addr string) <-chan *coordinator.Term {
	elected := make(chan *coordinator.Term, 1)
	go func() {
		term, _ := s.Campaign(context.Background(), addr)
		elected <- term
	}()
	return elected
}

func elect(t testing.TB, s *coordinator.Session, addr string) *coordinator.Term {
	t.Helper()
	term, err := s.Campaign(timeoutCtx(t, 5*time.Second), addr)
	must(t, err)
	return term
}

func TestStandbyTakesOverWhenTheMasterResigns(t *testing.T) {
	t.Parallel()
	v := newService(t)
	one, two := v.connect(t), v.connect(t)
	term := elect(t, one, "m1:1")
	if data, _, err := two.Get(t.Context(), task.MasterPath); string(data) != "m1:1" || err != nil {
		t.Errorf("/master = %q, %v", data, err)
	}
	standby := campaign(two, "m2:1")
	if _, err := term.Multi(t.Context(), coordinator.CreateOp("/assign/w1", nil, coordinator.Persistent)); err != nil {
		t.Fatal(err)
	}

	must(t, term.Resign(t.Context()))
	next := <-standby // TestStandbyTakesOverImmediately checks the time.
	if next.Number() <= term.Number() {
		t.Errorf("term %d follows term %d", next.Number(), term.Number())
	}
	if err := waitCause(t, term.Context()); !errors.Is(err, coordinator.ErrTermEnded) {
		t.Errorf("cause = %v, want ErrTermEnded", err)
	}
	if _, err := term.Multi(t.Context(), coordinator.DeleteOp("/assign/w1", -1)); !errors.Is(err, coordinator.ErrTermEnded) {
		t.Errorf("a write after the term = %v, want ErrTermEnded", err)
	}
	must(t, term.Resign(t.Context())) // resign again while another session is master
	if next.Context().Err() != nil || !exists(t, two, task.MasterPath) {
		t.Error("resigning twice deposed the next master")
	}
}

// The version of /master would not work as a fence, because it restarts at 0 for every master. The
// version of /assign never repeats.
func TestDeposedMasterCannotWrite(t *testing.T) {
	t.Parallel()
	v := newService(t)
	one, two := v.connect(t), v.connect(t)
	term := elect(t, one, "m1:1")
	standby := campaign(two, "m2:1")
	must(t, two.Delete(t.Context(), task.MasterPath, coordinator.AnyVersion)) // as an operator might
	next := <-standby

	_, err := term.Multi(t.Context(), coordinator.CreateOp("/assign/w1", nil, coordinator.Persistent))
	if !errors.Is(err, coordinator.ErrTermEnded) {
		t.Errorf("write = %v, want ErrTermEnded", err)
	}
	if err := waitCause(t, term.Context()); !errors.Is(err, coordinator.ErrTermEnded) {
		t.Errorf("cause = %v", err)
	}
	if _, err := next.Multi(t.Context(), coordinator.CreateOp("/assign/w1", nil, coordinator.Persistent)); err != nil {
		t.Errorf("the new master's write = %v", err)
	}
}

func TestTermMultiReportsFailedOperation(t *testing.T) {
	t.Parallel()
	s := newService(t).connect(t)
	term := elect(t, s, "m1:1")
	_, err := term.Multi(t.Context(),
		coordinator.CheckOp("/workers", coordinator.AnyVersion),
		coordinator.DeleteOp("/tasks/no", 0))
	refused, ok := errors.AsType[*coordinator.MultiError](err)
	if !ok || refused.Index != 1 || refused.Op.Path() != "/tasks/no" || term.Context().Err() != nil {
		t.Errorf("err = %v, want a MultiError at index 1 and a live term", err)
	}
	results, err := term.Multi(t.Context(), coordinator.CreateOp("/tasks/x", nil, coordinator.Persistent))
	if err != nil || len(results) != 1 || results[0].Path != "/tasks/x" {
		t.Errorf("results = %+v, %v", results, err)
	}
}

// A master is reported dead while its session is still live. The standby takes over exactly once,
// even if the reply is lost, and the old master's term ends.
func TestDeadMasterIsDeposedBeforeItsSessionEnds(t *testing.T) {
	t.Parallel()
	for _, lost := range []bool{false, true} {
		t.Run(fmt.Sprintf("reply lost %v", lost), func(t *testing.T) {
			v := newService(t)
			proxy := zktest.NewProxy(t, v.addr)
			one, two := v.connect(t), v.via(proxy).connect(t)
			term := elect(t, one, "m1:1")
			standby := campaign(two, "m2:1")
			die, stop := awaitDeath(t, two, task.Term{Master: "m2:1"}, task.Term{Master: "m1:1", Session: one.Name()})
			if lost {
				proxy.SetMode(zktest.DropReplies)
			}
			die()
			if err := waitCause(t, term.Context()); !errors.Is(err, coordinator.ErrTermEnded) || one.Context().Err() != nil {
				t.Errorf("cause = %v, want ErrTermEnded and a live session", err)
			}
			proxy.SetMode(zktest.Pass)
			if next := <-standby; next.Number() != term.Number()+1 {
				t.Errorf("term %d follows term %d", next.Number(), term.Number())
			}
			stop()
			if !exists(t, two, task.MasterPath) {
				t.Error("the new master was also deposed")
			}
		})
	}
}

// awaitDeath runs DeposeDead on a standby, and returns once the callback has been called for the
// active master. The returned die function makes the callback report the master as dead, and the
// stop function ends DeposeDead.
func awaitDeath(t *testing.T, s *coordinator.Session, record, active task.Term) (die, stop func()) {
	t.Helper()
	watching, cancel := context.WithCancel(t.Context())
	asked, dies, over := make(chan task.Term, 1), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(over)
		s.DeposeDead(watching, record, func(ctx context.Context, active task.Term) error {
			asked <- active
			select {
			case <-dies:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	if got := <-asked; got.Master != active.Master || got.Session != active.Session {
		t.Errorf("asked about %+v, want %+v", got, active)
	}
	return func() { close(dies) }, func() { cancel(); <-over }
}

// The master can neither send nor receive, as after SIGSTOP. Its term ends before the service
// expires its session, and it cannot write when it resumes.
func TestSilencedMasterLosesItsTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, proxy := proxiedPair(t)
		term := elect(t, one, "m1:1")
		standby := campaign(two, "m2:1")

		proxy.SetMode(zktest.Silence)
		if err := waitCause(t, term.Context()); !errors.Is(err, coordinator.ErrTermEnded) || !errors.Is(err, coordinator.ErrSessionLost) {
			t.Errorf("cause = %v, want ErrTermEnded and ErrSessionLost", err)
		}
		if !exists(t, two, task.MasterPath) {
			t.Error("the service expired the session before the term ended")
		}
		began := time.Now()
		next := <-standby
		if took := time.Since(began); took > one.Timeout()/2 {
			t.Errorf("the standby waited for %v", took)
		}
		proxy.SetMode(zktest.Pass)
		if _, err := term.Multi(t.Context(), coordinator.DeleteOp("/assign/w1", -1)); !errors.Is(err, coordinator.ErrTermEnded) {
			t.Errorf("write = %v, want ErrTermEnded", err)
		}
		if next.Context().Err() != nil {
			t.Error("the new term has ended")
		}
	})
}

// The connection breaks at various points, including while the candidate waits for the reply to the
// multi that begins the term. The candidate must always recover its term and the term's number.
func TestElectionSurvivesLostReply(t *testing.T) {
	t.Parallel()
	v := newService(t)
	two := v.connect(t)
	for cut := 1; cut < 400; cut += 25 {
		proxy := zktest.NewProxy(t, v.addr)
		one := v.via(proxy).connect(t)
		before := elect(t, two, "m2:1")
		elected := campaign(one, "m1:1")
		proxy.CutAfter(zktest.Replies, cut)
		must(t, before.Resign(t.Context()))
		term := <-elected
		if term == nil {
			t.Fatalf("cut after %d: no term", cut)
		}
		_, assign, err := two.Get(t.Context(), task.AssignPath)
		if err != nil || assign.Version != term.Number() {
			t.Errorf("cut after %d: term = %d, version of /assign = %d, %v", cut, term.Number(), assign.Version, err)
		}
		if _, err := term.Multi(t.Context(), coordinator.CheckOp("/workers", -1)); err != nil && !errors.Is(err, coordinator.ErrUnknownOutcome) {
			t.Errorf("cut after %d: write = %v", cut, err)
		}
		must(t, term.Resign(t.Context()))
		must(t, one.Close())
	}
}

func TestOnlyOneMasterAtATime(t *testing.T) {
	t.Parallel()
	v := newService(t)
	sessions := make([]*coordinator.Session, 5)
	elected := make(chan *coordinator.Term)
	for i := range sessions {
		sessions[i] = v.connect(t)
		go func() {
			term, _ := sessions[i].Campaign(timeoutCtx(t, 10*time.Second), "m")
			elected <- term
		}()
	}
	var last int32
	for range sessions {
		term := <-elected
		select {
		case other := <-elected:
			t.Fatalf("terms %d and %d are active concurrently", term.Number(), other.Number())
		case <-time.After(30 * time.Millisecond):
		}
		if term.Number() <= last {
			t.Errorf("term %d after %d", term.Number(), last)
		}
		last = term.Number()
		must(t, term.Resign(t.Context()))
	}
}

func TestCampaignEndsWithItsContext(t *testing.T) {
	t.Parallel()
	v := newService(t)
	one, two := v.connect(t), v.connect(t)
	elect(t, one, "m1:1")
	if _, err := two.Campaign(timeoutCtx(t, 50*time.Millisecond), "m2:1"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Campaign = %v, want DeadlineExceeded", err)
	}
	_ = two.Close()
	if _, err := two.Campaign(t.Context(), "m2:1"); !errors.Is(err, coordinator.ErrClosed) {
		t.Errorf("Campaign = %v, want ErrClosed", err)
	}
}

// A recreated /assign restarts at version 0. A deposed master must not be able to write when the
// version reaches its term's number again.
func TestTermEndsWhenItsFenceIsDeleted(t *testing.T) {
	t.Parallel()
	v := newService(t)
	one, two := v.connect(t), v.connect(t)
	term := elect(t, one, "m1:1")
	must(t, two.Delete(t.Context(), task.AssignPath, coordinator.AnyVersion))
	if err := waitCause(t, term.Context()); !errors.Is(err, coordinator.ErrTermEnded) {
		t.Errorf("cause = %v, want ErrTermEnded", err)
	}
	next := elect(t, one, "m1:1")
	if _, err := next.Multi(t.Context(), coordinator.CreateOp("/assign/w1", nil, coordinator.Persistent)); err != nil {
		t.Fatal(err)
	}
	if _, err := term.Multi(t.Context(), coordinator.DeleteOp("/assign/w1", -1)); !errors.Is(err, coordinator.ErrTermEnded) {
		t.Errorf("a write of the old term = %v, want ErrTermEnded", err)
	}
}

// The term must end as soon as /assign is overwritten. An idle master would not notice otherwise,
// because it makes no write that could fail. Clients could not read the master's capabilities until
// the next term.
func TestTermEndsWhenItsFenceIsWritten(t *testing.T) {
	t.Parallel()
	v := newService(t)
	one, two := v.connect(t), v.connect(t)
	term := elect(t, one, "m1:1")
	_, err := two.Set(t.Context(), task.AssignPath, []byte("{}"), coordinator.AnyVersion)
	must(t, err)
	if err := waitCause(t, term.Context()); !errors.Is(err, coordinator.ErrTermEnded) {
		t.Errorf("cause = %v, want ErrTermEnded", err)
	}
	elect(t, one, "m1:1")
	data, _, err := two.Get(t.Context(), task.AssignPath)
	if got := task.ParseTerm(data); err != nil || got.Master != "m1:1" {
		t.Errorf("/assign = %+v, %v, want the next term's record", got, err)
	}
}

// /assign lists the active master's capabilities, which clients read, and the capabilities of
// earlier masters, which the next master reads.
func TestTermRecordsCapabilities(t *testing.T) {
	t.Parallel()
	v := newService(t)
	one, two := v.connect(t), v.connect(t)
	term, err := one.CampaignAs(t.Context(), task.Term{Master: "m1:1", Version: "v9", Knows: []string{"time-travel", "requires"}})
	must(t, err)
	must(t, term.Resign(t.Context()))
	term = elect(t, two, "m2:1")
	data, assign, err := two.Get(t.Context(), task.AssignPath)
	must(t, err)
	master, _, err := two.Exists(t.Context(), task.MasterPath)
	must(t, err)

	want := task.Term{Master: "m2:1", Session: fmt.Sprintf("%#x", uint64(two.ID())), Knew: []string{"requires", "time-travel"}}
	if diff := cmp.Diff(want, task.ParseTerm(data)); diff != "" {
		t.Errorf("/assign: -want +got:\n%s", diff)
	}
	if diff := cmp.Diff(want, term.Record()); diff != "" {
		t.Errorf("the term's record: -want +got:\n%s", diff)
	}
	if assign.Mzxid != master.Czxid {
		t.Errorf("/assign was written at %d, /master at %d: want one transaction", assign.Mzxid, master.Czxid)
	}
}
