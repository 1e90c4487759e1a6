package library_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mwqueue/mw"
)

// slowStep runs a step that takes the given time, unless its context ends.
func slowStep(ctx context.Context, name string, duration time.Duration) error {
	_, err := mw.Step(ctx, name, func(ctx context.Context) (bool, error) {
		select {
		case <-time.After(duration):
			return true, nil
		case <-ctx.Done():
			return false, ctx.Err()
		}
	})
	return err
}

// startCall returns a channel that is closed when a call has returned.
func startCall(call func() error) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = call()
	}()
	return done
}

func isInTime[T any](done <-chan struct{}, deadline <-chan T) bool {
	select {
	case <-done:
		return true
	case <-deadline:
		return false
	}
}

// shipOrCancel acts on the winner of a race, and is then replayed twice.
func (d *declaredTest) shipOrCancel(ctx context.Context, isPaid bool) (string, error) {
	action := "cancel"
	if isPaid {
		action = "ship"
	}
	err := d.step(ctx, action, 0)
	for n := 0; n < 2 && err == nil; n++ {
		err = mw.Sleep(ctx, "grace", time.Minute)
	}
	return action, err
}

func TestRaceAgainstATimerHasTheSameWinnerInAReplay(t *testing.T) {
	pay := func(ctx context.Context, duration time.Duration) <-chan struct{} {
		return startCall(func() error { return slowStep(ctx, "pay", duration) })
	}
	tests := []struct {
		name, want string
		attempts   int
		isPaid     func(d *declaredTest, ctx context.Context) bool
	}{
		{"the step wins", "ship", 3, func(_ *declaredTest, ctx context.Context) bool {
			return isInTime(pay(ctx, 29*time.Second), time.After(30*time.Second))
		}},
		{"the timer wins", "cancel", 3, func(_ *declaredTest, ctx context.Context) bool {
			return isInTime(pay(ctx, time.Minute), time.After(30*time.Second))
		}},
		{"the deadline also fails the step", "cancel", 0, func(_ *declaredTest, ctx context.Context) bool {
			limited, cancel := context.WithTimeout(ctx, 30*time.Second)
			defer cancel()
			return isInTime(pay(limited, time.Minute), limited.Done())
		}},
		{"the timer is older than the step", "cancel", 3, func(_ *declaredTest, ctx context.Context) bool {
			deadline := time.After(30 * time.Second)
			_ = slowStep(ctx, "reserve", 25*time.Second)
			return isInTime(pay(ctx, 10*time.Second), deadline)
		}},
		{"the step is in a backoff", "cancel", 3, func(_ *declaredTest, ctx context.Context) bool {
			backoff, started := mw.Backoff{First: 4 * time.Second}, time.Now()
			return isInTime(startCall(func() error {
				_, err := mw.StepWithRetry(ctx, "pay", 1, backoff, func(context.Context) (bool, error) {
					if time.Since(started) < time.Second {
						return false, errOutage
					}
					return true, nil
				})
				return err
			}), time.After(2500*time.Millisecond))
		}},
		{"the function waits for the late step", "cancel", 4, func(_ *declaredTest, ctx context.Context) bool {
			done := pay(ctx, time.Minute)
			defer func() { <-done }()
			return isInTime(done, time.After(30*time.Second))
		}},
		{"the late step has no outcome, and is fast when it runs again", "cancel", 3, func(_ *declaredTest, ctx context.Context) bool {
			return isInTime(startCall(func() error {
				_, err := mw.Step(ctx, "pay", func(ctx context.Context) (bool, error) {
					if mw.FromContext(ctx).Attempt > 1 {
						return true, nil
					}
					time.Sleep(time.Minute)
					return false, errOutage // A suspended attempt stores no failure.
				})
				return err
			}), time.After(30*time.Second))
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
				action, err := d.shipOrCancel(ctx, tt.isPaid(d, ctx))
				return fmt.Sprint(action, " in attempt ", mw.FromContext(ctx).Attempt), err
			}, func(d *declaredTest) {
				want := tt.want
				if tt.attempts > 0 {
					want = fmt.Sprint(want, " in attempt ", tt.attempts)
				}
				d.expect(want, tt.want)
			})
		})
	}
}

func TestCompensationOfASuspensionHoldsNoStep(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		started, done := time.Now(), startCall(func() error { return slowStep(ctx, "pay", time.Minute) })
		time.Sleep(time.Second)
		if err := mw.Sleep(ctx, "nap", time.Hour); err != nil {
			return "", d.step(ctx, "refund", 0)
		}
		<-done
		return fmt.Sprint(time.Since(started) < 2*time.Second), nil
	}, func(d *declaredTest) {
		d.Advance(time.Hour)
		d.expect("true <nil>")
	})
}

func TestReplayGivesTheWinnerTimeToUseItsResult(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		quotes := make(chan string, 2)
		ask := func(shop string, latency, parse time.Duration) {
			_ = slowStep(ctx, shop, latency)
			time.Sleep(parse)
			quotes <- shop
		}
		go ask("fast", 0, 5*time.Second)
		go ask("slow", time.Minute, 0)
		d.note(<-quotes + " before " + <-quotes)
		return "slept", mw.Sleep(ctx, "nap", time.Second)
	}, func(d *declaredTest) { d.expect("slept", "fast before slow", "fast before slow") })
}

// fanOut runs steps of different durations, at most limit at a time.
func fanOut(ctx context.Context, items []int, limit int) error {
	var g errgroup.Group
	g.SetLimit(limit)
	for _, i := range items {
		g.Go(func() error { return slowStep(ctx, fmt.Sprint("item ", i), time.Duration(10+i*7%11)*time.Second) })
	}
	return g.Wait()
}

func TestReplayOfAFanOutIsFast(t *testing.T) {
	var items []int
	for i := range 40 {
		items = append(items, i)
	}
	reversed := slices.Clone(items)
	slices.Reverse(reversed)
	tests := []struct {
		name     string
		limit    int
		replayed []int
		within   time.Duration
	}{
		{"unbounded", -1, items, time.Second},
		{"a pool", 4, items, time.Second},
		{"a pool that takes its items in another order", 4, reversed, 3 * time.Second},
		{"one at a time, in another order", 1, reversed, 3 * time.Second},
		{"a deployment has removed the last item", -1, items[:39], 3 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
				started, list := time.Now(), items
				if mw.FromContext(ctx).Attempt > 1 {
					list = tt.replayed
				}
				if err := fanOut(ctx, list, tt.limit); err != nil {
					return "", err
				}
				if took := time.Since(started); mw.FromContext(ctx).Attempt == 2 && took > tt.within {
					d.Errorf("the replay took %v, want at most %v", took, tt.within)
				}
				return "slept", mw.Sleep(ctx, "nap", time.Second)
			}, func(d *declaredTest) { d.expect("slept") })
		})
	}
}

// The default size of a pool often depends on the worker's number of CPUs.
func TestReplayWithASmallerPoolIsFast(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		started, limit := time.Now(), 8
		if mw.FromContext(ctx).Attempt > 1 {
			limit = 2
		}
		if err := fanOut(ctx, []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}, limit); err != nil {
			return "", err
		}
		if took := time.Since(started); limit == 2 && took > 5*time.Second {
			d.Errorf("the replay took %v", took)
		}
		return "slept", mw.Sleep(ctx, "nap", time.Second)
	}, func(d *declaredTest) { d.expect("slept") })
}

func TestReplayOfAHandlerThatPollsIsFast(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		started, finished := time.Now(), make(chan error, 3)
		for i := range cap(finished) {
			go func() { finished <- slowStep(ctx, fmt.Sprint("item ", i), time.Duration(1+i)*time.Minute) }()
		}
		for len(finished) < cap(finished) {
			time.Sleep(time.Second)
		}
		return fmt.Sprint(time.Since(started) < 15*time.Second), mw.Sleep(ctx, "nap", time.Second)
	}, func(d *declaredTest) { d.expect("true <nil>") })
}

func TestRenamedStepAfterAFanOutCostsOneSlowReplay(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		started, name := time.Now(), "new"
		if mw.FromContext(ctx).Attempt == 1 {
			name = "old"
		}
		err := fanOut(ctx, []int{0, 1}, -1)
		d.note(fmt.Sprint("slow: ", time.Since(started) > time.Second))
		if err == nil {
			err = d.step(ctx, name, 0)
		}
		for n := 0; n < 2 && err == nil; n++ {
			err = mw.Sleep(ctx, "nap", time.Minute)
		}
		return "slept", err
	}, func(d *declaredTest) {
		d.expect("slept", "slow: true", "old", "slow: false", "slow: true", "slow: false", "new", "slow: false")
	})
}

// fanOutAndAct has a step that a deployment renames while the function sleeps.
func (d *declaredTest) fanOutAndAct(ctx context.Context, duration time.Duration) error {
	name := "new"
	if mw.FromContext(ctx).Attempt == 1 {
		name = "old"
	}
	done := startCall(func() error { return slowStep(ctx, "left", duration) })
	err := slowStep(ctx, "right", duration)
	if <-done; err == nil {
		err = d.step(ctx, name, 0)
	}
	if err == nil {
		err = mw.Sleep(ctx, "nap", time.Minute)
	}
	return err
}

func TestPacedReplayLeavesTheTimeoutToTheLaterSteps(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		if err := d.fanOutAndAct(ctx, 40*time.Second); err != nil {
			return "", err
		}
		return "finished", slowStep(ctx, "last", 40*time.Second)
	}, func(d *declaredTest) { d.expect("finished <nil>", "old", "new") }, mw.Timeout(time.Minute))
}

func TestPacedReplayLeavesTimeForACompensation(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		err := d.fanOutAndAct(ctx, 2*time.Minute)
		if errors.Is(err, mw.ErrCancelled) {
			err = d.step(ctx, "refund", 0)
		}
		return "", err
	}, func(d *declaredTest) {
		d.Advance(2*time.Minute + time.Second)
		orPanic(0, d.task.Cancel(d.Context()))
		d.expect("cancelled", "old", "refund")
	})
}

func TestHoldEndsIfADeploymentHasRemovedTheAwaitedCall(t *testing.T) {
	testDeclared(t, func(d *declaredTest, ctx context.Context) (string, error) {
		started, done := time.Now(), startCall(func() error { return slowStep(ctx, "pay", time.Minute) })
		if mw.FromContext(ctx).Attempt == 1 {
			time.Sleep(30 * time.Second)
			_ = d.step(ctx, "remind", 0)
		}
		<-done
		return fmt.Sprint(time.Since(started) < 35*time.Second), mw.Sleep(ctx, "nap", time.Second)
	}, func(d *declaredTest) { d.expect("true <nil>", "remind") })
}
