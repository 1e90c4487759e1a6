package mw_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/mwqueue/mw"
)

var Fulfil = mw.Define[int, string]("fulfil", mw.Durable())

func fulfil(ctx context.Context, order int) (string, error) {
	receipt, err := mw.StepWithRetry(ctx, "charge", 3, mw.Backoff{}, func(ctx context.Context) (string, error) {
		return charge(order, mw.FromContext(ctx).StepKey)
	})
	if err != nil {
		return "", err
	}
	approver, err := mw.Receive[string](ctx, "approval", 72*time.Hour)
	if errors.Is(err, mw.ErrNoMessage) {
		return "not approved", nil
	} else if err != nil {
		return "", err // also mw.ErrSuspended
	}
	if err := mw.Sleep(ctx, "cool-off", 10*time.Millisecond); err != nil {
		return "", err
	}
	return receipt + " approved by " + approver, nil
}

func charge(order int, idempotencyKey string) (string, error) {
	return fmt.Sprint("receipt-", order), nil
}

// This example runs a durable function that waits for a message and then sleeps.
func ExampleReceive() {
	mux := mw.NewMux()
	Fulfil.Handle(mux, fulfil)
	defer serve(mux)()
	t, err := Fulfil.Submit(ctx, client, 17)
	if err != nil {
		log.Fatal(err)
	}
	if err := client.Send(ctx, t.ID(), "approval", "alice", ""); err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: receipt-17 approved by alice <nil>
}

// This example waits without a timeout, and distinguishes a suspension from a failure.
func ExampleReceive_forever() {
	mux, gate := mw.NewMux(), mw.Define[mw.None, bool]("gate", mw.Durable())
	gate.Handle(mux, func(ctx context.Context, _ mw.None) (bool, error) {
		open, err := mw.Receive[bool](ctx, "open", mw.Forever)
		if err != nil && !errors.Is(err, mw.ErrSuspended) {
			log.Print(err)
		}
		return open, err
	})
	defer serve(mux)()
	t, err := gate.Submit(ctx, client, mw.None{})
	if err != nil {
		log.Fatal(err)
	}
	if err := client.Send(ctx, t.ID(), "open", true, ""); err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: true <nil>
}

// This example branches on a step's failure. Every replay takes the same branch.
func ExampleStepError() {
	mux, pay := mw.NewMux(), mw.Define[mw.None, string]("pay", mw.Durable())
	pay.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		_, err := mw.Step(ctx, "charge", func(context.Context) (string, error) { return "", context.DeadlineExceeded })
		if failure, ok := errors.AsType[*mw.StepError](err); ok && errors.Is(err, context.DeadlineExceeded) {
			return "ask the bank about " + failure.Step, nil
		}
		return "paid", err
	})
	defer serve(mux)()
	t, err := pay.Submit(ctx, client, mw.None{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: ask the bank about charge <nil>
}

// This example publishes an order's stage, which a client reads after the task has finished.
func ExamplePublishState() {
	mux, ship := mw.NewMux(), mw.Define[int, mw.None]("ship", mw.Durable())
	ship.Do(mux, func(ctx context.Context, order int) error {
		if err := mw.PublishState(ctx, "packing"); err != nil {
			return err
		}
		if err := mw.Sleep(ctx, "pack", 10*time.Millisecond); err != nil {
			return err
		}
		return mw.PublishState(ctx, "shipped")
	})
	defer serve(mux)()
	t, err := ship.Submit(ctx, client, 17)
	if err == nil {
		_, err = t.Wait(ctx)
	}
	if err != nil {
		log.Fatal(err)
	}
	var stage string
	found, err := t.PublishedState(ctx, &stage)
	fmt.Println(stage, found, err)
	// Output: shipped true <nil>
}

func firstQuote(ctx context.Context, providers ...string) (string, error) {
	return mw.Step(ctx, "first quote", func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // stops the losers
		quotes := make(chan string, len(providers))
		for _, provider := range providers {
			go func() { quotes <- askForQuote(ctx, provider) }()
		}
		return <-quotes, nil
	})
}

func askForQuote(ctx context.Context, provider string) string {
	if provider == "slow" {
		<-ctx.Done()
	}
	return "quote from " + provider
}

// This example races goroutines inside one step, so that every replay gets the same winner.
func ExampleStep_race() {
	mux, quote := mw.NewMux(), mw.Define[[]string, string]("quote", mw.Durable())
	quote.Handle(mux, func(ctx context.Context, providers []string) (string, error) { return firstQuote(ctx, providers...) })
	defer serve(mux)()
	t, err := quote.Submit(ctx, client, []string{"slow", "fast"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: quote from fast <nil>
}

// This example waits for a child task, a message or a timer, whichever comes first.
func ExampleSelect() {
	mux := mw.NewMux()
	build, release := mw.Define[mw.None, string]("build"), mw.Define[mw.None, string]("release", mw.Durable())
	build.Handle(mux, func(context.Context, mw.None) (string, error) { return "built", nil })
	release.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		child, err := build.Submit(ctx, client, mw.None{})
		if err != nil {
			return "", err
		}
		reason := "too slow"
		cases := []mw.Case{mw.OnEnd(child), mw.OnMessage("abort", &reason), mw.OnTimer(time.Hour)}
		if first, err := mw.Select(ctx, "outcome", cases...); err != nil || first > 0 {
			return reason, err
		}
		return child.Wait(ctx)
	})
	defer serve(mux)()
	t, err := release.Submit(ctx, client, mw.None{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: built <nil>
}

// This example names a child, so that every replay gets the first reply, although the prompt differs.
func ExampleCallName() {
	mux := mw.NewMux()
	model, agent := mw.Define[string, string]("model"), mw.Define[mw.None, string]("agent", mw.Durable())
	model.Handle(mux, func(_ context.Context, prompt string) (string, error) { return "reply to " + prompt, nil })
	agent.Handle(mux, func(ctx context.Context, _ mw.None) (string, error) {
		prompt := fmt.Sprint("prompt ", mw.FromContext(ctx).Attempt)
		reply, err := model.Submit(ctx, client, prompt, mw.CallName("reply"))
		if err != nil {
			return "", err
		}
		return reply.Wait(ctx)
	})
	defer serve(mux)()
	t, err := agent.Submit(ctx, client, mw.None{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: reply to prompt 1 <nil>
}

// This example submits children in the random order of a map, and then a child whose argument differs in each replay.
func ExampleMatchByArguments() {
	mux := mw.NewMux()
	price, audit := mw.Define[int, int]("price"), mw.Define[time.Time, mw.None]("audit")
	price.Handle(mux, func(_ context.Context, count int) (int, error) { return 10 * count, nil })
	audit.Handle(mux, func(context.Context, time.Time) (mw.None, error) { return mw.None{}, nil })
	quote := mw.Define[map[string]int, map[string]int]("quote", mw.Durable())
	quote.Handle(mux, func(ctx context.Context, counts map[string]int) (map[string]int, error) {
		prices := make(map[string]int)
		for item, count := range counts {
			child, err := price.Submit(mw.MatchByArguments(ctx), client, count)
			if err != nil {
				return nil, err
			}
			if prices[item], err = child.Wait(ctx); err != nil {
				return nil, err
			}
		}
		_, err := audit.Submit(mw.MatchByOrder(ctx), client, time.Now())
		return prices, err
	})
	defer serve(mux)()
	t, err := quote.Submit(ctx, client, map[string]int{"apple": 1, "pear": 2})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: map[apple:10 pear:20] <nil>
}

// This example starts each round with an empty journal, so that the function could run forever.
func ExampleKind_ContinueAsNew() {
	mux, poll := mw.NewMux(), mw.Define[int, int]("poll", mw.Durable())
	poll.Handle(mux, func(ctx context.Context, round int) (int, error) {
		if err := mw.Sleep(ctx, "interval", time.Millisecond); err != nil || round == 3 {
			return round, err
		}
		return 0, poll.ContinueAsNew(ctx, round+1)
	})
	defer serve(mux)()
	t, err := poll.Submit(ctx, client, 1)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(t.Wait(ctx))
	// Output: 3 <nil>
}
