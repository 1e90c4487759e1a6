package library_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	planner "github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// resume waits for the function's failure, and resumes it. It returns after everything has run.
func (d *declaredTest) resume() {
	d.Helper()
	d.Advance(time.Minute)
	if _, err := d.task.Wait(d.Context()); err == nil {
		d.Fatal("the function has succeeded, want a failure")
	}
	d.task = orPanic(d.task.Resume(d.Context()))
	d.Advance(time.Minute)
}

// expectSorted is like expect, for events that have no fixed order.
func (d *declaredTest) expectSorted(outcome string, log ...string) {
	d.Helper()
	d.mu.Lock()
	slices.Sort(d.log)
	d.mu.Unlock()
	d.expect(outcome, log...)
}

func TestResumeRepairsTheChildThatHasFailedTheFunction(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		if err := d.step(ctx, "charge", 0); err != nil {
			return "", err
		}
		child, err := d.child.Submit(ctx, d.Client(), "fail")
		if err != nil {
			return "", err
		}
		return child.Wait(ctx)
	}, func(d *declaredTest) {
		d.resume()
		d.expect("fail <nil>", "charge", "child fail", "child fail")
	})
}

func TestResumeRepairsGrandchildren(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		kind, arg := d.kind, ""
		isChild := orPanic(mw.Step(ctx, "depth", func(context.Context) (bool, error) { return d.note("function") > 1, nil }))
		if isChild {
			kind, arg = d.child, "fail"
		}
		return orPanic(kind.Submit(ctx, d.Client(), arg)).Wait(ctx)
	}, func(d *declaredTest) {
		d.resume()
		d.expect("fail <nil>", "function", "function", "child fail", "child fail")
	})
}

func TestResumeRepairsAllFailedChildrenOfAGather(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (all string, _ error) {
		for _, child := range orPanic(d.child.SubmitMany(ctx, d.Client(), []string{"a", "fail 1", "b", "fail 2"})) {
			result, err := child.Wait(ctx)
			if err != nil {
				return "", err
			}
			all += result + ","
		}
		return all, nil
	}, func(d *declaredTest) {
		d.resume()
		d.expectSorted("a,fail 1,b,fail 2, <nil>", "child a", "child b", "child fail 1", "child fail 1", "child fail 2", "child fail 2")
	})
}

func TestResumeRepairsTheCollectedFailuresThatHaveEndedTheFunction(t *testing.T) {
	reports := map[string]func([]error) error{
		"joined": func(errs []error) error { return errors.Join(errs...) },
		"first":  func(errs []error) error { return cmp.Or(errs...) },
	}
	for name, report := range reports {
		t.Run(name, func(t *testing.T) {
			testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
				var errs []error
				for _, child := range orPanic(d.child.SubmitMany(ctx, d.Client(), []string{"fail optional", "fail 1", "fail 2", "a"})) {
					_, err := child.Wait(ctx)
					if errors.Is(err, mw.ErrSuspended) {
						return "", err
					}
					errs = append(errs, err)
				}
				return "finished", report(errs[1:])
			}, func(d *declaredTest) {
				d.resume()
				d.expectSorted("finished <nil>", "child a", "child fail 1", "child fail 1", "child fail 2", "child fail 2", "child fail optional")
			})
		})
	}
}

func TestResumeLeavesAHandledChildFailed(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		_, handled := orPanic(d.child.Submit(ctx, d.Client(), "fail 1")).Wait(ctx)
		if errors.Is(handled, mw.ErrSuspended) {
			return "", handled
		}
		result, err := orPanic(d.child.Submit(ctx, d.Client(), "fail 2")).Wait(ctx)
		return fmt.Sprint(result, " ", handled != nil), err
	}, func(d *declaredTest) {
		d.resume()
		d.expect("fail 2 true <nil>", "child fail 1", "child fail 2", "child fail 2")
	})
}

func TestResumeRepairsTheFailedElementsOfAChildArray(t *testing.T) {
	long := strings.Repeat("x", 900)
	testDeclared(t, func(d *declaredTest, ctx context.Context) (all string, _ error) {
		for result, err := range orPanic(plainChild.SubmitArray(ctx, d.Client(), []string{"a", "fail", long})).Results(ctx) {
			if err != nil {
				return "", err
			}
			all += result[:1]
		}
		return all, nil
	}, func(d *declaredTest) {
		d.resume()
		d.expectSorted("afx <nil>", "child a", "child fail", "child fail", "child "+long)
	})
}

func TestResumeRepairsAChildWorkflow(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		flow := mw.NewWorkflow("flow")
		d.child.Step(flow, "first", "a")
		d.child.Step(flow, "second", "fail")
		return "finished", orPanic(flow.Submit(ctx, d.Client())).Wait(ctx)
	}, func(d *declaredTest) {
		d.resume()
		d.expectSorted("finished <nil>", "child a", "child fail", "child fail")
	})
}

func TestResumeOfAWorkflowRepairsTheChildOfItsStep(t *testing.T) {
	withQueue(t, func(t *testing.T, q testQueue) {
		d := &declaredTest{T: t, testQueue: q}
		d.start(func(d *declaredTest, ctx context.Context) (string, error) {
			return orPanic(d.child.Submit(ctx, d.Client(), "fail")).Wait(ctx)
		}, mw.Durable())
		flow := mw.NewWorkflow("flow")
		d.kind.Step(flow, "parent", "")
		run := orPanic(flow.Submit(t.Context(), d.Client()))
		if run.Wait(t.Context()) == nil {
			t.Fatal("the workflow has succeeded, want a failure")
		}

		err := orPanic(run.Resume(t.Context())).Wait(t.Context())

		if want := []string{"child fail", "child fail"}; err != nil || !slices.Equal(d.logged(), want) {
			t.Errorf("the new run ends with %v and the log %q, want success and %q", err, d.logged(), want)
		}
	})
}

func TestFilterRepairsAGatherOnceBelowAnOrdinaryParent(t *testing.T) {
	inBubble(t, func(b bubble) {
		var isFixed atomic.Bool
		var sent atomic.Int32
		mail, gather, mux := mw.Define[int, int]("mail"), mw.Define[int, int]("gather", mw.Durable()), mw.NewMux()
		mail.Handle(mux, func(context.Context, int) (int, error) {
			if !isFixed.Load() {
				return 0, errors.New("declined")
			}
			return int(sent.Add(1)), nil
		})
		gather.Handle(mux, func(ctx context.Context, _ int) (int, error) {
			children, err := mail.SubmitMany(ctx, b.client, []int{1, 2})
			for i := 0; i < len(children) && err == nil; i++ {
				_, err = children[i].Wait(ctx)
			}
			return 0, err
		})
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: mux})
		b.runFunction("parent", func(ctx context.Context) error {
			_, err := orPanic(gather.Submit(ctx, b.client, 0)).Wait(ctx)
			return err
		})
		time.Sleep(10 * time.Second)
		isFixed.Store(true)
		var failed []task.ID
		for t, err := range b.admin.All(b.ctx, submit.Query{NoControl: true}) {
			failed = append(failed, orPanic(t, err).ID)
		}

		err := b.admin.Repairer().Repair(b.ctx, failed, planner.PlanRequest{Retry: true, Matched: true}, func(r submit.Rerun, err error) {
			if err != nil {
				b.Errorf("%s is refused: %v", r.Of, err)
			}
		})

		time.Sleep(time.Minute)
		if err != nil || len(failed) != 4 || sent.Load() != 2 {
			b.Errorf("the repair of %v returns %v and sends %d mails, want 4 tasks and 2 mails", failed, err, sent.Load())
		}
	})
}
